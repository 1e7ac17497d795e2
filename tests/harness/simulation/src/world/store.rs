//! What a store adds to a world of machines.

use std::time::Duration;

use bellwether_election::{BlockingLock, Effect, Event, ForcedWrite, NamedDeputy, Notice, Settings, SharedRecord};
use bellwether_types::timings::Timings;

use super::World;
use crate::{RunTally, Scenario};

/// A store with everything that depends on it: its servers, the network to them, the adapter in each process, its
/// faults and its invariants.
pub(crate) trait Store: Sized {
    /// What happens in the store and on the way to it.
    type Event;
    /// A fault of the plan. It may be a [`super::MachineFault`] with its target.
    type Fault: Copy + std::fmt::Debug;

    /// More effects than this from one input mean a loop inside the candidate.
    const EFFECTS_MAX: usize;
    /// More events than this in one run mean that the simulated time hardly advances.
    const EVENTS_MAX: u64;

    /// The world of a scenario, with its first events.
    fn world(scenario: &Scenario) -> World<Self>;

    /// Plays the whole run: the faults, and a time without faults.
    fn play(world: &mut World<Self>);

    fn handle_event(world: &mut World<Self>, event: Self::Event);

    /// Carries out a fault, and returns the name of its kind. `None`: it had no target, and does not count.
    fn inject_fault(world: &mut World<Self>, fault: Self::Fault) -> Option<&'static str>;

    /// Checks the invariants. This happens right before and right after each event.
    fn look(world: &mut World<Self>);

    /// Adds the excuses that the judge has used to the tally, at the end of the run.
    fn count_excuses(&self, tally: &mut RunTally);

    /// No fault begins after this time.
    fn faults_end(&self) -> u64;

    /// The deputy that the lock of the current term names.
    fn named_deputy(&self) -> Option<&NamedDeputy> {
        self.shared_record()?.term()?.deputy.as_ref()
    }

    /// The lock, if it is a record and exists.
    fn shared_record(&self) -> Option<&SharedRecord> {
        None
    }

    /// Carries out a fault of the profile `deputies` or `slow`. `node` is the candidate that it is meant for.
    fn strike_store(world: &mut World<Self>, node: usize, fault: StoreFault);

    /// From now on the network loses nothing without a fault.
    fn calm_network(&mut self) {}

    /// What `bellwether force-release` reads.
    fn blocking_lock(&self, now: u64) -> Option<BlockingLock>;

    /// Carries out the write of that command.
    fn force(world: &mut World<Self>, write: ForcedWrite);

    /// Whether programs take part that are not sidecars. They do not wait for a successor.
    fn has_other_programs(&self) -> bool {
        false
    }

    fn other_program_leads(&self, _now: u64) -> bool {
        false
    }

    /// When the servers next do something by themselves, if they have an agenda of their own.
    fn next_at(&self) -> Option<u64> {
        None
    }

    /// The time of [`Self::next_at`] has come.
    fn advance(&mut self, _now: u64) {}

    // ---- the adapter, in the order of a process's life

    /// Returns the settings of the new process. The machine adds what its features need.
    fn process_starts(world: &mut World<Self>, node: usize, timings: Timings, seed: u64) -> Settings;

    /// Whether the adapter passes this event to the candidate, at the moment when it takes the event from its queue.
    fn takes(world: &mut World<Self>, node: usize, event: &Event) -> bool;

    /// The candidate is about to handle this event, or only its deadline.
    fn turn_begins(world: &mut World<Self>, node: usize, event: Option<&Event>);

    fn view_is_published(_world: &mut World<Self>, _node: usize) {}

    /// Carries out an effect that leaves the machine.
    fn carry_out(world: &mut World<Self>, node: usize, effect: Effect);

    /// The candidate writes this to its log.
    fn is_told(_world: &mut World<Self>, _node: usize, _notice: &Notice) {}

    fn effects_are_done(_world: &mut World<Self>, _node: usize) {}

    /// The connections of the process are closed. What it has sent is still under way.
    fn process_ends(world: &mut World<Self>, node: usize);
}

/// A fault of the store, or of the way to it. Each store has its own form of it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StoreFault {
    /// The candidate gets no answers. Without `loses_requests` the store still carries out what it sends.
    Cut {
        loses_requests: bool,
        lasts: Duration,
    },
    Slow {
        most: Duration,
        lasts: Duration,
    },
    /// Each response to the candidate is late.
    Late {
        by: Duration,
        lasts: Duration,
    },
    /// No candidate is served.
    Outage {
        kind: Outage,
        lasts: Duration,
    },
    /// Another server leads. In PostgreSQL it lacks so many writes.
    FailsOver {
        lost: usize,
        isolates_holder: Option<Duration>,
    },
    /// Only in PostgreSQL: a failover loses the next claim and so many writes before it, and its holder is cut off.
    LosesNextClaim {
        and: usize,
        isolates_holder: Duration,
    },
}

/// Why a store serves nobody.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outage {
    Stopped,
    Frozen,
    CutOff,
}
