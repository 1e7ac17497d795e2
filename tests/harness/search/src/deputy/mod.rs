//! A search of all states of a leader, its deputy and one lock, within bounds. It runs the shipped
//! [`Candidate`](bellwether_election::Candidate) against the core's models of the stores.

mod bounds;
mod hashed;
mod process;
mod search;
mod state;
mod step;
mod store;

use std::fmt;

use bellwether_types::protections::Sabotage;

use self::bounds::Sight;
pub use self::bounds::{Bound, LARGE, SMALL};
use self::search::Search;
use self::state::State;
use self::step::Step;
use crate::checker::{self, Findings, Model, Traversal};

/// What no state may show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Violation {
    /// A replica leads after another candidate has claimed.
    Right,
    /// One of its answers is still valid then.
    Answer,
    /// Its command may still run then.
    Work,
    /// A leader has dismissed its deputy, although the only fault is that the leader receives nothing.
    NeedlessDismissal,
    /// The core has panicked.
    Panic,
    /// A candidate is due again at once after its turn, or repeats its calls without a pause.
    HotLoop,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Right => "a replica leads after the claim of its successor",
            Self::Answer => "an answer is valid after the claim of a successor",
            Self::Work => "a command runs after the claim of a successor",
            Self::NeedlessDismissal => "a leader that receives nothing dismisses its deputy",
            Self::Panic => "a panic",
            Self::HotLoop => "a candidate never sleeps",
        })
    }
}

impl crate::Bound for Bound {
    fn name(&self) -> &'static str {
        self.name
    }

    fn controls(&self) -> &'static [Sabotage] {
        self.controls
    }

    fn search(&'static self, control: Option<Sabotage>) -> Findings {
        // The memos help a breadth-first search less, so only a control uses it.
        let traversal = if control.is_some() { Traversal::BreadthFirst } else { Traversal::DepthFirst };
        checker::search(Search::new(self), control, traversal)
    }
}

impl Model for Search {
    type State = State;
    type Step = Step;
    type Sight = Sight;

    fn first(&self) -> State {
        State::first(self)
    }

    fn steps(&self, state: &State, steps: &mut Vec<Step>) {
        state.steps(self, steps);
    }

    fn take(&self, state: &mut State, step: Step) {
        state.take(self, step);
    }

    fn violation(state: &State) -> Option<checker::Violation> {
        let is_harm = |violation| !matches!(violation, Violation::Panic | Violation::HotLoop);
        state.violation.map(|it| checker::Violation { what: it.to_string(), is_harm: is_harm(it) })
    }

    fn sights(&self) -> &[Sight] {
        self.bound.reaches
    }

    fn shows(&self, state: &State, sight: Sight) -> bool {
        state.shows(self, sight)
    }

    fn describe(state: &State, step: Step) -> Option<String> {
        state.describe(step)
    }
}
