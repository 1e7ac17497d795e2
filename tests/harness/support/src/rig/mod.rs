//! The rig for random faults with real processes.
//!
//! A [`Scenario`] is a store with its sidecars, its faults and its own checks. [`run`] plays a [`Plan`] with it. In each
//! trial everything works, faults strike, they are repaired, and everything must work again. All sidecars are polled all
//! the time, and one judge checks their answers: never two leaders, no broken promise, and terms only grow.
//!
//! [`stores`] has a scenario for each lock: `make faults LOCK=…`. Other tests bring their own.
//! A [`Load`] adds clients of named locks, or owners of [`shards`], to any scenario: `make faults WHAT=locks` or `shards`.
//!
//! Every run prints its seed. `BELLWETHER_FAULTS_SEED=<n>` repeats its order of faults.

#![expect(
    clippy::missing_errors_doc,
    reason = "each step fails if a process does not do what it is told, and says which"
)]

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::Result;
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

use crate::audit::ObservedTerm;
use crate::group::SidecarGroup;
use crate::{Proxy, Random, WallClock};

pub mod common;
mod deputy;
mod fault;
mod group;
mod judge;
mod lane;
mod ledger;
mod load;
mod locks;
mod plan;
mod play;
mod report;
mod results;
mod run;
pub mod shards;
pub mod stores;
mod timeline;

pub use fault::Fault;
use fault::Strike;
use judge::Judge;
pub use judge::{LockEnd, TWO_LEADERS};
use lane::Lane;
use ledger::SharedLedger;
pub use ledger::TWO_HOLDERS;
pub use load::Load;
use locks::Clients;
pub use plan::Plan;
pub use play::play;
pub use results::Results;
pub use run::run;
use shards::Members;

type Repair<S> = Box<dyn FnOnce(&mut Rig<S>) -> Result<()>>;

/// One election. Sidecars are named by their place in `candidates`.
pub struct Rig<S> {
    /// Dropped first: a process with a stalled disk cannot end.
    repairs: Vec<Repair<S>>,
    pub candidates: SidecarGroup,
    /// The proxy before the heartbeat port of each candidate, if the plan has a deputy.
    heartbeats: Vec<Proxy>,
    /// The wall clock of each candidate, if a fault needs them.
    clocks: Vec<WallClock>,
    /// Dropped after the sidecars, so that no client waits for an answer.
    locks: Option<Clients>,
    /// Likewise. Empty unless the load has shards.
    members: Members,
    ledger: SharedLedger,
    pub scenario: S,
    pub plan: Plan,
    /// The number of this election among those of the run, from 0.
    pub number: usize,
    /// For targets and parameters.
    pub random: Random,
    /// The fault that strikes now.
    pub strike: Strike,
    /// The faults that have struck before it in this trial.
    struck: Vec<Strike>,
    lanes: Vec<Lane>,
    counts: BTreeMap<String, u64>,
    longest: BTreeMap<String, Duration>,
    judge: Judge,
    /// For how many milliseconds the machine has let this process wait since the last review.
    held_up: Arc<AtomicU64>,
    folder: TempDir,
}

/// What differs between the users of the rig.
pub trait Scenario: Sized + 'static {
    /// Whether a sidecar that has ended is started again at once, as by a service manager. Then sidecars may end
    /// at any time, so a trial waits only for a leader and not for the standbys.
    const IS_SUPERVISED: bool = false;

    /// What can strike. [`common`] has the faults that need no knowledge of the store.
    fn faults() -> Vec<Fault<Self>>;

    /// Starts the sidecars with [`Rig::join`].
    fn begin(rig: &mut Rig<Self>) -> Result<()>;

    /// Whether the store has recovered. Only a run with bounds waits for this, because one trial must not delay the next.
    fn has_recovered(&self) -> Result<bool> {
        Ok(true)
    }

    /// Whether the store authenticates its clients. Some faults need that.
    fn is_secured(&self) -> bool {
        false
    }

    /// When the lock of this term was removed, if the scenario can know it. Without this, the judge excuses no overlap.
    fn lock_end(&self, _term: &ObservedTerm) -> Option<LockEnd> {
        None
    }

    /// More checks after each trial, when everything works again.
    fn check(_rig: &mut Rig<Self>) -> Result<()> {
        Ok(())
    }

    /// More checks after the last trial.
    fn finish(_rig: &mut Rig<Self>) -> Result<()> {
        Ok(())
    }
}

/// Waits for a call of an async client. The caller must not be async itself; the threads of [`run`] never are.
pub fn block_on<T>(call: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("the machine can start threads")
    });
    RUNTIME.block_on(call)
}
