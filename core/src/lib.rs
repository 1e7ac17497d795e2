//! Bellwether's rules as state machines: who leads ([`election`]), and who runs a scheduled job ([`once`]).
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
//! 4. Hand in the event or the timeout, with a reading of the clock.
//!
//! This driver keeps a Lease object in a variable, and has a clock that jumps to the next timeout:
//!
//! ```
//! use bellwether_core::election::*;
//!
//! let at = |boot| Reading { boot, wall: WallTime::from_unix_nanos(0) };
//! let mut now = at(Instant::from_nanos(0));
//! let timings = Timings::new(TimingsRequest::default()).expect("the defaults are valid");
//! let mut candidate = Candidate::new(Settings::bare(Identity::new("web-0"), timings, LockKind::Lease, 1), now);
//! let (spec, note) = Default::default();
//! let mut lease = LeaseObject { uid: Uid("a".into()), version: Revision(1), spec, note };
//!
//! while !candidate.view().leads(now) {
//!     match candidate.poll_effect() {
//!         Some(Effect::Lease(LeaseEffect::Request(LeaseRequest { id, call, .. }))) => {
//!             let answer = if let LeaseCall::Write(LeaseWrite { version, spec, note, .. }) = call {
//!                 lease = LeaseObject { version: Revision(version.0 + 1), spec, note, ..lease };
//!                 LeaseAnswer::Written(lease.clone())
//!             } else {
//!                 LeaseAnswer::Read { object: Some(lease.clone()), at: lease.version }
//!             };
//!             candidate.handle_event(now, Event::Lease(LeaseEvent::Answered { id, result: Ok(answer) }));
//!         }
//!         Some(other) => println!("{other:?}"), // a watch to open, or a line for the log
//!         None => {
//!             now = at(candidate.poll_timeout().expect("a candidate that runs always has a next step"));
//!             candidate.handle_timeout(now);
//!         }
//!     }
//! }
//!
//! // Without a renewal the right to lead ends, even if nobody calls the candidate again.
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

pub mod election;
pub mod model;
pub mod once;
pub mod protections;
