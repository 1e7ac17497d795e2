//! What a candidate and the adapter for etcd say to each other: calls, replies and the keys in them.

mod calls;
mod errors;
mod inquiry;
mod keys;
mod replies;
mod settings;

pub use calls::{
    CANDIDATES_FOUND_MAX, CANDIDATES_LISTED_MAX, Call, ClaimGuard, EtcdEffect, MovedKeys, Operation, Place, Request,
    WatchTarget,
};
pub use errors::{CallError, CallErrorKind, Unsupported};
pub use inquiry::{Deletion, Finding, Inquiry, LeaseTime, REVOKE_WAIT, Subject};
pub use keys::{CandidateKey, CandidateRecord, HeldKey, LockKey, Vetoes};
pub use replies::{Alarms, Answer, Body, EtcdEvent, Header, WatchedChange};
pub use settings::{EtcdKeys, FRONT_SIZE, Layout};
