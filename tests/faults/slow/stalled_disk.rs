//! The disk of the etcd leader stalls, for longer than a lease lives.
//!
//! The other members elect another leader. The stalled leader does not learn of this: its raft waits for the disk, and
//! everything else in it works. An old etcd then does two things wrong. First, it acknowledges keep-alives of leases
//! that the new leader has expired. The confirming read protects against this. Second, it revokes leases that were
//! renewed with the new leader, as soon as its disk is back. The move to a new lease protects against this.
//!
//! A current etcd does neither, with one exception: it acknowledges keep-alives without a check if a follower forwards
//! them. A follower whose own disk stalls still forwards them to the old leader. So the confirming read is needed
//! there, too.
//!
//! The tests run with one etcd, whose version decides what they expect. `make test-slow ETCD=etcd-3.6` runs them with a
//! current one.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::etcd::{EtcdCluster, EtcdOptions};
use support::group::SidecarGroup;
use support::{DiskStall, Lab, Moment, PATIENCE, Sample, figure, lab, skip, wait_for, wait_until};
use tokio::time::timeout;

use crate::fixture::VALID_UNTIL_LEASE_END;

/// Longer than an election of these members takes.
const TTL_FLAG: [&str; 2] = ["--lease-ttl", "6s"];
/// How long each flush of a stalled disk takes: longer than any of these tests.
const STALL: Duration = Duration::from_secs(3600);
/// For how long the disk stays stalled after another sidecar has begun to lead, if nothing is expected to happen in the
/// old leader.
const NOTHING_HAPPENS_FOR: Duration = Duration::from_secs(2);
/// After this time the stalled etcd leader regards the lease as expired. It checks every 500 ms.
const TAKEN_FOR_EXPIRED: Duration = Duration::from_millis(6000 + 1500);
/// How many stalls the test tries until a revoke is queued. On a busy machine the stalled member may hold another
/// election, and then it queues none.
const EPISODES: usize = 3;
/// Each election runs with every protection, and also without the confirming read if this build allows that.
const PROTECTIONS_TAKEN: &[Option<&str>] =
    if cfg!(feature = "sabotage") { &[None, Some("no-confirm")] } else { &[None] };
/// The same for the move to a new lease.
const MOVES_TAKEN: &[Option<&str>] = if cfg!(feature = "sabotage") { &[None, Some("no-lease-move")] } else { &[None] };

/// There are eight sidecars, and the test measures nothing to the millisecond.
const POLLED_EVERY: Duration = Duration::from_millis(20);
/// The metric for confirming reads that were not answered.
const CONFIRMS_FAILED: &str = "bellwether_etcd_errors_total{code=\"timeout\",operation=\"confirm\"}";

async fn members(count: usize) -> Result<EtcdCluster> {
    let options = EtcdOptions {
        members: count,
        heartbeat_interval: Duration::from_millis(50),
        election_timeout: Duration::from_millis(500),
        // The store is flushed with each write. By default this happens up to 100 ms later. If the disk stalls during
        // such a flush, a lock in the store keeps the member from acknowledging anything.
        arguments: ["--backend-batch-limit", "1"].map(str::to_owned).to_vec(),
        ..EtcdOptions::default()
    };
    EtcdCluster::start(options).await
}

/// Stalls the disks of these members, the etcd leader among them, and makes each of them write.
async fn stall(etcd: &EtcdCluster, stalled: &[usize], healthy: usize) -> Result<Vec<DiskStall>> {
    let begin = |member: &usize| DiskStall::begin(etcd.pid(*member).context("the member is not running")?, STALL);
    let stalls = stalled.iter().map(begin).collect::<Result<Vec<_>>>()?;
    // The outcome of this write is unknown: the leader that would commit it is being replaced.
    let mut client = etcd.client(healthy).await?;
    timeout(PATIENCE, client.put("/unrelated", "x", None)).await.ok();
    Ok(stalls)
}

/// The member through which the leading sidecar sends its keep-alives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Through {
    /// The etcd leader.
    Leader,
    /// A follower that forwards them to the etcd leader. Its disk stalls too. Otherwise it would learn of the new
    /// leader.
    Follower,
}

/// An election whose leader sends its keep-alives to a member with a stalled disk. The heir uses a healthy member.
struct StalledElection {
    through: Through,
    protection_taken: Option<&'static str>,
    group: SidecarGroup,
}

impl StalledElection {
    fn begin(
        etcd: &EtcdCluster,
        through: Through,
        protection_taken: Option<&'static str>,
        places: [usize; 2],
    ) -> Result<Self> {
        let mut group = SidecarGroup::new(&[], &[&TTL_FLAG, &VALID_UNTIL_LEASE_END]).polled_every(POLLED_EVERY);
        let election = format!("{through:?}-{}", protection_taken.unwrap_or("protected")).to_lowercase();
        group = group.in_election(&election).without(protection_taken);
        for (name, member) in ["old", "heir"].into_iter().zip(places) {
            group.join_through(name, &[etcd.endpoint(member)])?;
        }
        Ok(Self { through, protection_taken, group })
    }

    /// Waits until the heir leads, and until the old leader has shown what it does with the keep-alives that the stalled
    /// members acknowledge. Then judges the answers.
    fn judge(mut self, stalled_at: Moment, trusts_a_stalled_leader: bool) -> Result<()> {
        let new = self.group.wait_for_lead_of("heir", stalled_at)?;
        let is_acknowledged = self.through == Through::Follower || trusts_a_stalled_leader;
        let is_broken = match (is_acknowledged, self.protection_taken) {
            (true, None) => {
                // A failed confirming read shows that a keep-alive was acknowledged. Without that read it would have
                // counted.
                let old = &*self.group.sidecar("old")?;
                let has_failed = || Ok(matches!(old.metric(CONFIRMS_FAILED), Ok(Some(count)) if count > 0.0));
                wait_for("a confirming read of the old leader fails", has_failed)?;
                false
            }
            (true, Some(_)) => {
                // The old leader answers 200 between two 200s of the heir.
                let (since, deadline) = (new.sample.received, Moment::now().after(PATIENCE));
                let leads_on = |sample: &Sample| sample.sent >= since && sample.leading().is_some();
                let wrong = self.group.poller("old")?.wait_for(since, deadline, leads_on);
                let wrong = wrong.context("without the confirming read, the old leader stopped all the same")?;
                self.group.wait_for_lead_of("heir", wrong.received)?;
                true
            }
            (false, _) => {
                wait_until(new.sample.received.after(NOTHING_HAPPENS_FOR));
                false
            }
        };
        let audit = self.group.end_without_judgement();
        let what = self.protection_taken.unwrap_or("every protection");
        figure(&format!("keep-alives through a stalled {:?}, {what}", self.through), &audit);
        ensure!(audit.terms_not_growing.is_empty(), "{audit}");
        ensure!(if is_broken { !audit.overlaps.is_empty() } else { audit.keeps_the_promise() }, "{what}: {audit}");
        Ok(())
    }
}

/// The etcd leader is replaced without its knowledge, while keep-alives still reach it. All elections share one stall.
/// Those without the confirming read are the control: there, two sidecars lead for as long as the disks stall.
#[test]
fn keep_alives_that_stalled_members_acknowledge_make_two_leaders_only_without_the_confirming_read() -> Result<()> {
    lab::inside(async || {
        let _loopback = Lab::new()?;
        // With five members, three are healthy when the etcd leader and a follower stall.
        let etcd = members(5).await?;
        let trusts_a_stalled_leader = etcd.trusts_a_stalled_leader().await?;
        let leader = etcd.wait_for_leader().await?;
        let mut followers = (0..etcd.size()).filter(|member| *member != leader);
        let follower = followers.next().context("there are followers")?;
        let healthy = followers.next().context("there are two at least")?;
        let mut elections = Vec::new();
        for (through, reached) in [(Through::Leader, leader), (Through::Follower, follower)] {
            for protection_taken in PROTECTIONS_TAKEN {
                elections.push(StalledElection::begin(&etcd, through, *protection_taken, [reached, healthy])?);
            }
        }
        for election in &mut elections {
            election.group.elect("old")?;
            // After a renewal, nothing is left to write.
            let renewals = election.group.renewals()?;
            election.group.wait_until_all_renew(&renewals)?;
        }
        let stalled_at = Moment::now();
        let stalls = stall(&etcd, &[leader, follower], healthy).await?;
        // This ends before the disks are back. What happens then is tested below.
        elections.into_iter().try_for_each(|election| election.judge(stalled_at, trusts_a_stalled_leader))?;
        drop(stalls);
        Ok(())
    })
}

/// Leaders and their heirs use members whose disks work, while the disk of the etcd leader stalls and comes back. Returns
/// whether an election without the move has had two leaders, if this etcd and this build can show that.
async fn leases_are_renewed_elsewhere_while_the_etcd_leader_stalls() -> Result<Option<bool>> {
    let mut etcd = members(3).await?;
    let (leader, revokes) = (etcd.wait_for_leader().await?, etcd.trusts_a_stalled_leader().await?);
    let followers: Vec<usize> = (0..3).filter(|member| *member != leader).collect();
    let mut groups = Vec::new();
    for taken in MOVES_TAKEN.iter().filter(|taken| revokes || taken.is_none()) {
        let group = SidecarGroup::new(&[], &[&TTL_FLAG, &VALID_UNTIL_LEASE_END]).polled_every(POLLED_EVERY);
        let mut group = group.in_election(taken.unwrap_or("protected")).without(*taken);
        group.join_through("old", &[etcd.endpoint(followers[0])])?;
        group.wait_for_lead_of("old", Moment::now())?;
        groups.push(group);
    }
    let stalls = stall(&etcd, &[leader], followers[0]).await?;
    for group in &mut groups {
        // The new etcd leader extends the lease. From now on the lease is renewed only with this leader.
        group.wait_for_renewals("old", 1)?;
        // The stalled leader does not know the heir's lease. So it does not revoke that lease, and the heir claims as
        // soon as the lock is free.
        group.join_through("heir", &[etcd.endpoint(followers[1])])?;
    }
    wait_until(Moment::now().after(TAKEN_FOR_EXPIRED));
    stalls.into_iter().try_for_each(DiskStall::end)?;
    // By then all queued requests have been processed: the member whose disk was stalled answers again.
    etcd.wait_until_ready().await?;
    for group in &mut groups {
        group.wait_for_renewals("heir", 2)?;
        group.wait_for_lead_since(Moment::now())?;
    }
    let control = groups.split_off(1).pop().map(SidecarGroup::end_without_judgement);
    for group in groups {
        figure("the disk of the etcd leader is back, every protection", group.end()?);
    }
    Ok(control.map(|audit| {
        figure("the disk of the etcd leader is back, no-lease-move", &audit);
        !audit.broken_promises.is_empty()
    }))
}

mod trials {
    use super::*;

    #[test]
    fn a_stalled_etcd_leader_revokes_a_lease_that_counts_only_without_the_move() -> Result<()> {
        lab::inside(async || {
            let _loopback = Lab::new()?;
            for _ in 0..EPISODES {
                if leases_are_renewed_elsewhere_while_the_etcd_leader_stalls().await? != Some(false) {
                    return Ok(());
                }
            }
            skip(&format!("the machine is too busy: no live lease was revoked in {EPISODES} stalls"))
        })
    }
}
