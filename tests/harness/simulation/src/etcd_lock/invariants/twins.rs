//! Two processes of one candidate, on copies of one folder: what is excused, and for how long.

use std::time::Duration;

use super::{Answering, EtcdJudge, InvariantResult, broken, lead_time_max};
use crate::world::Node;

impl EtcdJudge {
    /// For all others, two processes of one candidate are one sidecar.
    pub(super) fn sidecar(&self, node: usize) -> usize {
        if self.facts.twin == Some(node) { 0 } else { node }
    }

    /// One of the two processes of the first candidate has written their candidate key. This supersedes the other one.
    pub(crate) fn record_key_writer(&mut self, now: u64, writer: usize) {
        let Some(twin) = self.facts.twin else { return };
        let other = if writer == twin { 0 } else { twin };
        self.facts.superseded[writer] = None;
        if self.facts.superseded[other].is_none() {
            self.facts.superseded[other] = Some(now);
            if let Some(lock) = &self.facts.lock {
                self.facts.superseded_terms.insert((other, lock.create_revision));
            }
            self.void_promises(other);
        }
    }

    /// Each of two processes with one lease can release it while the other one leads. This is what the folder is for: a
    /// process releases the lease of an earlier one. No condition of a revoke tells the two apart
    /// (`src/sidecar/state_dir/mod.rs`).
    pub(super) const fn has_twin(&self, sidecar: usize) -> bool {
        self.facts.twin.is_some() && sidecar == 0
    }
}

/// Another process has resumed the term of this one, with the same lease. This one learns it with its next confirm.
/// None of its renewals counts from then on, so it answers no longer than the last one before has allowed.
pub(super) fn superseded_ends_by_until(now: u64, one: Answering, since: u64, node: &Node) -> InvariantResult {
    if now <= since + lead_time_max(node) {
        return Ok(());
    }
    let ago = Duration::from_nanos(now - since);
    broken(
        "superseded_ends_by_until",
        format!("{} leads {}, which another process took over {ago:?} ago", one.node, one.term),
    )
}
