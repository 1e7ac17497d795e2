//! The election as a state machine: who leads, and which of the leader's processes acts ([`owners`]).
//!
//! # The loop
//!
//! The caller, called the *driver*, owns one [`Candidate`] and repeats four steps:
//!
//! 1. Publish the [`View`]. Only [`View::leads`] says who may act.
//! 2. Carry out each [`Effect`], in order.
//! 3. Wait for an [`Event`], but no longer than `poll_timeout`.
//! 4. Pass the event or the timeout to the candidate, with a reading of the clock.
//!
//! The driver in this example keeps the lock's record in a variable, and has a clock that jumps to the next timeout:
//!
//! ```
//! use bellwether_election::*;
//! use bellwether_types::{ids::*, time::*, timings::*};
//!
//! let at = |boot| ClockReading { boot, wall: WallTime::from_unix_nanos(0) };
//! let mut now = at(Instant::from_nanos(0));
//! let timings = Timings::new(TimingsRequest::default()).expect("the defaults are valid");
//! let settings = Settings::bare(Identity::new("web-0"), timings, LockKind::Record(RecordKind::Plain), 1);
//! let mut candidate = Candidate::new(settings, now);
//! let (server, duration) = (Server::ONLY, timings.lease_ttl());
//! let mut record = RecordCreation { server, duration }.record(Uid("a".into()), Revision(1));
//!
//! while !candidate.view().leads(now) {
//!     match candidate.poll_effect() {
//!         Some(Effect::Record(RecordEffect::Request(RecordRequest { id, call, .. }))) => {
//!             let answer = if let RecordCall::Write(write) = call {
//!                 record = write.applied_to(&record, Revision(record.version.0 + 1)).expect("nobody else writes");
//!                 RecordAnswer::Written(record.clone())
//!             } else {
//!                 RecordAnswer::Read { record: Some(record.clone()), at: record.version, server }
//!             };
//!             candidate.handle_event(now, Event::Record(RecordEvent::Answered { id, result: Ok(answer) }));
//!         }
//!         Some(other) => println!("{other:?}"), // a watch to open, or a line for the log
//!         None => {
//!             now = at(candidate.poll_timeout().expect("a candidate that runs always has a next step"));
//!             candidate.handle_timeout(now);
//!         }
//!     }
//! }
//!
//! // Without a renewal, leadership ends at its deadline, even if nobody calls the candidate again.
//! assert!(!candidate.view().leads(at(now.boot.after(timings.lease_ttl()))));
//! ```

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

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
pub mod owners;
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
pub mod workers;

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
