//! The messages between a candidate and the adapter for etcd: calls, their responses, and the keys in them.

mod calls;
mod errors;
mod keys;
mod replies;
mod settings;
mod term_end_query;

pub use calls::{
    CANDIDATES_FOUND_MAX, CANDIDATES_LISTED_MAX, Call, ClaimGuard, EtcdEffect, MovedKeys, Operation, Place, Request,
    WatchTarget,
};
pub use errors::{CallError, CallErrorKind, Unsupported};
pub use keys::{Blockers, CandidateKey, CandidateRecord, HeldKey, LockKey};
pub use replies::{Alarms, Body, CallResult, EtcdEvent, Header, Response, WatchedChange};
pub use settings::{EtcdKeys, FRONT_SIZE, Layout};
pub use term_end_query::{Deletion, Finding, LeaseTime, REVOKE_WAIT, Subject, TermEndQuery};
