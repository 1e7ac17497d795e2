//! A store that was wiped or restored, where fencing tokens could repeat. A candidate that notices this does
//! not lead again until its process is restarted, and it leaves a mark in the store. A process that starts afterwards
//! knows no earlier revision, so only the mark keeps it from repeating a term.
//!
//! The mark stops a whole election, so it needs more proof. One stale read can look like a reset, and so can an
//! endpoint of another store with the same cluster id. So the mark needs a second read, which contradicts what the same
//! endpoint has shown before, and it is sent to that endpoint only.

use bellwether_types::ids::{EndpointId, Revision};

use crate::etcd::Blockers;
use crate::etcd_lock::facts::Facts;
use crate::settings::Participation;

/// Whether this read at the revision `at` proves the reset and shows no mark. The next read shows whether the mark was
/// written.
pub fn must_write_mark(facts: &Facts, endpoint: EndpointId, at: Revision, blockers: Blockers) -> bool {
    // With several endpoints, the known lock key may come from another one.
    let lock = facts.lock_key().filter(|_| facts.etcd.endpoints == 1);
    let is_missing = blockers.reset_in.is_none_or(|marked| marked < facts.settings.epoch);
    facts.history.is_loss_proven(endpoint, at, lock) && is_missing && facts.settings.part == Participation::Candidate
}
