//! What a candidate and the adapter for a shared record say to each other: calls, replies and the record.

mod calls;
mod kind;
mod shared;

pub use calls::{
    RecordAnswer, RecordCall, RecordCreation, RecordEffect, RecordError, RecordErrorKind, RecordEvent, RecordRequest,
    RecordWrite,
};
pub use kind::{RecordKind, is_of_a_sidecar};
pub use shared::{
    FOREIGN_SILENCE_MAX, Holder, LeaseChange, NotedStandby, NotedSuccessor, NotedTerm, RecordNote, RecordSpec,
    STANDBYS_MAX, SharedRecord,
};
