//! The driver of one election: it connects a candidate with its lock and the clock. A process can have several.
//!
//! Its owner repeats these steps, in this order:
//!
//! 1. Wait for [`Election::next_input`], or for an event of its own.
//! 2. Read the clock.
//! 3. Call [`Election::turn`]. The candidate handles its deadline if that has passed, and then the event. Then **the view is
//!    published.**
//! 4. Run the effects from [`Election::next_effect`].
//!
//! So clients get 503 before the lock is released.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::clock;
use crate::election::{Candidate, Effect, Event, Participation, Settings, View};
use crate::ids::{Epoch, Identity, PodRevision};
use crate::stores::contract::{
    CheckRequest, ElectionName, LockAdapter, LockReport, Store, StoreDescription, StoreError,
};
use crate::time::ClockReading;
use crate::timings::Timings;

/// The loop turns at least this often. Timers do not run while the machine sleeps, so a deadline can pass before its
/// timer fires. `/livez` also needs a recent turn.
pub(crate) const TURN_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// An election, and this process's part in it.
#[derive(Clone, Debug)]
pub struct ElectionConfig {
    /// The store of the lock. It knows the election's name.
    pub store: Arc<dyn Store>,
    /// `--identity`
    pub identity: Identity,
    /// `--epoch`
    pub epoch: Epoch,
    /// `--pod-revision`; `None`: unknown.
    pub pod_revision: Option<PodRevision>,
    /// Whether this process is a candidate or an observer.
    pub part: Participation,
    /// The timings, already checked against each other.
    pub timings: Timings,
}

impl ElectionConfig {
    /// Which lock decides the election, and where it is.
    #[must_use]
    pub fn lock(&self) -> &StoreDescription {
        self.store.description()
    }

    /// `--namespace` and `--election`
    #[must_use]
    pub fn name(&self) -> &ElectionName {
        &self.lock().election
    }

    /// The settings of a candidate that has nothing besides its election. `seed` is a new random number.
    #[must_use]
    pub fn settings(&self, seed: u64) -> Settings {
        let bare = Settings::bare(self.identity.clone(), self.timings, self.lock().kind(), seed);
        Settings { epoch: self.epoch, pod_revision: self.pod_revision.clone(), part: self.part, ..bare }
    }

    /// Describes this candidate for a test of its store. `timeout` is for each request.
    #[must_use]
    pub fn check_request(&self, timeout: Duration) -> CheckRequest {
        CheckRequest {
            identity: self.identity.clone(),
            epoch: self.epoch,
            part: self.part,
            timings: self.timings,
            timeout,
        }
    }
}

/// Why the candidate has a turn.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each value is handled at once, and none is kept")]
pub enum Turn {
    /// The deadline has passed, or nothing has happened for a second.
    Tick,
    /// Something has happened that the candidate must know.
    Event(Event),
    /// Something else has happened. That must not keep the candidate from its deadline.
    Other,
}

/// A candidate with its lock.
pub struct Election {
    candidate: Candidate,
    lock: Box<dyn LockAdapter>,
    view: watch::Sender<Arc<View>>,
}

impl Election {
    /// `lock` must have been opened with the identity and the nonce of `settings`.
    #[must_use]
    pub fn new(lock: Box<dyn LockAdapter>, settings: Settings) -> Self {
        let candidate = Candidate::new(settings, clock::now());
        Self { view: watch::Sender::new(Arc::new(candidate.view().clone())), candidate, lock }
    }

    /// The published views.
    #[must_use]
    pub fn views(&self) -> watch::Receiver<Arc<View>> {
        self.view.subscribe()
    }

    /// The candidate, for what its view does not show.
    #[must_use]
    pub const fn candidate(&self) -> &Candidate {
        &self.candidate
    }

    /// The next report of the lock, or `None` when it is time for a [`Turn::Tick`]. Cancel-safe.
    ///
    /// # Errors
    /// When a task of the lock's adapter has panicked.
    pub async fn next_input(&mut self) -> Result<Option<LockReport>, StoreError> {
        let due_in = self.candidate.poll_timeout().map_or(TURN_INTERVAL_MAX, |at| at.since(clock::now().boot));
        tokio::time::timeout(due_in.min(TURN_INTERVAL_MAX), self.lock.next_report()).await.ok().transpose()
    }

    /// Returns the view that it has published, if that is new.
    pub fn turn(&mut self, now: ClockReading, turn: Turn) -> Option<Arc<View>> {
        // A tick handles the timeout even before the deadline: the wall clock may have jumped, and no timer reports
        // that.
        if matches!(turn, Turn::Tick) || self.candidate.poll_timeout().is_some_and(|at| now.boot >= at) {
            self.candidate.handle_timeout(now);
        }
        if let Turn::Event(event) = turn {
            self.candidate.handle_event(now, event);
        }
        let is_new = self.view.borrow().version != self.candidate.view().version;
        let view = is_new.then(|| Arc::new(self.candidate.view().clone()))?;
        self.view.send_replace(Arc::clone(&view));
        Some(view)
    }

    /// Carries out the effects for the lock, up to the next one that is for the owner.
    pub fn next_effect(&mut self) -> Option<Effect> {
        std::iter::from_fn(|| self.candidate.poll_effect()).find_map(|effect| self.lock.carry_out(effect))
    }

    /// Starts the reads that explain how a term ends. An owner that reports this calls it after the effects of each turn.
    pub fn query_term_end(&mut self, now: ClockReading) {
        while let Some(query) = self.candidate.poll_term_end_query(now) {
            self.lock.query_term_end(query);
        }
    }

    /// See [`LockAdapter::reload`].
    ///
    /// # Errors
    /// When the files cannot be read: the old ones stay in use.
    pub fn reload(&mut self) -> Result<(), StoreError> {
        self.lock.reload()
    }
}
