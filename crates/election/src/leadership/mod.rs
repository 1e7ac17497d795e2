//! Decides when this candidate leads and when it steps down, whatever the store is. `Leadership` tells the lock what to
//! do (`desired_state`), learns from it that the lock was acquired, renewed or lost (`on_update`), and ends leadership
//! when the deadline passes (`expire_leadership`). Its `lead` is what makes `/leader` respond with 200. Start with
//! `on_update`. The states are in `state.rs`, the step-down in `step_down.rs`, and the pod's label in `label.rs`.

mod application;
mod command;
mod drain;
mod handover;
mod hook;
mod job_pod;
mod label;
mod pod;
mod preference;
mod service;
mod state;
mod step_down;
mod work;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{ClockReading, Instant};

use super::contract::{
    DeputyDesiredState, DeputyWrites, DesiredState, LeaderDeadlines, LockTask, LockUpdate, StandbySearch,
};
use super::deputy::{Activity, Standing};
use super::effect::Effect;
use super::event::LockCheck;
use super::notice::Notice;
use super::outbox::Outbox;
use super::readiness::Readiness;
use super::reason::Reason;
use super::settings::Settings;
use super::succession::HandoverAnswer;
use super::view::{Lead, PublicState};
use crate::workers::Worker;
use application::AppStatus;
use command::CommandWatch;
use drain::Drain;
use handover::Handover;
use hook::HookFailures;
use job_pod::JobPod;
pub use label::LABEL_TIMEOUT;
use label::PodLabel;
use pod::Deletion;
use preference::Preference;
use service::Service;
pub use service::{SERVED_TIME_MIN, SILENT_KUBELET_TIMEOUT, UNREADY_TIMEOUT};
use state::{CandidateState, Goal, StandingDown, StepDownPhase};
use work::WorkState;
use worker::WorkerWatch;

#[derive(Clone, Debug)]
pub(super) struct Leadership {
    settings: Arc<Settings>,
    state: CandidateState,
    /// The limits on leadership that the lock last reported. A leader always has them. Otherwise they may be outdated.
    deadlines: Option<LeaderDeadlines>,
    jeopardy_episodes: u64,
    /// When leadership ended at the start of the last jeopardy.
    jeopardy_since: Instant,
    /// Present after a resignation, or after another program removed this leader's lock.
    cool_down: Option<CoolDown>,
    /// The latest instant until which a 200 response of this candidate can be valid. `None` once that has passed.
    responses_valid_until: Option<Instant>,
    /// Until when the 200 responses of an earlier process can be valid, if this process tries to resume its term.
    inherited_responses_until: Option<Instant>,
    /// Present during the part of a step-down in which the command or an owner finishes its work.
    drain: Option<Drain>,
    /// Whether a request to `/leader` has ever named an owner. Most applications name none, and need no drain for one.
    has_owners: bool,
    application: AppStatus,
    application_cause: Option<Arc<str>>,
    service: Service,
    /// What the diagnosis says about the pod. No decision depends on it.
    is_pod_ready: Option<bool>,
    /// Present if the pod belongs to a Kubernetes Job.
    job_pod: Option<JobPod>,
    deletion: Deletion,
    /// When the pod's grace period ends, if the pod is being deleted.
    ends_by: Option<Instant>,
    lock_check: LockCheck,
    work: WorkState,
    worker: WorkerWatch,
    command: CommandWatch,
    hook: HookFailures,
    label: PodLabel,
    handover: Handover,
    /// How fast the store responds. A slow store gets more time for the check of a successor.
    response_time: ResponseTime,
    handover_answer: Option<HandoverAnswer>,
    /// Decides when to hand over to a standby with a higher priority. Present only with `--prefer-after`.
    preference: Option<Preference>,
}

/// A time in which other candidates may claim the lock first. It ends early if no other candidate wants the lock.
#[derive(Clone, Copy, Debug)]
pub(super) struct CoolDown {
    until: Instant,
    pub(super) reason: Reason,
}

impl Leadership {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        Self {
            state: CandidateState::Starting,
            deadlines: None,
            jeopardy_episodes: 0,
            jeopardy_since: Instant::from_nanos(0),
            cool_down: None,
            responses_valid_until: None,
            inherited_responses_until: None,
            drain: None,
            has_owners: false,
            application: AppStatus::of(settings.application),
            application_cause: None,
            service: Service::new(),
            is_pod_ready: None,
            job_pod: settings.is_of_job.then(JobPod::default),
            deletion: Deletion::None,
            ends_by: None,
            lock_check: settings.lock_check.clone(),
            work: WorkState::of(settings.works),
            worker: WorkerWatch::default(),
            command: CommandWatch::default(),
            hook: HookFailures::default(),
            label: PodLabel::default(),
            handover: Handover::None,
            response_time: ResponseTime::default(),
            handover_answer: None,
            preference: settings.prefer_after.map(|after| Preference::new(settings.priority, after)),
            settings,
        }
    }

    pub(super) fn desired_state(&self) -> DesiredState {
        let task = match &self.state {
            CandidateState::Starting | CandidateState::Standby => self.follower_task(),
            CandidateState::Leading { .. } => LockTask::Lead,
            CandidateState::Jeopardy { .. } => LockTask::Regain,
            CandidateState::StandingDown(StandingDown { goal, phase, .. }) => match phase {
                StepDownPhase::AwaitingClients { .. } if self.drain.is_some() => LockTask::Lead,
                StepDownPhase::AwaitingClients { .. } | StepDownPhase::RemovingLabel { .. } => LockTask::Keep,
                StepDownPhase::Releasing => LockTask::Release { leave: *goal == Goal::Stop },
            },
            CandidateState::Stopped => LockTask::Release { leave: true },
        };
        // A release begins only after the 200 responses that were really given have expired. That can be earlier than
        // `responses_valid_until`, which is only an upper bound.
        let responses_are_valid = self.may_have_valid_responses() && !matches!(task, LockTask::Release { .. });
        let is_of_job = self.is_of_job();
        let seeks_successor = is_of_job || self.preference.is_some() || self.reason_to_seek_ready_pod().is_some();
        let search = if seeks_successor { StandbySearch::Active } else { self.worker.search() };
        DesiredState {
            task,
            responses_are_valid,
            work_is_running: self.work.is_running(),
            successor: self.handover.successor(),
            search: search.max(self.command.search()),
            readiness: if is_of_job { Readiness::OfJob } else { self.service.readiness() },
            // A Job's pod ends with its task, so the work must not move there.
            has_worker: self.worker.worker() == Worker::Present
                && !is_of_job
                && task == LockTask::Contend { not_before: None },
            hides_priority: self.command.hides_priority(),
            is_pod_deleted: self.deletion != Deletion::None,
            is_lock_check_pending: self.lock_check == LockCheck::Pending,
            deputy: DeputyDesiredState::default(),
        }
    }

    const fn may_have_valid_responses(&self) -> bool {
        self.responses_valid_until.is_some() || self.inherited_responses_until.is_some()
    }

    /// What the heartbeat must know about this candidate. The deputy's promise does not limit how long a step-down hook
    /// runs, so the activity keeps the pings going until all work has ended.
    pub(super) fn standing(
        &self,
        now: ClockReading,
        reaches_store: bool,
        last_round_trip: Option<Instant>,
        writes: DeputyWrites,
    ) -> Standing {
        let relied_until = self.responses_valid_until.max(self.inherited_responses_until).unwrap_or(now.boot);
        let has_lease = self.deadlines.is_some_and(|deadlines| !deadlines.until.passed(now));
        let activity = match self.state {
            CandidateState::Leading { .. } => Activity::Leading,
            CandidateState::Starting => Activity::StandingBy,
            CandidateState::Stopped => Activity::Absent,
            // The deputy stays: if the store has lost writes, the leader may release only while it has a promise.
            CandidateState::StandingDown(StandingDown { phase: StepDownPhase::Releasing, .. }) => Activity::Expired,
            CandidateState::StandingDown(_) if has_lease && self.state.term().is_some() => Activity::Draining,
            _ if now.boot < relied_until || self.work.is_running() => Activity::Holding,
            CandidateState::StandingDown(_) => Activity::Holding,
            CandidateState::Jeopardy { .. } if has_lease => Activity::Holding,
            CandidateState::Jeopardy { .. } => Activity::Expired,
            CandidateState::Standby => Activity::StandingBy,
        };
        let ends_soon = self.deletion != Deletion::None || self.is_of_job();
        let Self { response_time, ends_by, .. } = *self;
        Standing { activity, relied_until, reaches_store, last_round_trip, response_time, writes, ends_soon, ends_by }
    }

    pub(super) fn on_update(&mut self, now: ClockReading, update: LockUpdate, out: &mut Outbox) {
        match update {
            LockUpdate::Ready(reason) => self.transition(reason, out, CandidateState::finish_starting),
            LockUpdate::Resuming { validity } => {
                // With a validity of zero, no earlier 200 response is still valid, so no timer must be set.
                self.inherited_responses_until = Some(now.boot.after(validity)).filter(|until| now.boot < *until);
                self.responses_valid_until = self.inherited_responses_until;
            }
            LockUpdate::CoolDownEnded => self.cool_down = None,
            LockUpdate::Acquired { term, deadlines, reason } => {
                self.cool_down = None;
                self.service.on_term_began(now.boot);
                self.deadlines = Some(deadlines);
                self.transition(reason, out, |state| state.lead(term));
            }
            LockUpdate::DeadlinesChanged(deadlines) => {
                // If only the deputy's promise had ended, a new promise or a dismissal is enough to end jeopardy.
                if self.deadlines.replace(deadlines).is_some_and(|before| before.promised != deadlines.promised) {
                    self.continue_term_after_jeopardy(now, deadlines, out);
                }
            }
            LockUpdate::Regained(deadlines) => self.continue_term_after_jeopardy(now, deadlines, out),
            LockUpdate::DeputyNamed(_) => {}
            LockUpdate::Lost(reason) => self.on_lock_lost(now, reason, out),
            LockUpdate::MustResign(reason) => self.on_resign(now, self.forced_cool_down(), reason, out),
            LockUpdate::Standbys(standbys) => self.on_standbys(now, standbys),
            LockUpdate::SuccessorInvited => self.handover.on_invited(),
            LockUpdate::SuccessorChecked(result) => self.on_successor_checked(now, result, out),
            LockUpdate::Released => self.on_released(now, out),
        }
    }

    fn continue_term_after_jeopardy(&mut self, now: ClockReading, deadlines: LeaderDeadlines, out: &mut Outbox) {
        self.deadlines = Some(deadlines);
        if matches!(self.state, CandidateState::Jeopardy { .. }) && !deadlines.earliest().passed(now) {
            self.transition(Reason::Resumed, out, CandidateState::continue_term);
            out.report(Notice::TermContinued { leaderless: now.boot.since(self.jeopardy_since) });
        }
    }

    /// The length of the cool-down of a leader that did not ask to resign, but was forced to or had its lock removed.
    fn forced_cool_down(&self) -> Duration {
        self.settings.timings.of_standby().lease_ttl()
    }

    fn on_lock_lost(&mut self, now: ClockReading, reason: Reason, out: &mut Outbox) {
        if let CandidateState::StandingDown(_) = self.state {
            return self.lose_in_drain(now, reason, out);
        }
        let was_taken_away = matches!(reason, Reason::LockDeleted | Reason::LockOverwritten);
        // An operator who removes a leader's lock wants another leader. In jeopardy the lock has most likely expired.
        if matches!(self.state, CandidateState::Leading { .. }) && was_taken_away {
            self.cool_down = Some(CoolDown { until: now.boot.after(self.forced_cool_down()), reason });
        }
        self.transition(reason, out, CandidateState::lose);
    }

    /// If the leadership deadline has passed, this moves a leader into jeopardy, or ends a drain.
    pub(super) fn expire_leadership(&mut self, now: ClockReading, out: &mut Outbox) {
        let Some(deadlines) = self.deadlines_in_force() else { return };
        if self.lead().is_some() || self.owner_drain().is_some() {
            // Until this instant, requests may have got 200 responses from the view of the last turn.
            let validity = self.settings.timings.answer_validity();
            self.responses_valid_until = Some(deadlines.until.boot().min(now.boot.after(validity)));
        }
        if !deadlines.earliest().passed(now) {
            return;
        }
        let reason = if now.boot >= deadlines.until.boot() {
            Reason::UntilPassed
        } else if deadlines.earliest().clock_jumped(now) {
            Reason::ClockJumped
        } else if deadlines.promised.is_some_and(|promised| promised.passed(now)) {
            Reason::PromiseEnded
        } else {
            Reason::StreamEnded
        };
        if self.drain.is_some() {
            return self.cut_drain_short(reason, out);
        }
        self.jeopardy_episodes += 1;
        // A process that was frozen notices the end late.
        self.jeopardy_since = deadlines.earliest().boot().min(now.boot);
        self.transition(reason, out, CandidateState::enter_jeopardy);
    }

    /// The deadlines, but only while this candidate leads or its work finishes in a drain.
    fn deadlines_in_force(&self) -> Option<LeaderDeadlines> {
        self.deadlines.filter(|_| self.lead().is_some() || self.drain.is_some())
    }

    /// Reacts to the clock, the application's health and the pods, and continues a switchover or a step-down.
    pub(super) fn advance(&mut self, now: ClockReading, out: &mut Outbox) {
        self.inherited_responses_until = self.inherited_responses_until.filter(|until| now.boot < *until);
        self.resign_if_unhealthy(now, out);
        self.resign_for_pods(now, out);
        self.worker.advance(now.boot, self.lead().map(|lead| lead.term), out);
        self.command.advance(now.boot, self.lead().is_some(), out);
        self.hook.advance(now.boot, self.lead().is_some());
        self.label.advance(now.boot);
        self.advance_handover(now, out);
        self.advance_step_down(now);
        self.end_drain_if_done();
        self.responses_valid_until = self.responses_valid_until.filter(|until| now.boot < *until);
        self.cool_down = self.cool_down.filter(|cool_down| now.boot < cool_down.until);
    }

    /// When [`advance`](Self::advance) or [`expire_leadership`](Self::expire_leadership) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let leadership_or_responses =
            self.deadlines_in_force().map(|deadlines| deadlines.earliest().boot()).or(self.responses_valid_until);
        let cool_down = self.cool_down.map(|cool_down| cool_down.until);
        let timers = [leadership_or_responses, cool_down, self.inherited_responses_until, self.step_down_deadline()];
        let others =
            [self.handover_deadline(), self.deletion_deadline(), self.worker.deadline(), self.command.deadline()];
        timers.into_iter().chain(others).flatten().chain(self.hook.paused_until()).chain(self.label.deadline()).min()
    }

    pub(super) const fn public_state(&self) -> PublicState {
        self.state.public()
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.state == CandidateState::Stopped
    }

    pub(super) const fn jeopardy_episodes(&self) -> u64 {
        self.jeopardy_episodes
    }

    pub(super) const fn cool_down(&self) -> Option<CoolDown> {
        self.cool_down
    }

    pub(super) fn work_is_running(&self) -> bool {
        self.work.is_running()
    }

    /// The term that this candidate leads, and the leadership deadline. The caller must compare that with the clock.
    pub(super) fn lead(&self) -> Option<Lead> {
        let CandidateState::Leading { term } = self.state else { return None };
        let deadlines = self.deadlines.expect("a leader has a right to lead");
        Some(Lead { term, until: deadlines.earliest() })
    }

    /// The term from which this candidate is stepping down, and that term's leadership deadline.
    pub(super) fn draining(&self) -> Option<Lead> {
        let term = self.state.term().filter(|_| self.public_state() == PublicState::StandingDown)?;
        Some(Lead { term, until: self.deadlines?.earliest() })
    }

    /// Applies `change` to the state, and reports the transition. After a transition to `Stopped`, the driver exits.
    fn transition(&mut self, reason: Reason, out: &mut Outbox, change: impl FnOnce(&mut CandidateState)) {
        let (from, term) = (self.state.public(), self.state.term());
        change(&mut self.state);
        let (to, term) = (self.state.public(), self.state.term().or(term));
        out.report(Notice::Transition { from, to, reason, term });
        if to == PublicState::Stopped {
            out.push(Effect::Exit);
        }
    }
}
