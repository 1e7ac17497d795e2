//! All faults of a store together, in the order of a seed: see `support::rig`.
//!
//! `make faults LOCK=lease DURATION=10m` is the long run. It writes its report to `target/faults/election`. `SEED=…`
//! repeats an order of faults, and `ONLY='sidecar killed,no space'` runs only these faults.

mod soak {
    use anyhow::Result;
    use support::rig::Plan;

    #[test]
    fn whatever_breaks_alone_or_together_at_most_one_leads_and_somebody_leads_again() -> Result<()> {
        support::rig::play(&Plan::of_make_faults(env!("CARGO_MANIFEST_DIR"))?)
    }
}

/// Without one protection, the judge must find two leaders.
///
/// The disk of the etcd leader stalls for longer than the lease lives. An old etcd leader then still acknowledges
/// keep-alives of leases that the next etcd leader has expired. The confirming read keeps a sidecar from counting them.
#[cfg(feature = "sabotage")]
mod slow {
    use std::thread;
    use std::time::Duration;

    use anyhow::{Context as _, Result, ensure};
    use support::etcd::security::{LOCK_KEY, Security};
    use support::lab::{BlockAction, inside};
    use support::rig::stores::etcd::{Etcd, Hosts};
    use support::rig::{Plan, Rig, block_on};
    use support::sidecar::Lock;
    use support::{DiskStall, PATIENCE, figure, in_parallel, skip};

    /// The member whose disk stalls. Sidecars with proxies reach only this member, and the others reach all members
    /// except this one.
    const STALLED: usize = 0;
    /// A member whose disk works.
    const HEALTHY: usize = 1;
    /// How long each flush takes: longer than the test.
    const STALL: Duration = Duration::from_secs(600);
    /// For how long two sidecars must be seen to lead. The new etcd leader extends the lease, which then expires. From
    /// that moment two sidecars lead for as long as the disk stalls.
    const BOTH_LEAD_FOR: Duration = Duration::from_secs(1);
    /// If the disk stalls while the store is being flushed, the store stops, and with it the acknowledgement of
    /// keep-alives. That is a milder fault. So all writes end before the disk stalls, and this pause is several times as
    /// long as the last flush needs.
    const STORE_FLUSHED: Duration = Duration::from_millis(500);

    /// One sidecar leads through the etcd leader, and its heirs use the other members. Then the disk of the etcd leader
    /// stalls.
    fn stall_below_the_leader() -> Result<()> {
        let etcd = Etcd::start(&Hosts::new()?, Security::Open)?;
        if !block_on(etcd.cluster.trusts_a_stalled_leader())? {
            return skip("this etcd renews no lease on a stalled leader: ETCD=etcd is Debian's, which may");
        }
        // No bound is judged here. With bounds, the rig waits until the cluster is calm.
        let plan = Plan { sabotage: Some("no-confirm"), has_bounds: true, ..Plan::new(Lock::Etcd)? };
        let mut rig = Rig::start(&plan, 0, etcd)?;
        let stalled = rig.scenario.cluster.host(STALLED).context("every member has a host")?;
        for candidate in rig.candidates.iter() {
            if let Some(host) = candidate.sidecar.options().host.as_ref().filter(|_| candidate.proxies.is_empty()) {
                host.cut_off_from(stalled, BlockAction::Reset)?;
            }
            let others = candidate.proxies.iter().enumerate().filter(|(member, _)| *member != STALLED);
            others.for_each(|(_, proxy)| proxy.cut_and_refuse());
        }
        rig.settle()?;
        rig.elect_leader_with_proxies()?;
        let cluster = &rig.scenario.cluster;
        if block_on(cluster.wait_for_leader())? != STALLED {
            let lock = block_on(cluster.get_kv(LOCK_KEY))?.context("a sidecar leads")?;
            block_on(cluster.move_leader(STALLED))?;
            block_on(cluster.wait_for_move(&lock))?;
        }
        rig.settle()?;
        let cluster = &rig.scenario.cluster;
        ensure!(block_on(cluster.wait_for_leader())? == STALLED, "another member has been elected meanwhile");
        rig.scenario.applications.clear();
        thread::sleep(STORE_FLUSHED);
        let stall = DiskStall::begin(cluster.pid(STALLED).context("the member is not running")?, STALL)?;
        // A write makes the disk stall at once. Its outcome is unknown, because the etcd leader that would commit it is
        // being replaced.
        let mut client = block_on(cluster.client(HEALTHY))?;
        block_on(async { tokio::time::timeout(PATIENCE, client.put("/unrelated", "x", None)).await.ok() });
        let seen = rig.wait_for("the judge finds two leaders", |rig| {
            Ok(Some(rig.review(&[], None)).filter(|seen| seen.together.certain > BOTH_LEAD_FOR))
        })?;
        figure("without the confirming read", format_args!("two leaders for {:?} at least", seen.together.certain));
        ensure!(seen.violations.iter().any(|violation| violation.starts_with("two leaders")), "{seen:?}");
        stall.end()
    }

    #[test]
    fn control_without_the_confirming_read_the_judgement_finds_two_leaders() -> Result<()> {
        // The rig blocks, so it needs a thread outside the runtime.
        inside(async || in_parallel(0..1, |_| stall_below_the_leader()).map(drop))
    }
}
