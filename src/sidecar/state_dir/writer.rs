//! Keeps the state file up to date. No caller waits until a state is written, but callers wait until the file is
//! removed.
//!
//! The mailbox holds only the newest state, because older ones need not be written any more.
//!
//! While this process holds the term, an old file is safe: the next process only tries what the file says. It leads
//! only when a renewal of that lease is confirmed, the lock key is of that term and belongs to that lease, and the
//! candidate key has its own nonce. An old `sent` makes the next process give up sooner. An old term or lease is found
//! to be gone. The file is never *newer* than the truth, because only confirmed states are saved. The state of a
//! move or a claim may be newer, but it is never resumed.
//!
//! Once the lock is released, an old file is not safe. So the task that releases the lock removes the file first. If
//! the disk stalls then, the sidecar stalls too, but it does not lead any more.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bellwether_process::mutex::Mutex;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tracing::{debug, warn};

use super::folder::{OpenFolder, STATE_FILE};
use super::record::SavedTerm;

/// How long this process waits at its end for the last state to be written. A file system in memory takes microseconds.
/// A process that has released everything must not wait for a disk that stalls. Unit tests read the file afterwards, so
/// they wait for a busy machine.
const FINISH_TIMEOUT: Duration = if cfg!(test) { Duration::from_secs(60) } else { Duration::from_millis(200) };

/// A state to write, unless the file was removed after this order.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WriteOrder {
    saved: SavedTerm,
    /// How often the file had been removed at the time of this order.
    removals: u64,
}

/// The task that writes the file. Dropping this ends it.
#[derive(Debug)]
pub struct StateWriter {
    file: Arc<StateFile>,
    /// `None` before the first order.
    orders: watch::Sender<Option<WriteOrder>>,
    task: JoinSet<()>,
}

/// The file, and how often it was removed. An order from before the last removal is not carried out.
#[derive(Debug)]
struct StateFile {
    folder: Arc<OpenFolder>,
    /// Changed only while [`changing`](Self::changing) is held, but read without it: a caller that only orders a write
    /// must not wait for a disk that stalls.
    removals: AtomicU64,
    /// Held while the file is changed.
    changing: Mutex<()>,
}

impl StateFile {
    fn new(folder: Arc<OpenFolder>) -> Self {
        Self { folder, removals: AtomicU64::new(0), changing: Mutex::new(()) }
    }

    fn carry_out(&self, order: &WriteOrder) -> io::Result<()> {
        let _changing = self.changing.lock();
        if order.removals == self.removals() { self.folder.write(STATE_FILE, &order.saved.to_bytes()) } else { Ok(()) }
    }

    fn removals(&self) -> u64 {
        self.removals.load(Ordering::SeqCst)
    }

    fn forget(&self) -> io::Result<()> {
        let _changing = self.changing.lock();
        self.removals.fetch_add(1, Ordering::SeqCst);
        self.folder.remove()
    }
}

impl StateWriter {
    /// Starts the task.
    pub fn start(folder: Arc<OpenFolder>) -> Self {
        let file = Arc::new(StateFile::new(folder));
        let (orders, inbox) = watch::channel(None);
        let mut task = JoinSet::new();
        task.spawn(keep(Arc::clone(&file), inbox));
        Self { file, orders, task }
    }

    /// Orders the task to write this state, in place of every state that is not written yet.
    pub fn write(&self, saved: SavedTerm) {
        self.orders.send_replace(Some(WriteOrder { saved, removals: self.file.removals() }));
    }

    /// Removes the file, and drops the state that is not written yet. When this returns, the file is gone, or the log
    /// says that it cannot be removed.
    pub fn forget(&self) {
        if let Err(error) = self.file.forget() {
            warn!(
                state_dir = %self.file.folder.path().display(),
                %error,
                "cannot remove the saved state of a lock that is being released; a process that starts with this \
                 folder before the lease has expired may resume that lock"
            );
        }
    }

    /// Completes only if the task panics, which is a bug. Cancel-safe.
    pub async fn died(&mut self) -> JoinError {
        match self.task.join_next().await {
            Some(Err(error)) => error,
            // The task ends without a panic only when the mailbox is closed, which `finish` does.
            Some(Ok(())) | None => std::future::pending().await,
        }
    }

    /// Waits until the last order has been carried out, for at most `FINISH_TIMEOUT`.
    pub async fn finish(self) {
        let Self { orders, mut task, .. } = self;
        drop(orders);
        if tokio::time::timeout(FINISH_TIMEOUT, task.join_next()).await.is_err() {
            debug!("the state file is not updated: its disk does not answer");
        }
    }
}

/// The task. When the mailbox is closed, it still carries out the last order.
async fn keep(file: Arc<StateFile>, mut inbox: watch::Receiver<Option<WriteOrder>>) {
    let mut error_log = WriteErrorLog::default();
    while inbox.changed().await.is_ok() {
        let Some(order) = inbox.borrow_and_update().clone() else { continue };
        let there = Arc::clone(&file);
        // In another thread, because a disk that stalls blocks the thread that uses it.
        let done = tokio::task::spawn_blocking(move || there.carry_out(&order)).await;
        error_log.take(&file.folder, done.expect("writing a file does not panic, and nobody aborts it"));
    }
}

/// Logs once that the file cannot be written, and again only after a write has succeeded.
#[derive(Debug, Default)]
pub struct WriteErrorLog {
    is_logged: bool,
}

impl WriteErrorLog {
    /// Takes the result of a write.
    pub fn take(&mut self, folder: &OpenFolder, done: io::Result<()>) {
        match done {
            Ok(()) => self.is_logged = false,
            Err(error) if !std::mem::replace(&mut self.is_logged, true) => warn!(
                state_dir = %folder.path().display(),
                %error,
                "the state cannot be written: the election continues normally, but after a restart another candidate \
                 may lead"
            ),
            Err(error) => debug!(%error, "writing the state failed again"),
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_election::{Held, SavedState};
    use bellwether_types::ids::{ClusterId, Epoch, LeaseId, Revision, Term};
    use bellwether_types::time::Instant;

    use super::*;
    use crate::sidecar::state_dir::folder::FileId;
    use crate::sidecar::state_dir::record::StateOrigin;

    fn saved() -> SavedTerm {
        let term = Term { epoch: Epoch(0), token: Revision(7) };
        let (ttl, validity) = (Duration::from_secs(15), Duration::from_secs(1));
        let sent = Instant::from_nanos(1);
        SavedTerm {
            origin: StateOrigin {
                boot: "boot".into(),
                lock: FileId { device: 1, inode: 2 },
                election: "default/web".into(),
                store: None,
                lock_key: "/web".into(),
                identity: "web-0".into(),
                epoch: 0,
            },
            began: sent,
            state: SavedState {
                held: Held::EtcdLease { cluster: ClusterId(1), lease: LeaseId(1), other_lease: None },
                ttl,
                term,
                sent,
                validity,
                is_for_release: false,
            },
        }
    }

    #[test]
    fn a_write_ordered_before_a_removal_is_not_carried_out_after_it() {
        let place = tempfile::tempdir().expect("a folder for the test");
        let folder = Arc::new(OpenFolder::open(place.path()).expect("the folder is writable"));
        let file = StateFile::new(Arc::clone(&folder));
        let early = WriteOrder { saved: saved(), removals: file.removals() };
        file.carry_out(&early).expect("the file can be written");
        assert!(folder.read(STATE_FILE).is_ok_and(|bytes| bytes.is_some()));
        file.forget().expect("the file can be removed");
        file.carry_out(&early).expect("an outdated order is ignored");
        assert_eq!(folder.read(STATE_FILE).ok(), Some(None), "a late write must not restore the removed file");
        file.carry_out(&WriteOrder { saved: saved(), removals: file.removals() }).expect("the file can be written");
        assert!(folder.read(STATE_FILE).is_ok_and(|bytes| bytes.is_some()));
    }

    #[tokio::test]
    async fn ordering_a_write_does_not_wait_for_a_stalled_disk() {
        let place = tempfile::tempdir().expect("a folder for the test");
        let writer = StateWriter::start(Arc::new(OpenFolder::open(place.path()).expect("the folder is writable")));
        let file = Arc::clone(&writer.file);
        // This simulates a thread that writes to a disk that stalls.
        let stalled = file.changing.lock();
        let (done, ordered) = std::sync::mpsc::channel();
        let ordering = std::thread::spawn(move || {
            writer.write(saved());
            done.send(()).ok();
            writer
        });
        let in_time = ordered.recv_timeout(Duration::from_secs(10));
        drop(stalled);
        drop(ordering.join());
        assert_eq!(in_time, Ok(()), "a stalled disk must not block the driver, which renews the lease");
    }
}
