//! The requests of the lock to the API server, and the answers.

use std::sync::Arc;
use std::time::Duration;

use super::object::{LeaseNote, LeaseObject, LeaseSpec, Uid};
use crate::election::ids::{OpId, Revision, WatchId};

/// What the driver must do for the lock.
#[derive(Clone, Debug, PartialEq)]
pub enum LeaseEffect {
    /// Send this request once. Report the result with `LeaseEvent::Answered`, also if it failed.
    Request(LeaseRequest),
    /// Watch the object for changes after this version, and report them.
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
pub enum LeaseEvent {
    /// A request ended. Every request ends exactly once.
    Answered {
        /// The request's id.
        id: OpId,
        /// The answer, or why there is none.
        result: Result<LeaseAnswer, LeaseError>,
    },
    /// The watched object has changed. One event per change, in order.
    Changed {
        /// The watch.
        watch: WatchId,
        /// The object after the change.
        object: LeaseObject,
    },
    /// The watched object was deleted.
    Deleted {
        /// The watch.
        watch: WatchId,
        /// The version of the store at which it was deleted.
        at: Revision,
    },
    /// A watch ended.
    WatchEnded {
        /// The watch.
        watch: WatchId,
        /// Why. `None` if the API server ended it as usual, after some minutes.
        error: Option<LeaseError>,
    },
}

/// One request about the Lease object.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaseRequest {
    /// Comes back in `LeaseEvent::Answered`.
    pub id: OpId,
    /// After this time the driver gives up and reports a timeout.
    pub timeout: Duration,
    /// What to do.
    pub call: LeaseCall,
}

/// The kinds of requests.
#[derive(Clone, Debug, PartialEq)]
pub enum LeaseCall {
    /// Read the object and the current version of the store. Never from a cache that may be outdated.
    Read,
    /// Create the object without a holder.
    Create,
    /// Replace the object if it still has this uid and this version.
    Write(LeaseWrite),
}

/// What to write, and on what condition.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaseWrite {
    /// The uid that the object must still have. Without it, a late write would create a deleted object again.
    pub uid: Uid,
    /// The version that the object must still have.
    pub version: Revision,
    /// The new spec.
    pub spec: LeaseSpec,
    /// The new note.
    pub note: LeaseNote,
}

/// An answer of the API server.
#[derive(Clone, Debug, PartialEq)]
pub enum LeaseAnswer {
    /// To `Read`.
    Read {
        /// The object, if there is one.
        object: Option<LeaseObject>,
        /// The version of the store.
        at: Revision,
    },
    /// To `Create` and `Write`: the object as it is now.
    Written(LeaseObject),
}

/// Why a request or a watch failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseError {
    /// The kind.
    pub kind: LeaseErrorKind,
    /// The message of the API server, or of the failed connection.
    pub message: Arc<str>,
    /// How long the API server asks this candidate to wait before the next request.
    pub retry_after: Option<Duration>,
}

/// The kinds of failure that are handled differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseErrorKind {
    /// Another client was faster: the object has another version, or exists already.
    Conflict,
    /// There is no such object.
    NotFound,
    /// Only a person can correct it: a permission is missing, or the request is refused.
    Refused,
    /// The API server asks for a later retry. It has not carried out the request.
    Throttled,
    /// There was no answer, or it does not say whether the request was carried out.
    Unknown,
}
