//! Connects a [`Bound`] with stateright.

use std::fmt;

use bellwether_core::protections::Protection;
use stateright::{Checker, HasDiscoveries, Model, Path, Property};

use crate::Violation;
use crate::bounds::{Bound, Sight};
use crate::search::Search;
use crate::state::State;
use crate::step::Step;

const INVARIANT: &str = "only the last claimer acts";

/// What a search has found.
#[derive(Debug)]
pub struct Findings {
    /// How many different states it has seen. It stops early only for a violation.
    pub states: usize,
    /// The most steps that it took to one of them.
    pub depth: usize,
    /// A violation, and the steps to it.
    pub broken: Option<(Violation, Vec<String>)>,
    /// What the bound should reach, and does not.
    pub unreached: Vec<&'static str>,
}

impl Findings {
    /// Whether the bound has no violation, and shows all that it should.
    pub fn are_good(&self) -> bool {
        self.broken.is_none() && self.unreached.is_empty()
    }

    /// Whether the election has gone wrong. A control must cause that, and not only a panic or a loop.
    pub fn show_harm(&self) -> bool {
        self.broken.as_ref().is_some_and(|(violation, _)| !matches!(violation, Violation::Panic | Violation::HotLoop))
    }
}

impl Bound {
    /// Visits all states, on one core.
    pub fn search(&'static self, control: Option<Protection>) -> Findings {
        let search = Search::new(self, control);
        let checker = search.checker().finish_when(HasDiscoveries::AnyFailures);
        // Breadth first finds a shortest way. But it needs much more memory, and the memos help it less.
        if control.is_some() {
            self.findings(&checker.spawn_bfs().join())
        } else {
            self.findings(&checker.spawn_dfs().join())
        }
    }

    fn findings(&self, checker: &impl Checker<Search>) -> Findings {
        let mut found = checker.discoveries();
        let sights = self.reaches.iter().map(|sight| property_of(*sight).name);
        Findings {
            states: checker.unique_state_count(),
            depth: checker.max_depth(),
            unreached: sights.filter(|name| !found.contains_key(name)).collect(),
            broken: found.remove(INVARIANT).map(describe),
        }
    }
}

impl Model for Search {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        self.turn_off();
        vec![State::first(self)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        if state.violation.is_none() {
            state.steps(self, steps);
        }
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        self.turn_off();
        let mut next = state.clone();
        next.take(self, step);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let invariant = Property::always(INVARIANT, |_, state: &State| state.violation.is_none());
        self.bound.reaches.iter().map(|sight| property_of(*sight)).chain([invariant]).collect()
    }
}

fn property_of(sight: Sight) -> Property<Search> {
    let (name, shows): (_, fn(&Search, &State) -> bool) = match sight {
        Sight::EarlySuccessor => ("an early successor", |search, it| it.shows(search, Sight::EarlySuccessor)),
        Sight::OldRenewal => ("a leader on an old renewal", |search, it| it.shows(search, Sight::OldRenewal)),
        Sight::SecondDeputy => ("a second deputy", |search, it| it.shows(search, Sight::SecondDeputy)),
        Sight::ResumedTerm => ("a resumed term", |search, it| it.shows(search, Sight::ResumedTerm)),
        Sight::LateWrite => ("a late write", |search, it| it.shows(search, Sight::LateWrite)),
        Sight::Rewrite => ("a rewrite", |search, it| it.shows(search, Sight::Rewrite)),
    };
    Property::sometimes(name, shows)
}

fn describe(path: Path<State, Step>) -> (Violation, Vec<String>) {
    let violation = path.last_state().violation.expect("the path ends with it");
    (violation, path.into_vec().into_iter().filter_map(|(state, step)| state.describe(step?)).collect())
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
