//! The simulation of named locks and shards: processes, their clients, a network and a store. All of them fail, except in
//! the last phases of a run.
//!
//! `plan` draws what the seed decides, and `world` plays the events. A call goes through `network` to `cluster`, which is
//! etcd, or to `server`, which is any other store. [`Process`] and [`Rights`] judge each [`Promise`] of safety, also for the
//! search in `tests/harness/search`. `review`, `contest` and `shard_phases` judge progress.

mod call;
mod clients;
mod cluster;
mod contest;
mod event;
mod fault_kinds;
mod faults;
mod machines;
mod network;
mod phases;
mod plan;
mod process;
mod promises;
mod review;
mod rights;
mod server;
mod shard_phases;
mod store;
mod workers;
mod world;

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_locks::{Answer, Failure, SessionId, Slot};
use bellwether_types::ids::Term;

use crate::agenda::Agenda;
use crate::clock::MachineClock;
use crate::random::SeededRandom;
use crate::{RunTally, Scenario};
use clients::Client;
use event::Event;
use machines::{Machine, Troubles};
use phases::Phase;
use plan::Plan;
pub use process::Process;
pub use promises::{Promise, Verdict};
pub use rights::{Right, Rights};
use store::Store;
use workers::Workers;
pub(crate) use world::play;

/// How a call ends.
pub type Outcome = Result<Answer, Failure>;

/// The state of a run. Each file adds the methods for its part.
struct World<'a> {
    scenario: &'a Scenario,
    plan: Plan,
    /// For the machines and their applications.
    random: SeededRandom,
    network_random: SeededRandom,
    /// The true time.
    now: Duration,
    phase: Phase,
    phase_began: Duration,
    has_faults: bool,
    /// Calls and reports can go wrong until then.
    bad_calls_until: Duration,
    store: Store,
    machines: Vec<Machine>,
    /// One for each machine. Its processes and its applications share it.
    clocks: Vec<MachineClock>,
    /// For each clock: it gets no further fault until then.
    clock_trouble_until: Vec<Duration>,
    troubles: Vec<Troubles>,
    clients: Vec<Client>,
    workers: Workers,
    rights: Rights,
    /// When an operator has deleted the record of a term.
    deleted: BTreeMap<(Slot, Term), Duration>,
    /// The same for sessions. Their processes can claim until they notice it.
    deleted_sessions: BTreeMap<SessionId, Duration>,
    /// When a fault has last brought claims back.
    claims_returned_at: Duration,
    tally: RunTally,
    /// The events are large, and the agenda moves its entries often.
    agenda: Agenda<Box<Event>>,
    last_number: u64,
    trace: Vec<String>,
}
