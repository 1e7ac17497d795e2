//! The driver of one election. The candidate decides everything but does no IO, so the driver gives it the time and the
//! store's responses, and passes its requests to the store. A process can have several drivers.
//!
//! Start with [`Election::turn`]. The loop that owns an [`Election`] (see `sidecar/mod.rs`) repeats these steps:
//!
//! 1. Wait for [`Election::next_input`], or for another event such as a signal, and then read the clock.
//! 2. Call [`Election::turn`], which lets the candidate act and then **publishes the view** that `/leader` reads.
//! 3. Run the effects from [`Election::next_effect`].
//!
//! The view is published before the effects run, so `/leader` responds with 503 before the lock is released.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{Candidate, Effect, Event, Participation, Settings, View};
use bellwether_process::clock;
use bellwether_store::{CheckRequest, ElectionName, LockAdapter, LockReport, Store, StoreDescription, StoreError};
use bellwether_types::ids::{Epoch, Identity, PodRevision};
use bellwether_types::time::ClockReading;
use bellwether_types::timings::Timings;
use tokio::sync::watch;

/// The longest time between two turns of the loop. Timers stop while the machine is suspended, so a deadline can pass
/// before its timer fires. `/livez` also responds with 200 only if there was a recent turn.
pub(crate) const TURN_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Says which election this process joins, in which store, and under which identity.
#[derive(Clone, Debug)]
pub struct ElectionConfig {
    /// The store that holds the leader lock. The store's description includes the election's name.
    pub store: Arc<dyn Store>,
    /// The name of this replica (`--identity`).
    pub identity: Identity,
    /// The epoch of this candidate's terms (`--epoch`), which an operator raises after restoring the store.
    pub epoch: Epoch,
    /// The revision of this replica's pod (`--pod-revision`), or `None` if it is unknown.
    pub pod_revision: Option<PodRevision>,
    /// Whether this process is a candidate or an observer.
    pub part: Participation,
    /// The lease TTL and the other timings, which have already been validated against each other.
    pub timings: Timings,
}

impl ElectionConfig {
    /// Describes the kind of store and where in the store the leader lock is.
    #[must_use]
    pub fn lock(&self) -> &StoreDescription {
        self.store.description()
    }

    /// The election's full name, from `--namespace` and `--election`.
    #[must_use]
    pub fn name(&self) -> &ElectionName {
        &self.lock().election
    }

    /// The settings of a candidate without a pod label, a command or saved state. `seed` must be a new random number.
    #[must_use]
    pub fn settings(&self, seed: u64) -> Settings {
        let bare = Settings::bare(self.identity.clone(), self.timings, self.lock().kind(), seed);
        Settings { epoch: self.epoch, pod_revision: self.pod_revision.clone(), part: self.part, ..bare }
    }

    /// Describes this candidate for a check of whether it can use its store. `timeout` applies to each request.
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

/// The reason for a call of [`Election::turn`].
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each value is handled at once, and none is kept")]
pub enum Turn {
    /// The candidate's next timeout is due, or the loop has been idle for a second.
    Tick,
    /// The candidate must handle this event.
    Event(Event),
    /// The loop woke up for something that does not concern the candidate. A timeout that is due is still handled.
    Other,
}

/// A candidate's state machine, together with the adapter that sends its requests to the store.
pub struct Election {
    candidate: Candidate,
    lock: Box<dyn LockAdapter>,
    view: watch::Sender<Arc<View>>,
}

impl Election {
    /// Creates the candidate. `lock` must have been opened with the identity and the nonce of `settings`.
    #[must_use]
    pub fn new(lock: Box<dyn LockAdapter>, settings: Settings) -> Self {
        let candidate = Candidate::new(settings, clock::now());
        Self { view: watch::Sender::new(Arc::new(candidate.view().clone())), candidate, lock }
    }

    /// Subscribes to the views (the candidate's snapshots of the election) that [`Self::turn`] publishes.
    #[must_use]
    pub fn views(&self) -> watch::Receiver<Arc<View>> {
        self.view.subscribe()
    }

    /// Gives read access to the candidate, for state that the published view does not include.
    #[must_use]
    pub const fn candidate(&self) -> &Candidate {
        &self.candidate
    }

    /// Waits for the store adapter's next report. Returns `None` when it is time for a [`Turn::Tick`]. Cancel-safe.
    ///
    /// # Errors
    /// When a task of the store adapter has panicked.
    pub async fn next_input(&mut self) -> Result<Option<LockReport>, StoreError> {
        let due_in = self.candidate.poll_timeout().map_or(TURN_INTERVAL_MAX, |at| at.since(clock::now().boot));
        tokio::time::timeout(due_in.min(TURN_INTERVAL_MAX), self.lock.next_report()).await.ok().transpose()
    }

    /// Lets the candidate handle a due timeout and then the event. Publishes and returns the view if it has changed.
    pub fn turn(&mut self, now: ClockReading, turn: Turn) -> Option<Arc<View>> {
        // A tick calls `handle_timeout` even if nothing is due, because no timer reports a jump of the wall clock.
        if matches!(turn, Turn::Tick) || self.candidate.poll_timeout().is_some_and(|at| now.boot >= at) {
            self.candidate.handle_timeout(now);
        }
        if let Turn::Event(event) = turn {
            self.candidate.handle_event(now, event);
        }
        let is_new = self.view.borrow().version != self.candidate.view().version;
        let view = is_new.then(|| Arc::new(self.candidate.view().clone()))?;
        self.view.send_replace(Arc::clone(&view));
        self.lock.on_view(&view);
        Some(view)
    }

    /// Sends the candidate's effects to the store adapter, and returns the first effect that the caller must run.
    pub fn next_effect(&mut self) -> Option<Effect> {
        std::iter::from_fn(|| self.candidate.poll_effect()).find_map(|effect| self.lock.carry_out(effect))
    }

    /// Starts the reads that find out why a term ended. A loop that reports the reason calls this after each turn.
    pub fn query_term_end(&mut self, now: ClockReading) {
        while let Some(query) = self.candidate.poll_term_end_query(now) {
            self.lock.query_term_end(query);
        }
    }

    /// Reads the store's certificates and password again.
    ///
    /// # Errors
    /// When the files cannot be read. The old credentials then stay in use.
    pub fn reload(&mut self) -> Result<(), StoreError> {
        self.lock.reload()
    }
}
