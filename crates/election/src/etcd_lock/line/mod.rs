//! The *line* is the order in which the candidates claim a free lock, and the *heir* is the first in it.
//!
//! Each candidate that may lead *registers*: it creates a candidate key that is attached to its lease. The key's
//! `create_revision` is the candidate's *place*, and `order.rs` says who is ahead of whom. The first few candidates, the
//! *front*, watch the lock key (`announcement.rs`).

mod announcement;
mod long_line_reads;
mod order;
pub mod own_record;
pub mod watch_targets;

use std::time::Duration;

pub use announcement::{Announcement, AnnouncementAction};
pub use long_line_reads::SkippableReads;
pub use order::{Rank, candidate_ahead, order_of_claims};

/// A lock that stays free for this long is wanted by no other candidate, so a candidate that has resigned may take it.
pub const UNCLAIMED_TIMEOUT: Duration = Duration::from_secs(1);
