//! The wall clock of the leader is set forward and back, while its boot clock runs normally.

use anyhow::{Result, ensure};
use support::group::{STEADY, SidecarGroup};
use support::{Moment, WallClock};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};

/// An hour, in milliseconds: far beyond any margin.
const HOUR: i64 = 3_600_000;
/// Less than the margin of these timings, which is two minutes.
const WITHIN_MARGIN: i64 = 60_000;

#[tokio::test]
async fn a_leader_whose_wall_clock_is_set_forward_stops_until_it_has_renewed_and_back_changes_nothing() -> Result<()> {
    let etcd = one_member().await?;
    let clock = WallClock::new()?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&STEADY, &VALID_UNTIL_LEASE_END]);
    let options = clock.give_to(group.options("only"));
    group.join_as("only", &options)?;
    let lead = group.wait_for_lead_of("only", Moment::now())?;
    // While etcd is frozen, no renewal can hide the effect. The lease and the reconnect window last for minutes, so only
    // the wall clock can stop the leader.
    etcd.freeze()?;
    let forward = Moment::now();
    clock.set_ahead_by(HOUR)?;
    let no = group.wait_for_not_leading("only", forward)?;
    etcd.thaw()?;
    let again = group.wait_for_lead_of("only", no.received)?;
    ensure!(again.term == lead.term, "the term changed, although no other sidecar took the lock: {again:?}");
    for ahead in [HOUR + WITHIN_MARGIN, HOUR, 0, -HOUR] {
        // Forward within the margin, and back by any amount. The first renewal may have been sent before.
        group.wait_for_renewals("only", 2)?;
        clock.set_ahead_by(ahead)?;
    }
    group.wait_for_renewals("only", 2)?;
    group.has_led_since(&again)?;
    group.end()?;
    Ok(())
}
