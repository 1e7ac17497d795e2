//! The election as a state machine. Start with [`Candidate`].

mod backoff;
mod candidate;
mod contract;
mod effect;
mod etcd_lock;
mod event;
mod ids;
mod instant;
mod leadership;
mod lock;
mod named;
mod not_leading;
mod notice;
mod outbox;
mod random;
mod readiness;
mod record_lock;
mod settings;
mod succession;
mod timings;
mod view;

pub use backoff::Backoff;
pub use candidate::Candidate;
pub use effect::{Effect, Publication, Role};
pub use etcd_lock::{
    Alarms, Answer, Body, CANDIDATES_FOUND_MAX, CANDIDATES_LISTED_MAX, Call, CallError, CallErrorKind, CandidateKey,
    CandidateRecord, ClaimGuard, EtcdEffect, EtcdEvent, EtcdKeys, FRONT_SIZE, Header, HeldKey, Layout, LockKey,
    MovedKeys, Operation, Place, Request, Unsupported, Vetoes, WatchTarget, WatchedChange,
};
pub use etcd_lock::{Rank, drop_second_keys, order_of_claims};
pub use event::{AppHealth, Event, LockCheck, PodCondition};
pub use ids::{
    Address, ClusterId, EndpointId, Epoch, Identity, LeaseId, MemberId, Nonce, OpId, PodRevision, Priority, Protocol,
    RaftTerm, Revision, StreamId, Term, WatchId,
};
pub use instant::{ClockReading, Instant, Until, WallTime};
pub use leadership::SILENT_KUBELET_TIMEOUT;
pub use named::Named;
pub use not_leading::NotLeading;
pub use notice::{ClaimResult, Notice, Reason, RenewalFailure};
pub use random::Random;
pub use readiness::Readiness;
pub use record_lock::{
    FoundTable, Holder, LeaseChange, NotedStandby, NotedSuccessor, NotedTerm, RecordAnswer, RecordCall, RecordCreation,
    RecordEffect, RecordError, RecordErrorKind, RecordEvent, RecordKind, RecordNote, RecordRequest, RecordSpec,
    RecordWrite, STANDBYS_MAX, Server, SharedRecord, TableChoice, Uid,
};
pub use settings::{AppHealthCheck, Held, LockKind, Memory, Participation, Recovery, Settings};
pub use succession::{HandoverAnswer, HandoverRefusal, SUCCESSOR_CHECK_TIMEOUT};
pub use timings::{
    ETCD_ELECTION_SAFE_TTL, LEASE_TTL_MAX, LEASE_TTL_MIN, StopTime, TimingFault, Timings, TimingsRequest,
};
pub use view::{
    CandidateView, EndpointHealth, EndpointView, KnownLeader, Lead, PublicState, RECENT_TERMS_MAX, RecentTerm,
    StoreContact, View,
};
