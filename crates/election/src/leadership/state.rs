//! The states of a candidate and the transitions between them.
//!
//! ```text
//! Starting → Standby ⇄ Leading → Jeopardy → (Leading, same term | Standby)
//! Starting → Leading                                (the term of an earlier process)
//! any but Stopped → StandingDown → Stopped          (stop)
//! Leading or Jeopardy → StandingDown → Standby      (resign)
//! ```

use std::time::Duration;

use bellwether_types::ids::{OpId, Term};
use bellwether_types::named::Named as _;
use bellwether_types::time::Instant;

use crate::reason::Reason;
use crate::view::PublicState;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum CandidateState {
    /// The candidate is not ready yet to wait for the lock.
    Starting,
    /// The candidate does not lead: it waits for the lock, or only observes.
    Standby,
    /// The candidate leads this term until the leadership deadline.
    Leading { term: Term },
    /// The leadership deadline of this term has passed. It is not known yet whether the candidate still holds the lock.
    Jeopardy { term: Term },
    /// The candidate steps down: `/leader` responds with 503, but the lock may still be held.
    StandingDown(StandingDown),
    /// The candidate has released its lock or left it to expire, and its process ends.
    Stopped,
}

/// The state of a candidate that gives up its term or stops: the current phase, and what comes afterwards.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct StandingDown {
    pub(super) goal: Goal,
    pub(super) phase: StepDownPhase,
    /// The term that the candidate led, if any.
    pub(super) term: Option<Term>,
}

/// What comes after the step-down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// The process ends.
    Stop,
    /// The candidate becomes a standby again, and lets other candidates claim first during the cool-down.
    StandBy { cooldown: Duration, reason: Reason },
}

/// The phases of a step-down, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepDownPhase {
    /// Wait until nothing acts on the term any more. The deadline limits the wait for `awaited`, but not the waits for
    /// the work and for the 200 responses of an earlier process. The lock is renewed meanwhile.
    AwaitingClients { awaited: Awaited, deadline: Instant },
    /// Wait until the pod no longer has the leader's label, at most until the deadline. The lock is renewed meanwhile.
    RemovingLabel { deadline: Instant },
    /// The lock is being released. The lock implementation limits how long that may take.
    Releasing,
}

/// What may still act on the term that is being given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Awaited {
    /// The id of the `AwaitResponseExpiry` effect. `None` once all 200 responses have expired.
    pub(super) responses: Option<OpId>,
    /// Whether the application has yet to exit.
    pub(super) application: bool,
}

impl Awaited {
    pub(super) const NOTHING: Self = Self { responses: None, application: false };
}

impl CandidateState {
    pub(super) const fn public(&self) -> PublicState {
        match self {
            Self::Starting => PublicState::Starting,
            Self::Standby => PublicState::Standby,
            Self::Leading { .. } => PublicState::Leading,
            Self::Jeopardy { .. } => PublicState::Jeopardy,
            Self::StandingDown(_) => PublicState::StandingDown,
            Self::Stopped => PublicState::Stopped,
        }
    }

    /// The term that this candidate leads, may lead again after jeopardy, or is giving up.
    pub(super) const fn term(&self) -> Option<Term> {
        match self {
            Self::Leading { term } | Self::Jeopardy { term } => Some(*term),
            Self::StandingDown(down) => down.term,
            Self::Starting | Self::Standby | Self::Stopped => None,
        }
    }

    /// `None` unless the candidate steps down.
    pub(super) const fn phase(&self) -> Option<StepDownPhase> {
        if let Self::StandingDown(down) = self { Some(down.phase) } else { None }
    }

    pub(super) const fn awaited(&self) -> Awaited {
        if let Some(StepDownPhase::AwaitingClients { awaited, .. }) = self.phase() { awaited } else { Awaited::NOTHING }
    }

    /// Does nothing unless the candidate waits for its clients.
    pub(super) const fn set_awaited(&mut self, left: Awaited) {
        if let Self::StandingDown(StandingDown { phase: StepDownPhase::AwaitingClients { awaited, .. }, .. }) = self {
            *awaited = left;
        }
    }

    pub(super) fn finish_starting(&mut self) {
        self.assert_legal(PublicState::Standby, matches!(self, Self::Starting));
        *self = Self::Standby;
    }

    /// Begins to lead. A candidate gets here directly from `Starting` only if it resumes an earlier process's term.
    pub(super) fn lead(&mut self, term: Term) {
        self.assert_legal(PublicState::Leading, matches!(self, Self::Starting | Self::Standby));
        *self = Self::Leading { term };
    }

    pub(super) fn enter_jeopardy(&mut self) {
        let Self::Leading { term } = *self else { self.illegal(PublicState::Jeopardy) };
        *self = Self::Jeopardy { term };
    }

    pub(super) fn continue_term(&mut self) {
        let Self::Jeopardy { term } = *self else { self.illegal(PublicState::Leading) };
        *self = Self::Leading { term };
    }

    pub(super) fn lose(&mut self) {
        self.assert_legal(PublicState::Standby, matches!(self, Self::Leading { .. } | Self::Jeopardy { .. }));
        *self = Self::Standby;
    }

    pub(super) fn step_down(&mut self, goal: Goal, phase: StepDownPhase) {
        let legal = match goal {
            Goal::Stop => match self {
                Self::Starting | Self::Standby | Self::Leading { .. } | Self::Jeopardy { .. } => true,
                Self::StandingDown(down) => down.goal != Goal::Stop,
                Self::Stopped => false,
            },
            Goal::StandBy { .. } => matches!(self, Self::Leading { .. } | Self::Jeopardy { .. }),
        };
        self.assert_legal(PublicState::StandingDown, legal);
        *self = Self::StandingDown(StandingDown { goal, phase, term: self.term() });
    }

    pub(super) fn set_phase(&mut self, phase: StepDownPhase) {
        let public = self.public();
        let Self::StandingDown(down) = self else { illegal(public, PublicState::StandingDown) };
        down.phase = phase;
    }

    /// Becomes a standby again after a resignation.
    pub(super) fn rejoin(&mut self) {
        let legal = matches!(self, Self::StandingDown(StandingDown { goal: Goal::StandBy { .. }, .. }));
        self.assert_legal(PublicState::Standby, legal);
        *self = Self::Standby;
    }

    pub(super) fn stop(&mut self) {
        let legal = matches!(self, Self::StandingDown(StandingDown { goal: Goal::Stop, .. }));
        self.assert_legal(PublicState::Stopped, legal);
        *self = Self::Stopped;
    }

    fn assert_legal(&self, to: PublicState, legal: bool) {
        if !legal {
            self.illegal(to);
        }
    }

    fn illegal(&self, to: PublicState) -> ! {
        illegal(self.public(), to)
    }
}

fn illegal(from: PublicState, to: PublicState) -> ! {
    panic!("illegal transition: {} → {}", from.as_str(), to.as_str())
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::{Epoch, Revision};

    use super::*;

    const TERM: Term = Term { epoch: Epoch(0), token: Revision(7) };
    const STAND_BY: Goal = Goal::StandBy { cooldown: Duration::from_secs(30), reason: Reason::Resigned };

    fn awaiting_clients() -> StepDownPhase {
        StepDownPhase::AwaitingClients { awaited: Awaited::NOTHING, deadline: Instant::from_nanos(9) }
    }

    fn down(goal: Goal) -> CandidateState {
        CandidateState::StandingDown(StandingDown { goal, phase: awaiting_clients(), term: Some(TERM) })
    }

    fn every_state() -> [CandidateState; 7] {
        [
            CandidateState::Starting,
            CandidateState::Standby,
            CandidateState::Leading { term: TERM },
            CandidateState::Jeopardy { term: TERM },
            down(Goal::Stop),
            down(STAND_BY),
            CandidateState::Stopped,
        ]
    }

    /// Tries the transition from every state. It must succeed from the `legal` states. From all others it must panic
    /// with a message that names both states.
    fn check(
        to: PublicState,
        legal: &[CandidateState],
        transition: impl Fn(&mut CandidateState) + std::panic::RefUnwindSafe,
    ) {
        for from in every_state() {
            let result = std::panic::catch_unwind(|| {
                let mut state = from.clone();
                transition(&mut state);
                state
            });
            match result {
                Ok(state) => {
                    assert!(legal.contains(&from), "the illegal transition {from:?} → {to:?} succeeded");
                    assert_eq!(state.public(), to);
                }
                Err(panic) => {
                    let words = panic.downcast_ref::<String>().expect("the panic has a text message");
                    assert!(!legal.contains(&from), "the legal transition {from:?} → {to:?} failed: {words}");
                    let expected = format!("illegal transition: {} → {}", from.public().as_str(), to.as_str());
                    assert_eq!(*words, expected);
                }
            }
        }
    }

    #[test]
    fn only_a_starting_candidate_finishes_starting() {
        check(PublicState::Standby, &[CandidateState::Starting], CandidateState::finish_starting);
    }

    #[test]
    fn only_a_starting_candidate_or_a_standby_becomes_the_leader() {
        check(PublicState::Leading, &[CandidateState::Starting, CandidateState::Standby], |state| state.lead(TERM));
    }

    #[test]
    fn only_a_leader_enters_jeopardy() {
        check(PublicState::Jeopardy, &[CandidateState::Leading { term: TERM }], CandidateState::enter_jeopardy);
    }

    #[test]
    fn only_a_candidate_in_jeopardy_continues_its_term() {
        check(PublicState::Leading, &[CandidateState::Jeopardy { term: TERM }], CandidateState::continue_term);
    }

    #[test]
    fn only_a_leader_loses_the_lock() {
        check(
            PublicState::Standby,
            &[CandidateState::Leading { term: TERM }, CandidateState::Jeopardy { term: TERM }],
            CandidateState::lose,
        );
    }

    #[test]
    fn a_candidate_steps_down_to_stop_only_once() {
        let legal = [
            CandidateState::Starting,
            CandidateState::Standby,
            CandidateState::Leading { term: TERM },
            CandidateState::Jeopardy { term: TERM },
            down(STAND_BY),
        ];
        check(PublicState::StandingDown, &legal, |state| state.step_down(Goal::Stop, awaiting_clients()));
    }

    #[test]
    fn only_a_candidate_with_a_term_resigns() {
        let legal = [CandidateState::Leading { term: TERM }, CandidateState::Jeopardy { term: TERM }];
        check(PublicState::StandingDown, &legal, |state| state.step_down(STAND_BY, awaiting_clients()));
    }

    #[test]
    fn only_a_candidate_that_steps_down_changes_its_phase() {
        let legal = [down(Goal::Stop), down(STAND_BY)];
        check(PublicState::StandingDown, &legal, |state| state.set_phase(awaiting_clients()));
    }

    #[test]
    fn only_a_candidate_that_resigned_rejoins() {
        check(PublicState::Standby, &[down(STAND_BY)], CandidateState::rejoin);
    }

    #[test]
    fn only_a_candidate_that_steps_down_to_stop_stops() {
        check(PublicState::Stopped, &[down(Goal::Stop)], CandidateState::stop);
    }

    #[test]
    fn the_term_is_kept_in_jeopardy_and_while_stepping_down() {
        let mut state = CandidateState::Leading { term: TERM };
        state.enter_jeopardy();
        assert_eq!(state.term(), Some(TERM));
        state.continue_term();
        assert_eq!(state, CandidateState::Leading { term: TERM });
        state.step_down(STAND_BY, awaiting_clients());
        assert_eq!(state.term(), Some(TERM));
        state.step_down(Goal::Stop, awaiting_clients());
        assert_eq!(state.term(), Some(TERM));
        state.stop();
        assert_eq!(state.term(), None);
    }
}
