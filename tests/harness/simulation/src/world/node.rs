//! One machine: a candidate, its clocks, and the state of its driver.

use std::collections::VecDeque;
use std::sync::LazyLock;
use std::time::Duration;

use bellwether_election::owners::ActingOwner;
use bellwether_election::{
    AppHealth, AppHealthCheck, Candidate, Event, LockCheck, NotLeading, PublicState, Recovery, SavedState, Settings,
    View,
};
use bellwether_types::ids::{Epoch, Identity, Nonce, Revision, Term};
use bellwether_types::named::Named as _;
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;
use bellwether_types::timings::Timings;

use super::guardian::Guardian;
use crate::clock::{MachineClock, nanos};

/// The driver's loop runs at least this often.
const TURN_INTERVAL_MAX: Duration = Duration::from_secs(1);

static OWNER: LazyLock<Owner> = LazyLock::new(|| Owner::parse("app").expect("letters are an id"));

/// A machine, whether its process runs or not.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) identity: Identity,
    pub(crate) timings: Timings,
    /// The epoch of its next process.
    pub(crate) epoch: Epoch,
    /// Counts restarts. An event for an earlier life has no effect.
    pub(crate) life: u64,
    pub(crate) process: Option<NodeProcess>,
    pub(crate) clock: MachineClock,
    pub(crate) pause: Option<Pause>,
    /// The process will be stopped in its next turn, at this place and for this long.
    pub(crate) pause_in_turn: Option<(PausePoint, Duration)>,
    /// Until this time, timers and turns are late by up to this duration.
    pub(crate) starved: Option<(u64, Duration)>,
    /// Until when its clocks get no further fault: two at once are more than the margin allows for.
    pub(crate) clock_trouble_until: u64,
    /// How long after its process has ended the next one starts.
    pub(crate) rest: u64,
    /// What it has besides its election.
    pub(crate) features: CandidateFeatures,
    /// What its process has saved for the next one.
    pub(crate) kept: Option<StateFile>,
    /// The guardian of this life's command, and those of earlier lives that have not ended yet.
    pub(crate) guardians: Vec<Guardian>,
    /// The earliest time at which they are known to look at the clocks.
    pub(crate) guards_at: u64,
    /// Until when a command may exist that did not end in time because the guest was stopped.
    pub(crate) guest_excused_until: u64,
    /// Present if its application names an owner, whose work goes on for as long as a planned stop allows.
    pub(super) stop_within: Option<Duration>,
    /// How long its command takes to end in a planned stop. `None`: a random time.
    pub(super) drain_takes: Option<Duration>,
    /// For how many reasons its application is unhealthy.
    pub(crate) ills: u32,
    /// Its pod was removed, or is about to end: no process starts.
    pub(crate) is_away: bool,
    /// If set, the process is killed right after it has sent its next release of the lock. The next process starts this
    /// much later.
    pub(crate) dies_at_release: Option<u64>,
}

/// What one candidate has besides its election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CandidateFeatures {
    /// A command runs while it leads.
    pub(crate) works: bool,
    /// It saves its term for its next process.
    pub(crate) saves_state: bool,
    pub(crate) application: AppHealthCheck,
    /// It is an observer: it never leads.
    pub(crate) observes: bool,
}

impl CandidateFeatures {
    pub(crate) const NONE: Self =
        Self { works: false, saves_state: false, application: AppHealthCheck::NotChecked, observes: false };

    /// Whether the health of its application is checked.
    pub(crate) fn is_checked(self) -> bool {
        self.application != AppHealthCheck::NotChecked
    }
}

/// What a candidate's folder contains.
#[derive(Clone, Debug)]
pub(crate) struct StateFile {
    pub(super) saved: SavedState,
    /// When the process that saved it began.
    pub(crate) began: Instant,
    pub(super) epoch: Epoch,
}

impl StateFile {
    pub(crate) const fn is_resumable(&self) -> bool {
        self.saved.is_resumable()
    }
}

/// A stopped process, or a stopped guest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    pub(crate) until: u64,
    /// The whole guest, its boot clock included.
    pub(crate) guest: bool,
}

/// Where in a turn a process is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PausePoint {
    /// The candidate has handled its input, but nothing of the result is visible yet.
    BeforeAnything,
    /// Between the view and the effects.
    InBetween,
}

/// A step that is left of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TurnStep {
    Publish,
    Effects,
}

/// A running process.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own, and all combinations occur")]
pub(crate) struct NodeProcess {
    pub(crate) candidate: Candidate,
    /// The candidate's deadline after its last input. Computing it for each use would take a tenth of a run's time.
    pub(crate) deadline: Option<Instant>,
    /// What the listeners see.
    pub(crate) published: View,
    /// Events that wait for the loop.
    pub(crate) inbox: VecDeque<Event>,
    /// The rest of the current turn.
    pub(crate) turn: VecDeque<TurnStep>,
    /// When the current turn began.
    pub(crate) turn_began: Instant,
    /// The number of the current timer. Earlier timers have no effect.
    pub(crate) timer: u64,
    /// When the last answer expires that was given out, on the machine's own boot clock.
    pub(crate) promised: Option<Instant>,
    pub(super) acting: ActingOwner,
    /// The highest revision that it knows.
    pub(crate) heard: Revision,
    /// Distinguishes this process from all others.
    pub(crate) nonce: Nonce,
    /// When it began.
    pub(crate) began: Instant,
    /// It tries to resume a term.
    pub(crate) resumes: bool,
    /// The health of its application, as the candidate has handled it last.
    handled: Option<AppHealth>,
    /// The same, as its listeners show it.
    pub(crate) shown: Option<AppHealth>,
    /// The first check of its application has a result, so the candidate is notified of changes.
    pub(crate) looks_at_app: bool,
    /// When it was asked to stop, if it led then.
    pub(crate) stop_told: Option<Instant>,
    /// It was notified that its application has ended.
    pub(crate) app_gone: bool,
    /// The deadline of its pod's deletion.
    pub(crate) deleted_by: Option<Instant>,
    /// What it was last told about pods with another lock.
    lock_check: LockCheck,
    pub(crate) is_of_job: bool,
}

impl Node {
    pub(crate) fn new(name: &str, timings: Timings, features: CandidateFeatures, clock: MachineClock) -> Self {
        Self {
            identity: Identity::new(name),
            timings,
            epoch: Epoch(0),
            life: 0,
            process: None,
            clock,
            pause: None,
            pause_in_turn: None,
            starved: None,
            clock_trouble_until: 0,
            rest: 0,
            features,
            kept: None,
            guardians: Vec::new(),
            guards_at: 0,
            guest_excused_until: 0,
            stop_within: None,
            drain_takes: None,
            ills: 0,
            is_away: false,
            dies_at_release: None,
        }
    }

    /// Starts a process. Its first effects are available at once.
    pub(crate) fn start(&mut self, now: u64, settings: Settings) {
        let resumes = matches!(settings.recovery, Recovery::Resume(_));
        let (reading, nonce) = (self.clock.reading(now), settings.nonce);
        let candidate = Candidate::new(settings, reading);
        self.process = Some(NodeProcess {
            published: candidate.view().clone(),
            deadline: candidate.poll_timeout(),
            candidate,
            inbox: self.stop_within.map(|_| Event::OwnerAsked).into_iter().collect(),
            turn: VecDeque::new(),
            turn_began: reading.boot,
            timer: 0,
            promised: None,
            acting: ActingOwner::Nobody,
            heard: Revision(0),
            nonce,
            began: reading.boot,
            resumes,
            handled: None,
            shown: None,
            looks_at_app: false,
            stop_told: None,
            app_gone: false,
            deleted_by: None,
            lock_check: LockCheck::Passed,
            is_of_job: false,
        });
    }

    /// The process ends, normally or not.
    pub(crate) fn end(&mut self) -> Option<NodeProcess> {
        self.life += 1;
        self.pause_in_turn = None;
        self.dies_at_release = None;
        self.process.take()
    }

    pub(crate) fn running(&self) -> &NodeProcess {
        self.process.as_ref().expect("only a running process has turns and effects")
    }

    pub(crate) fn running_mut(&mut self) -> &mut NodeProcess {
        self.process.as_mut().expect("only a running process has turns and effects")
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.pause.is_some()
    }

    pub(crate) fn is_in_stopped_guest(&self) -> bool {
        self.pause.is_some_and(|pause| pause.guest)
    }

    /// Whether this timer is the current one.
    pub(crate) fn has_timer(&self, life: u64, number: u64) -> bool {
        self.life == life && self.process.as_ref().is_some_and(|process| process.timer == number)
    }

    /// Whether the loop can take the next input.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.is_stopped() && self.process.as_ref().is_some_and(|process| process.turn.is_empty())
    }

    /// Whether the candidate's deadline has passed.
    pub(crate) fn is_due(&self, now: u64) -> bool {
        let due = self.process.as_ref().and_then(|process| process.deadline);
        due.is_some_and(|at| at <= self.clock.reading(now).boot)
    }

    /// Lets the candidate handle one input, or only its deadline.
    pub(crate) fn handle(&mut self, now: u64, event: Option<Event>) {
        let (reading, due) = (self.clock.reading(now), self.is_due(now));
        let process = self.running_mut();
        process.turn_began = reading.boot;
        if due || event.is_none() {
            process.candidate.handle_timeout(reading);
        }
        if let Some(event) = event {
            process.note(reading.boot, &event);
            process.candidate.handle_event(reading, event);
            let state = process.candidate.view().state;
            if !matches!(state, PublicState::StandingDown | PublicState::Stopped) {
                // The work had been asked to stop before it finished. Then its end is no reason for the process to end.
                process.stop_told = None;
            }
        }
        process.deadline = process.candidate.poll_timeout();
    }

    /// Shows the candidate's current view to the listeners. Returns whether the view has changed.
    pub(crate) fn publish(&mut self) -> bool {
        let process = self.running_mut();
        process.shown = process.handled;
        let has_changed = process.published.version != process.candidate.view().version;
        if has_changed {
            process.published = process.candidate.view().clone();
        }
        has_changed
    }

    /// When the loop wakes by itself, in true time.
    pub(crate) fn wakes_at(&self, now: u64) -> Option<u64> {
        let process = self.process.as_ref()?;
        let latest = self.clock.reading(now).boot.after(TURN_INTERVAL_MAX);
        let due = process.deadline.map_or(latest, |due| due.min(latest));
        Some(self.clock.true_time(due).max(now))
    }

    /// The term in the answer of `/leader` at this instant, if the answer is 200.
    pub(crate) fn answers(&self, now: u64) -> Option<Term> {
        let process = self.process.as_ref().filter(|_| !self.is_stopped())?;
        let lead = process.published.lead?;
        process.published.leads(self.clock.reading(now)).then_some(lead.term)
    }

    /// Whether its process runs and may lead.
    pub(crate) fn can_lead(&self) -> bool {
        let fits_lease = |it: &NodeProcess| !matches!(it.published.not_leading, Some(NotLeading::LeaseRaised { .. }));
        self.process.as_ref().filter(|it| it.pods_let_it_claim()).is_some_and(fits_lease)
            && !self.features.observes
            && self.ills == 0
    }

    /// A restarted process tries to register until the lease of the one before has ended.
    pub(crate) fn waits_for_name(&self) -> bool {
        self.process.as_ref().is_some_and(|it| it.published.not_leading == Some(NotLeading::IdentityTaken))
    }

    pub(crate) fn waits_after_deletion(&self) -> bool {
        use NotLeading::{KeyDeleted, LeaseDeleted, RecordDeleted};
        let reason = self.process.as_ref().and_then(|it| it.published.not_leading.as_ref());
        matches!(reason, Some(KeyDeleted { .. } | LeaseDeleted { .. } | RecordDeleted { .. }))
    }

    /// Whether a command exists, or a part of it, of this life or an earlier one.
    pub(crate) fn has_live_work(&self) -> bool {
        self.guardians.iter().any(Guardian::is_alive)
    }

    /// The term of its command, if that of this life runs and has not been asked to end.
    pub(crate) fn running_work(&self) -> Option<Term> {
        let running = self.guardians.iter().find(|guardian| guardian.life == self.life && guardian.is_running());
        running.map(|guardian| guardian.term)
    }

    /// Its state, and whether it has contact with the store, for the trace.
    pub(crate) fn describe(&self) -> String {
        let Some(process) = &self.process else { return "not running".into() };
        format!("{} ({})", process.published.state.as_str(), process.published.contact.as_str())
    }

    /// Gives an answer 200 at this instant. Returns until when it may be relied on, in true time.
    pub(crate) fn promise(&mut self, now: u64) -> u64 {
        let reading = self.clock.reading(now);
        let Some(process) = &mut self.process else { return now };
        let valid_for = process.published.valid_for(reading, self.timings.answer_validity());
        process.promised = process.promised.max(Some(reading.boot.after(valid_for)));
        if self.stop_within.is_some() {
            assert!(
                process.acting.grant(&OWNER, reading.boot, reading.boot.after(valid_for)),
                "there is only one owner"
            );
        }
        now + self.clock.true_span(valid_for)
    }

    /// Its owner asks for time to stop. Returns the term in which it may finish its work, and until when, in true time.
    pub(super) fn prolong(&mut self, now: u64) -> Option<(Term, u64)> {
        let stop_within = self.stop_within.filter(|_| !self.is_stopped())?;
        let process = self.process.as_mut()?;
        let (drain, lead) = process.published.owner_drain.zip(process.published.draining)?;
        let reading = self.clock.reading(now);
        let time = drain.left(reading, stop_within).min(self.timings.answer_validity());
        let may_finish = !time.is_zero() && process.acting.prolong(&OWNER, reading.boot, reading.boot.after(time));
        may_finish.then(|| (lead.term, now + self.clock.true_span(time)))
    }

    /// When the right to answer ends by itself, in true time.
    pub(crate) fn until(&self) -> Option<u64> {
        let lead = self.process.as_ref()?.published.lead?;
        Some(self.clock.true_time(lead.until.boot()))
    }

    /// By how much a timer or a turn may be late, if the processor is starved.
    pub(crate) fn lateness(&self, now: u64) -> Option<Duration> {
        self.starved.filter(|(until, _)| *until > now).map(|(_, most)| most)
    }

    /// The smallest margin of its rights to lead.
    pub(crate) fn margin(&self) -> Duration {
        let lease = self.timings.safety_margin();
        self.timings.promise().map_or(lease, |promise| promise.margin.min(lease))
    }

    /// How long a lease may exist after its last keep-alive, by this machine's clock or by the true one, whichever is
    /// longer.
    pub(crate) fn lease_life(&self) -> u64 {
        self.clock.true_span(self.timings.lease_ttl()).max(nanos(self.timings.lease_ttl()))
    }
}

impl NodeProcess {
    pub(crate) const fn pods_let_it_claim(&self) -> bool {
        self.deleted_by.is_none() && !self.sees_other_lock()
    }

    pub(crate) const fn sees_other_lock(&self) -> bool {
        matches!(self.lock_check, LockCheck::Failed(_))
    }

    /// Records what the judge needs to know about an event.
    fn note(&mut self, now: Instant, event: &Event) {
        match event {
            Event::AppHealth(health) => self.handled = Some(*health),
            Event::PodDeleted { deadline } => self.deleted_by = self.deleted_by.into_iter().chain([*deadline]).min(),
            Event::LockChecked(check) => self.lock_check = check.clone(),
            Event::PodLife { is_of_job, .. } => self.is_of_job |= is_of_job,
            Event::AppExit => self.app_gone = true,
            Event::Stop | Event::WorkFinished { .. } if self.stop_told.is_none() => {
                let leads = matches!(self.candidate.view().state, PublicState::Leading | PublicState::Jeopardy);
                self.stop_told = leads.then_some(now);
            }
            Event::Stop
            | Event::AppHealthCause(_)
            | Event::HookSucceeded
            | Event::Finding(_)
            | Event::ClientsGone
            | Event::PodCondition(_)
            | Event::PodReady(_)
            | Event::LabelFailed(_)
            | Event::WorkFinished { .. }
            | Event::Etcd(_)
            | Event::ResponsesExpired { .. }
            | Event::LabelSet { .. }
            | Event::WorkFailed { .. }
            | Event::WorkStopped { .. }
            | Event::Resign { .. }
            | Event::HandOver { .. }
            | Event::OwnerAsked
            | Event::Worker(_)
            | Event::Command(_)
            | Event::Heartbeat(_)
            | Event::Record(_) => {}
        }
    }
}
