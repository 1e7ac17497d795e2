//! The scenarios, each written once.

pub mod announcements;
pub mod cluster;
pub mod deputies;
pub mod held;
pub mod keys;
pub mod leases;
pub mod moves;
pub mod outages;
pub mod queue;
pub mod resumes;
pub mod stalls;
pub mod watches;

use std::time::Duration;

pub use bellwether_types::ids::LeaseId;

const LEASE: LeaseId = LeaseId(4711);
const OTHER: LeaseId = LeaseId(4712);
/// A TTL in seconds that is longer than any scenario.
const LONG: u64 = 120;
/// Long enough for messages under way to arrive.
const QUIET: Duration = Duration::from_millis(700);
