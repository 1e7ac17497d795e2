//! Clients use 50 names while the rig breaks sidecars and their store: see `support::rig::Load`.
//!
//! `make faults WHAT=locks LOCK=postgres DURATION=10m` is the long run.

use std::time::Duration;

use anyhow::Result;
use support::rig::stores::postgres::SHORT_TIMINGS;
use support::rig::{Load, Plan, play};
use support::sidecar::Lock;

/// Longer than the short lease, so that a frozen sidecar can lose its locks.
const SHORT_FAULT: Duration = Duration::from_millis(2500);
/// How long each store runs in a round of `make soak`.
const SOAK_TIME: Duration = Duration::from_secs(120);

fn short_run() -> Result<Plan> {
    let only = ["sidecar killed", "sidecar stopped", "sidecar terminated"].map(str::to_owned).to_vec();
    let plan = Plan::new(Lock::File)?.with_load(Load::NamedLocks);
    Ok(Plan { flags: SHORT_TIMINGS, trials: only.len(), only, repairs_within: SHORT_FAULT, ..plan })
}

#[test]
fn on_a_file_no_kill_freeze_or_stop_gives_a_name_two_holders() -> Result<()> {
    play(&short_run()?)
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_the_wait_for_a_session_a_name_has_two_holders() -> Result<()> {
    // The first violation ends a control, so it takes its whole time only if it fails.
    play(&Plan { sabotage: Some("no-session-wait"), duration: SOAK_TIME, ..short_run()? })
}

mod soak {
    use super::{Load, Lock, Plan, Result, SOAK_TIME, play};

    fn long_run(lock: Lock) -> Result<Plan> {
        Ok(Plan { duration: SOAK_TIME, mixes: true, ..Plan::new(lock)?.with_load(Load::NamedLocks) })
    }

    #[test]
    fn no_name_has_two_holders_in_etcd() -> Result<()> {
        play(&long_run(Lock::Etcd)?)
    }

    #[test]
    fn no_name_has_two_holders_in_the_other_stores() -> Result<()> {
        [Lock::File, Lock::Postgres, Lock::Lease].into_iter().try_for_each(|lock| play(&long_run(lock)?))
    }

    #[cfg(feature = "sabotage")]
    #[test]
    fn control_without_the_wait_on_a_new_server_a_name_has_two_holders() -> Result<()> {
        let only = support::rig::stores::postgres::FAILOVERS.map(|(name, ..)| name.to_owned()).into();
        let plan = Plan { sabotage: Some("no-server-wait"), only, mixes: false, ..long_run(Lock::Postgres)? };
        play(&Plan { duration: 5 * SOAK_TIME, ..plan })
    }
}
