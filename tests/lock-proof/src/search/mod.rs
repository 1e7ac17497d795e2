//! A search of all states of two processes and one name, within a [`Bound`].

mod bounds;
mod memo;
mod shared;
mod state;
mod step;

use std::fmt;

use bellwether_core::protections::Protection;
use simulation::{Violation, turn_off};
use stateright::{Checker, HasDiscoveries, Model, Path, Property};

pub use self::bounds::{Bound, LARGE, SMALL};
use self::bounds::{Order, Sight};
use self::state::State;
use self::step::Step;

const PROMISES: &str = "all promises are kept";

/// What a search has found.
#[derive(Debug)]
pub struct Findings {
    /// How many different states it has seen. It stops early only for a broken promise.
    pub states: usize,
    /// The most steps that it took to one of them.
    pub depth: usize,
    /// A broken promise, and the steps to it.
    pub broken: Option<(Violation, Vec<String>)>,
    /// What the bound should reach, and does not.
    pub unreached: Vec<&'static str>,
}

struct Search {
    bound: Bound,
    control: Option<Protection>,
}

impl Bound {
    /// Visits all states, on one core.
    pub fn search(self, control: Option<Protection>) -> Findings {
        let checker = Search { bound: self, control }.checker().finish_when(HasDiscoveries::AnyFailures);
        match self.order {
            Order::Fixed => self.findings(&checker.spawn_bfs().join()),
            // Breadth first finds a shortest way, but its queue would take many gigabytes here.
            Order::Any => self.findings(&checker.spawn_dfs().join()),
        }
    }

    fn findings(self, checker: &impl Checker<Search>) -> Findings {
        let mut found = checker.discoveries();
        let sights = self.reaches.iter().map(|sight| property_of(*sight).name);
        Findings {
            states: checker.unique_state_count(),
            depth: checker.max_depth(),
            unreached: sights.filter(|name| !found.contains_key(name)).collect(),
            broken: found.remove(PROMISES).map(describe),
        }
    }
}

impl Model for Search {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        turn_off(self.control);
        vec![State::new(&self.bound)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        if state.violation.is_none() {
            state.steps(&self.bound, steps);
        }
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        // The checker has a thread of its own.
        turn_off(self.control);
        let mut next = state.clone();
        next.violation = next.take(self.bound.kind, step).err().map(Box::new);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let promises = Property::always(PROMISES, |_, state: &State| state.violation.is_none());
        self.bound.reaches.iter().map(|sight| property_of(*sight)).chain([promises]).collect()
    }
}

fn property_of(sight: Sight) -> Property<Search> {
    match sight {
        Sight::Handover => Property::sometimes("a handover", |_, it: &State| it.shows(Sight::Handover)),
        Sight::Takeover => Property::sometimes("a takeover", |_, it: &State| it.shows(Sight::Takeover)),
        Sight::LostLock => Property::sometimes("a lost lock", |_, it: &State| it.shows(Sight::LostLock)),
        Sight::Rewrite => Property::sometimes("a rewrite", |_, it: &State| it.shows(Sight::Rewrite)),
        Sight::LateClaim => Property::sometimes("a late claim", |_, it: &State| it.shows(Sight::LateClaim)),
        Sight::DeletedClaim => Property::sometimes("a deleted claim", |_, it: &State| it.shows(Sight::DeletedClaim)),
    }
}

fn describe(path: Path<State, Step>) -> (Violation, Vec<String>) {
    let violation = *path.last_state().violation.clone().expect("the path ends with it");
    (violation, path.into_vec().into_iter().filter_map(|(state, step)| Some(state.describe(step?))).collect())
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} states, depth {}, ", self.states, self.depth)?;
        match &self.broken {
            Some((violation, steps)) => write!(f, "{violation}\n    {}", steps.join("\n    ")),
            None if self.unreached.is_empty() => f.write_str("no violation"),
            None => write!(f, "no violation, but it does not reach {}", self.unreached.join(" or ")),
        }
    }
}
