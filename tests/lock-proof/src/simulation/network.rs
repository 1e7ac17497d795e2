//! The way of calls to the store and back, and of the reports of watches.

use std::rc::Rc;
use std::time::Duration;

use bellwether_core::election::{RaftTerm, Term};
use bellwether_core::locks::ExpiryOperation::{Move, ReplaceSession};
use bellwether_core::locks::FailoverOperation::{Rewrite, WriteServer};
use bellwether_core::locks::{Answer, Call, Failure, LockEvent, Operation, Slot, WatchReport};
use bellwether_core::model::StoreKind;

use super::phases::Phase;
use super::plan::{Draw as _, kind_of};
use super::world::{Event, World};
use crate::process::Clock;
use crate::{Outcome, Promise, Verdict};

/// How many writes a failover can lose.
const HISTORY_MAX: usize = 40;
/// How old the answer to `ListOwn` can be.
const LIST_AGE_MAX: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(super) struct Sent {
    machine: usize,
    life: u64,
    number: u64,
    call: Rc<Call>,
    /// etcd's when it was sent. The read before a grant can be that old.
    raft_term: RaftTerm,
    /// `None`: the answer is lost.
    way_back: Option<Duration>,
}

pub(super) struct Watch {
    number: u64,
    pub is_silent: bool,
    /// When its last report arrives. Reports stay in order.
    busy_until: Duration,
}

fn unavailable(why: &str) -> Outcome {
    Err(Failure::Unavailable(why.into()))
}

impl World<'_> {
    fn latency(&mut self) -> Duration {
        self.random.between(self.plan.latency / 10, self.plan.latency)
    }

    fn goes_wrong(&mut self, percent: u64) -> bool {
        self.phase == Phase::Faults && self.random.chance(percent)
    }

    pub fn send(&mut self, at: usize, call: Call) {
        self.count("calls");
        if let Operation::OpenSession(id, _) | Operation::Expiry(ReplaceSession { id, .. }) = call.operation {
            self.machines[at].sessions.push(id);
        }
        if let Operation::Expiry(ReplaceSession { .. }) = call.operation {
            self.disturb_move();
        }
        let plan = self.plan.machines[at];
        let loss = if self.plan.unlucky == Some(kind_of(&call.operation)) { 40 } else { self.plan.loss };
        let (number, life, way_back) = (self.number(), self.machines[at].life, Some(self.latency()));
        let mut sent =
            Sent { machine: at, life, number, call: Rc::new(call), raft_term: self.store.raft_term(), way_back };
        let mut arrival = Some(self.now + self.latency());
        let mut timeout = plan.clock.after(self.now, plan.timings.attempt_timeout());
        if matches!(sent.call.operation, Operation::Failover(Rewrite(..))) && self.goes_wrong(loss) {
            self.held_back.push(sent.clone());
            arrival = None;
        } else if self.goes_wrong(loss) {
            let (short, long) = (self.random.up_to(timeout - self.now), self.random.up_to(self.plan.longest_lease * 3));
            match self.random.below(8) {
                0 => arrival = None,
                1 => sent.way_back = None,
                2 => arrival = Some(self.now + short),
                3 => arrival = Some(self.now + long),
                4 => sent.way_back = Some(short),
                5 => timeout = self.now + self.latency(),
                frozen => {
                    self.freeze(at, self.now + long);
                    // The driver has not sent the call yet, so its time limit has not begun either.
                    if frozen == 6 {
                        (arrival, timeout) = (arrival.map(|time| time + long), timeout + long);
                    }
                }
            }
        }
        self.machines[at].calls.insert(number);
        self.schedule(timeout, Event::Ends(sent.clone(), unavailable("no answer")));
        if let Some(arrival) = arrival {
            self.schedule(arrival, Event::Arrives(sent));
        }
    }

    pub fn arrive(&mut self, sent: Sent) -> Verdict {
        let (machine, call) = (&self.machines[sent.machine], &*sent.call);
        let died_before_writing = self.plan.kind == StoreKind::File && machine.life != sent.life;
        if died_before_writing || self.now < machine.cut_until.max(self.store_down_until) {
            return Ok(());
        }
        let (is_late, now) = (!machine.calls.contains(&sent.number), Clock::TRUE.read(self.now).boot);
        let mut outcome =
            if let Some(answer) = self.store.answer_of_deposed(call).filter(|_| self.now < machine.misled_until) {
                self.count("keep-alives answered by a deposed leader");
                Ok(answer)
            } else if let Some(mut cache) = self.cache_for(call) {
                cache.apply(now, call)
            } else {
                self.apply(call)
            };
        if let Ok(Answer::Granted(_, raft_term)) = &mut outcome {
            *raft_term = sent.raft_term;
        }
        Promise::FewCalls.unless(!matches!(outcome, Err(Failure::Refused(_))), || format!("{call:?} is refused"))?;
        self.rights.judge_write(&call.operation, &outcome)?;
        self.judge_calm(call)?;
        match (&call.operation, &outcome) {
            (Operation::Claim(slot, by), Ok(Answer::Claimed(_, token)))
                if self.deleted_sessions.contains_key(&by.session) =>
            {
                let term = Term { epoch: by.epoch, token: *token };
                self.deleted.insert((slot.clone(), term), self.deleted_sessions[&by.session]);
            }
            (Operation::Claim(..), Ok(Answer::Claimed(..))) if is_late => self.count("claims that landed late"),
            (Operation::Failover(Rewrite(..)), Ok(Answer::Written(_))) => self.count("claims written again"),
            (Operation::Expiry(Move(..)), Ok(Answer::Written(_))) if is_late => self.count("moves that landed late"),
            (Operation::Expiry(Move(..)), Ok(Answer::Written(_))) => self.count("claims moved"),
            (Operation::Release(slot, _), Ok(Answer::Deleted { .. })) => self.deliver_held_back(slot),
            _ => {}
        }
        if is_late || sent.way_back.is_none() {
            self.log(format_args!("store: p{} will not learn that {call:?} gives {outcome:?}", sent.machine));
        }
        if let Some(way_back) = sent.way_back {
            self.schedule(self.now + way_back, Event::Ends(sent, outcome));
        }
        Ok(())
    }

    /// A late rewrite does harm only while its slot is free, and a random delay hardly ever hits that moment.
    fn deliver_held_back(&mut self, free: &Slot) {
        let is_for_it =
            |sent: &Sent| matches!(&sent.call.operation, Operation::Failover(Rewrite(slot, ..)) if slot == free);
        if let Some(at) = self.held_back.iter().rposition(is_for_it).filter(|_| self.goes_wrong(50)) {
            let sent = self.held_back.remove(at);
            self.schedule(self.now, Event::Arrives(sent));
        }
    }

    fn cache_for(&mut self, call: &Call) -> Option<bellwether_core::model::ClaimStore> {
        let may_be_old = self.plan.kind == StoreKind::Lease && matches!(call.operation, Operation::ListOwn(_));
        let age = may_be_old.then(|| self.random.up_to(LIST_AGE_MAX))?;
        self.history.iter().find(|(end, _)| *end + age > self.now).map(|(_, store)| store.clone())
    }

    fn apply(&mut self, call: &Call) -> Outcome {
        let is_read = matches!(kind_of(&call.operation), 2 | 3);
        let has_history = matches!(self.plan.kind, StoreKind::Postgres | StoreKind::Lease);
        let before = (has_history && !is_read).then(|| self.store.clone());
        let outcome = self.store.apply(Clock::TRUE.read(self.now).boot, call);
        if let Some(before) = before {
            if let (Operation::Failover(WriteServer(_, record)), Ok(Answer::Written(_))) = (&call.operation, &outcome)
                && record.raise.is_some_and(|raise| raise.remaining == Duration::from_hours(1))
            {
                self.before_raise = Some(before.clone());
            }
            self.history.drain(..self.history.len().saturating_sub(HISTORY_MAX));
            self.history.push_back((self.now, before));
        }
        self.publish();
        outcome
    }

    pub fn end_call(&mut self, sent: Sent, outcome: Outcome) -> Verdict {
        let machine = &mut self.machines[sent.machine];
        if outcome.is_err()
            && let Some(until) = machine.frozen_until
        {
            // The timer of a frozen process does not fire, so an answer can still come first.
            self.schedule(until, Event::Ends(sent, outcome));
        } else if machine.calls.remove(&sent.number) {
            if let Ok(Answer::Claims(claims)) = &outcome {
                machine.has_seen.extend(claims.iter().map(|(_, claim)| claim.content.by.session));
            }
            self.hand_in(sent.machine, Some(LockEvent::Answered(sent.call.subject.clone(), outcome)))?;
        }
        Ok(())
    }

    pub fn expire_leases(&mut self) {
        if self.now >= self.store_down_until {
            self.store.expire(Clock::TRUE.read(self.now).boot);
            self.publish();
        }
        // etcd looks twice a second. To revoke at once is the harder case for safety.
        let mut next = self.now + Duration::from_millis(500);
        if let Some(end) = self.store.next_expiry().filter(|_| self.random.chance(70)) {
            next = next.min(Clock::TRUE.reaches(end)).max(self.store_down_until);
        }
        self.schedule(next, Event::Expiry);
    }

    pub fn open_watch(&mut self, at: usize) {
        self.machines[at].watch = Some(Watch { number: self.number(), is_silent: false, busy_until: self.now });
        let fails = self.now < self.machines[at].cut_until.max(self.store_down_until);
        self.send_report(at, if fails { WatchReport::Ended } else { WatchReport::Began });
    }

    /// Sends the store's releases to all watches.
    pub fn publish(&mut self) {
        for report in self.store.take_reports() {
            for at in 0..self.machines.len() {
                if self.now >= self.machines[at].cut_until && !self.goes_wrong(self.plan.loss) {
                    self.send_report(at, report.clone());
                }
            }
        }
    }

    pub fn send_report(&mut self, at: usize, report: WatchReport) {
        let arrival = self.now + self.latency();
        if let Some(watch) = self.machines[at].watch.as_mut().filter(|watch| !watch.is_silent) {
            watch.busy_until = watch.busy_until.max(arrival);
            let (time, number) = (watch.busy_until, watch.number);
            self.schedule(time, Event::Reports(at, number, report));
        }
    }

    pub fn report(&mut self, at: usize, number: u64, report: WatchReport) -> Verdict {
        let watch = &mut self.machines[at].watch;
        if watch.as_ref().is_none_or(|watch| watch.number != number) {
            return Ok(());
        }
        watch.take_if(|_| report == WatchReport::Ended);
        self.hand_in(at, Some(LockEvent::Watch(report)))
    }
}
