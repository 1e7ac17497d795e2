//! Reads and writes the record of an election.
//!
//! Writes do not wait for the disk, so a busy disk costs no leadership. A power cut ends all holders, and later terms are
//! higher because versions follow the clock.

use std::fs::File;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Once};
use std::time::Duration;

use bellwether_election::{Holder, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, SharedRecord};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_process::mutex::Mutex;
use bellwether_store::record_lock::{RecordAccess, Reports};
use bellwether_types::ids::{Revision, Server, Uid, WatchId};
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;
use futures_util::future::BoxFuture;
use tracing::warn;

use super::fault::{FolderFault, no_answer};
use super::folder::Folder;
use super::location::Location;
use super::replace::{Survives, replace};
use super::threads::Threads;
use super::watch::Watcher;
use super::{life, record};

/// One process's access to the record.
pub(super) struct FileAccess {
    file: Arc<RecordFile>,
    threads: Threads,
    watcher: Watcher,
    /// systemd-tmpfiles does not clean a folder on which a process holds a `flock`.
    _in_use: File,
}

impl FileAccess {
    pub(super) fn open(location: Arc<Location>, me: &Holder) -> Result<Self, FolderFault> {
        let folder = location.open()?;
        let name = location.names.sign_of_life(me).expect("the holder of a sidecar ends with its nonce");
        // This comes first, because it makes room on a full disk. If it fails, elections work all the same.
        life::remove_dead(&folder, &location.names).ok();
        let sign_of_life = life::show(&folder, &name)?;
        let in_use = folder.into_file();
        // Elections also work without this lock.
        in_use.try_lock_shared().ok();
        let watcher = Watcher::new(Arc::clone(&location));
        let file =
            Arc::new(RecordFile { location, sign_of_life, sign_is_missed: Once::new(), blank_since: Mutex::default() });
        Ok(Self { file, threads: Threads::new(), watcher, _in_use: in_use })
    }
}

impl RecordAccess for FileAccess {
    fn call<'a>(
        &'a self,
        call: RecordCall,
        timeout: Duration,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<RecordAnswer, RecordError>> {
        // A second try would wait for the same disk.
        let timeout = response_limit(timeout);
        let file = Arc::clone(&self.file);
        Box::pin(async move {
            let ended = tokio::time::timeout(timeout, self.threads.run(move || file.carry_out(&call))).await;
            let (answer, gone) = ended.map_err(|_elapsed| no_answer(&self.file.location.path, timeout))??;
            if let Some(holder) = gone {
                reports.tell(RecordEvent::HolderGone(holder)).await;
            }
            Ok(answer)
        })
    }

    fn watch<'a>(
        &'a self,
        watch: WatchId,
        _: Revision,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<(), RecordError>> {
        Box::pin(async move { Ok(self.watcher.run(&self.threads, watch, reports).await?) })
    }

    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.sign_of_life.as_fd())
    }
}

/// The part that runs in other threads.
struct RecordFile {
    location: Arc<Location>,
    sign_of_life: File,
    sign_is_missed: Once,
    /// Since when every read has found the file blank.
    blank_since: Mutex<Option<Instant>>,
}

impl RecordFile {
    /// The answer to a read comes with the holder, if that has gone. So this also works without a watch.
    fn carry_out(&self, call: &RecordCall) -> Result<(RecordAnswer, Option<Holder>), RecordError> {
        let (folder, names) = (self.location.open()?, &self.location.names);
        let name = names.record();
        let content = folder.read(&name)?;
        let blank_for = self.note_blank(content.as_deref().is_some_and(record::is_blank));
        let old = content.as_deref().filter(|_| blank_for.is_none()).map(record::parse).transpose();
        let old = old.map_err(|why| folder.fault(&name, &why.to_string()))?;
        let by_clock = (clock::now().wall.unix_nanos() / 1_000_000).max(1);
        let new =
            match (call, old) {
                (RecordCall::Read, record) => return Ok(self.answer_read(&folder, record)),
                (RecordCall::Create(creation), None) => {
                    if blank_for.is_some_and(|time| time < creation.duration) {
                        let why = format!(
                            "is empty, as after a power cut; it may have had a holder, so it is replaced after {}",
                            HumanDuration(creation.duration)
                        );
                        return Err(folder.fault(&name, &why).into());
                    }
                    Some(creation.record(
                        Uid(format!("{:016x}", bellwether_process::random::random()).into()),
                        Revision(by_clock),
                    ))
                }
                (RecordCall::Write(write), Some(old)) => {
                    // The term may be that of a file that was deleted before the clock was set back.
                    let term = write.note.term.as_ref().map_or(old.version, |term| term.token);
                    write.applied_to(&old, Revision(by_clock.max(old.version.max(term).0 + 1)))
                }
                (RecordCall::Create(_), Some(_)) | (RecordCall::Write(_), None) => None,
            };
        let conflict = || RecordError::new(RecordErrorKind::Conflict, "the record has changed");
        let new = new.ok_or_else(conflict)?;
        if !replace(&folder, &name, content.as_deref(), &record::to_bytes(&new), Survives::Crash)? {
            return Err(conflict());
        }
        self.note_blank(false);
        self.check_sign_of_life();
        if matches!(call, RecordCall::Write(write) if write.begins_term) {
            // If this fails, the next claim or start tries again.
            life::remove_dead(&folder, names).ok();
        }
        Ok((RecordAnswer::Written(new), None))
    }

    fn answer_read(&self, folder: &Folder<'_>, record: Option<SharedRecord>) -> (RecordAnswer, Option<Holder>) {
        let holder = record.as_ref().and_then(|record| record.holder().cloned());
        let gone = holder.filter(|holder| life::has_gone(folder, &self.location.names, holder));
        let at = record.as_ref().map_or(Revision(0), |record| record.version);
        (RecordAnswer::Read { record, at, server: Server::ONLY }, gone)
    }

    /// A new file would be unsafe: a guardian that runs already would not hold it.
    fn check_sign_of_life(&self) {
        if self.sign_of_life.metadata().is_ok_and(|about| about.nlink() == 0) {
            self.sign_is_missed.call_once(|| {
                warn!(
                    lock_dir = %self.location.path.display(),
                    "the file that shows that this sidecar is alive was removed; if it is killed, the others wait for its \
                     lease; restart it to create the file again"
                );
            });
        }
    }

    /// Returns for how long the file has been blank, if it is.
    fn note_blank(&self, is_blank: bool) -> Option<Duration> {
        let now = clock::now().boot;
        let mut since = self.blank_since.lock();
        *since = is_blank.then(|| since.unwrap_or(now));
        since.map(|since| now.since(since))
    }
}
