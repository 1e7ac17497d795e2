//! What all requests share, and what the driver reports to them.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use super::answer::ViewSnapshot;
use super::cached_answer::CachedAnswer;
use super::clock::Clock;
use super::info::SidecarInfo;
use super::job_requests::JobRequests;
use super::promises::{Promises, ReleaseHold};
use super::push_slots::PushSlots;
use super::rollout_probe::RolloutProbe;
use super::running_jobs::RunningJobs;
use super::version::{AnswerVersion, ProcessNonce};
use super::workers::SharedWorkers;
use crate::election::{Event, NotLeading, View};
use crate::jobs::Jobs;
use crate::locks::{LockClient, Owner};
use crate::survey::StoreReader;
use crate::telemetry::metrics::Metrics;
use crate::time::{ClockReading, Instant};

/// The driver's loop turns at least once a second. After ten missed turns in a row the driver is stuck.
const DRIVER_STUCK_TIMEOUT: Duration = Duration::from_secs(10);

/// What requests use to reach the store. None of them shares a connection with the election.
#[derive(Debug)]
pub struct StoreClients {
    /// For `/once`.
    pub jobs: Jobs,
    /// For `/locks` and `/shards`.
    pub locks: LockClient,
    /// For `/status/store`.
    pub reader: Arc<StoreReader>,
}

/// What the listeners share. One per process.
#[derive(Debug)]
pub struct Shared {
    clock: Clock,
    view: watch::Receiver<Arc<View>>,
    pub(super) commands: mpsc::Sender<Event>,
    /// The number of the last request for a handover. The request holds the lock until it has its answer.
    pub(super) last_handover: tokio::sync::Mutex<u64>,
    promises: Arc<Promises>,
    workers: Arc<SharedWorkers>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) jobs: Arc<Jobs>,
    pub(super) job_requests: JobRequests,
    running_jobs: RunningJobs,
    pub(super) locks: LockClient,
    pub(super) reader: Arc<StoreReader>,
    pub(super) info: SidecarInfo,
    /// The time of the driver's last turn, in nanoseconds on the boot clock.
    heartbeat: AtomicU64,
    ready: AtomicBool,
    has_reported_owner: AtomicBool,
    rollout_probe: RolloutProbe,
    nonce: ProcessNonce,
    /// Notifies when the version changes. It carries no value, so that no receiver uses an outdated one.
    changes: watch::Sender<()>,
    /// The slots for event streams and waiting polls.
    pub(super) push_slots: PushSlots,
    /// The last answers of `/leader`, for reuse: to a client that may not act, and to any other.
    cached_answers: [Mutex<Option<Arc<CachedAnswer>>>; 2],
}

impl Shared {
    /// The driver publishes through `view`. `commands` is the driver's bounded queue of events from outside. `clock` is
    /// [`crate::clock::now`] outside of tests.
    #[must_use]
    pub fn new(
        info: SidecarInfo,
        clock: Clock,
        view: watch::Receiver<Arc<View>>,
        commands: mpsc::Sender<Event>,
        metrics: Arc<Metrics>,
        StoreClients { jobs, locks, reader }: StoreClients,
    ) -> Arc<Self> {
        Arc::new(Self {
            clock,
            view,
            commands,
            last_handover: tokio::sync::Mutex::new(0),
            promises: Promises::new(clock),
            workers: SharedWorkers::new(clock),
            info,
            heartbeat: AtomicU64::new(clock().boot.nanos()),
            ready: AtomicBool::new(false),
            has_reported_owner: AtomicBool::new(false),
            rollout_probe: RolloutProbe::default(),
            nonce: ProcessNonce::random(),
            changes: watch::Sender::new(()),
            push_slots: PushSlots::new(Arc::clone(&metrics)),
            cached_answers: Default::default(),
            metrics,
            jobs: Arc::new(jobs),
            job_requests: JobRequests::default(),
            running_jobs: RunningJobs::new(clock),
            locks,
            reader,
        })
    }

    /// If the driver's queue is full, the next request tries again.
    pub(super) fn report_first_owner(&self) {
        if !self.has_reported_owner.load(Ordering::Relaxed) {
            self.has_reported_owner.store(self.commands.try_send(Event::OwnerAsked).is_ok(), Ordering::Relaxed);
        }
    }

    /// The promises of the answers given through the local API.
    #[must_use]
    pub fn promises(&self) -> &Arc<Promises> {
        &self.promises
    }

    /// What the requests of owners show about the application's workers.
    #[must_use]
    pub const fn workers(&self) -> &Arc<SharedWorkers> {
        &self.workers
    }

    /// The runs that were begun or renewed through the local API.
    #[must_use]
    pub const fn running_jobs(&self) -> &RunningJobs {
        &self.running_jobs
    }

    /// Whether a job runs or an owner acts. A stop waits for both.
    #[must_use]
    pub fn has_unfinished_work(&self) -> bool {
        self.running_jobs.any() || self.promises.promised_to_owner().is_some()
    }

    /// `Some` if this candidate leads now. A voluntary release of the lock then waits until the hold is dropped, but
    /// for at most `--answer-validity` after standing down.
    #[must_use]
    pub fn hold_release(&self) -> Option<ReleaseHold> {
        let guard = self.promises.guard();
        let view = self.view();
        view.leads(self.now()).then(|| guard.hold(self.info.timings.answer_validity()))
    }

    /// Call this at every turn of the driver's loop, which turns at least once a second.
    pub fn heartbeat(&self) {
        self.heartbeat.store(self.now().boot.nanos(), Ordering::Relaxed);
    }

    /// The listeners are up and the driver runs: `/readyz` answers 200 from now on.
    pub fn ready(&self) {
        self.ready.store(true, Ordering::Relaxed);
    }

    /// The state of `/readyz?gate=rollout`.
    #[must_use]
    pub const fn rollout_probe(&self) -> &RolloutProbe {
        &self.rollout_probe
    }

    pub(super) fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Relaxed)
    }

    /// How long ago the driver's last turn was. `None` if the driver is not stuck.
    pub(super) fn driver_stuck_for(&self) -> Option<Duration> {
        let last = Instant::from_nanos(self.heartbeat.load(Ordering::Relaxed));
        let silent = self.now().boot.since(last);
        (silent > DRIVER_STUCK_TIMEOUT).then_some(silent)
    }

    /// The view that is published now. A request must take its guard before it calls this.
    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&self.view.borrow())
    }

    /// Why nothing may begin here now, in one sentence: a second lock, or a reason not to lead that `forbids` it.
    pub(super) fn obstacle(&self, forbids: fn(&NotLeading) -> bool) -> Option<String> {
        let view = self.view();
        Some(view.second_lock.as_ref().or(view.not_leading.as_ref().filter(|why| forbids(why)))?.sentence())
    }

    /// Receives the views that are published from now on.
    #[must_use]
    pub fn views(&self) -> watch::Receiver<Arc<View>> {
        self.view.clone()
    }

    /// Combines a view with the current time. The clock must be read after the view was borrowed.
    pub(super) fn snapshot<'a>(&'a self, view: &'a View) -> ViewSnapshot<'a> {
        ViewSnapshot::new(view, &self.info, self.nonce, self.now())
    }

    /// The answer of `/leader` for this view at this moment. Reuses the last one if it still holds.
    pub(super) fn cached_answer(
        &self,
        view: &Arc<View>,
        snapshot: &ViewSnapshot<'_>,
        may_act: bool,
    ) -> Arc<CachedAnswer> {
        // The answer is replaced in one step, so it is complete even if the mutex is poisoned.
        let mut last = self.cached_answers[usize::from(may_act)].lock().unwrap_or_else(PoisonError::into_inner);
        match &*last {
            Some(cached) if cached.matches(view, snapshot) => Arc::clone(cached),
            Some(_) | None => Arc::clone(last.insert(Arc::new(CachedAnswer::render(view, snapshot, may_act)))),
        }
    }

    /// The version of the answer that `/leader` would give now. Use it only for comparisons: without a guard no answer
    /// may be built from it.
    pub(super) fn version(&self) -> AnswerVersion {
        AnswerVersion::of(self.nonce, &self.view.borrow(), self.now())
    }

    /// [`Self::version`] as this owner sees it, and for how long at most another owner acts.
    pub(super) fn version_for(&self, owner: Option<&Owner>) -> (AnswerVersion, Option<Duration>) {
        let refused_for = owner.and_then(|owner| {
            let now = self.now().boot;
            self.promises.refuses(owner, now).map(|until| until.since(now))
        });
        (self.version().for_owner(refused_for.is_some()), refused_for)
    }

    /// Notifies whenever [`Self::version`] may have changed.
    pub(super) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(super) fn notify_changed(&self) {
        self.changes.send_replace(());
    }

    /// Reads the clock with which answers are computed.
    #[must_use]
    pub fn now(&self) -> ClockReading {
        (self.clock)()
    }
}
