//! Evidence for locks by name and shards. Both parts run the shipped [`Locks`](bellwether_core::locks::Locks) against the core's
//! model of the stores. [`simulation`] plays long random runs, and [`search`] visits all states of short ones.

mod process;
mod rights;
pub mod search;
pub mod simulation;

use std::fmt;

use bellwether_core::locks::{Answer, Failure};
use bellwether_core::protections::Protection;

/// A promise that was broken.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Violation {
    /// The promise.
    pub promise: Promise,
    /// What happened.
    pub what: String,
}

/// What is judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Promise {
    /// A slot never has two owners with valid answers.
    OneHolder,
    /// Each owner of a slot has a higher term than all before it.
    TermsGrow,
    /// The store writes no claim with a lower term than its slot has had. A fencing statement would accept that term.
    NoOldTermWritten,
    /// Each request gets exactly one reply, in time, that fits the request.
    OneReply,
    /// A request to keep a lock causes no call.
    KeepIsLocal,
    /// A process has one call for each subject, few at a time, and only those that its store has.
    FewCalls,
    /// A process that has handled a timeout asks for a later one.
    NoSpin,
    /// A deleted record is noticed within one lease.
    DeletionNoticed,
    /// Without faults, a holder that asks in time keeps its lock.
    HolderKeeps,
    /// After the faults, each contender gets each name.
    Turns,
    /// After all have released, the store has no claims, and only the sessions of processes that run.
    NothingLeft,
    /// A process that is told to stop exits, but not while one of its answers is valid.
    Exits,
    /// Owners with different values of `of` never have valid shards at the same time.
    OneOf,
    /// After the faults, each shard has an owner, and the members' counts differ by one at most.
    Balance,
    /// A balanced group writes nothing, and its metrics show no shard without an owner.
    Calm,
    /// A member that joins or leaves moves no more shards than it must. One that restarts every second moves none.
    FewMoves,
    /// The code does not panic.
    NoPanic,
}

impl Promise {
    fn unless(self, is_kept: bool, what: impl FnOnce() -> String) -> Verdict {
        if is_kept { Ok(()) } else { Err(Violation { promise: self, what: what() }) }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is broken: {}", self.promise, self.what)
    }
}

type Verdict = Result<(), Violation>;
/// How a call ends.
type Outcome = Result<Answer, Failure>;

/// Turns one protection off in this thread, or all on.
fn turn_off(protection: Option<Protection>) {
    #[cfg(feature = "sabotage")]
    Protection::turn_off(protection);
    #[cfg(not(feature = "sabotage"))]
    assert!(protection.is_none(), "this build cannot turn off a protection: build with the feature sabotage");
}
