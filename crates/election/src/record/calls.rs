//! The requests of the lock to the store, and the answers.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{OpId, Revision, Server, Uid, WatchId};

use super::shared::{Holder, RecordNote, RecordSpec, SharedRecord};

/// What the driver must do for the lock.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum RecordEffect {
    /// Send this request once. Report the result with `RecordEvent::Answered`, also if it failed.
    Request(RecordRequest),
    /// Watch the record for changes after this version, and report them.
    Watch {
        /// The id to report with.
        watch: WatchId,
        /// The last version that is known.
        from: Revision,
    },
    /// Close this watch and report nothing more from it.
    Unwatch(WatchId),
}

/// What happened to the lock.
#[derive(Clone, Debug, PartialEq)]
pub enum RecordEvent {
    /// A request ended. Every request ends exactly once.
    Answered {
        /// The id that the request had.
        id: OpId,
        /// The answer, or why there is none.
        result: Result<RecordAnswer, RecordError>,
    },
    /// A read of a Lease still waits, and a request that was sent after it has found the record. Never from a cache.
    Fetched {
        /// The id of the read, which goes on.
        id: OpId,
        /// The current record.
        record: SharedRecord,
    },
    /// The watched record has changed. One event per change, in order.
    Changed {
        /// The id with which the watch was opened.
        watch: WatchId,
        /// The record after the change.
        record: SharedRecord,
    },
    /// The watched record was deleted.
    Deleted {
        /// The id with which the watch was opened.
        watch: WatchId,
        /// The version of the store at which it was deleted.
        at: Revision,
    },
    /// Instead of `Changed` and `Deleted`, if the store is not a Lease: the record may have changed, so it must be read.
    /// Also sent once when the watch has begun to work.
    Notified {
        /// The id with which the watch was opened.
        watch: WatchId,
    },
    /// This process has ended, and so has all its work. Only a store on the same machine can know that.
    HolderGone(Holder),
    /// A watch ended.
    WatchEnded {
        /// The id with which the watch was opened.
        watch: WatchId,
        /// Why. `None` if the store ended it as usual, after some minutes.
        error: Option<RecordError>,
    },
}

/// One request about the record.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct RecordRequest {
    /// Comes back in `RecordEvent::Answered`.
    pub id: OpId,
    /// The attempt timeout. The adapter waits for the response as [`bellwether_types::response_time`] says.
    pub timeout: Duration,
    /// What to do.
    pub call: RecordCall,
}

/// The kinds of requests.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum RecordCall {
    /// Read the record and the current version of the store. Never from a cache that may be outdated.
    Read,
    /// Create the record without a holder, if it is missing: see [`RecordCreation::record`].
    Create(RecordCreation),
    /// Replace the record, if the write's condition holds: see [`RecordWrite::applied_to`].
    Write(Box<RecordWrite>),
}

/// What to create, and on what condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordCreation {
    /// The server on which the record was missing. No other may carry out this call.
    pub server: Server,
    /// The lease of the candidate that creates it. A Lease object gets the duration of a released one instead.
    pub duration: Duration,
}

impl RecordCreation {
    /// The record that a store creates, unless it is a Lease.
    #[must_use]
    pub fn record(&self, uid: Uid, version: Revision) -> SharedRecord {
        let spec = RecordSpec { duration: Some(self.duration), ..RecordSpec::default() };
        SharedRecord { uid, version, written_on: self.server.of_new_record(), spec, note: RecordNote::default() }
    }
}

/// What to write, and on what condition.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct RecordWrite {
    /// The uid that the record must still have. Without it, a late write would create a deleted record again.
    pub uid: Uid,
    /// The version that the record must still have.
    pub version: Revision,
    /// The server that showed this version. No other may carry out the write: there it could hide a lost claim.
    pub server: Server,
    /// The store must write a version above the token of the note's term, and make that the token. Never set for a Lease.
    pub begins_term: bool,
    /// The new spec.
    pub spec: RecordSpec,
    /// The new note.
    pub note: RecordNote,
}

impl RecordWrite {
    /// A write that replaces this version of the record on this server, and changes nothing yet.
    #[must_use]
    pub fn over(record: &SharedRecord, server: Server) -> Self {
        let SharedRecord { uid, version, spec, note, written_on: _ } = record.clone();
        Self { uid, version, server, begins_term: false, spec, note }
    }

    /// The record after this write, with the new `version`. `None` if `old` is not the one that it replaces. The store
    /// checks the server.
    #[must_use]
    pub fn applied_to(&self, old: &SharedRecord, version: Revision) -> Option<SharedRecord> {
        let Self { uid, version: replaces, server, begins_term, spec, mut note } = self.clone();
        if let Some(term) = note.term.as_mut().filter(|_| begins_term) {
            term.token = version;
        }
        (old.uid == uid && old.version == replaces).then_some(SharedRecord {
            uid,
            version,
            written_on: server,
            spec,
            note,
        })
    }
}

/// An answer of the store.
#[derive(Clone, Debug, PartialEq)]
pub enum RecordAnswer {
    /// To `Read`.
    Read {
        /// The record, if there is one.
        record: Option<SharedRecord>,
        /// The version of the store. A store that is not a Lease gives the record's version, or 0 if there is none.
        at: Revision,
        /// The server that answered.
        server: Server,
    },
    /// To `Create` and `Write`: the record as it is now.
    Written(SharedRecord),
}

/// Why a request or a watch failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RecordError {
    /// Decides how the candidate reacts.
    pub kind: RecordErrorKind,
    /// The message of the store, or of the failed connection.
    pub message: Arc<str>,
    /// How long the store asks this candidate to wait before the next request.
    pub retry_after: Option<Duration>,
}

impl RecordError {
    /// A failure without a time to wait.
    #[must_use]
    pub fn new(kind: RecordErrorKind, message: impl Into<Arc<str>>) -> Self {
        Self { kind, message: message.into(), retry_after: None }
    }

    /// A request has timed out.
    #[must_use]
    pub fn no_answer(timeout: Duration) -> Self {
        Self::new(RecordErrorKind::Unknown, format!("no answer within {timeout:?}"))
    }
}

/// The kinds of failure that are handled differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RecordErrorKind {
    /// Another client was faster: the record has another version, or exists already. Or another server got the call.
    Conflict,
    /// There is no such record.
    NotFound,
    /// Only a person can correct it: a permission is missing, or the request is refused.
    Refused,
    /// The store asks for a later retry. It has not carried out the request.
    Throttled,
    /// There was no answer, or it does not say whether the request was carried out.
    Unknown,
}
