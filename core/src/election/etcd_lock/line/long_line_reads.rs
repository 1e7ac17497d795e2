//! Lets the candidates at the back of a long line skip most reads of the line.
//!
//! etcd loads and sorts all candidate keys for each read of the line, however few it returns. If each candidate read
//! the line every TTL, etcd's work would grow with the square of their number, and a failover would wait behind it.
//!
//! No key can get ahead of an older one. So while as many keys as the front has places exist directly before a
//! candidate, it is still behind the front, with the same candidate ahead of it. Its regular read therefore only checks
//! that these keys exist, and lists the line only if one is gone.

use super::observed_line::Ahead;
use crate::election::etcd::{CandidateKey, Header, LockKey};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::{Identity, Revision};
use crate::time::ClockReading;

/// `/status` lists the candidates, so the line must still be read now and then. All candidates together read it about
/// this many times per TTL for each place of the front. In a line of up to 32 candidates, no read is skipped.
const LINE_READS_PER_FRONT_PLACE: u64 = 4;

/// What the last read of the line allows the next reads to leave out.
#[derive(Clone, Debug, Default)]
pub struct SkippableReads {
    /// The keys directly before this candidate's own, each with its `create_revision`.
    before: Vec<(Identity, Revision)>,
    /// How many more reads may leave out the line.
    left: u64,
}

impl SkippableReads {
    /// `around` begins with the keys before `place`, the nearest first.
    pub fn after_read(around: &[CandidateKey], place: Revision, front: usize, total: u64) -> Self {
        let before = around.iter().take(front).filter(|key| key.create_revision < place);
        let before: Vec<_> = before.map(|key| (key.identity.clone(), key.create_revision)).collect();
        let left = total.saturating_sub(1) / (LINE_READS_PER_FRONT_PLACE * front as u64);
        if before.len() == front { Self { before, left } } else { Self::default() }
    }
}

impl EtcdLock {
    /// The keys whose existence makes the next read of the line needless. Empty if the line must be read. In a queue
    /// it must always be read, because its oldest key is the lock.
    pub fn keys_to_check(&self, place: Revision) -> Vec<(Identity, Revision)> {
        let SkippableReads { before, left } = &self.skippable_reads;
        let is_ahead_among_them = match self.line.ahead() {
            Ahead::Candidate { create_revision, .. } => before.iter().any(|(_, at)| at == create_revision),
            Ahead::Unknown | Ahead::Nobody => false,
        };
        if *left == 0 || !is_ahead_among_them || !self.link.is_follower() || self.is_queue() {
            return Vec::new();
        }
        before.iter().cloned().chain([(self.key_name(), place)]).collect()
    }

    /// Handles a read that has skipped the line, because the keys before this candidate's still exist.
    pub fn on_line_read_skipped(&mut self, now: ClockReading, header: Header, lock: Option<LockKey>) {
        self.skippable_reads.left = self.skippable_reads.left.saturating_sub(1);
        self.plan_next_read(now, lock.as_ref());
        // A watch that is opened again starts at this revision. An older one may have been compacted.
        self.line.set_ahead(self.line.ahead().clone(), header.revision);
        self.on_lock_key_read(now, header, lock);
        if !self.link.is_follower() {
            // This candidate has become the leader meanwhile, and its announcement may wait for a read of the line.
            self.reads.read_at(now.boot);
        }
    }
}
