//! Lets the candidates at the back of a long line leave out most reads of the line.
//!
//! etcd loads and sorts all candidate keys for each read of the line, however few it returns. If each candidate read
//! the line every TTL, etcd's work would grow with the square of their number, and a failover would wait behind it.
//!
//! No key can get ahead of an older one. So while the keys directly before a candidate exist, and are as many as the
//! front has places, the candidate is behind the front, and the same one is ahead of it. Its read compares these keys,
//! and reads the line only if one is gone.

use super::EtcdLock;
use super::observed_state::Ahead;
use crate::election::etcd::{CandidateKey, Header, LockKey};
use crate::ids::{Identity, Revision};
use crate::time::ClockReading;

/// The list of candidates in the view needs a read of the line too. Together, the candidates at the back make about
/// this many such reads per TTL for each place of the front. In a line of up to 32 candidates, no read is left out.
const READS_PER_FRONT_PLACE: u64 = 4;

/// What the last read of the line allows the next reads to leave out.
#[derive(Clone, Debug, Default)]
pub(super) struct LineCheck {
    /// The keys directly before this candidate's own, each with its `create_revision`.
    before: Vec<(Identity, Revision)>,
    /// How many more reads may leave out the line.
    left: u64,
}

impl LineCheck {
    /// `around` begins with the keys before `place`, the nearest first.
    pub(super) fn after_read(around: &[CandidateKey], place: Revision, front: usize, total: u64) -> Self {
        let before = around.iter().take(front).filter(|key| key.create_revision < place);
        let before: Vec<_> = before.map(|key| (key.identity.clone(), key.create_revision)).collect();
        let left = total.saturating_sub(1) / (READS_PER_FRONT_PLACE * front as u64);
        if before.len() == front { Self { before, left } } else { Self::default() }
    }
}

impl EtcdLock {
    /// The keys whose existence makes the next read of the line needless. Empty if the line must be read. In a queue
    /// it must always be read, because its oldest key is the lock.
    pub(super) fn keys_to_check(&self, place: Revision) -> Vec<(Identity, Revision)> {
        let LineCheck { before, left } = &self.line_check;
        let is_ahead_among_them = match self.line.ahead() {
            Ahead::Candidate { create_revision, .. } => before.iter().any(|(_, at)| at == create_revision),
            Ahead::Unknown | Ahead::Nobody => false,
        };
        if *left == 0 || !is_ahead_among_them || !self.link.is_follower() || self.is_queue() {
            return Vec::new();
        }
        before.iter().cloned().chain([(self.key_name(), place)]).collect()
    }

    /// The keys exist, so the read shows only the lock.
    pub(super) fn on_place_kept(&mut self, now: ClockReading, header: Header, lock: Option<LockKey>) {
        self.line_check.left = self.line_check.left.saturating_sub(1);
        self.plan_next_read(now, lock.as_ref());
        // A watch that is opened again starts at this revision. An older one may have been compacted.
        self.line.set_ahead(self.line.ahead().clone(), header.revision);
        self.on_lock_read(now, header, lock);
        if !self.link.is_follower() {
            // It has won the lock meanwhile, and its announcement may wait for a read of the line.
            self.reads.read_at(now.boot);
        }
    }
}
