//! Bellwether's rules as state machines: who leads ([`election`]), which of the leader's processes acts ([`owners`]),
//! who runs a scheduled job ([`once`]), and who holds a named lock ([`locks`]).
//!
//! This crate does no IO, reads no clock, starts no thread and has no randomness of its own. `clippy.toml` forbids all
//! of that. So the same input always gives the same output, and the tests run the code that is shipped.
//!
//! # The loop
//!
//! The caller, called the *driver*, owns one [`Candidate`](election::Candidate) and repeats four steps:
//!
//! 1. Publish the [`View`](election::View). Only [`View::leads`](election::View::leads) says who may act.
//! 2. Carry out each [`Effect`](election::Effect), in order.
//! 3. Wait for an [`Event`](election::Event), but no longer than `poll_timeout`.
//! 4. Pass the event or the timeout to the candidate, with a reading of the clock.
//!
//! The driver in this example keeps the lock's record in a variable, and has a clock that jumps to the next timeout:
//!
//! ```
//! use bellwether_core::{election::*, ids::*, time::*, timings::*};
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
#![cfg_attr(
    not(test),
    warn(
        clippy::disallowed_methods,
        clippy::print_stderr,
        clippy::print_stdout,
        clippy::unchecked_time_subtraction,
        clippy::wildcard_enum_match_arm
    )
)]

pub mod backoff;
pub mod command;
pub mod election;
pub mod failing_connection;
pub mod ids;
pub mod locks;
#[cfg(feature = "model")]
pub mod model;
pub mod named;
pub mod once;
pub mod owners;
pub mod protections;
pub mod random;
pub mod records;
pub mod response_time;
pub mod table_choice;
pub mod time;
pub mod timings;
pub mod workers;
