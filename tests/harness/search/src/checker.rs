//! Visits all states of a [`Model`] with stateright, and reports what it has found.

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::Mutex;

use bellwether_types::protections::Sabotage;
use simulation::turn_off;
use stateright::{Checker, Model as _, Property};

const NO_VIOLATION: &str = "no violation";

/// One search: where it starts, and how much may happen from there.
pub trait Bound {
    /// The name for `make search ONLY=…`.
    fn name(&self) -> &'static str;

    /// Without any one of these protections, the search must find a violation of safety.
    fn controls(&self) -> &'static [Sabotage];

    /// Visits all states, on one core. `control` is the protection to turn off.
    fn search(&'static self, control: Option<Sabotage>) -> Findings;
}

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
    pub unreached: Vec<String>,
}

/// A broken rule.
#[derive(Debug)]
pub struct Violation {
    /// What has happened.
    pub what: String,
    /// False for a mere panic or an endless loop, which would not show that a protection is needed.
    pub is_harm: bool,
}

impl Findings {
    /// Whether the bound has no violation, and reaches all that it should.
    pub fn are_good(&self) -> bool {
        self.broken.is_none() && self.unreached.is_empty()
    }

    /// Whether the search has found what a control must cause.
    pub fn show_harm(&self) -> bool {
        self.broken.as_ref().is_some_and(|(violation, _)| violation.is_harm)
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} states, depth {}, ", self.states, self.depth)?;
        match &self.broken {
            Some((violation, steps)) => write!(f, "{}\n    {}", violation.what, steps.join("\n    ")),
            None if self.unreached.is_empty() => f.write_str(NO_VIOLATION),
            None => write!(f, "{NO_VIOLATION}, but it does not reach {}", self.unreached.join(" or ")),
        }
    }
}

/// The states within one bound, and the steps between them.
pub(crate) trait Model: Send + Sync + 'static {
    type State: Clone + Debug + Hash + PartialEq + Send + Sync;
    type Step: Clone + Debug + PartialEq + Send + Sync;
    /// Something that can happen without a violation.
    type Sight: Copy + Debug + Send;

    fn first(&self) -> Self::State;
    fn steps(&self, state: &Self::State, steps: &mut Vec<Self::Step>);
    fn take(&self, state: &mut Self::State, step: Self::Step);
    fn violation(state: &Self::State) -> Option<Violation>;
    /// The search must reach these, or it would show too little.
    fn sights(&self) -> &[Self::Sight];
    fn shows(&self, state: &Self::State, sight: Self::Sight) -> bool;
    /// A line of the report, unless the step is of no interest.
    fn describe(state: &Self::State, step: Self::Step) -> Option<String>;
}

#[derive(Clone, Copy)]
pub(crate) enum Traversal {
    /// Finds a shortest way to a violation, but its queue can take many gigabytes.
    BreadthFirst,
    DepthFirst,
}

pub(crate) fn search<M: Model>(model: M, control: Option<Sabotage>, traversal: Traversal) -> Findings {
    let unreached = Mutex::new(model.sights().to_vec());
    let checker = Adapter { model, control, unreached }.checker();
    match traversal {
        Traversal::BreadthFirst => findings(&checker.spawn_bfs().join()),
        Traversal::DepthFirst => findings(&checker.spawn_dfs().join()),
    }
}

fn findings<M: Model>(checker: &impl Checker<Adapter<M>>) -> Findings {
    let broken = checker.discovery(NO_VIOLATION).map(|path| {
        let violation = M::violation(path.last_state()).expect("the path ends with it");
        (violation, path.into_vec().into_iter().filter_map(|(state, step)| M::describe(&state, step?)).collect())
    });
    let unreached = checker.model().unreached.lock().expect("a panic ends the search");
    Findings {
        states: checker.unique_state_count(),
        depth: checker.max_depth(),
        broken,
        unreached: unreached.iter().map(|sight| format!("{sight:?}")).collect(),
    }
}

struct Adapter<M: Model> {
    model: M,
    /// The switch belongs to a thread, and the checker has a thread of its own. So each step sets the switch.
    control: Option<Sabotage>,
    unreached: Mutex<Vec<M::Sight>>,
}

impl<M: Model> stateright::Model for Adapter<M> {
    type State = M::State;
    type Action = M::Step;

    fn init_states(&self) -> Vec<M::State> {
        turn_off(self.control);
        vec![self.model.first()]
    }

    fn actions(&self, state: &M::State, steps: &mut Vec<M::Step>) {
        if M::violation(state).is_none() {
            self.model.steps(state, steps);
        }
    }

    fn next_state(&self, state: &M::State, step: M::Step) -> Option<M::State> {
        turn_off(self.control);
        let mut next = state.clone();
        self.model.take(&mut next, step);
        Some(next)
    }

    /// stateright checks this once in each state, and stops at the first state that fails.
    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(NO_VIOLATION, |it: &Self, state| {
            it.unreached.lock().expect("a panic ends the search").retain(|sight| !it.model.shows(state, *sight));
            M::violation(state).is_none()
        })]
    }
}
