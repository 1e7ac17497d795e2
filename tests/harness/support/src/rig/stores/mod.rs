//! The scenario of each lock: its store, and the faults that only this store has.

use anyhow::Result;

use super::{Fault, Plan, Results, Rig, Scenario, common, run};
use crate::SidecarOptions;
use crate::sidecar::{Lock, LockStore};

pub mod etcd;
pub mod lease;
pub mod postgres;

/// The sidecars of a lock that is one record. With three, one standby is not the heir.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// Plays the plan with the store of its lock. The locks in etcd need a network of their own: [`crate::lab::inside`].
pub fn run_on_its_store(plan: &Plan) -> Result<Results> {
    match plan.lock {
        Lock::Etcd | Lock::Queue => etcd::run_in_acts(plan),
        Lock::Lease => run(plan, |_| lease::Lease::start(plan)),
        Lock::Postgres => run(plan, |_| postgres::Pair::start()),
        Lock::File => run(plan, |_| plan.start_store().map(File)),
    }
}

/// The first two sidecars resume their term if they restart in time. The third never does.
fn with_state_dir<S: Scenario>(rig: &Rig<S>, options: SidecarOptions) -> Result<SidecarOptions> {
    let folder = rig.state_dir(&options.identity)?;
    Ok(if options.identity == NAMES[2] { options } else { options.with(&["--state-dir", &folder]) })
}

/// A file has neither a server nor a link.
struct File(LockStore);

impl Scenario for File {
    fn faults() -> Vec<Fault<Self>> {
        common::of_processes()
    }

    fn begin(rig: &mut Rig<Self>) -> Result<()> {
        NAMES.into_iter().try_for_each(|name| {
            rig.join(with_state_dir(rig, rig.options(name).with(&rig.scenario.0.arguments()))?, Vec::new())
        })
    }
}
