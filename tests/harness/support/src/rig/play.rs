//! Plays random faults on the store of a plan.

use anyhow::{Result, ensure};

use crate::lab::inside;
use crate::rig::stores::run_on_its_store;
use crate::rig::{Plan, TWO_HOLDERS, TWO_LEADERS};
use crate::sidecar::Lock;

/// The locks in etcd get a network of their own.
pub fn play(plan: &Plan) -> Result<()> {
    match plan.lock {
        Lock::Etcd | Lock::Queue => inside(async || play_here(plan)),
        Lock::Lease | Lock::Postgres | Lock::File => play_here(plan),
    }
}

/// With a protection turned off, the run must find two holders, or without a load two leaders.
fn play_here(plan: &Plan) -> Result<()> {
    let outcome = run_on_its_store(plan).map(drop);
    let Some(protection) = plan.sabotage else { return outcome };
    let found = outcome.err().map_or_default(|error| format!("{error:#}"));
    let wanted = if plan.load.is_some() { TWO_HOLDERS } else { TWO_LEADERS };
    ensure!(found.contains(wanted), "the control {protection} has not found {wanted}. {found}");
    Ok(())
}
