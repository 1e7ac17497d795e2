//! The edges of the candidate's state machine.
//!
//! The list is written by hand from `crates/election/src/leadership/`. It has every call of `transition` there, with every
//! state in which it can be called and every reason that it can be given. `Reason::SeveralClusters` is not in it: it
//! bars a candidate only before it has registered, and then the state does not change.
//!
//! An edge that is not in the list always fails a run. An edge that is never taken fails a run of [`SEEDS_FOR_ALL`]
//! seeds or more.

use crate::{FaultProfile, Lock};

use FaultProfile::{
    Copies, Deputies, Fading, Handovers, LongLines, OldRevokes, Operators, Restarts, Storm, Successors,
};
use PublicState::{Jeopardy, Leading, Standby, StandingDown, Starting, Stopped};
use bellwether_election::{PublicState, Reason};
use bellwether_types::named::Named as _;

/// From this number of seeds on, every edge must be taken in each of its fault profiles.
pub const SEEDS_FOR_ALL: u64 = 1000;

/// The old state, the new state, and the reason.
pub type EdgeKey = (PublicState, PublicState, Reason);

/// A transition from one state to another.
#[derive(Clone, Copy, Debug)]
pub struct Edge {
    /// The old state, the new state, and the reason.
    pub key: EdgeKey,
    /// The profiles in which this edge is taken so often that it is required. In others it is rare.
    pub profiles: &'static [FaultProfile],
    /// The function that makes the transition, and when.
    pub origin: &'static str,
}

const EVERY: &[FaultProfile] = &[Storm, Operators, OldRevokes, Fading, Handovers, Restarts, Copies, LongLines];
/// Where clocks often jump and stores are often restored.
const ROUGH: &[FaultProfile] = &[Storm, Operators, OldRevokes];
/// Where the lock is often released on purpose. While the network fades, no candidate stops or resigns.
const RELEASING: &[FaultProfile] = &[Storm, Operators, OldRevokes, Handovers, Restarts, Copies, LongLines];

/// All edges.
pub const EDGES: [Edge; 55] = [
    edge(Starting, Standby, Reason::Registered, EVERY, "advance_registration: registered, lock read, endpoints heard"),
    edge(
        Starting,
        Standby,
        Reason::NotEligible,
        EVERY,
        "enter: an observer, or its application has not been healthy yet",
    ),
    edge(Starting, Leading, Reason::Inherited, EVERY, "enter: continues the term of an earlier process"),
    edge(Starting, StandingDown, Reason::Stopped, &[Storm, Operators], "on_stop, before it was registered"),
    edge(Standby, Leading, Reason::Claimed, EVERY, "on_claimed: the keep-alive before the claim counts"),
    edge(
        Standby,
        Leading,
        Reason::Adopted,
        EVERY,
        "on_renewal_confirmed: a claim of ours whose keep-alive did not count",
    ),
    edge(Standby, StandingDown, Reason::Stopped, RELEASING, "on_stop"),
    edge(Leading, Jeopardy, Reason::UntilPassed, EVERY, "expire_right: not renewed in time"),
    edge(Leading, Jeopardy, Reason::ClockJumped, ROUGH, "expire_right: the wall clock ran ahead"),
    edge(Leading, Jeopardy, Reason::StreamEnded, EVERY, "expire_right: the reconnect window has passed"),
    edge(Leading, Jeopardy, Reason::PromiseEnded, &[Deputies], "expire_right: no new promise, and no dismissal"),
    edge(Leading, Standby, Reason::LeaseLost, &[Operators], "lose_lease: a keep-alive says TTL 0"),
    edge(Leading, Standby, Reason::LockDeleted, &[Operators], "react_as_holder: the key is gone"),
    edge(Leading, Standby, Reason::LockOverwritten, &[Operators], "react_as_holder: another client wrote the key"),
    edge(Leading, Standby, Reason::StoreReset, &[], "bar: restored with its lock and lease, and not marked yet"),
    edge(Leading, StandingDown, Reason::Stopped, RELEASING, "on_stop"),
    edge(Leading, StandingDown, Reason::Resigned, RELEASING, "on_resign"),
    edge(Leading, StandingDown, Reason::AppUnhealthy, EVERY, "withdraw_if_ineligible"),
    edge(Leading, StandingDown, Reason::WorkFailed, EVERY, "on_work_failed"),
    edge(Leading, StandingDown, Reason::WorkFinished, EVERY, "on_work_finished"),
    edge(Leading, Standby, Reason::Superseded, &[Copies], "on_superseded: another process continues with the lease"),
    edge(Jeopardy, Leading, Reason::Resumed, EVERY, "on_renewal_confirmed: lease and key have survived"),
    edge(Jeopardy, Standby, Reason::LeaseLost, EVERY, "lose_lease: TTL 0; resolve_idle_lock: given up after a TTL"),
    edge(Jeopardy, Standby, Reason::LockDeleted, EVERY, "react_as_holder: the key has expired"),
    edge(Jeopardy, Standby, Reason::LockOverwritten, &[Operators], "react_as_holder: another client wrote the key"),
    edge(Jeopardy, Standby, Reason::StoreReset, ROUGH, "bar: a linearizable revision went back"),
    edge(Jeopardy, StandingDown, Reason::Stopped, &[Storm, Operators, OldRevokes, Handovers], "on_stop"),
    edge(Jeopardy, StandingDown, Reason::Resigned, &[LongLines], "on_resign: accepted while it led"),
    edge(Jeopardy, StandingDown, Reason::WorkFinished, &[], "on_work_finished, in the turn in which until passes"),
    edge(Jeopardy, Standby, Reason::Superseded, &[Copies], "on_superseded: another process continues with the lease"),
    edge(StandingDown, StandingDown, Reason::Stopped, &[Storm, Handovers], "on_stop, while it resigns"),
    edge(StandingDown, Standby, Reason::AppUnhealthy, EVERY, "finish_release, as its application is not healthy"),
    edge(StandingDown, Standby, Reason::WorkFailed, EVERY, "finish_release, as its work has failed"),
    edge(StandingDown, Standby, Reason::Resigned, RELEASING, "finish_release of a resignation"),
    edge(Leading, StandingDown, Reason::OtherLayout, &[Operators], "obey_veto: keys of the other layout"),
    edge(StandingDown, Standby, Reason::OtherLayout, &[Operators], "finish_release, after that veto"),
    edge(Leading, StandingDown, Reason::StoreReset, &[], "obey_veto: it claimed before the reset was marked"),
    edge(StandingDown, Standby, Reason::StoreReset, &[], "finish_release, after that veto"),
    edge(Leading, StandingDown, Reason::Outranked, &[Successors], "on_successor_checked, after --prefer-after"),
    edge(StandingDown, Standby, Reason::Outranked, &[Successors], "finish_release, for a higher priority"),
    edge(Leading, StandingDown, Reason::KubeletSilent, &[Successors], "on_successor_checked, for a ready pod"),
    edge(StandingDown, Standby, Reason::KubeletSilent, &[Successors], "finish_release, for a ready pod"),
    edge(Leading, StandingDown, Reason::PodNotReady, &[Successors], "on_successor_checked, for a ready pod"),
    edge(StandingDown, Standby, Reason::PodNotReady, &[Successors], "finish_release, for a ready pod"),
    edge(Leading, StandingDown, Reason::PodUnread, &[Successors], "on_successor_checked, for a ready pod"),
    edge(StandingDown, Standby, Reason::PodUnread, &[Successors], "finish_release, for a ready pod"),
    edge(Leading, StandingDown, Reason::JobPod, &[Successors], "on_successor_checked, for a pod that is no Job's"),
    edge(StandingDown, Standby, Reason::JobPod, &[Successors], "finish_release, for that pod"),
    edge(Leading, StandingDown, Reason::NoWorker, &[Successors], "on_successor_checked, for a standby with a worker"),
    edge(StandingDown, Standby, Reason::NoWorker, &[Successors], "finish_release, for a standby with a worker"),
    edge(Leading, StandingDown, Reason::PodDeleted, &[Successors], "resign_for_pods: the deadline has passed"),
    edge(StandingDown, Standby, Reason::PodDeleted, &[Successors], "finish_release, after that deadline"),
    edge(Leading, StandingDown, Reason::OtherLock, &[Successors], "resign_for_pods: a pod has another lock"),
    edge(StandingDown, Standby, Reason::OtherLock, &[Successors], "finish_release, for that pod"),
    edge(StandingDown, Stopped, Reason::Stopped, RELEASING, "finish_release on the way out"),
];

const fn edge(
    from: PublicState,
    to: PublicState,
    reason: Reason,
    profiles: &'static [FaultProfile],
    origin: &'static str,
) -> Edge {
    Edge { key: (from, to, reason), profiles, origin }
}

impl Edge {
    /// In a queue candidates save no state, so none resumes the term of an earlier process. Nor do they choose successors,
    /// or send a claim whose lock they could adopt.
    pub(super) fn is_in(&self, lock: Lock) -> bool {
        lock != Lock::Queue
            || !matches!(
                self.key.2,
                Reason::Inherited
                    | Reason::Adopted
                    | Reason::Superseded
                    | Reason::Outranked
                    | Reason::KubeletSilent
                    | Reason::PodNotReady
                    | Reason::PodUnread
                    | Reason::NoWorker
            )
    }
}

/// The name of an edge in the output.
pub(super) fn edge_name((from, to, reason): EdgeKey) -> String {
    format!("{} → {} ({})", from.as_str(), to.as_str(), reason.as_str())
}
