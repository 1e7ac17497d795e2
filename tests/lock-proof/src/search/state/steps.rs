//! The steps that can follow a state.

use bellwether_core::locks::StoreKind;

use super::{Client, Stage, State};
use crate::search::bounds::{Bound, Left};

/// One step. The first number is the process, and the second one of its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::search) enum Step {
    /// A second passes. Only disturbed calls stay open for so long.
    Tick,
    /// The store carries out a call, and the process gets the answer.
    Serve(usize, usize),
    /// A fault. From now on the call can take any time, and the next three steps can happen to it.
    Disturb(usize, usize),
    /// The store carries out the call, but its answer does not arrive yet.
    Land(usize, usize),
    /// That answer arrives.
    Answer(usize, usize),
    /// The call fails for its process. If it has not landed, it still can.
    Fail(usize, usize),
    /// A fault. The process does nothing until it thaws, which may be never. Its open calls are disturbed.
    Freeze(usize),
    Thaw(usize),
    /// A new owner asks for the lock and waits. When it has the lock, it asks to keep it after each step of its process.
    Take(usize),
    /// The owner releases the lock, or stops waiting.
    Release(usize),
    /// A fault. The owner asks for the shortest answer, and then nothing more.
    FallSilent(usize),
    /// PostgreSQL's replica server gets no more writes.
    Lag,
    /// PostgreSQL fails over, or etcd elects a new leader.
    ChangeServer,
    /// A fault. etcd's previous leader answers a keep-alive.
    Mislead(usize, usize),
}

impl State {
    /// Calls that are not disturbed are served at once, in one fixed order. All orders would be too many states.
    pub fn steps(&self, bound: &Bound, steps: &mut Vec<Step>) {
        self.all_steps(bound.kind, steps);
        let sent = |at: usize| Some((at, self.sides[at].calls.iter().position(|(_, stage)| *stage == Stage::Sent)?));
        if let Some(first) = sent(0).or_else(|| sent(1)) {
            steps.retain(|step| match *step {
                Step::Serve(at, index) | Step::Disturb(at, index) | Step::Mislead(at, index) => (at, index) == first,
                Step::Freeze(at) => at == first.0,
                Step::ChangeServer => true,
                _ => false,
            });
        }
    }

    fn all_steps(&self, kind: StoreKind, steps: &mut Vec<Step>) {
        let mut offer = |is_possible: bool, step| steps.extend(is_possible.then_some(step));
        let Left { ticks, takes, faults, freezes, server_changes } = self.left;
        for (at, side) in self.sides.iter().enumerate() {
            let runs = !side.is_frozen;
            for (index, (call, stage)) in side.calls.iter().enumerate() {
                let is_on_way = matches!(stage, Stage::Sent | Stage::Disturbed);
                let can_be_misled = faults > 0 && self.store.answer_of_deposed(call).is_some();
                offer(runs && is_on_way, Step::Serve(at, index));
                offer(runs && is_on_way && can_be_misled, Step::Mislead(at, index));
                offer(*stage == Stage::Sent && faults > 0, Step::Disturb(at, index));
                offer(matches!(stage, Stage::Disturbed | Stage::Failed), Step::Land(at, index));
                offer(runs && matches!(stage, Stage::Landed(_)), Step::Answer(at, index));
                offer(runs && matches!(stage, Stage::Disturbed | Stage::Landed(_)), Step::Fail(at, index));
            }
            offer(runs && freezes > 0, Step::Freeze(at));
            offer(!runs, Step::Thaw(at));
            offer(runs && side.client == Client::Idle && takes[at] > 0, Step::Take(at));
            offer(runs && side.client != Client::Idle, Step::Release(at));
            offer(runs && matches!(side.client, Client::Holds(_)) && faults > 0, Step::FallSilent(at));
        }
        let is_quiet = self.sides.iter().flat_map(|side| &side.calls).all(|(_, stage)| *stage != Stage::Sent);
        offer(ticks > 0 && is_quiet, Step::Tick);
        offer(server_changes > 0 && kind == StoreKind::Postgres && self.replica.is_none(), Step::Lag);
        offer(server_changes > 0, Step::ChangeServer);
    }

    /// The step, with the call that it is about.
    pub fn describe(&self, step: Step) -> String {
        match step {
            Step::Serve(at, index)
            | Step::Disturb(at, index)
            | Step::Land(at, index)
            | Step::Answer(at, index)
            | Step::Fail(at, index)
            | Step::Mislead(at, index) => format!("{step:?}: {:?}", self.sides[at].calls[index].0.operation),
            _ => format!("{step:?}"),
        }
    }
}
