//! The state that all HTTP handlers share, including the election's published view.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bellwether_election::{Event, NotLeading, View};
use bellwether_process::mutex::Mutex;
use bellwether_proxy::ReleaseHold;
use bellwether_types::owner::Owner;
use bellwether_types::time::{ClockReading, Instant};
use tokio::sync::{Semaphore, mpsc, watch};

use super::cached_response::CachedResponse;
use super::clock::Clock;
use super::info::SidecarInfo;
use super::job_requests::JobRequests;
use super::limits::LISTS_MAX;
use super::push_slots::PushSlots;
use super::rollout_probe::RolloutProbe;
use super::running_jobs::RunningJobs;
use super::snapshot::ViewSnapshot;
use super::valid_responses::ValidResponses;
use super::version::{ProcessNonce, ResponseVersion};
use super::workers::SharedWorkers;
use crate::jobs::Jobs;
use crate::locks::LockClient;
use crate::survey::StoreReader;
use crate::telemetry::metrics::Metrics;

/// The driver's loop turns at least once a second, so it counts as stuck after ten missed turns in a row.
const DRIVER_STUCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The clients with which HTTP handlers reach the store. None of them shares a connection with the election.
#[derive(Debug)]
pub struct StoreClients {
    /// Serves `/once`, the scheduled jobs.
    pub jobs: Jobs,
    /// Serves `/locks` and `/shards`.
    pub locks: LockClient,
    /// Reads the leader lock for `/status/store`.
    pub reader: Arc<StoreReader>,
}

/// The state that the handlers of all listeners share. There is one per process.
#[derive(Debug)]
pub struct Shared {
    clock: Clock,
    view: watch::Receiver<Arc<View>>,
    pub(super) commands: mpsc::Sender<Event>,
    /// The number of the last request for a switchover. A request holds this mutex until it has its result.
    pub(super) last_handover: tokio::sync::Mutex<u64>,
    valid_responses: Arc<ValidResponses>,
    workers: Arc<SharedWorkers>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) jobs: Arc<Jobs>,
    pub(super) job_requests: JobRequests,
    running_jobs: RunningJobs,
    pub(super) locks: LockClient,
    pub(super) reader: Arc<StoreReader>,
    pub(super) info: SidecarInfo,
    /// The time of the driver's last turn, in nanoseconds on the boot clock.
    last_turn: AtomicU64,
    ready: AtomicBool,
    has_reported_owner: AtomicBool,
    rollout_probe: RolloutProbe,
    lock_check_demand: Arc<AtomicBool>,
    nonce: ProcessNonce,
    /// Notifies when the version of `/leader` changes. It carries no value, so that no receiver uses an outdated one.
    changes: watch::Sender<()>,
    pub(super) push_slots: PushSlots,
    /// Has a permit for each of the [`LISTS_MAX`] lists.
    pub(super) lists: Arc<Semaphore>,
    /// The last 503 (at index 0) and the last 200 (at index 1) of `/leader`, for reuse.
    cached_responses: [Mutex<Option<Arc<CachedResponse>>>; 2],
}

impl Shared {
    /// `view` receives the driver's views, and `commands` is the bounded queue in which handlers send events to the
    /// driver. `clock` is [`bellwether_process::clock::now`] outside of tests.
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
            valid_responses: ValidResponses::new(clock),
            workers: SharedWorkers::new(clock),
            info,
            last_turn: AtomicU64::new(clock().boot.nanos()),
            ready: AtomicBool::new(false),
            has_reported_owner: AtomicBool::new(false),
            rollout_probe: RolloutProbe::default(),
            lock_check_demand: Arc::default(),
            nonce: ProcessNonce::random(),
            changes: watch::Sender::new(()),
            push_slots: PushSlots::new(Arc::clone(&metrics)),
            lists: Arc::new(Semaphore::new(LISTS_MAX)),
            cached_responses: Default::default(),
            metrics,
            jobs: Arc::new(jobs),
            job_requests: JobRequests::default(),
            running_jobs: RunningJobs::new(clock),
            locks,
            reader,
        })
    }

    /// Tells the candidate once that a request has named an owner. If the queue is full, the next request tries again.
    pub(super) fn report_first_owner(&self) {
        if !self.has_reported_owner.load(Ordering::Relaxed) {
            self.has_reported_owner.store(self.commands.try_send(Event::OwnerAsked).is_ok(), Ordering::Relaxed);
        }
    }

    /// Tracks the local API's 200 responses that are still valid, which a release of the lock must wait for.
    #[must_use]
    pub fn valid_responses(&self) -> &Arc<ValidResponses> {
        &self.valid_responses
    }

    /// Tracks from the requests with `?owner=ID` whether the application is doing the leader's work.
    #[must_use]
    pub const fn workers(&self) -> &Arc<SharedWorkers> {
        &self.workers
    }

    /// The runs of scheduled jobs that were begun or renewed through the local API.
    #[must_use]
    pub const fn running_jobs(&self) -> &RunningJobs {
        &self.running_jobs
    }

    /// Whether a job is running or an owner may still act as the leader. A stop of the sidecar waits for both.
    #[must_use]
    pub fn has_unfinished_work(&self) -> bool {
        self.running_jobs.any() || self.valid_responses.owner_expiry().is_some()
    }

    /// Returns a hold if this candidate leads now. A voluntary release of the lock then waits until the hold is
    /// dropped, but for at most `--answer-validity` after stepping down.
    #[must_use]
    pub fn hold_release(&self) -> Option<ReleaseHold> {
        let guard = self.valid_responses.guard();
        let view = self.view();
        view.leads(self.now()).then(|| guard.hold(self.info.timings.answer_validity()))
    }

    /// Shows `/livez` that the driver is not stuck. Call this at every turn of the driver's loop.
    pub fn record_turn(&self) {
        self.last_turn.store(self.now().boot.nanos(), Ordering::Relaxed);
    }

    /// Makes `/readyz` respond with 200 from now on. Call this when the listeners are up and the driver runs.
    pub fn mark_ready(&self) {
        self.ready.store(true, Ordering::Relaxed);
    }

    /// The state of `/readyz?gate=rollout`.
    #[must_use]
    pub const fn rollout_probe(&self) -> &RolloutProbe {
        &self.rollout_probe
    }

    /// Is set by each request that is refused only because the check for pods with another lock is deferred.
    #[must_use]
    pub const fn lock_check_demand(&self) -> &Arc<AtomicBool> {
        &self.lock_check_demand
    }

    pub(super) fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Relaxed)
    }

    /// How long ago the driver's last turn was. `None` if the driver is not stuck.
    pub(super) fn driver_stuck_for(&self) -> Option<Duration> {
        let last = Instant::from_nanos(self.last_turn.load(Ordering::Relaxed));
        let silent = self.now().boot.since(last);
        (silent > DRIVER_STUCK_TIMEOUT).then_some(silent)
    }

    /// The latest published view. A request must take its `ResponseGuard` before it calls this.
    pub(super) fn view(&self) -> Arc<View> {
        Arc::clone(&self.view.borrow())
    }

    /// Explains in one sentence why no job or named lock may be granted now: other replicas may be using another leader
    /// lock, or this candidate does not lead for a reason for which `forbids` returns true.
    pub(super) fn obstacle(&self, forbids: fn(&NotLeading) -> bool) -> Option<String> {
        let view = self.view();
        let why = view.second_lock.as_ref().or(view.not_leading.as_ref().filter(|why| forbids(why)));
        if why.is_none() && view.is_lock_check_deferred {
            self.lock_check_demand.store(true, Ordering::Relaxed);
            return Some(
                "it must first look for pods with another lock, which this request has begun; try again".into(),
            );
        }
        why.map(NotLeading::sentence)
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

    /// The response of `/leader` for `view` at the time of `snapshot`. Reuses the last response if it is still correct.
    pub(super) fn cached_response(
        &self,
        view: &Arc<View>,
        snapshot: &ViewSnapshot<'_>,
        may_act: bool,
    ) -> Arc<CachedResponse> {
        let mut last = self.cached_responses[usize::from(may_act)].lock();
        match &*last {
            Some(cached) if cached.matches(view, snapshot) => Arc::clone(cached),
            Some(_) | None => Arc::clone(last.insert(Arc::new(CachedResponse::render(view, snapshot, may_act)))),
        }
    }

    /// The version of the response that `/leader` would give now. Use the version only for comparisons, because
    /// building a response requires a guard.
    pub(super) fn version(&self) -> ResponseVersion {
        ResponseVersion::of(self.nonce, &self.view.borrow(), self.now())
    }

    /// Returns [`Self::version`] as `owner` sees it, and for how long `owner` is refused because another owner acts.
    pub(super) fn version_for(&self, owner: Option<&Owner>) -> (ResponseVersion, Option<Duration>) {
        let refused_for = owner.and_then(|owner| {
            let now = self.now().boot;
            self.valid_responses.refuses(owner, now).map(|until| until.since(now))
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

    /// Reads the clock with which responses are computed.
    #[must_use]
    pub fn now(&self) -> ClockReading {
        (self.clock)()
    }
}
