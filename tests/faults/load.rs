//! Plays random faults with a load of locks by name or of shards.

use anyhow::{Result, ensure};
use support::lab::inside;
use support::rig::stores::run_on_its_store;
use support::rig::{Plan, TWO_HOLDERS};
use support::sidecar::Lock;

/// With a protection turned off, the run must find two holders.
pub fn play(plan: &Plan) -> Result<()> {
    let outcome = run_on_its_store(plan).map(drop);
    let Some(protection) = plan.sabotage else { return outcome };
    let found = outcome.err().map(|error| format!("{error:#}")).unwrap_or_default();
    ensure!(found.contains(TWO_HOLDERS), "the control {protection} has not found {TWO_HOLDERS}. {found}");
    Ok(())
}

/// The locks in etcd need a network of their own, and for that the name of the test.
pub fn play_in(test: &str, plan: &Plan) -> Result<()> {
    match plan.lock {
        Lock::Etcd | Lock::Queue => inside(test, async || play(plan)),
        Lock::Lease | Lock::Postgres | Lock::File => play(plan),
    }
}
