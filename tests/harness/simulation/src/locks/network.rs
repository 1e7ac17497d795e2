//! The way of calls to the store and back, and of the reports of watches.

use std::rc::Rc;
use std::time::Duration;

use bellwether_locks::ExpiryOperation::{Move, ReplaceSession};
use bellwether_locks::FailoverOperation::Rewrite;
use bellwether_locks::{Answer, Call, LockEvent, Operation, WatchReport};
use bellwether_types::ids::Term;
use bellwether_types::response_time::response_limit;

use super::call::{CallStep, Sent, kind_of, unavailable};
use super::event::Event;
use super::store::Store;
use super::{Outcome, Verdict, World};

pub(super) struct Watch {
    pub number: u64,
    /// The member of etcd that has it.
    pub member: usize,
    /// Only then can it fall silent: each adapter limits the time that a watch may take to begin.
    pub has_begun: bool,
    pub is_silent: bool,
    /// When its last report arrives. Reports stay in order.
    busy_until: Duration,
}

impl World<'_> {
    pub fn latency(&mut self) -> Duration {
        self.network_random.between(self.plan.latency / 10, self.plan.latency)
    }

    pub fn goes_wrong(&mut self, percent: u64) -> bool {
        self.now < self.bad_calls_until && self.network_random.chance(percent)
    }

    /// How many of a hundred such calls go wrong.
    pub fn loss_of(&self, call: &Call) -> u64 {
        if self.plan.unlucky == Some(kind_of(&call.operation)) { 40 } else { self.plan.loss }
    }

    pub fn is_cut_off(&self, at: usize) -> bool {
        let is_down = matches!(&self.store, Store::Server(server) if self.now < server.down_until);
        is_down || self.now < self.machines[at].cut_until
    }

    pub fn send(&mut self, at: usize, call: Call) {
        self.count("calls");
        if let Operation::OpenSession(id, _) | Operation::Expiry(ReplaceSession { id, .. }) = call.operation {
            self.machines[at].sessions.push(id);
        }
        if let Operation::Expiry(ReplaceSession { .. }) = call.operation {
            self.disturb_move(at);
        }
        let (loss, member) = (self.loss_of(&call), self.member_for(at, &call));
        let (number, life, way_back) =
            (self.number(), self.machines[at].life, Some(self.latency() + self.distance(at)));
        let mut sent = Sent { machine: at, life, number, call: Rc::new(call), member, step: CallStep::First, way_back };
        let mut arrival = Some(self.now + self.latency() + self.distance(at));
        let mut timeout = self.clocks[at].after(self.now, self.plan.machines[at].timings.attempt_timeout());
        if matches!(sent.call.operation, Operation::Failover(Rewrite(..))) && self.goes_wrong(loss) {
            self.store.server().held_back.push(sent.clone());
            arrival = None;
        } else if matches!(sent.call.operation, Operation::Expiry(Move(..)))
            && self.now < self.machines[at].moves_lost_until
        {
            arrival = None;
        } else if self.goes_wrong(loss) {
            let random = &mut self.network_random;
            let (short, long) = (random.up_to(timeout - self.now), random.up_to(self.plan.longest_lease * 3));
            match random.below(8) {
                0 => arrival = None,
                1 => sent.way_back = None,
                2 => arrival = Some(self.now + short),
                3 => arrival = Some(self.now + long),
                // Nothing overtakes this response, so the adapter waits for it.
                4 => {
                    (sent.way_back, timeout) =
                        (Some(response_limit(short)), self.now + response_limit(timeout - self.now));
                }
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
        if self.is_cut_off(sent.machine) {
            return Ok(());
        }
        self.judge_calm(&sent.call)?;
        match self.store {
            Store::Server(_) => return self.ask_server(sent),
            Store::Cluster(_) => self.ask_member(sent),
        }
        Ok(())
    }

    /// Whether a process still waits for the call with this number.
    pub fn is_open(&self, number: u64) -> bool {
        self.machines.iter().any(|machine| machine.calls.contains(&number))
    }

    /// The store has carried out the call with this number, whether or not its process learns of that.
    pub fn judge_outcome(&mut self, number: u64, call: &Call, outcome: &Outcome) -> Verdict {
        let is_late = !self.is_open(number);
        match (&call.operation, outcome) {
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
            _ => {}
        }
        if is_late {
            self.note_turn(format_args!("store: nobody waits for {call:?}, which gives {outcome:?}"));
        }
        self.rights.judge_write(&call.operation, outcome)
    }

    pub fn send_back(&mut self, sent: Sent, outcome: Outcome) {
        match sent.way_back.filter(|_| !self.is_cut_off(sent.machine)) {
            Some(way_back) => self.schedule(self.now + way_back, Event::Ends(sent, outcome)),
            None => {
                self.note_turn(format_args!("p{} will not learn that {:?} gives {outcome:?}", sent.machine, sent.call));
            }
        }
    }

    pub fn end_call(&mut self, sent: Sent, outcome: Outcome) -> Verdict {
        let machine = &mut self.machines[sent.machine];
        if outcome.is_err()
            && let Some(until) = machine.frozen_until
        {
            // The timer of a frozen process does not fire, so an answer can still come first.
            self.schedule(until, Event::Ends(sent, outcome));
        } else if machine.calls.remove(&sent.number) {
            match &outcome {
                Ok(Answer::Claims(claims)) => {
                    machine.has_seen.extend(claims.iter().map(|(_, claim)| claim.content.by.session));
                }
                Err(_) if self.plan.lock.is_in_etcd() => self.leave_member(&sent),
                Ok(_) | Err(_) => {}
            }
            self.hand_in(sent.machine, Some(LockEvent::Answered(sent.call.subject.clone(), outcome)))?;
        }
        Ok(())
    }

    pub fn open_watch(&mut self, at: usize) {
        let (number, member) = (self.number(), self.machines[at].member);
        self.machines[at].watch =
            Some(Watch { number, member, has_begun: false, is_silent: false, busy_until: self.now });
        match self.store {
            _ if self.is_cut_off(at) => self.send_report(at, WatchReport::Ended),
            Store::Server(_) => self.send_report(at, WatchReport::Began),
            Store::Cluster(_) => self.watch_member(at, member, number),
        }
    }

    /// Sends a change of the store to the watch of this machine, unless it is lost.
    pub fn send_change(&mut self, at: usize, report: WatchReport) {
        if self.now >= self.machines[at].cut_until && !self.goes_wrong(self.plan.loss) {
            self.send_report(at, report);
        }
    }

    pub fn send_report(&mut self, at: usize, report: WatchReport) {
        let arrival = self.now + self.latency() + self.distance(at);
        if let Some(watch) = self.machines[at].watch.as_mut().filter(|watch| !watch.is_silent) {
            watch.has_begun |= report == WatchReport::Began;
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
