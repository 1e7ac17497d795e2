//! What it costs that a confirm goes through raft. The control is the same election with plain reads.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::etcd::{EtcdCluster, EtcdOptions};
use support::group::SidecarGroup;
use support::{DiskStall, Moment, figure, wait_until};

use super::CONTROL;

/// Six renewals with the default timings.
const OBSERVED_FOR: Duration = Duration::from_secs(30);
/// Two cores cannot run many more sidecars of a debug build.
const ELECTIONS: usize = 100;
/// The unit of the times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

fn pid(etcd: &EtcdCluster, member: usize) -> Result<u32> {
    etcd.pid(member).context("the member is not running")
}

/// In seconds, of all members.
fn processor_time(etcd: &EtcdCluster) -> Result<f64> {
    let mut ticks = 0.0;
    for member in 0..etcd.size() {
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid(etcd, member)?))?;
        // The times in user and in kernel mode are the 14th and the 15th field.
        for field in stat.split(' ').skip(13).take(2) {
            ticks += field.parse::<f64>()?;
        }
    }
    Ok(ticks / TICKS_PER_SECOND)
}

/// Whether a leader responds with 200 throughout, while each flush of each member is delayed.
async fn leader_lasts(members: usize, delay: Duration, control: Option<&'static str>) -> Result<bool> {
    let etcd = EtcdCluster::start(EtcdOptions { members, ..EtcdOptions::default() }).await?;
    let group = SidecarGroup::new(&etcd.endpoints(), &[]);
    let mut group = group.polled_every(Duration::from_millis(50)).without(control);
    group.join("leader")?;
    let lead = group.elect("leader")?;
    // After a renewal, nothing is left to write.
    group.wait_for_renewals("leader", 1)?;
    let stall = |member| DiskStall::begin(pid(&etcd, member)?, delay);
    let stalls = (0..members).map(stall).collect::<Result<Vec<_>>>()?;
    wait_until(Moment::now().after(OBSERVED_FOR));
    let has_lasted = group.has_led_since(&lead).is_ok();
    stalls.into_iter().try_for_each(DiskStall::end)?;
    group.wait_for_lead_since(Moment::now())?;
    group.end()?;
    Ok(has_lasted)
}

/// The percentage of one core that three members use together.
async fn load_of_leaders(control: Option<&'static str>) -> Result<f64> {
    let etcd = EtcdCluster::start(EtcdOptions { members: 3, ..EtcdOptions::default() }).await?;
    let mut groups = Vec::new();
    for number in 0..ELECTIONS {
        let group = SidecarGroup::new(&etcd.endpoints(), &[]).polled(None).without(control);
        let mut group = group.in_election(&format!("election-{number}"));
        group.join("leader")?;
        group.wait_for("leader", |status, _| status == 200)?;
        groups.push(group);
    }
    wait_until(Moment::now().after(OBSERVED_FOR / 3));
    let (revision, before) = (etcd.revision().await?, processor_time(&etcd)?);
    wait_until(Moment::now().after(OBSERVED_FOR));
    let used = processor_time(&etcd)? - before;
    ensure!(etcd.revision().await? == revision, "the elections have added to etcd's history");
    Ok(100.0 * used / OBSERVED_FOR.as_secs_f64())
}

mod soak {
    use super::*;

    #[tokio::test]
    async fn a_slow_disk_costs_no_leader_if_all_members_have_the_fix() -> Result<()> {
        let has_fix = !crate::fixture::one_member().await?.serves_stale_reads().await?;
        for (members, seconds) in [(1, 1), (1, 2), (1, 4), (3, 1), (3, 2), (3, 4)] {
            let lasts = |control| leader_lasts(members, Duration::from_secs(seconds), control);
            let (with_reads, by_default) = (lasts(Some(CONTROL)).await?, lasts(None).await?);
            figure(
                &format!("a leader lasts on {members} members with flushes of {seconds} s"),
                format_args!("{by_default}; with plain reads: {with_reads}"),
            );
            ensure!(by_default || !has_fix || !with_reads);
        }
        Ok(())
    }

    #[tokio::test]
    async fn idle_leaders_add_no_revision() -> Result<()> {
        let with_reads = load_of_leaders(Some(CONTROL)).await?;
        let by_default = load_of_leaders(None).await?;
        figure(
            &format!("etcd's processor time with {ELECTIONS} elections"),
            format_args!("{by_default:.0}% of a core; with plain reads: {with_reads:.0}%"),
        );
        Ok(())
    }
}
