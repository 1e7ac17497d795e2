//! Reads a sidecar's election from its store on demand. The view cannot replace this: a standby sees no renewals in etcd,
//! and a new standby does not know the age of a record.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::RecordWait;
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_store::{LockHolder, LockState, Store, StoreError, Survey, Surveyor};
use bellwether_types::timings::Timings;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::timeout;

use super::wait::LockWait;

/// For each server. A login to PostgreSQL and the read take about nine round trips.
const SERVER_TIMEOUT: Duration = Duration::from_secs(4);
/// For a whole read, including its wait for earlier reads.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// `status --watch` reuses the connection within this time. A database has too few connections to keep one for longer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// It has a connection of its own, so it never delays a renewal. It sends one read at a time.
pub struct StoreReader {
    store: Arc<dyn Store>,
    pub(super) timings: Timings,
    /// The flags with which a command in advice reaches the same lock.
    pub lock_flags: String,
    surveyor: Mutex<Option<Box<dyn Surveyor>>>,
    used: Notify,
    /// What this sidecar's candidate waits for.
    pub(super) own_wait: watch::Sender<Option<RecordWait>>,
}

/// The result of one read.
#[derive(Debug)]
pub struct StoreReading {
    /// The lock, with its candidates.
    pub lock: LockState,
    /// Its holder.
    pub holder: Option<LockHolder>,
    /// This sidecar's wait, if nobody renews the lock.
    pub wait: Option<LockWait>,
    /// Lasting conditions of the store, one sentence each.
    pub warnings: Vec<String>,
}

impl fmt::Debug for StoreReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreReader").field("store", &self.store).finish_non_exhaustive()
    }
}

impl StoreReader {
    /// It opens nothing before the first read.
    #[must_use]
    pub fn new(store: Arc<dyn Store>, timings: Timings, lock_flags: String) -> Arc<Self> {
        Arc::new(Self {
            store,
            timings,
            lock_flags,
            surveyor: Mutex::new(None),
            used: Notify::new(),
            own_wait: watch::Sender::new(None),
        })
    }

    /// Reads the election.
    ///
    /// # Errors
    /// When the store does not respond, or the lock cannot be read.
    pub async fn read(&self) -> Result<StoreReading, StoreError> {
        let late = |_elapsed| StoreError::Unavailable(format!("no response within {}", HumanDuration(READ_TIMEOUT)));
        let Survey { mut elections, warnings, .. } = timeout(READ_TIMEOUT, self.survey()).await.map_err(late)??;
        let lock = elections.pop().map_or(Ok(LockState::Missing), |election| election.lock)?;
        // A queue states no interval. Replicas usually have the same flags.
        let own_interval = self.timings.slow_keepalive_interval();
        let holder = lock.holder().map(|it| LockHolder { stated_interval: it.stated_interval.or(own_interval), ..it });
        let (now, own) = (clock::now(), *self.own_wait.borrow());
        let for_old_record = own.filter(|own| own.is_old).and_then(|_| {
            let is_missing = matches!(lock, LockState::MissingAfterFailover(_));
            is_missing
                .then(|| LockWait::after_server_change(self.timings.lease_ttl()))
                .or(LockWait::for_old_record(&lock))
        });
        let remaining_s = own.map(|own| own.ends.since(now.boot).as_secs());
        let wait = for_old_record.or_else(|| LockWait::of(&lock, holder.as_ref(), now.wall));
        let wait = wait.map(|wait| LockWait { remaining_s: wait.remaining_s.or(remaining_s), ..wait });
        Ok(StoreReading { lock, holder, wait, warnings })
    }

    async fn survey(&self) -> Result<Survey, StoreError> {
        let mut kept = self.surveyor.lock().await;
        self.used.notify_one();
        kept.get_or_insert_with(|| self.store.surveyor(SERVER_TIMEOUT)).survey_lock().await
    }

    /// Closes the connection whenever it has become idle. It never returns.
    pub async fn close_when_idle<Never>(self: Arc<Self>) -> Never {
        loop {
            self.used.notified().await;
            while timeout(IDLE_TIMEOUT, self.used.notified()).await.is_ok() {}
            self.close().await;
        }
    }

    pub(super) async fn close(&self) {
        *self.surveyor.lock().await = None;
    }
}
