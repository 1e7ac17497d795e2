//! The folder in which a sidecar saves its lease and its term for the next process.
//!
//! If a sidecar dies and starts again before its lease has expired, it resumes the same term, without a failover. Two
//! processes never act at the same time. This does not depend on the content of the file, but on these rules:
//!
//! 1. **The earlier process is dead.** The folder is locked (`flock`) while the process lives, even if it is stopped or
//!    stuck in a system call. The guardian that ends its work holds the lock too, but the commands do not.
//! 2. **It is the same folder, in the same boot.** A state is ignored if it was written in another boot or in a copy of
//!    the folder, or for another election, lock, identity or epoch. So is one that another user could have written,
//!    because it decides which lease is revoked.
//! 3. **The store agrees.** The core only tries to use the state: see [`Recovery`](bellwether_election::Recovery). A record
//!    must still name the saved holder, and one write replaces that by the new process. A row from before a restart or
//!    failover of PostgreSQL does not count. In etcd, one transaction writes the new process's nonce into the candidate
//!    key, if both keys still belong to the saved lease and the lock key is of the saved term. Then a renewal must be
//!    confirmed, as for any leader.
//! 4. **A process that was replaced stops.** Each renewal checks the holder or the nonce. So if two processes share a
//!    lease in spite of 1 and 2, the earlier one stops at its next renewal at the latest. Until then it can release the
//!    lock while the other one leads, which has the same effect as an operator who deletes the lock.
//!
//! The file can be out of date, but never ahead: see `writer.rs`. The answers of the dead process stay valid for up to
//! `--answer-validity`. Until then the next process neither releases the lock nor writes a shorter lease into a record.
//!
//! A term is resumed only if the earlier process led until it was older than one lease, so that a crash loop does not
//! hold the lock. A process saves its own start before it sends anything, so one that dies while starting counts too.

use std::fs;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{Recovery, SavedState};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_types::ids::Term;
use bellwether_types::protections::Sabotage;
use thiserror::Error;
use tokio::task::JoinError;
use tracing::{info, warn};

use super::Config;
use crate::driver::ElectionConfig;

mod decision;
mod folder;
mod ready_mark;
mod record;
mod writer;

#[cfg(test)]
mod tests;

use decision::{CurrentProcess, IgnoreReason, ResumeDecision};
pub use folder::{FileId, try_folder};
use folder::{LockFile, OpenFolder, STATE_FILE};
pub use ready_mark::ReadyMark;
pub use record::{Damage, SavedTerm, StateOrigin};
use writer::{StateWriter, WriteErrorLog};

/// The kernel's id for this boot.
pub(super) const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// How long to wait for a locked folder, in addition to the time in which the guardian of a killed process may still
/// end its command. A killed process itself is gone within milliseconds.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// The time between two attempts to lock the folder. It delays each restart that has to wait for a guardian.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Why the folder cannot be used, and what to do about it.
#[derive(Debug, Error)]
pub enum StateDirError {
    /// The path exists, but is not a folder.
    #[error("--state-dir: {0:?} is not a folder; choose another path")]
    NotAFolder(PathBuf),
    /// The folder cannot be made, because its parent is missing.
    #[error("--state-dir: {0:?} cannot be created, because its parent folder does not exist; create that one first")]
    NoParent(PathBuf),
    /// The user lacks the permission, or the file system is read-only.
    #[error(
        "--state-dir: {folder:?} cannot be written to: {error}; give it to the user that runs bellwether, or leave \
         --state-dir out"
    )]
    NotWritable {
        /// The folder.
        folder: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// Another process uses the folder.
    #[error(
        "--state-dir: a live process holds {0:?}, and a folder is for one sidecar at a time; end that process, or give \
         this sidecar a folder of its own"
    )]
    Held(PathBuf),
    /// The file system does not support locks.
    #[error("--state-dir: {folder:?} cannot be locked: {error}; choose a folder on a local file system, or in memory")]
    NoLocks {
        /// The folder.
        folder: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// Without the id of this boot, a state from an earlier boot cannot be recognised.
    #[error("--state-dir: {BOOT_ID} cannot be read: {0}; mount /proc, or leave --state-dir out")]
    NoBootId(io::Error),
}

impl StateDirError {
    fn of_folder(path: &Path, error: io::Error) -> Self {
        let kind = error.kind();
        // The path itself, or one of its parents.
        if kind == io::ErrorKind::NotADirectory {
            Self::NotAFolder(path.to_owned())
        } else if kind == io::ErrorKind::NotFound {
            Self::NoParent(path.to_owned())
        } else {
            Self::NotWritable { folder: path.to_owned(), error }
        }
    }
}

/// The folder. It stays locked until this is dropped and every process with [a copy of the lock](Self::try_clone_lock)
/// has ended.
#[derive(Debug)]
pub struct StateDir {
    folder: Arc<OpenFolder>,
    lock: LockFile,
    writer: StateWriter,
    process: CurrentProcess,
    /// The term of the saved state, and how long answers of the earlier process can be valid.
    inherited: Option<(Term, Duration)>,
}

impl StateDir {
    /// Locks the folder for this process. If another process has it, waits for `stop_time` and one second: the guardian
    /// of a killed process may still be ending its command.
    ///
    /// # Errors
    /// When the folder cannot be used: see [`StateDirError`].
    pub async fn open(path: &Path, me: &ElectionConfig, stop_time: Duration) -> Result<Self, StateDirError> {
        let folder = OpenFolder::open(path)?;
        let lock = take_lock(&folder, stop_time.saturating_add(LOCK_TIMEOUT)).await?;
        let no_locks = |error| StateDirError::NoLocks { folder: path.to_owned(), error };
        let origin = StateOrigin {
            boot: fs::read_to_string(BOOT_ID).map_err(StateDirError::NoBootId)?.trim().to_owned(),
            lock: lock.id().map_err(no_locks)?,
            election: me.name().to_string(),
            store: me.lock().record().map(|(lock, _)| lock.to_owned()),
            lock_key: me.lock().name().to_owned(),
            identity: me.identity.as_str().to_owned(),
            epoch: me.epoch.0,
        };
        let process = CurrentProcess {
            origin,
            began: clock::now().boot,
            lease_ttl: me.timings.lease_ttl(),
            answer_validity: me.timings.answer_validity(),
            part: me.part,
            wants_deputy: me.timings.promise().is_some(),
        };
        let folder = Arc::new(folder);
        let writer = StateWriter::start(Arc::clone(&folder));
        Ok(Self { folder, lock, writer, process, inherited: None })
    }

    /// Opens the folder that the configuration names, if any. See [`open`](Self::open).
    ///
    /// # Errors
    /// See [`open`](Self::open).
    pub async fn of(config: &Config) -> Result<Option<Self>, StateDirError> {
        let Some(path) = &config.state_dir else { return Ok(None) };
        Self::open(path, &config.election, config.election.timings.stop_time()).await.map(Some)
    }

    /// Decides what this process does with the saved state. Call this once, before anything is sent to the lock's
    /// store: it also writes into the file that this process has begun.
    pub fn inherit(&mut self) -> Recovery {
        let found = match self.folder.read(STATE_FILE) {
            Ok(None) => return Recovery::Nothing,
            Ok(Some(bytes)) => SavedTerm::parse(&bytes),
            Err(error) => Err(Damage::Unreadable(error.to_string())),
        };
        let (verdict, saved) = match found {
            Ok(saved) => (self.process.judge(&saved), saved),
            Err(what) => return self.ignore(&IgnoreReason::Damaged(what)),
        };
        match verdict {
            ResumeDecision::Ignore(reason) => self.ignore(&reason),
            ResumeDecision::Resume => {
                self.take_over(&saved);
                Recovery::Resume(saved.state)
            }
            ResumeDecision::Release(why) => {
                self.take_over(&saved);
                info!(
                    state_dir = %self.folder.path().display(),
                    term = saved.state.term.token.0,
                    epoch = saved.state.term.epoch.0,
                    "releasing the lock of an earlier process: {why}"
                );
                let not_before = self.process.began.after(saved.state.validity);
                Recovery::Release { saved: saved.state, not_before }
            }
        }
    }

    /// Saves this state for the next process. Returns at once.
    pub fn save(&self, mut state: SavedState) {
        if let Some((term, validity)) = self.inherited
            && term == state.term
        {
            state.validity = state.validity.max(validity);
        }
        let CurrentProcess { origin, began, .. } = &self.process;
        self.writer.write(SavedTerm { origin: origin.clone(), began: *began, state });
    }

    /// Removes the saved state, and returns when the file is gone. Only then may the request that releases the lock be
    /// sent. That request can be delayed until after this process has ended, and the next process must not have resumed
    /// the term by then.
    pub fn forget(&self) {
        self.writer.forget();
    }

    /// Where this pod's passing of the rollout gate is saved.
    #[must_use]
    pub fn ready_mark(&self, me: &ElectionConfig) -> ReadyMark {
        ReadyMark::new(Arc::clone(&self.folder), me)
    }

    /// A copy of the descriptor that locks the folder. A process that inherits it (without `CLOEXEC`) also holds the
    /// lock until it ends. Only the guardian of a command may inherit it, never the command.
    ///
    /// # Errors
    /// When this process has too many open descriptors.
    pub fn try_clone_lock(&self) -> io::Result<OwnedFd> {
        self.lock.as_fd().try_clone_to_owned()
    }

    /// Completes only if the task that writes the file panics, which is a bug. Cancel-safe.
    pub async fn died(&mut self) -> JoinError {
        self.writer.died().await
    }

    /// Waits a moment for the last state to be written.
    pub async fn finish(self) {
        self.writer.finish().await;
    }

    fn ignore(&self, reason: &IgnoreReason) -> Recovery {
        warn!(state_dir = %self.folder.path().display(), "the saved state of an earlier process is not used: {reason}");
        // Otherwise each later process would log this again.
        WriteErrorLog::default().take(&self.folder, self.folder.remove());
        Recovery::Nothing
    }

    /// Writes into the file that this process has begun. If that fails, the file stays as it is, and it can be used
    /// only until its lease expires.
    fn take_over(&mut self, saved: &SavedTerm) {
        let saved = self.process.taken_over(saved);
        self.inherited = Some((saved.state.term, saved.state.validity));
        WriteErrorLog::default().take(&self.folder, self.folder.write(STATE_FILE, &saved.to_bytes()));
    }
}

async fn take_lock(folder: &OpenFolder, patience: Duration) -> Result<LockFile, StateDirError> {
    let deadline = clock::now().boot.after(patience);
    let mut told = false;
    loop {
        let lock = folder.lock_file()?;
        let taken =
            lock.try_take().map_err(|error| StateDirError::NoLocks { folder: folder.path().to_owned(), error })?;
        // If the lock file was replaced in the folder, a lock on the old file locks nothing.
        if (taken && folder.still_has(&lock)) || Sabotage::NoStateLock.is_on() {
            return Ok(lock);
        }
        if clock::now().boot >= deadline {
            return Err(StateDirError::Held(folder.path().to_owned()));
        }
        if !std::mem::replace(&mut told, true) {
            info!(
                state_dir = %folder.path().display(),
                "a live process holds the folder; waiting for at most {} until it ends", HumanDuration(patience)
            );
        }
        tokio::time::sleep(LOCK_RETRY_INTERVAL).await;
    }
}
