//! The invariants of named locks and shards.

use strum::IntoStaticStr;

use crate::Violation;

/// Whether all promises were kept.
pub type Verdict = Result<(), Violation>;

/// What is judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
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
    /// Without faults, a waiter that has had the time to join the line waits for twice as many turns as there are waiters at most.
    NoStarving,
    /// Where the store has a clock, a holder that has not renewed for more than a lease is not reported as alive.
    DeadHolderNoticed,
    /// A released claim that comes back is gone within one lease.
    ReturnedClaimEnds,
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
    /// The other members get the shards of one that keeps crashing, is unhealthy, or leaves with one shard that hangs.
    HealthyWork,
}

impl Promise {
    /// Its name in a [`Violation`].
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Judges it.
    ///
    /// # Errors
    /// It is not kept.
    pub fn unless(self, is_kept: bool, what: impl FnOnce() -> String) -> Verdict {
        if is_kept { Ok(()) } else { Err(Violation { invariant: self.name(), what: what() }) }
    }
}
