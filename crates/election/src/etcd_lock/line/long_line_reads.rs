//! Lets the candidates at the back of a long line skip most reads of the line.
//!
//! etcd loads and sorts all candidate keys for each read of the line, however few it returns. If each candidate read
//! the line every TTL, etcd's work would grow with the square of their number, and a failover would wait behind it.
//!
//! No key can get ahead of an older one. So while as many keys as the front has places exist directly before a
//! candidate, it is still behind the front, with the same candidate ahead of it. Its regular read therefore only checks
//! that these keys exist, and lists the line only if one is gone.

use bellwether_types::ids::{Identity, Revision};

use crate::etcd::CandidateKey;
use crate::etcd_lock::facts::{Ahead, Facts};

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

    /// The keys whose existence makes the next read of the line needless. Empty if the line must be read. In a queue
    /// it must always be read, because its oldest key is the lock.
    pub fn keys_to_check(&self, facts: &Facts, place: Revision) -> Vec<(Identity, Revision)> {
        let is_ahead_among_them = match facts.line.ahead() {
            Ahead::Candidate { create_revision, .. } => self.before.iter().any(|(_, at)| at == create_revision),
            Ahead::Unknown | Ahead::Nobody => false,
        };
        if self.left == 0 || !is_ahead_among_them || !facts.link.is_follower() || facts.layout().is_queue() {
            return Vec::new();
        }
        self.before.iter().cloned().chain([(facts.key_name(), place)]).collect()
    }

    pub const fn on_skipped(&mut self) {
        self.left = self.left.saturating_sub(1);
    }
}
