//! Which steps a state allows.
//!
//! A fault begins only just before the first input that it changes. For example, a process is frozen only when it is
//! about to get something. An earlier beginning would lead to the same runs.

use super::network::Body;
use super::{STRANGER, State};
use crate::deputy::bounds::{Bound, Fault, Order};
use crate::deputy::search::Search;
use crate::deputy::step::Step;

/// How many writes a failover loses at most. That can be a naming, a dismissal and a renewal, or a release and a claim.
const LOST_MAX: u8 = 3;

impl Step {
    pub(super) const fn fault(self) -> Option<Fault> {
        Some(match self {
            Self::Hold(_) | Self::Fail(_) => Fault::Delay,
            Self::Cut(_) => Fault::Cut,
            Self::Freeze(_) => Fault::Freeze,
            Self::Isolate(_) => Fault::Isolation,
            Self::Deafen(_) => Fault::Deafness,
            Self::Restart(_) => Fault::Restart,
            Self::Resign(_) => Fault::Resignation,
            Self::FailOver(_) => Fault::Failover,
            Self::Tick | Self::Wake(_) | Self::Deliver(_) | Self::Join | Self::StrangerClaims => return None,
            Self::LetGo(_) | Self::Thaw(_) | Self::Reconnect(_) => return None,
        })
    }
}

impl State {
    pub fn steps(&self, search: &Search, steps: &mut Vec<Step>) {
        let bound = search.bound;
        steps.extend(self.deliveries(bound).take(if bound.order == Order::Any { usize::MAX } else { 1 }));
        let is_quiet = steps.is_empty();
        if self.faults_left > 0 && self.ticks - self.began <= bound.fault_ticks {
            let mut faults = Vec::new();
            for next in &*steps {
                self.faults_before(*next, &mut faults);
            }
            if is_quiet {
                self.faults_between_ticks(search, &mut faults);
            }
            for fault in faults {
                if fault.fault().is_some_and(|kind| bound.kinds.contains(&kind)) && !steps.contains(&fault) {
                    steps.push(fault);
                }
            }
        }
        let is_any_moment = is_quiet || bound.order == Order::Any;
        if is_any_moment {
            self.ends_of_faults(steps);
        }
        // A claim that would break the invariant is tried in every order.
        if self.store.is_free(self.now(search, STRANGER).boot)
            && self.claimer != STRANGER
            && (is_any_moment || self.acting_besides(search, STRANGER).is_some())
        {
            steps.push(Step::StrangerClaims);
        }
        if is_quiet && self.ticks - self.began < bound.ticks {
            steps.push(Step::Tick);
        }
    }

    /// What must happen before the next tick. As in the driver, a timer that is due comes before an event.
    pub(super) fn deliveries(&self, bound: &Bound) -> impl Iterator<Item = Step> {
        let is_due = move |replica: u8| self.replicas[usize::from(replica)].is_due(bound.clock(replica, self.ticks));
        let timers = (0..).zip(&self.replicas).filter(move |(replica, it)| !it.is_frozen && is_due(*replica));
        let messages = (0u8..).zip(&self.network.messages).filter(move |(place, message)| {
            let it = &self.replicas[usize::from(message.replica)];
            let can_arrive = match message.body {
                Body::Call(..) => true,
                Body::Answer(..) | Body::Watch(_) if it.is_isolated => false,
                Body::Answer(..) | Body::Watch(_) | Body::Heartbeat(..) if it.is_deaf => false,
                _ => !it.is_frozen && !is_due(message.replica),
            };
            can_arrive && self.network.is_next(usize::from(*place))
        });
        timers.map(|(replica, _)| Step::Wake(replica)).chain(messages.map(|(place, _)| Step::Deliver(place)))
    }

    fn faults_before(&self, next: Step, faults: &mut Vec<Step>) {
        let place = match next {
            Step::Deliver(place) => place,
            Step::Wake(replica) => return faults.push(Step::Freeze(replica)),
            _ => return,
        };
        let message = &self.network.messages[usize::from(place)];
        let replica = message.replica;
        match message.body {
            Body::Call(_, awaited) => {
                faults.push(Step::Hold(place));
                faults.extend(awaited.map(|_| Step::Fail(place)));
                faults.extend((!self.replicas[usize::from(replica)].is_isolated).then_some(Step::Isolate(replica)));
                faults.extend(awaited.map(|_| Step::Restart(replica)));
                return self.faults_of_store(faults);
            }
            Body::Answer(..) | Body::Watch(_) => faults.extend([Step::Hold(place), Step::Isolate(replica)]),
            Body::Heartbeat(caller, _) => {
                let link = (0..).zip(&self.network.links).find(|(_, link)| link.caller == caller);
                faults.push(Step::Hold(place));
                faults.extend(link.map(|(link, _)| Step::Cut(link)));
            }
            Body::Local(_) => {}
        }
        faults.extend([Step::Freeze(replica), Step::Deafen(replica), Step::Restart(replica)]);
    }

    fn faults_between_ticks(&self, search: &Search, faults: &mut Vec<Step>) {
        for (replica, it) in (0..).zip(&self.replicas) {
            faults.push(Step::Restart(replica));
            if !it.is_frozen && it.has_open_order() {
                faults.push(Step::Freeze(replica));
            }
            if !it.is_frozen && it.view().leads(self.now(search, replica)) {
                faults.push(Step::Resign(replica));
            }
        }
        faults.extend((0..).zip(&self.network.links).map(|(link, _)| Step::Cut(link)));
        self.faults_of_store(faults);
    }

    fn faults_of_store(&self, faults: &mut Vec<Step>) {
        let is_possible = |lost: &u8| self.store.losable().is_some_and(|most| usize::from(*lost) <= most);
        faults.extend((0..=LOST_MAX).filter(is_possible).map(Step::FailOver));
    }

    fn ends_of_faults(&self, steps: &mut Vec<Step>) {
        let held = (0..).zip(&self.network.messages).filter(|(_, message)| message.is_held);
        steps.extend(held.map(|(place, _)| Step::LetGo(place)));
        for (replica, it) in (0..).zip(&self.replicas) {
            steps.extend(it.is_frozen.then_some(Step::Thaw(replica)));
            steps.extend((it.is_isolated || it.is_deaf).then_some(Step::Reconnect(replica)));
        }
    }
}
