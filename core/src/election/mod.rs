//! The election as a state machine. Start with [`Candidate`].

mod candidate;
mod contract;
mod deputy;
mod diagnosis;
mod effect;
pub mod etcd;
mod etcd_lock;
mod event;
mod force_release;
mod heartbeat;
mod leadership;
mod lock;
mod not_leading;
mod notice;
mod outbox;
mod pod_conflict;
mod readiness;
mod reason;
mod record;
mod record_lock;
mod settings;
mod succession;
mod term_end;
mod term_log;
mod view;

pub use candidate::Candidate;
pub use deputy::CALLERS_MAX;
pub use diagnosis::{Ability, LeaderEvidence, PodFault, WorkStatus};
pub use effect::{Effect, LabelUpdate, Role};
pub use etcd_lock::{Rank, drop_second_keys, order_of_claims};
pub use event::{AppHealth, CommandState, Event, LockCheck, PodCondition};
pub use force_release::{BlockingLock, ForcedWrite, RenewalWatch, WatchVerdict, watch_time};
pub use heartbeat::{
    Dismissal, Fitness, HeartbeatEffect, HeartbeatEvent, HeartbeatKey, NamedDeputy, Offer, Peer, Ping, StandbyMessage,
};
pub use leadership::{LABEL_TIMEOUT, SERVED_TIME_MIN, SILENT_KUBELET_TIMEOUT, UNREADY_TIMEOUT};
pub use not_leading::NotLeading;
pub use notice::{ClaimResult, Notice, RenewalFailure};
pub use pod_conflict::{ConflictCause, PodConflict};
pub use readiness::Readiness;
pub use reason::Reason;
pub use record::{
    FOREIGN_SILENCE_MAX, Holder, LeaseChange, NotedStandby, NotedSuccessor, NotedTerm, RecordAnswer, RecordCall,
    RecordCreation, RecordEffect, RecordError, RecordErrorKind, RecordEvent, RecordKind, RecordNote, RecordRequest,
    RecordSpec, RecordWrite, STANDBYS_MAX, SharedRecord,
};
pub use settings::{AppHealthCheck, Held, LockKind, Participation, Recovery, SavedState, Settings};
pub use succession::{HandoverAnswer, HandoverRefusal, SUCCESSOR_CHECK_TIMEOUT, SUCCESSOR_CHECK_TIMEOUT_MAX};
pub use term_end::{Leaderless, TermEnd};
pub use view::{
    CandidateView, DeputyState, DeputyView, EndpointHealth, EndpointView, KnownLeader, Lead, OwnerDrain, PublicState,
    RECENT_TERMS_MAX, RecentTerm, RecordWait, StoreContact, View,
};
