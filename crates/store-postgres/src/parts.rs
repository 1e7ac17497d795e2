//! The suffixes that tell the rows of named locks from the row of their election.

/// In the column `election` of the claims and the server row, this follows the election's name.
pub(super) const LOCKS: &str = "/locks";
/// The same for the sessions.
pub(super) const SESSIONS: &str = "/sessions";
/// The same for the row of the highest epoch.
pub(super) const EPOCH: &str = "/epoch";
