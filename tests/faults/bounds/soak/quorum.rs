//! etcd loses its majority for a minute.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::etcd::EtcdCluster;
use support::{Moment, wait_until};

use crate::bounds::figures::BoundedDurations;
use crate::bounds::scene::{five, three_members};
use crate::circumstances::circumstances;
use crate::fixture::VALID_UNTIL_LEASE_END;

/// The default lease.
const TTL: Duration = Duration::from_secs(15);
/// TTL − margin: for this long a leader can lead after the last keep-alive that can have been answered.
const LEADS_ON: Duration = Duration::from_secs(15 - 3);
/// For this long there is no majority: four leases.
const OUTAGE: Duration = Duration::from_secs(60);

/// One way to lose a majority and get it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outage {
    Killed,
    Frozen,
}

/// The etcd leader and one follower are away for a minute. No sidecar leads beyond `until`, and none has to be restarted.
async fn a_minute_without_a_majority(way: Outage) -> Result<()> {
    let mut etcd = EtcdCluster::start(three_members()).await?;
    let (mut group, lead) = five(&etcd.endpoints(), &[&VALID_UNTIL_LEASE_END])?;
    let leader = etcd.wait_for_leader().await?;
    let lost = [leader, (leader + 1) % 3];
    for member in lost {
        match way {
            Outage::Killed => etcd.kill(member),
            Outage::Frozen => etcd.freeze(member)?,
        }
    }
    let until_at_most = Moment::now().after(LEADS_ON);
    wait_until(Moment::now().after(OUTAGE));
    group.nobody_led_since(until_at_most)?;
    let back = Moment::now();
    for member in lost {
        match way {
            Outage::Killed => etcd.restart(member)?,
            Outage::Frozen => etcd.thaw(member)?,
        }
    }
    let again = group.wait_for_lead_since(back)?;
    ensure!(again.term >= lead.term, "{again:?} after {lead:?}");
    let what = format!("majority away for {OUTAGE:?} ({way:?}): back to the next 200");
    let mut figures = BoundedDurations::new(&what, Duration::ZERO..=TTL + Duration::from_secs(2));
    figures.add(again.sample.received.since(back), circumstances(&mut group, back, &[&again])?);
    // This state must last. So all sidecars renew first: then the requests that thawed members had queued have been
    // processed.
    etcd.wait_until_ready().await?;
    let renewals = group.renewals()?;
    group.wait_until_all_renew(&renewals)?;
    group.end()?;
    figures.judge()
}

#[tokio::test]
async fn after_a_minute_with_the_majority_killed_somebody_leads_again() -> Result<()> {
    a_minute_without_a_majority(Outage::Killed).await
}

#[tokio::test]
async fn after_a_minute_with_the_majority_frozen_somebody_leads_again() -> Result<()> {
    a_minute_without_a_majority(Outage::Frozen).await
}
