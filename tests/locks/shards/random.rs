//! Owners share 120 shards while the rig breaks them, their sidecars and the store: see `support::rig::shards`.
//!
//! `make faults WHAT=shards LOCK=postgres DURATION=10m` is the long run.

use std::time::Duration;

use anyhow::Result;
use support::rig::stores::postgres::SHORT_TIMINGS;
use support::rig::{Load, Plan, play};
use support::sidecar::Lock;

/// How long each store runs in a round of `make soak`.
const SOAK_TIME: Duration = Duration::from_secs(120);

fn short_run() -> Result<Plan> {
    let plan = Plan::new(Lock::File)?.with_load(Load::Shards);
    Ok(Plan { flags: SHORT_TIMINGS, only: vec!["owners never stop".to_owned()], ..plan })
}

#[test]
fn owners_that_never_say_stopped_share_no_shard_with_a_new_one_and_balance_returns() -> Result<()> {
    play(&short_run()?)
}

mod soak {
    use support::rig::shards::BAD_DAYS;

    use super::{Load, Lock, Plan, Result, SOAK_TIME, play};

    fn long_run(lock: Lock) -> Result<Plan> {
        Ok(Plan { duration: SOAK_TIME, mixes: true, ..Plan::new(lock)?.with_load(Load::Shards) })
    }

    #[test]
    fn no_shard_has_two_owners_in_etcd() -> Result<()> {
        play(&long_run(Lock::Etcd)?)
    }

    #[test]
    fn no_shard_has_two_owners_in_the_other_stores() -> Result<()> {
        [Lock::File, Lock::Postgres, Lock::Lease].into_iter().try_for_each(|lock| play(&long_run(lock)?))
    }

    /// Each strikes once, with the default lease.
    fn bad_days(lock: Lock) -> Result<()> {
        let only = BAD_DAYS.map(str::to_owned).into();
        let plan = Plan::new(lock)?.with_load(Load::Shards);
        play(&Plan { flags: &["--lease-ttl", "15s"], only, trials: BAD_DAYS.len(), ..plan })
    }

    #[test]
    fn on_bad_days_shards_go_to_those_who_can_work_in_etcd() -> Result<()> {
        bad_days(Lock::Etcd)
    }

    #[test]
    fn on_bad_days_shards_go_to_those_who_can_work_in_the_other_stores() -> Result<()> {
        [Lock::File, Lock::Postgres, Lock::Lease].into_iter().try_for_each(bad_days)
    }

    #[cfg(feature = "sabotage")]
    #[test]
    fn control_without_the_wait_for_answers_a_shard_has_two_owners() -> Result<()> {
        // The first violation ends a control, so it takes its whole time only if it fails.
        play(&Plan { sabotage: Some("no-shard-wait"), duration: SOAK_TIME, ..super::short_run()? })
    }
}
