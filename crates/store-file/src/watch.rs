//! Watches the folder. The core reads after a change of the lock, and after the end of a process of the election.

use std::io;
use std::os::fd::{AsFd as _, AsRawFd, RawFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::RecordEvent;
use bellwether_process::mutex::Mutex;
use bellwether_store::record_lock::Reports;
use bellwether_types::ids::WatchId;
use nix::errno::Errno;
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, InotifyEvent, WatchDescriptor};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::fault::FolderFault;
use super::location::Location;
use super::threads::Threads;

/// Some events come before their effect. The kernel reports a closed file just before it frees the `flock`, and `rm -r`
/// removes the record before the folder. So the core reads again after each of these pauses.
pub(super) const REREAD_PAUSES: [Duration; 4] =
    [Duration::from_millis(2), Duration::from_millis(20), Duration::from_millis(200), Duration::from_secs(2)];

/// Creates the folder to watch if it is missing, and returns its path.
type WatchedFolder = fn(&Location) -> Result<PathBuf, FolderFault>;

/// Watches the folder.
pub(super) struct Watcher {
    location: Arc<Location>,
    folder: WatchedFolder,
    events: AddWatchFlags,
    /// All watches of the process use the same instance, because closing one blocks for milliseconds.
    instance: OnceCell<AsyncFd<Instance>>,
    watched: Mutex<Option<WatchDescriptor>>,
}

pub(super) struct Instance(Arc<Inotify>);

impl AsRawFd for Instance {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

/// What an event means for this election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    /// The record has new content.
    Complete,
    /// A process is ending, or the record or the folder is being removed.
    UnderWay,
}

impl Watcher {
    pub(super) fn new(location: Arc<Location>) -> Self {
        let events = AddWatchFlags::IN_MOVE
            | AddWatchFlags::IN_CLOSE_WRITE
            | AddWatchFlags::IN_DELETE
            | AddWatchFlags::IN_MOVE_SELF;
        Self::of(location, |location| location.open().map(|_created| location.path.clone()), events)
    }

    /// For another folder than that of the election.
    pub(super) fn of(location: Arc<Location>, folder: WatchedFolder, events: AddWatchFlags) -> Self {
        Self { location, folder, events, instance: OnceCell::new(), watched: Mutex::default() }
    }

    /// From now on, each change is reported.
    pub(super) async fn start(&self, threads: &Threads) -> Result<&AsyncFd<Instance>, FolderFault> {
        let create = || async {
            let inotify = Inotify::init(InitFlags::IN_NONBLOCK | InitFlags::IN_CLOEXEC)?;
            // SAFETY: `Instance` keeps its one descriptor open as long as it lives.
            #[expect(unsafe_code, reason = "Tokio has no type of its own for inotify")]
            let registered =
                unsafe { AsyncFd::register_with_interest(Instance(Arc::new(inotify)), Interest::READABLE) };
            Ok::<_, io::Error>(registered?)
        };
        let instance = self.instance.get_or_try_init(create).await.map_err(|error| self.fault(&error))?;
        self.watch_folder(threads, &instance.get_ref().0).await?;
        Ok(instance)
    }

    /// It follows [`start`](Self::start). Cancel-safe.
    pub(super) async fn next_events(&self) -> Result<Vec<InotifyEvent>, FolderFault> {
        read_events(self.instance.get().expect("the watch has started")).await.map_err(|error| self.fault(&error))
    }

    /// Drops the events that have gathered since an earlier watch.
    pub(super) fn skip_events(&self) {
        while self.instance.get().is_some_and(|instance| instance.get_ref().0.read_events().is_ok()) {}
    }

    /// Tells the core when to read. Ends only with an error.
    pub(super) async fn run(&self, threads: &Threads, watch: WatchId, reports: &Reports) -> Result<(), FolderFault> {
        let instance = self.start(threads).await?;
        let mut pauses: &[Duration] = &[];
        loop {
            reports.tell(RecordEvent::Notified { watch }).await;
            tokio::select! {
                change = self.next_change(instance) => {
                    if change.map_err(|error| self.fault(&error))? == Change::UnderWay {
                        pauses = &REREAD_PAUSES;
                    }
                }
                () = async { sleep(pauses[0]).await }, if !pauses.is_empty() => {
                    pauses = &pauses[1..];
                    self.watch_folder(threads, &instance.get_ref().0).await?;
                }
            }
        }
    }

    /// Watches the folder that has the path now.
    async fn watch_folder(&self, threads: &Threads, inotify: &Arc<Inotify>) -> Result<(), FolderFault> {
        let (location, shared, folder, events) =
            (Arc::clone(&self.location), Arc::clone(inotify), self.folder, self.events);
        let added = threads.run(move || folder(&location).map(|path| shared.add_watch(&path, events))).await?;
        let added = added.map_err(|errno| self.fault(&errno.into()))?;
        let before = self.watched.lock().replace(added);
        if let Some(before) = before.filter(|before| *before != added) {
            // The kernel may have removed it with its folder.
            inotify.rm_watch(before).ok();
        }
        Ok(())
    }

    /// Cancel-safe.
    async fn next_change(&self, instance: &AsyncFd<Instance>) -> io::Result<Change> {
        let record = self.location.names.record();
        loop {
            let events = read_events(instance).await?;
            if let Some(change) = events.iter().filter_map(|event| self.meaning(event, &record)).max() {
                return Ok(change);
            }
        }
    }

    fn meaning(&self, event: &InotifyEvent, record: &str) -> Option<Change> {
        // An event without a name is about the folder, or says that events were lost.
        let Some(name) = &event.name else { return Some(Change::UnderWay) };
        let name = name.to_str()?;
        if name == record {
            return Some(if event.mask.contains(AddWatchFlags::IN_MOVED_TO) {
                Change::Complete
            } else {
                Change::UnderWay
            });
        }
        let is_closed = event.mask.contains(AddWatchFlags::IN_CLOSE_WRITE);
        (is_closed && self.location.names.is_sign_of_life(name)).then_some(Change::UnderWay)
    }

    fn fault(&self, error: &io::Error) -> FolderFault {
        let why = match error.raw_os_error().map(Errno::from_raw) {
            Some(Errno::EMFILE) => {
                "no inotify instance is left; raise the sysctl fs.inotify.max_user_instances, or ulimit -n"
            }
            Some(Errno::ENOSPC) => "no inotify watch is left; raise the sysctl fs.inotify.max_user_watches",
            Some(_) | None => return FolderFault::of_system(&self.location.path, "cannot be watched", error),
        };
        FolderFault::new(&self.location.path, &format!("cannot be watched: {why}"))
    }
}

async fn read_events(instance: &AsyncFd<Instance>) -> io::Result<Vec<InotifyEvent>> {
    instance.async_io(Interest::READABLE, |instance| Ok(instance.0.read_events()?)).await
}
