//! The wait after somebody has deleted the table, the folder or the keys of the locks.
//!
//! All slots then look free, although their holders still act. A process learns of that by its own session: the store takes
//! no claim without it, and nobody ends it while its right lasts. The holders cannot renew theirs either. So the process
//! waits for the longest lease that it has seen.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::calls::Answer;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct DeletionWait {
    longest_lease: Duration,
    /// No call about a name is sent earlier, except while the server allows no claims anyway.
    pub(super) until: Instant,
}

impl DeletionWait {
    pub(super) const fn new(own_lease: Duration) -> Self {
        Self { longest_lease: own_lease, until: Instant::from_nanos(0) }
    }

    pub(super) fn note_leases(&mut self, answer: &Answer) {
        let longest = match answer {
            _ if Sabotage::OwnLeaseAfterDeletion.is_on() => None,
            Answer::Claims(claims) => claims.iter().filter_map(|(_, claim)| claim.content.by.lease).max(),
            Answer::Sessions(sessions) => sessions.iter().map(|(_, session)| session.content.lease).max(),
            Answer::Server(found) => found.stored.as_ref().map(|record| record.content.longest_lease),
            Answer::Conflict
            | Answer::NoSession
            | Answer::OthersWait
            | Answer::Written(_)
            | Answer::Granted(..)
            | Answer::Claimed(..)
            | Answer::Deleted { .. }
            | Answer::Slots(_)
            | Answer::Epoch(_)
            | Answer::Alive(_) => None,
        };
        self.longest_lease = self.longest_lease.max(longest.unwrap_or_default());
    }

    /// Returns how long it lasts.
    pub(super) fn begin(&mut self, now: Instant) -> Duration {
        let wait = if Sabotage::NoDeletionWait.is_on() { Duration::ZERO } else { self.longest_lease };
        self.until = now.after(wait);
        wait
    }
}
