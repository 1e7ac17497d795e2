//! A search of all states of two processes and one name, within bounds. It runs the shipped
//! [`Locks`](bellwether_locks::Locks) against the core's model of the stores, with the judges of [`simulation::locks`].

mod bounds;
mod shared;
mod state;
mod step;

use bellwether_types::protections::Sabotage;

pub use self::bounds::{Bound, LARGE, SMALL};
use self::bounds::{Order, Sight};
use self::state::State;
use self::step::Step;
use crate::checker::{self, Findings, Model, Traversal, Violation};

impl crate::Bound for Bound {
    fn name(&self) -> &'static str {
        self.name
    }

    fn controls(&self) -> &'static [Sabotage] {
        self.controls
    }

    fn search(&'static self, control: Option<Sabotage>) -> Findings {
        let traversal = match self.order {
            Order::Fixed => Traversal::BreadthFirst,
            Order::Any => Traversal::DepthFirst,
        };
        checker::search(Search(self), control, traversal)
    }
}

struct Search(&'static Bound);

impl Model for Search {
    type State = State;
    type Step = Step;
    type Sight = Sight;

    fn first(&self) -> State {
        State::new(self.0)
    }

    fn steps(&self, state: &State, steps: &mut Vec<Step>) {
        state.steps(self.0, steps);
    }

    fn take(&self, state: &mut State, step: Step) {
        state.violation = state.take(self.0.kind, step).err().map(Box::new);
    }

    fn violation(state: &State) -> Option<Violation> {
        state.violation.as_ref().map(|it| Violation { what: it.to_string(), is_harm: it.is_unsafe() })
    }

    fn sights(&self) -> &[Sight] {
        self.0.reaches
    }

    fn shows(&self, state: &State, sight: Sight) -> bool {
        state.shows(sight)
    }

    fn describe(state: &State, step: Step) -> Option<String> {
        Some(state.describe(step))
    }
}
