//! What a store of the shared record must offer. Each store is one folder, and one entry in `src/config/lock.rs`.

pub(crate) mod note;
mod records;

use std::fmt::Debug;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
pub use records::{News, Records};

use crate::cli::flags::KindFlags;
use crate::config::{ElectionName, Faults, ProcessEnvironment};
use crate::election::{Holder, RecordAnswer, RecordCall, RecordError, RecordKind, Revision, WatchId};
use crate::jobs::JobRecords;

/// One value of `--lock`, with the parser of its settings.
pub(crate) struct StoreChoice {
    /// The value.
    pub(crate) name: &'static str,
    /// The flags that only this store uses, with their values. They are refused with another `--lock`.
    pub(crate) flags: fn(&KindFlags) -> Vec<GivenFlag<'_>>,
    /// Adds all faults of these settings. The election's name is `None` if it has a fault.
    pub(crate) parse: StoreParser,
}

type GivenFlag<'a> = (&'static str, Option<&'a String>);
type StoreParser =
    fn(&KindFlags, Option<&ElectionName>, &ProcessEnvironment, &mut Faults) -> Option<Arc<dyn RecordStore>>;

/// The parsed settings of a store, for one election. Its `Debug` shows no secret.
pub trait RecordStore: Debug + Send + Sync {
    /// What the rest of the program knows about it.
    fn description(&self) -> &StoreDescription;

    /// Prepares access to the record for the process that writes `me` as the holder. It waits for no server.
    ///
    /// # Errors
    /// Why this process can never use the store: a sentence with the setting, the cause and the fix.
    fn open(&self, me: &Holder) -> Result<Box<dyn RecordAccess>, String>;

    /// The records of the election's jobs. Nothing is opened before the first call.
    fn jobs(&self) -> Box<dyn JobRecords>;
}

/// What the rest of the program knows about a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreDescription {
    /// The value of `--lock`.
    pub lock: &'static str,
    /// The store as the subject of a log line, for example `PostgreSQL`.
    pub title: &'static str,
    /// Which rules the core applies.
    pub kind: RecordKind,
    /// Where the record is, without secrets: for the log, `status` and the state folder.
    pub place: String,
    /// The part of `place` that is the same however the store is reached.
    pub scope: String,
    /// The folder on this machine that the store uses, if there is one.
    pub folder: Option<PathBuf>,
}

/// One process's access to the record. It sends each request once: the core decides on retries.
pub trait RecordAccess: Send + Sync {
    /// Carries out one call, and ends within `timeout`. A read and a write may run at the same time.
    fn call<'a>(
        &'a self,
        call: RecordCall,
        timeout: Duration,
        news: &'a News,
    ) -> BoxFuture<'a, Result<RecordAnswer, RecordError>>;

    /// Reports changes after the version `from` to `news`, until the watch ends or is dropped.
    fn watch<'a>(&'a self, watch: WatchId, from: Revision, news: &'a News) -> BoxFuture<'a, Result<(), RecordError>>;

    /// A file that shows other candidates that this process is alive. Its guardians keep it open too.
    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
