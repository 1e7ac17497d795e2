//! The leader's side: it chooses one standby at a time, and the next one only when it is free again.

use std::time::Duration;

use bellwether_types::ids::{CallerId, DeputyId, Identity, MachineId, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, Until};
use bellwether_types::timings::PromiseTimings;

use super::appointment::Appointment;
use super::callers::{Callers, Merit, hang_up};
use super::slow::SlowStandbys;
use super::{Activity, Standing};
use crate::contract::{DeputyWrites, Naming};
use crate::heartbeat::{Dismissal, Fitness, Offer, StandbyMessage};
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::view::DeputyView;

/// After this time without a deputy, a person is told. A standby that is restarted or replaced needs less.
const MISSING_NOTICE_DELAY: Duration = Duration::from_secs(20);

/// The term for which a deputy is wanted.
#[derive(Clone, Debug)]
struct LedTerm {
    token: Revision,
    appointment: Option<Appointment>,
    /// When to report that it has no deputy. `None` while it has one, and after the report.
    missing_at: Option<Instant>,
}

#[derive(Clone, Debug)]
pub(super) struct LeaderSide {
    machine: MachineId,
    timings: PromiseTimings,
    callers: Callers,
    slow: SlowStandbys,
    term: Option<LedTerm>,
}

impl LeaderSide {
    pub(super) fn new(machine: MachineId, timings: PromiseTimings) -> Self {
        Self { machine, timings, callers: Callers::default(), slow: SlowStandbys::default(), term: None }
    }

    fn appointment(&self) -> Option<&Appointment> {
        self.term.as_ref()?.appointment.as_ref()
    }

    fn appointment_on(&mut self, caller: CallerId) -> Option<&mut Appointment> {
        self.term.as_mut()?.appointment.as_mut().filter(|appointment| appointment.caller() == Some(caller))
    }

    pub(super) fn begin_term(&mut self, now: Instant, token: Revision, out: &mut Outbox) {
        self.end_term(out);
        self.term = Some(LedTerm { token, appointment: None, missing_at: Some(now.after(MISSING_NOTICE_DELAY)) });
    }

    fn end_term(&mut self, out: &mut Outbox) {
        if let Some(mut appointment) = self.term.take().and_then(|term| term.appointment) {
            appointment.hang_up(out);
        }
    }

    pub(super) fn on_heard(
        &mut self,
        now: ClockReading,
        caller: CallerId,
        message: StandbyMessage,
        me: Standing,
        out: &mut Outbox,
    ) {
        match (self.appointment_on(caller), message) {
            (Some(appointment), StandbyMessage::Promise { ping, fitness }) => {
                appointment.set_fitness(fitness);
                appointment.on_promise(now, ping, me, out);
            }
            (Some(appointment), StandbyMessage::Offer(offer)) => appointment.set_fitness(offer.fitness),
            (None, StandbyMessage::Offer(Offer { fitness: Fitness::Stops, .. })) => {
                self.callers.on_gone(caller);
                hang_up(caller, out);
            }
            (None, StandbyMessage::Offer(offer)) => self.callers.on_offer(now.boot, caller, offer, out),
            (None, StandbyMessage::Promise { .. }) => {}
        }
    }

    pub(super) fn on_caller_gone(&mut self, caller: CallerId, out: &mut Outbox) {
        self.callers.on_gone(caller);
        if let Some(appointment) = self.appointment_on(caller) {
            appointment.on_closed(out);
        }
    }

    pub(super) fn on_named(&mut self, now: Instant, named: Option<DeputyId>, out: &mut Outbox) {
        let Some(LedTerm { appointment: Some(appointment), missing_at, .. }) = &mut self.term else { return };
        let was_dismissing = appointment.is_dismissing();
        if appointment.on_named(named) {
            *missing_at = None;
            let offer = appointment.offer();
            let shares_machine = offer.machine == self.machine;
            out.report(Notice::DeputyNamed { deputy: offer.identity.clone(), shares_machine });
        } else if was_dismissing && appointment.is_over() {
            missing_at.get_or_insert(now.after(MISSING_NOTICE_DELAY));
        }
    }

    pub(super) fn advance(&mut self, now: ClockReading, me: Standing, out: &mut Outbox) {
        self.callers.expire(now.boot, out);
        if matches!(me.activity, Activity::StandingBy | Activity::Absent) {
            self.end_term(out);
        }
        self.advance_appointment(now, me, out);
        if me.activity.wants_deputy() && me.writes == DeputyWrites::Any {
            self.choose(now, me, out);
        }
        self.skip_dismissal_in_a_control(out);
        if let Some(term) = &mut self.term
            && term.missing_at.take_if(|at| now.boot >= *at).is_some()
        {
            out.report(Notice::DeputyMissing { after: MISSING_NOTICE_DELAY });
        }
    }

    fn advance_appointment(&mut self, now: ClockReading, me: Standing, out: &mut Outbox) {
        let Some(term) = &mut self.term else { return };
        if let Some(appointment) = &mut term.appointment {
            let standby = &appointment.offer().identity;
            if appointment.fails_trial(now.boot, me)
                && let Some(penalty) = self.slow.note_miss(now.boot, standby)
            {
                out.report(Notice::StandbySlow { standby: standby.clone(), penalty });
            }
            appointment.advance(now, me, out);
        }
        if let Some(mut ended) = term.appointment.take_if(|appointment| appointment.is_over()) {
            ended.hang_up(out);
        }
    }

    /// Tries the best standby. If it is better than the deputy, that one is dismissed first.
    fn choose(&mut self, now: ClockReading, me: Standing, out: &mut Outbox) {
        let Some(term) = &mut self.term else { return };
        let merit = |offer: &Offer| Merit::of(offer, self.machine, !self.slow.contains(now.boot, &offer.identity));
        let Some((caller, offer)) = self.callers.best(term.token, merit) else { return };
        match &mut term.appointment {
            None => {
                let id = DeputyId(out.random.number());
                term.appointment = Some(Appointment::new(now.boot, id, caller, offer.clone(), self.timings));
                self.callers.on_gone(caller);
                self.advance_appointment(now, me, out);
            }
            Some(current) if current.may_be_last_resort() => {}
            Some(current) if merit(offer) > Merit::of(current.offer(), self.machine, true) => {
                current.dismiss(Dismissal::Replaced, out);
                if current.is_over() {
                    self.advance_appointment(now, me, out);
                    self.choose(now, me, out);
                }
            }
            Some(_) => {}
        }
    }

    fn skip_dismissal_in_a_control(&mut self, out: &mut Outbox) {
        if (Sabotage::AnyPromiseCounts.is_on() || Sabotage::SameIdAgain.is_on())
            && let Some(LedTerm { token, appointment: Some(appointment), .. }) = &mut self.term
            && let Some((caller, offer)) = self.callers.best(*token, |offer| Merit::of(offer, self.machine, true))
            && appointment.is_dismissing()
            && (offer.identity == appointment.offer().identity) == Sabotage::SameIdAgain.is_on()
        {
            appointment.continue_on(caller, out);
            self.callers.on_gone(caller);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let missing = self.term.as_ref().and_then(|term| term.missing_at);
        [self.callers.deadline(), self.appointment().and_then(Appointment::deadline), missing]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn promised(&self) -> Option<Until> {
        self.appointment()?.promised()
    }

    pub(super) fn naming(&self) -> Naming {
        self.appointment().map_or(Naming::Nobody, Appointment::naming)
    }

    pub(super) fn tests_store_at(&self) -> Option<Instant> {
        self.appointment()?.tests_store_at()
    }

    pub(super) fn silent_from(&self) -> Option<Instant> {
        self.appointment()?.silent_from()
    }

    pub(super) fn is_called_by(&self, standby: &Identity) -> bool {
        let is_chosen = |it: &Appointment| it.caller().is_some() && it.offer().identity == *standby;
        self.callers.has(standby) || self.appointment().is_some_and(is_chosen)
    }

    pub(super) fn view(&self) -> Option<DeputyView> {
        let offer = self.appointment().filter(|appointment| appointment.is_named())?.offer();
        let shares_machine = offer.machine == self.machine;
        Some(DeputyView { identity: offer.identity.clone(), shares_machine, is_unfit: offer.fitness != Fitness::Fit })
    }
}
