//! Faults at random, one after another or several at once: sidecars that are killed, frozen, stopped and started again,
//! connections that are cut, silent, or pass traffic in one direction only, and an API server that is killed or frozen.
//!
//! `BELLWETHER_LEASE_MINUTES=60` sets the duration.

use std::time::Duration;

use anyhow::Result;
use support::amount::{minutes, time};
use support::rig::Plan;
use support::rig::stores::run_on_its_store;
use support::sidecar::Lock;

/// The duration in `make test-slow`: a few faults. The simulation tries them by the thousand.
const TIME: Duration = Duration::from_secs(15);
/// The duration in a round of `make soak`.
const SOAK_TIME: Duration = Duration::from_secs(45);
/// Longer than the lease, and short enough for `make test-slow`.
const FAULT_DURATION_MAX: Duration = Duration::from_secs(7);
/// `make faults LOCK=lease` has more, and some of those need root.
const FAULTS: [&str; 10] = [
    "sidecar terminated",
    "sidecar killed",
    "sidecar stopped",
    "sidecar resigned",
    "connections refused",
    "proxy silent",
    "requests lost",
    "answers lost",
    "server killed",
    "server stopped",
];

mod trials {
    use super::*;

    #[test]
    fn under_random_faults_at_most_one_leads_and_the_election_recovers() -> Result<()> {
        let plan = Plan {
            duration: minutes("BELLWETHER_LEASE_MINUTES")?.unwrap_or(time(TIME, SOAK_TIME)?),
            only: FAULTS.map(str::to_owned).into(),
            mixes: true,
            repairs_within: FAULT_DURATION_MAX,
            ..Plan::new(Lock::Lease)?.polled_fast()
        };
        run_on_its_store(&plan).map(drop)
    }
}
