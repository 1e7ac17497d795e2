//! Named locks. Their records are in a folder of their own, because each write of the election lists its folder.

mod entries;
mod epoch;
mod lines;
mod names;
mod own_claims;
mod record_folders;
mod releases;
mod sessions;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{Answer, Call, Failure, LISTED_MAX, Limits, Operation, Subject, WatchReport};
use bellwether_process::mutex::Mutex;
use bellwether_process::random::random;
use bellwether_store::claim_access::{ClaimAccess, WithPeers};
use bellwether_store::formats::claim::Unreadable;
use bellwether_store::{ClaimsUser, Releases};
use bellwether_types::response_time::response_limit;
use futures_util::future::BoxFuture;

use self::own_claims::OwnClaims;
use self::record_folders::{Fault, RecordFolders};
use self::releases::Wanted;
use super::fault::{FolderFault, no_answer};
use super::folder::Folder;
use super::life;
use super::location::Location;
use super::names::{is_bin_of, is_draft_of};
use super::threads::Threads;
use super::watch::Watcher;

pub(super) struct FileClaims {
    files: Arc<ClaimFiles>,
    for_session: Threads,
    for_upkeep: Threads,
    for_names: Threads,
    watcher: Watcher,
    wanted: Wanted,
}

impl std::fmt::Debug for FileClaims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FileClaims").field("location", &self.files.location).finish_non_exhaustive()
    }
}

impl FileClaims {
    pub(super) fn new(location: Arc<Location>, user: ClaimsUser) -> Self {
        let watcher = Watcher::of(Arc::clone(&location), watched_folder, releases::EVENTS);
        let files = ClaimFiles {
            location,
            user,
            process: random(),
            sign_of_life: OnceLock::new(),
            in_use: Mutex::default(),
            own: OwnClaims::default(),
        };
        Self {
            files: Arc::new(files),
            for_session: Threads::new(),
            for_upkeep: Threads::new(),
            for_names: Threads::new(),
            watcher,
            wanted: Wanted::default(),
        }
    }
}

impl ClaimAccess for FileClaims {
    type Operation = WithPeers;
    /// Each shard is a folder that must be opened and listed.
    const LIMITS: Limits = Limits { shards_per_read: 128, ..Limits::USUAL };

    fn call(&self, call: Call<WithPeers>, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        let threads = match call.subject {
            Subject::Session => &self.for_session,
            Subject::Upkeep | Subject::Group(_) => &self.for_upkeep,
            Subject::Peer(_) | Subject::Name(_) => &self.for_names,
        };
        if let Operation::Read { name, waits, .. } = &call.operation
            && (*waits || name.group().is_some())
        {
            self.wanted.add(name);
            // A new member waits for shards before it has read them.
            if let Some(group) = name.group() {
                self.wanted.add(&group.shards());
            }
        }
        // A second try would wait for the same disk.
        let timeout = response_limit(timeout);
        let files = Arc::clone(&self.files);
        let folder = &self.files.location.path;
        Box::pin(async move {
            let ended = threads.run(move || files.carry_out_for_session(&call.operation));
            let error = match tokio::time::timeout(timeout, ended).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(Fault::System(fault) | Fault::Foreign(fault))) => fault.into(),
                Ok(Err(Fault::Disturbed)) => FolderFault::disturbed(folder).into(),
                Err(_elapsed) => no_answer(folder, timeout),
            };
            Err(error.into())
        })
    }

    fn watch(&self) -> Releases<'_> {
        if self.files.user == ClaimsUser::Reader {
            // A watch would create the folder.
            return Box::pin(futures_util::stream::empty::<WatchReport>());
        }
        releases::watch(self)
    }

    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        self.files.sign_of_life.get().map(File::as_fd)
    }
}

/// The part that runs in other threads.
struct ClaimFiles {
    location: Arc<Location>,
    user: ClaimsUser,
    /// Connects the sessions of this process with its sign of life.
    process: u64,
    sign_of_life: OnceLock<File>,
    /// The lock folder of the last session. systemd-tmpfiles does not clean a folder on which a process holds a `flock`.
    in_use: Mutex<Option<File>>,
    own: OwnClaims,
}

impl ClaimFiles {
    /// The session is read after a claim, so that no slot counts as free in a folder that has replaced the known one.
    fn carry_out_for_session(&self, operation: &WithPeers) -> Result<Answer, Fault> {
        let answer = self.carry_out(operation)?;
        if let (Operation::Claim(slot, by), Answer::Claimed(version, _)) = (operation, &answer)
            && self.carry_out(&Operation::Peer(ReadSession(by.session)))? == Answer::Sessions(Vec::new())
        {
            self.carry_out(&Operation::Release(slot.clone(), version.clone()))?;
            return Ok(Answer::NoSession);
        }
        Ok(answer)
    }

    /// Each call opens the folders again, because they may have been removed or replaced.
    fn carry_out(&self, operation: &WithPeers) -> Result<Answer, Fault> {
        let creates = matches!(operation, Operation::Claim(..) | Operation::OpenSession(..) | Operation::RaiseEpoch(_));
        let parent = if creates { Some(self.location.open()?) } else { self.location.open_if_present()? };
        let Some(parent) = parent.map(RecordFolders) else { return Ok(without_folder(operation)) };
        let (name, tidies) = (self.location.names.locks(), self.user != ClaimsUser::Reader);
        if tidies && *operation == Operation::Peer(ListSessions) {
            let drafts = parent.0.list(|entry| is_draft_of(entry, &name) || is_bin_of(entry, &name))?;
            for draft in drafts {
                parent.sweep(&draft);
            }
        }
        let folder = if creates { Some(open_or_create(&parent, &name)?) } else { parent.open(&name)? };
        let Some(records) = folder.map(RecordFolders) else { return Ok(without_folder(operation)) };
        let lines = lines::folder_for(&records, operation)?;
        if let Some(answer) = lines::answer_first(lines.as_ref(), operation)? {
            return Ok(answer);
        }
        let (main, of_lines) =
            (Reader { records: &records, tidies }, lines.as_ref().map(|records| Reader { records, tidies }));
        let reader = of_lines.as_ref().filter(|_| lines::is_only_about_lines(operation)).unwrap_or(&main);
        let (records, all) = (reader.records, || of_lines.iter().chain([&main]));
        match operation {
            Operation::Claim(slot, by) => {
                let answer = names::claim(records, slot, by);
                // Only now, or a list could forget the slot before its record exists. A process that always loses sends
                // no list, so it must not remember those slots.
                self.own.add((answer != Ok(Answer::Conflict)).then(|| slot.clone()));
                answer
            }
            Operation::Release(slot, version) => names::release(records, slot, version),
            Operation::Read { name, slots, .. } => reader.read(name, slots.clone()),
            Operation::ListOwn(id) => {
                let places = of_lines.map(|lines| lines.list_claims(|by| by.session == *id)).transpose()?;
                let places = places.into_iter().flatten().map(|(slot, _)| slot);
                Ok(Answer::Slots(self.own.list(&main, *id)?.into_iter().chain(places).collect()))
            }
            Operation::ListClaims(except) => {
                let lists = all().map(|reader| reader.list_claims(|by| !except.contains(&by.session)));
                Ok(Answer::Claims(
                    lists.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().take(LISTED_MAX).collect(),
                ))
            }
            Operation::ListSpace(space) => reader.list_claims(|by| by.purpose.space() == *space).map(Answer::Claims),
            Operation::RaiseEpoch(own) => {
                epoch::raise(&parent.0, &self.location.names, *own)?.map(Answer::Epoch).ok_or(Fault::Disturbed)
            }
            Operation::OpenSession(id, record) => {
                self.show_use(parent.0, &records.0)?;
                sessions::open(records, self.process, *id, record)
            }
            Operation::EndSession(id, version) => sessions::end(records, *id, version),
            Operation::Peer(RenewSession(id, version, record)) => sessions::renew(records, *id, version, record),
            Operation::Peer(ReadSession(id)) => Ok(Answer::Sessions(reader.read_session(*id)?.into_iter().collect())),
            Operation::Peer(ListSessions) => reader.list_sessions(),
            Operation::Expiry(never) | Operation::Failover(never) => match *never {},
        }
    }

    /// A process has only one sign of life: a guardian that runs already would not hold a second one.
    fn show_use(&self, parent: Folder<'_>, folder: &Folder<'_>) -> Result<(), FolderFault> {
        let mut in_use = self.in_use.lock();
        // Locks also work without this one.
        in_use.insert(parent.into_file()).try_lock_shared().ok();
        if self.user == ClaimsUser::Command && self.sign_of_life.get().is_none() {
            let sign = life::show(folder, &entries::sign_of_life(self.process))?;
            self.sign_of_life.set(sign).expect("the mutex lets only one thread set it");
        }
        Ok(())
    }
}

/// Reads the open folder of the locks.
struct Reader<'a> {
    records: &'a RecordFolders<'a>,
    /// Whether it removes what crashed processes have left.
    tidies: bool,
}

impl Reader<'_> {
    fn list(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<String>, Fault> {
        let is_draft = |entry: &str| entry.contains('+');
        let listed = self.records.0.list(|entry| {
            if is_draft(entry) {
                return self.tidies;
            }
            // Hidden files are those of a desktop or of the file system.
            if !entries::is_known(entry) && !entry.starts_with('.') {
                bellwether_store::foreign_records::skip(&self.records.0.path().join(entry).display().to_string());
            }
            is_wanted(entry)
        })?;
        let (drafts, wanted): (Vec<_>, Vec<_>) = listed.into_iter().partition(|entry| is_draft(entry));
        for draft in drafts {
            self.records.sweep(&draft);
        }
        Ok(wanted)
    }

    fn unreadable(&self, entry: &str, why: Unreadable) -> Fault {
        Fault::Foreign(self.records.0.fault(entry, &why.to_string()))
    }
}

/// One foreign record must not stop a list. A request for its lock reports it.
fn unless_foreign<T>(read: Result<Option<T>, Fault>) -> Result<Option<T>, Fault> {
    if matches!(read, Err(Fault::Foreign(_))) { Ok(None) } else { read }
}

/// It is created like a record, so that no other user finds it without its rights.
fn open_or_create(parent: &RecordFolders<'_>, name: &str) -> Result<Folder<'static>, Fault> {
    if let Some(folder) = parent.open(name)? {
        return Ok(folder);
    }
    parent.create(name, entries::KEEP, b"")?;
    parent.open(name)?.ok_or(Fault::Disturbed)
}

fn watched_folder(location: &Location) -> Result<PathBuf, FolderFault> {
    let name = location.names.locks();
    // If this fails, so does the watch.
    open_or_create(&RecordFolders(location.open()?), &name).ok();
    Ok(location.path.join(name))
}

fn without_folder(operation: &WithPeers) -> Answer {
    if matches!(operation, Operation::Read { .. } | Operation::ListClaims(_) | Operation::ListSpace(_)) {
        Answer::Claims(Vec::new())
    } else if matches!(operation, Operation::Peer(ReadSession(_) | ListSessions)) {
        Answer::Sessions(Vec::new())
    } else if matches!(operation, Operation::ListOwn(_)) {
        Answer::Slots(Vec::new())
    } else {
        Answer::Conflict
    }
}
