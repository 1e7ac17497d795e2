//! The candidate: the state machine of this process in an election. It connects `Leadership`, which decides when to
//! lead and when to step down, with the `Lock`, which acquires, renews and releases the leader lock in the store, and
//! with the deputy's optional `Heartbeat`. This file decides only the order in which those parts are called. Start with
//! `Candidate::handle_event`, and then read `turn`, which runs after every input.

mod build_view;

use std::sync::Arc;

use bellwether_types::random::Random;
use bellwether_types::time::{ClockReading, Instant};

use super::contract::LockUpdate;
use super::deputy::{Activity, Heartbeat, Standing};
use super::effect::Effect;
use super::etcd::TermEndQuery;
use super::event::Event;
use super::heartbeat::HeartbeatEvent;
use super::leadership::Leadership;
use super::lock::Lock;
use super::notice::Notice;
use super::outbox::Outbox;
use super::reason::Reason;
use super::settings::{SavedState, Settings};
use super::view::{PublicState, RecordWait, StoreContact, View};

/// The state machine of one election. Its inputs are [`handle_event`](Self::handle_event) and
/// [`handle_timeout`](Self::handle_timeout). After each input, publish the [`view`](Self::view), carry out all effects
/// from [`poll_effect`](Self::poll_effect), and then wait no longer than [`poll_timeout`](Self::poll_timeout).
#[derive(Clone, Debug)]
pub struct Candidate {
    settings: Arc<Settings>,
    leadership: Leadership,
    lock: Lock,
    /// The heartbeat between a leader and its deputy. It is present only with `--failover-time`.
    heartbeat: Option<Box<Heartbeat>>,
    view: View,
}

impl Candidate {
    /// A new candidate. Its first effects are available at once.
    #[must_use]
    pub fn new(settings: Settings, now: ClockReading) -> Self {
        let settings = Settings { recovery: settings.recovery.checked(now.boot), ..settings };
        let out = Outbox::new(Random::from_seed(settings.seed), settings.recovery.saved_state().cloned());
        let settings = Arc::new(settings);
        let leadership = Leadership::new(Arc::clone(&settings));
        let lock = Lock::new(Arc::clone(&settings), leadership.desired_state(), now, out);
        let view = build_view::initial_view(&settings, &lock, now);
        let heartbeat = Heartbeat::new(&settings).map(Box::new);
        let mut candidate = Self { settings, leadership, lock, heartbeat, view };
        candidate.handle_timeout(now);
        candidate
    }

    /// Handles one event.
    pub fn handle_event(&mut self, now: ClockReading, event: Event) {
        if self.leadership.has_stopped() {
            return;
        }
        self.note_input(now);
        self.expire_leadership(now);
        let out = self.lock.out();
        match event {
            Event::ResponsesExpired { id } => self.leadership.on_responses_expired(id),
            Event::LabelSet { id } => self.leadership.on_label_set(id),
            Event::LabelFailed(fault) => self.leadership.on_label_failed(now, fault),
            Event::Stop => self.on_stop(now),
            Event::Resign { cooldown } => self.leadership.on_resign(now, cooldown, Reason::Resigned, out),
            Event::HandOver { request, to, cooldown } => self.leadership.on_hand_over(now, request, to, cooldown),
            Event::HookSucceeded => self.leadership.on_hook_succeeded(),
            Event::WorkFailed { id } => self.leadership.on_work_failed(now, id, out),
            Event::WorkFinished { id } => self.leadership.on_work_finished(now, id, out),
            Event::WorkStopped { id } => self.leadership.on_work_stopped(id),
            Event::Command(state) => self.leadership.on_command(now, state, out),
            Event::AppHealth(health) => self.leadership.on_health(health),
            Event::AppHealthCause(cause) => self.leadership.on_health_cause(cause),
            Event::Worker(report) => self.leadership.on_worker(now, report),
            Event::OwnerAsked => self.leadership.on_owner_asked(),
            Event::PodLife { ends_by, is_of_job } => self.leadership.on_pod_life(ends_by, is_of_job),
            Event::PodCondition(condition) => self.leadership.on_pod_condition(now, condition),
            Event::PodReady(is_ready) => self.leadership.on_pod_ready(is_ready),
            Event::PodDeleted { deadline } => self.leadership.on_pod_deleted(deadline),
            Event::LockChecked(check) => self.leadership.on_lock_checked(check),
            Event::AppExit => self.leadership.on_application_exit(),
            Event::ClientsGone => self.leadership.on_clients_gone(),
            Event::Heartbeat(event) => self.handle_heartbeat(now, event),
            Event::Etcd(_) | Event::Finding(_) | Event::Record(_) => self.lock.handle_event(now, event),
        }
        self.sync_leadership_and_lock(now);
        self.turn(now);
    }

    /// Handles the passing of time: deadlines that have passed, and requests or retries that are due.
    pub fn handle_timeout(&mut self, now: ClockReading) {
        if !self.leadership.has_stopped() {
            self.note_input(now);
            self.turn(now);
        }
    }

    /// The instant at which [`handle_timeout`](Self::handle_timeout) is due next, if ever.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        if self.leadership.has_stopped() {
            return None;
        }
        let is_other_leader = self.view.leader.is_some() && self.view.lead.is_none();
        let leader_expiry = self.lock.leader_expires_at().filter(|_| is_other_leader);
        let heartbeat = self.heartbeat.as_ref().and_then(|heartbeat| heartbeat.deadline());
        let timers = [self.leadership.deadline(), self.lock.deadline(), leader_expiry, heartbeat];
        timers.into_iter().flatten().min()
    }

    /// The next effect for the driver to carry out. `None` once all effects have been handed out.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.lock.out().pop()
    }

    /// The next read that would explain how a term in etcd ends. Report its result as [`Event::Finding`]. The election
    /// works the same if this is never called.
    pub fn poll_term_end_query(&mut self, now: ClockReading) -> Option<TermEndQuery> {
        self.lock.poll_term_end_query(now.boot)
    }

    /// The snapshot of the election from which `/leader` and `/status` are computed.
    #[must_use]
    pub const fn view(&self) -> &View {
        &self.view
    }

    /// The wait until a held record may be claimed. `None` if the lock is free, is this candidate's, or is in etcd.
    #[must_use]
    pub fn record_wait(&self) -> Option<RecordWait> {
        match &self.lock {
            Lock::Etcd(_) => None,
            Lock::Record(lock) => lock.wait(),
        }
    }

    /// Whether no client or work acts on a term of this candidate any more, and only a new claim could make it lead.
    #[must_use]
    pub fn is_idle(&self, now: ClockReading) -> bool {
        self.view.state == PublicState::Standby && self.standing(now).activity == Activity::StandingBy
    }

    /// Whether this process is stopping, and waits for the application whose health it checks to exit.
    #[must_use]
    pub const fn awaits_application(&self) -> bool {
        self.leadership.awaits_application()
    }

    /// Runs the steps that follow every input. A turn decides by the current state and not by the last event, so a lost
    /// event causes a delay but never a wrong result. The order matters:
    ///
    /// 1. The leadership deadline is checked first, because no later step may rely on leadership that has ended.
    /// 2. The lock gives up what has timed out, before any decision depends on it.
    /// 3. Leadership checks the clock, the application and the pod, and begins or continues a step-down if needed.
    /// 4. The heartbeat pings, dismisses a deputy or asks for a release. Then the lock sends the requests that
    ///    leadership and the heartbeat need. If that lets a deputy begin its delayed stop, the turn begins again.
    /// 5. The work (a command or hook) is started or stopped after the lock's requests, so that it never delays them.
    /// 6. The state for the next process is saved after everything that can change it. If the saved state must be
    ///    deleted, that happens before any request is sent.
    /// 7. The pod's label and the view show the state after this turn.
    fn turn(&mut self, now: ClockReading) {
        self.expire_leadership(now);
        self.lock.expire(now);
        self.sync_leadership_and_lock(now);
        self.begin_stop_if_due(now);
        self.leadership.advance(now, self.lock.out());
        self.sync_leadership_and_lock(now);
        self.lock.advance_release(now);
        self.sync_leadership_and_lock(now);
        if self.leadership.has_stopped() {
            self.save_state();
        } else {
            self.advance_heartbeat_and_lock(now);
            if self.begin_stop_if_due(now) {
                return self.turn(now);
            }
            self.leadership.advance_work(now, self.lock.out());
            self.save_state();
            let last_leader = self.view.recent_terms.first().map(|term| &term.leader.identity);
            self.leadership.update_label(now, last_leader, self.lock.out());
        }
        self.update_view(now);
    }

    fn note_input(&mut self, now: ClockReading) {
        self.leadership.on_response_time(self.lock.response_time());
        let lacks_store = self.view.contact == StoreContact::Unreachable;
        self.lock.terms().on_input(now.boot, lacks_store, self.view.leads(now));
    }

    fn standing(&self, now: ClockReading) -> Standing {
        self.leadership.standing(now, self.lock.reaches_store(), self.lock.last_round_trip(), self.lock.deputy_writes())
    }

    fn handle_heartbeat(&mut self, now: ClockReading, event: HeartbeatEvent) {
        self.lock.terms().on_heartbeat(now.boot, &event);
        let standing = self.standing(now);
        if let Some(heartbeat) = &mut self.heartbeat {
            heartbeat.handle_event(now, event, standing, self.lock.out());
        }
    }

    /// Advancing the lock may end this candidate's start, or show that the store is unreachable or reachable again. The
    /// heartbeat has no timer for such a change, so both are then advanced a second time.
    fn advance_heartbeat_and_lock(&mut self, now: ClockReading) {
        let state = |it: &Self| {
            it.heartbeat
                .as_ref()
                .map(|_| (it.leadership.public_state(), it.lock.reaches_store(), it.lock.deputy_writes()))
        };
        for _ in 0..2 {
            let before = state(self);
            self.advance_heartbeat(now);
            self.lock.advance(now);
            self.sync_leadership_and_lock(now);
            if state(self) == before || self.leadership.has_stopped() {
                return;
            }
        }
    }

    fn advance_heartbeat(&mut self, now: ClockReading) {
        let standing = self.standing(now);
        let Some(heartbeat) = &mut self.heartbeat else { return };
        let holder = self.lock.seen_holder();
        heartbeat.advance(now, standing, holder, self.lock.out());
        self.lock.note_live_standbys(now, |standby| heartbeat.is_called_by(standby));
        self.sync_leadership_and_lock(now);
    }

    fn save_state(&mut self) {
        if self.settings.saves_state {
            let saved = self.lock.saved_state().or_else(|| self.saved_state_for_release());
            self.lock.out().save_state(saved);
        }
    }

    /// Keeps the last saved state, marked as only good for a release, until its lock is known to be gone. This applies
    /// only with `--failover-time`, where the lease is long and a lock that is left behind stays for minutes.
    fn saved_state_for_release(&mut self) -> Option<SavedState> {
        self.heartbeat.as_ref()?;
        let last = self.lock.out().saved_state()?.clone();
        self.lock.may_still_hold(&last).then_some(SavedState { is_for_release: true, ..last })
    }

    fn expire_leadership(&mut self, now: ClockReading) {
        self.leadership.expire_leadership(now, self.lock.out());
        self.sync_leadership_and_lock(now);
    }

    fn on_stop(&mut self, now: ClockReading) {
        let Some(heartbeat) = &mut self.heartbeat else { return self.begin_stop(now) };
        let longest = heartbeat.on_stop(now, &self.settings.timings);
        if !self.begin_stop_if_due(now) {
            self.lock.out().report(Notice::DeputyDelaysStop(longest));
        }
    }

    /// Begins a requested stop once the heartbeat no longer delays it, as a deputy's may. Returns whether it began now.
    fn begin_stop_if_due(&mut self, now: ClockReading) -> bool {
        let standing = self.standing(now);
        let Some(heartbeat) = self.heartbeat.as_mut().filter(|it| it.delays_stop()) else { return false };
        let is_due = heartbeat.take_due_stop(now, standing, &self.lock.seen_holder(), self.lock.out());
        if is_due {
            self.begin_stop(now);
        }
        is_due
    }

    fn begin_stop(&mut self, now: ClockReading) {
        self.leadership.on_stop(now, Reason::Stopped, self.lock.out());
    }

    /// Passes the lock's updates to leadership, and leadership's desired state to the lock, until neither changes.
    fn sync_leadership_and_lock(&mut self, now: ClockReading) {
        loop {
            while let Some(update) = self.lock.poll_update() {
                match (&mut self.heartbeat, &update) {
                    (Some(heartbeat), LockUpdate::Acquired { term, .. }) => {
                        heartbeat.on_won(now, term.token, self.lock.out());
                    }
                    (Some(heartbeat), LockUpdate::DeputyNamed(id)) => heartbeat.on_named(now, *id, self.lock.out()),
                    (Some(_) | None, _) => {}
                }
                self.leadership.on_update(now, update, self.lock.out());
            }
            let mut desired = self.leadership.desired_state();
            desired.deputy = self.heartbeat.as_ref().map_or_default(|heartbeat| heartbeat.desired_state());
            if self.leadership.has_stopped() || !self.lock.set_desired_state(now, desired) {
                return;
            }
        }
    }
}
