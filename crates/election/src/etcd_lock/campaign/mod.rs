//! When it is this candidate's turn to claim a free lock. etcd lets only one claim succeed, so the order of the claims
//! matters only for speed and fairness.

mod unused_lock;

use std::time::Duration;

use bellwether_types::random::Random;
use bellwether_types::time::Instant;

use super::facts::{Ahead, Facts};
use super::line::UNCLAIMED_TIMEOUT;
use super::switchover::KnownSuccessor;
use crate::etcd::CANDIDATES_LISTED_MAX;
use crate::succession::successor_timeout;
pub use unused_lock::UnusedLock;

/// The heir goes first. Every other standby waits at least for a random time between these limits, so that not all
/// claim together. The minimum is longer than a claim takes on a loaded etcd (p99 12 ms on three members).
const CLAIM_DELAY_MIN: Duration = Duration::from_millis(100);
const CLAIM_DELAY_MAX: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, Default)]
pub struct Campaign {
    /// How long this candidate lets the heir go first when the lock is free.
    claim_delay: Option<Duration>,
    /// When this candidate was last not allowed to lead, for example because its application was unhealthy.
    ineligible_at: Option<Instant>,
}

impl Campaign {
    pub fn on_lock_free(&mut self, random: &mut Random) {
        self.claim_delay.get_or_insert_with(|| random.between(CLAIM_DELAY_MIN, CLAIM_DELAY_MAX));
    }

    /// Each failover draws a new random delay.
    pub const fn on_lock_held(&mut self) {
        self.claim_delay = None;
    }

    pub const fn note_ineligible(&mut self, now: Instant) {
        self.ineligible_at = Some(now);
    }

    /// When this candidate claims a lock that has been free since `free_since`.
    pub fn turn_at(&self, facts: &Facts, free_since: Instant, successor: &KnownSuccessor) -> Option<Instant> {
        let (me, readiness) = (&facts.settings.identity, facts.link.desired.readiness);
        if successor.is(me) {
            return Some(free_since);
        }
        let free_since = free_since.after(readiness.job_delay());
        let free_since =
            if successor.may_be_other_than(me) { free_since.after(successor_timeout()) } else { free_since };
        let behind_ready = free_since.after(readiness.claim_delay());
        let in_turn = match facts.line.ahead() {
            // A read shows only a part of a long line, so a ready pod that it has left out may come first.
            Ahead::Nobody if facts.line.is_longer_than(CANDIDATES_LISTED_MAX) => behind_ready,
            Ahead::Nobody => free_since,
            Ahead::Unknown | Ahead::Candidate { .. } => {
                // If the heir has died, standbys with a higher priority get their turns first.
                let turns = facts.line.priorities_above(facts.etcd.front, facts.settings.priority);
                behind_ready.after(self.claim_delay? + CLAIM_DELAY_MAX.saturating_sub(CLAIM_DELAY_MIN) * turns)
            }
        };
        let after_cool_down = facts.link.cool_down_end().map(|until| until.min(free_since.after(UNCLAIMED_TIMEOUT)));
        Some(after_cool_down.map_or(in_turn, |at| at.max(in_turn)))
    }

    /// The time since the lock became free. It measures a failover only if this candidate was eligible all along.
    pub fn failover_time(&self, now: Instant, facts: &Facts) -> Option<Duration> {
        facts.observed_lock.freed_at().filter(|at| Some(*at) > self.ineligible_at).map(|at| now.since(at))
    }
}
