//! The times that a standby keeps for its next claim.

use std::time::Duration;

use bellwether_types::random::Random;
use bellwether_types::time::Instant;

use crate::record::RecordKind;

#[derive(Clone, Debug, Default)]
pub struct Campaign {
    /// The random delay before this candidate claims a free lock. It does not apply to a listed standby.
    claim_delay: Option<Duration>,
    /// When the lock became free before the last claim.
    free_from: Option<Instant>,
    /// When this candidate last could not lead for a reason of its own, such as an unhealthy application.
    ineligible_at: Option<Instant>,
}

impl Campaign {
    pub const fn claim_delay(&self) -> Option<Duration> {
        self.claim_delay
    }

    pub fn choose_claim_delay(&mut self, kind: RecordKind, random: &mut Random) {
        let (least, most) = kind.claim_delays();
        self.claim_delay.get_or_insert_with(|| random.between(least, most));
    }

    /// A new delay is drawn for each holder, so that the same standby does not always claim first.
    pub const fn on_holder_changed(&mut self) {
        self.claim_delay = None;
    }

    pub const fn on_ineligible(&mut self, now: Instant) {
        self.ineligible_at = Some(now);
    }

    pub const fn on_claim_sent(&mut self, free_from: Option<Instant>) {
        self.free_from = free_from;
    }

    /// How long the lock was free before this candidate leads. That is no measure of a failover if the candidate was
    /// not allowed to lead for a part of the time.
    pub fn takeover_time(&self, now: Instant) -> Option<Duration> {
        self.free_from.filter(|_| self.free_from > self.ineligible_at).map(|free_from| now.since(free_from))
    }
}
