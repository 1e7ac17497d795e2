//! One standby as the deputy, from its first ping to its dismissal.
//!
//! ```text
//! Tried ─first promise→ Bound ─a promise outlasts all answers→ Naming ⇄ Named
//!   └──────────┬──────────┘                                       └──┬──┘
//!            Over ←─────────a write without a deputy─────────── Dismissing
//! ```
//!
//! A deputy's answer that it will never release leads to `Over` from any stage.
//!
//! The leader chooses the id, and a new one for each connection. Whoever can read the lock knows the key and the named
//! id. But nobody can promise for that id on another connection.
//!
//! A deputy also seems silent to a leader that receives nothing. The store could still carry out that leader's
//! dismissal, and then nobody could release the lock. So the leader first waits for a response from the store.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::ids::{CallerId, DeputyId};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, Until};
use bellwether_types::timings::PromiseTimings;

use super::callers::hang_up;
use super::store_loss::StoreLoss;
use super::{Activity, Standing};
use crate::contract::{DeputyWrites, Naming};
use crate::effect::Effect;
use crate::heartbeat::{Dismissal, Fitness, HeartbeatEffect, NamedDeputy, Offer, Ping};
use crate::notice::Notice;
use crate::outbox::Outbox;

/// No more pings are sent while this many have no answer. If only the answers are lost, pings would keep the deputy
/// from releasing for a leader that cannot lead.
const OPEN_PINGS_MAX: usize = 4;
/// A standby that misses a ping within this time is likely to do so again. One that does so later had a single pause.
const TRIAL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It has not promised yet, and the leader is free.
    Tried,
    /// Promises limit the leader. But answers from before can be valid until this instant.
    Bound {
        relied_until: Instant,
    },
    /// The lock may name it.
    Naming,
    Named,
    /// The lock may name it until a later write is confirmed. Its promises still count.
    Dismissing,
    /// It can never release: the lock does not name it and never will, or it has given its word.
    Over,
}

/// The standby that a leader has chosen.
#[derive(Clone, Debug)]
pub(super) struct Appointment {
    id: DeputyId,
    offer: Offer,
    timings: PromiseTimings,
    /// `None` after the connection has ended.
    caller: Option<CallerId>,
    stage: Stage,
    began: Instant,
    /// Until when the newest promise lets the leader lead.
    promised: Option<Until>,
    /// The pings without an answer, and when each was sent.
    open: VecDeque<(Ping, ClockReading)>,
    /// The oldest of them has timed out, and the dismissal waits for the store.
    is_overdue: bool,
    pings_sent: u64,
    /// When the promise ends that the last ping has asked for, and how long it is.
    asked: (Instant, Duration),
    /// `None` while the leader does not want promises.
    ping_at: Option<Instant>,
    /// How many promises in a row had ended before they arrived.
    late_promises: usize,
    store_loss: StoreLoss,
}

impl Appointment {
    pub(super) fn new(now: Instant, id: DeputyId, caller: CallerId, offer: Offer, timings: PromiseTimings) -> Self {
        let (caller, stage, open) = (Some(caller), Stage::Tried, VecDeque::new());
        Self {
            id,
            offer,
            timings,
            caller,
            stage,
            began: now,
            promised: None,
            open,
            is_overdue: false,
            pings_sent: 0,
            asked: (now, timings.failover_time),
            ping_at: None,
            late_promises: 0,
            store_loss: StoreLoss::None,
        }
    }

    pub(super) const fn offer(&self) -> &Offer {
        &self.offer
    }

    pub(super) const fn caller(&self) -> Option<CallerId> {
        self.caller
    }

    /// Whether the leader may be the one that is cut off. It could then name no other deputy.
    pub(super) const fn may_be_last_resort(&self) -> bool {
        self.is_overdue || self.store_loss.in_doubt_since().is_some()
    }

    /// See [`DeputyDesiredState::tests_store_at`](crate::contract::DeputyDesiredState::tests_store_at).
    pub(super) fn tests_store_at(&self) -> Option<Instant> {
        self.store_loss.in_doubt_since().into_iter().chain(self.store_test_for_ping()).min()
    }

    /// A standby that the lock cannot name is dismissed without a write, so that needs no test.
    fn store_test_for_ping(&self) -> Option<Instant> {
        let needs_test = matches!(self.stage, Stage::Naming | Stage::Named) && !Sabotage::NoStoreTest.is_on();
        self.ping_late_at().filter(|_| needs_test)
    }

    fn ping_late_at(&self) -> Option<Instant> {
        self.open.front().map(|(_, sent)| sent.boot.after(self.timings.store_test_delay()))
    }

    /// When a ping is late, or a past instant if the connection has ended.
    pub(super) fn silent_from(&self) -> Option<Instant> {
        if self.caller.is_some() { self.ping_late_at() } else { Some(self.began) }
    }

    pub(super) fn is_named(&self) -> bool {
        self.stage == Stage::Named
    }

    pub(super) fn is_dismissing(&self) -> bool {
        self.stage == Stage::Dismissing
    }

    pub(super) fn is_over(&self) -> bool {
        self.stage == Stage::Over
    }

    /// The limit of a bound leader. `None` while it is free.
    pub(super) fn promised(&self) -> Option<Until> {
        let is_bound = match self.stage {
            Stage::Tried | Stage::Over => false,
            Stage::Bound { .. } | Stage::Naming => !Sabotage::BoundWhenConfirmed.is_on(),
            Stage::Named => true,
            Stage::Dismissing => !Sabotage::FreeWhenSent.is_on(),
        };
        self.promised.filter(|_| is_bound)
    }

    pub(super) fn naming(&self) -> Naming {
        let Offer { identity, machine, .. } = self.offer.clone();
        let lacks_store = self.store_loss.is_of_deputy();
        match self.stage {
            Stage::Tried | Stage::Bound { .. } | Stage::Over => Naming::Nobody,
            Stage::Naming | Stage::Named => Naming::Name(NamedDeputy { id: self.id, identity, machine, lacks_store }),
            Stage::Dismissing => Naming::Dismiss,
        }
    }

    pub(super) const fn set_fitness(&mut self, fitness: Fitness) {
        self.offer.fitness = fitness;
    }

    /// Sends the ping that is due, and dismisses a deputy that is silent.
    pub(super) fn advance(&mut self, now: ClockReading, me: Standing, out: &mut Outbox) {
        if self.is_silent(now.boot, me) {
            self.dismiss(Dismissal::Silent, out);
        }
        self.is_overdue = self.answer_deadline().is_some_and(|by| now.boot >= by);
        // A leader that stands down may soon be killed, so it keeps this deputy unless a better one waits.
        if self.offer.fitness == Fitness::Stops && me.activity == Activity::Leading {
            self.dismiss(Dismissal::Closed, out);
        }
        let lacks_store = self.is_named() && self.offer.fitness == Fitness::WithoutStore;
        if self.store_loss.advance(now.boot, lacks_store, me) {
            out.report(Notice::DeputyWithoutStore(self.offer.identity.clone()));
        }
        let wants_promises =
            matches!(me.activity, Activity::Leading | Activity::Draining | Activity::Holding) && !self.is_over();
        let Some(caller) = self.caller.filter(|_| wants_promises) else {
            return self.ping_at = None;
        };
        if self.open.len() < OPEN_PINGS_MAX && self.ping_at.is_none_or(|at| now.boot >= at) {
            self.pings_sent += 1;
            let promise = self.next_promise(now.boot, me, out);
            let ping =
                Ping { deputy: self.id, number: self.pings_sent, promise, dismisses: me.writes == DeputyWrites::None };
            self.open.push_back((ping, now));
            self.ping_at = Some(now.boot.after(self.timings.ping_interval()));
            out.push(Effect::Heartbeat(HeartbeatEffect::Ping(caller, ping)));
        }
    }

    /// No promise ends before an earlier one. Answers and the work may rely on that one, but the deputy may have
    /// forgotten it, because the lock has not named it for a moment.
    fn next_promise(&mut self, now: Instant, me: Standing, out: &mut Outbox) -> Duration {
        let (last_end, last_length) = self.asked;
        let length = self.timings.length_for(me.response_time.of_leaders_write()).max(last_end.since(now));
        if length > last_length && last_length == self.timings.failover_time {
            out.report(Notice::FailoverSlowed(length));
        }
        self.asked = (now.after(length), length);
        length
    }

    /// Whether it has just missed one of its first pings.
    pub(super) fn fails_trial(&self, now: Instant, me: Standing) -> bool {
        self.is_silent(now, me) && now < self.began.after(TRIAL)
    }

    fn is_silent(&self, now: Instant, me: Standing) -> bool {
        self.answer_deadline().is_some_and(|by| now >= by)
            && self.store_test_for_ping().is_none_or(|at| me.last_round_trip >= Some(at))
    }

    fn answer_deadline(&self) -> Option<Instant> {
        let oldest = self.open.front().filter(|_| !matches!(self.stage, Stage::Dismissing | Stage::Over));
        oldest.map(|(_, sent)| sent.boot.after(self.timings.answer_timeout()))
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let timeout = self.answer_deadline().filter(|_| !self.is_overdue);
        let ping = self.ping_at.filter(|_| self.open.len() < OPEN_PINGS_MAX);
        [ping, timeout, self.store_loss.deadline()].into_iter().flatten().min()
    }

    /// A promise counts from when its ping was sent, because the deputy cannot have begun to wait earlier.
    pub(super) fn on_promise(&mut self, now: ClockReading, ping: Ping, me: Standing, out: &mut Outbox) {
        let is_answered = |open: &Ping| *open == Ping { dismisses: open.dismisses, ..ping };
        let Some((_, sent)) = self.open.pop_front_if(|(open, _)| is_answered(open)) else { return };
        if ping.dismisses {
            self.dismiss(Dismissal::Corrupt, out);
            return self.stage = Stage::Over;
        }
        let sent = if Sabotage::PromiseFromAnswer.is_on() { now } else { sent };
        let margin =
            if Sabotage::NoPromiseMargin.is_on() { Duration::ZERO } else { self.timings.margin_of(ping.promise) };
        let until = Until::from_renewal(sent, ping.promise, margin).earlier(self.timings.stop_time);
        self.promised = Some(until);
        // After a pause of the leader all open pings are late once. If that goes on, the leader can never lead.
        self.late_promises = if until.passed(now) { self.late_promises + 1 } else { 0 };
        if self.late_promises > OPEN_PINGS_MAX {
            self.dismiss(Dismissal::Silent, out);
            self.hang_up(out);
        } else if self.late_promises == 0 && me.activity.wants_deputy() {
            self.bind(now.boot, until, me.relied_until);
        }
    }

    /// The lock may name the deputy only when nothing outlasts its promise. That takes two promises, because the turn
    /// after the first one publishes the limit, and gives it to the guardian.
    fn bind(&mut self, now: Instant, promised: Until, relied_until: Instant) {
        match self.stage {
            Stage::Tried if Sabotage::LongAnswers.is_on() => self.stage = Stage::Naming,
            Stage::Tried => (self.stage, self.ping_at) = (Stage::Bound { relied_until }, Some(now)),
            Stage::Bound { relied_until } if relied_until <= promised.boot() => self.stage = Stage::Naming,
            Stage::Bound { .. } | Stage::Naming | Stage::Named | Stage::Dismissing | Stage::Over => {}
        }
    }

    /// The newest write of the leader names this deputy, and no earlier write can succeed any more. Returns whether the
    /// lock has begun to name this one.
    pub(super) fn on_named(&mut self, named: Option<DeputyId>) -> bool {
        let before = self.stage;
        self.stage = match (before, named) {
            (Stage::Naming, Some(id)) if id == self.id => Stage::Named,
            // Somebody has deleted the leader's key.
            (Stage::Named, None) => Stage::Naming,
            (Stage::Dismissing, None) => Stage::Over,
            (stage, _) => stage,
        };
        before == Stage::Naming && self.is_named()
    }

    pub(super) fn dismiss(&mut self, why: Dismissal, out: &mut Outbox) {
        match self.stage {
            Stage::Tried | Stage::Bound { .. } => self.stage = Stage::Over,
            Stage::Naming | Stage::Named => {
                self.stage = Stage::Dismissing;
                out.report(Notice::DeputyDismissed { deputy: self.offer.identity.clone(), why });
            }
            Stage::Dismissing | Stage::Over => {}
        }
    }

    pub(super) fn on_closed(&mut self, out: &mut Outbox) {
        (self.caller, self.ping_at) = (None, None);
        self.open.clear();
        self.dismiss(Dismissal::Closed, out);
    }

    pub(super) fn hang_up(&mut self, out: &mut Outbox) {
        if let Some(caller) = self.caller.take() {
            hang_up(caller, out);
        }
        self.open.clear();
        self.ping_at = None;
    }

    /// Only for controls: the promises of another connection count for the same id.
    pub(super) fn continue_on(&mut self, caller: CallerId, out: &mut Outbox) {
        self.hang_up(out);
        (self.caller, self.stage) = (Some(caller), Stage::Naming);
    }
}
