//! The steps that can follow a state.

use bellwether_locks::Operation;
use models::StoreKind;

use super::races::race;
use super::{Client, OpenCall, Stage, State};
use crate::locks::bounds::{Bound, Left, Order};
use crate::locks::step::Step;

impl State {
    pub fn steps(&self, bound: &Bound, steps: &mut Vec<Step>) {
        self.all_steps(bound.kind, steps);
        match (bound.order, self.undisturbed().next()) {
            (Order::Any, _) => steps.retain(|step| match *step {
                Step::Land(at, index) => self.landing_matters(bound.kind, at, index),
                // `Tick` and `Fail` disturb a call when they need to.
                Step::Disturb(..) => false,
                _ => true,
            }),
            (Order::Fixed, Some(first)) => steps.retain(|step| match *step {
                Step::Serve(at, index) | Step::Disturb(at, index) | Step::Mislead(at, index) => (at, index) == first,
                Step::ChangeServer => true,
                _ => false,
            }),
            (Order::Fixed, None) => {}
        }
    }

    /// Whether a step can follow that depends on whether this call has landed. If none can, to land after the next step
    /// gives the same state, and `Serve` covers a landing just before the answer.
    fn landing_matters(&self, kind: StoreKind, at: usize, index: usize) -> bool {
        let open = &self.sides[at].calls[index];
        let calls = self.sides.iter().flat_map(|side| &side.calls);
        let mut rivals = calls.filter(|other| !std::ptr::eq(*other, open) && !matches!(other.stage, Stage::Landed(_)));
        // In etcd a tick changes the store too.
        let store_can_change = self.left.server_changes > 0 || self.left.may_delete || kind == StoreKind::Etcd;
        let is_reported = matches!(open.call.operation, Operation::Release(..));
        store_can_change
            || is_reported
            || open.stage == Stage::Failed
            || rivals.any(|other| race(&open.call.operation, &other.call.operation))
    }

    /// The open calls that must end before the next tick, unless a fault is spent on them.
    pub(super) fn undisturbed(&self) -> impl Iterator<Item = (usize, usize)> {
        let calls = |at: usize| self.sides[at].calls.iter().enumerate();
        let running = (0..2).filter(|at| !self.sides[*at].is_frozen);
        running.flat_map(move |at| calls(at).filter(|(_, open)| !open.is_disturbed).map(move |(index, _)| (at, index)))
    }

    fn all_steps(&self, kind: StoreKind, steps: &mut Vec<Step>) {
        let mut offer = |is_possible: bool, step| steps.extend(is_possible.then_some(step));
        let Left { ticks, takes, faults, freezes, server_changes, may_delete } = self.left;
        let can_tick =
            |freezing| ticks > 0 && self.undisturbed().filter(|(at, _)| Some(*at) != freezing).count() <= faults.into();
        for (at, side) in self.sides.iter().enumerate() {
            let runs = !side.is_frozen;
            for (index, OpenCall { call, stage, is_disturbed }) in side.calls.iter().enumerate() {
                let (is_on_way, has_landed) = (*stage == Stage::Sent, matches!(stage, Stage::Landed(_)));
                let can_be_misled = faults > 0 && self.store.answer_of_deposed(call).is_some();
                offer(runs && is_on_way, Step::Serve(at, index));
                offer(runs && is_on_way && can_be_misled, Step::Mislead(at, index));
                offer(!is_disturbed && faults > 0, Step::Disturb(at, index));
                offer(!has_landed, Step::Land(at, index));
                offer(runs && has_landed, Step::Answer(at, index));
                offer(runs && *stage != Stage::Failed && (*is_disturbed || faults > 0), Step::Fail(at, index));
            }
            offer(runs && freezes > 0 && can_tick(Some(at)), Step::FreezeAndTick(at));
            offer(!runs, Step::Thaw(at));
            offer(runs && side.client == Client::Idle && takes[at] > 0, Step::Take(at));
            offer(runs && side.client != Client::Idle, Step::Release(at));
            offer(runs && matches!(side.client, Client::Holds(_)) && faults > 0, Step::FallSilent(at));
        }
        offer(can_tick(None), Step::Tick);
        offer(server_changes > 0 && kind == StoreKind::Postgres && self.replica.is_none(), Step::Lag);
        offer(server_changes > 0, Step::ChangeServer);
        offer(!self.store.expired_for_former_leaders(self.store_time()).is_empty(), Step::Revoke);
        offer(may_delete && !self.store.claims().is_empty(), Step::DeleteClaim);
    }

    /// The step, with the call that it is about.
    pub fn describe(&self, step: Step) -> String {
        match step {
            Step::Serve(at, index)
            | Step::Disturb(at, index)
            | Step::Land(at, index)
            | Step::Answer(at, index)
            | Step::Fail(at, index)
            | Step::Mislead(at, index) => format!("{step:?}: {:?}", self.sides[at].calls[index].call.operation),
            _ => format!("{step:?}"),
        }
    }
}
