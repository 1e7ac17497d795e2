//! Takes turns with the other processes that want a name, without a write. That is enough while turns are short.
//!
//! Each process remembers in which order the sessions have held the name. After a release, the one that held it longest
//! ago claims at once, and the others wait. A wrong order costs a failed claim or a short delay, and never safety.

use std::time::Duration;

use bellwether_types::time::Instant;

use crate::capabilities::Limits;
use crate::ids::SessionId;

/// Further processes take their chance. If all these have left, one claim is late by so many turns.
const SESSIONS_MAX: usize = 16;
/// A waiter that has never held the name is in nobody's order. So a process pauses after it has had the name for so long.
const STREAK_MAX: Duration = Duration::from_secs(2);
/// The length of that pause. A waiter must get the report of its watch and claim.
const PAUSE_TURNS: u32 = 4;
/// An owner that comes back later than this has given others time enough.
const MEMORY: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Turns {
    /// The last holder is at the end.
    order: Vec<SessionId>,
    /// The other session whose release was the last one.
    released_by: Option<SessionId>,
    /// Since when this process has not paused. Other holders do not count, because they may have other slots.
    streak_since: Instant,
    /// This process does not claim earlier.
    pub(super) claim_at: Instant,
    /// Until then the name is remembered, also without owners.
    pub(super) keep_until: Instant,
}

impl Turns {
    pub(super) const fn new(now: Instant) -> Self {
        Self { order: Vec::new(), released_by: None, streak_since: now, claim_at: now, keep_until: now }
    }

    /// Another session holds the name, or has just held it.
    pub(super) fn on_other_holder(&mut self, holder: SessionId) {
        if self.order.last() != Some(&holder) {
            self.move_to_end(holder);
        }
    }

    /// Those before this holder have not taken their turn, so they probably want the name no more.
    pub(super) fn move_to_end(&mut self, holder: SessionId) {
        let skipped = self.order.iter().position(|it| *it == holder).map_or(0, |at| at + 1);
        self.order.drain(..skipped.max(usize::from(self.order.len() == SESSIONS_MAX)));
        self.order.push(holder);
    }

    pub(super) fn on_other_release(&mut self, now: Instant, limits: Limits, me: SessionId, by: Option<SessionId>) {
        // If the store cannot tell, it was probably the one whose turn it was.
        if let Some(holder) = by.or(self.order.first().copied().filter(|first| *first != me)) {
            self.on_other_holder(holder);
            // It has held the name twice in a row, so the others have gone. They would make this process late for ever.
            if self.released_by.replace(holder) == Some(holder) {
                self.order.retain(|it| *it == me || *it == holder);
            }
        }
        self.claim_at = now.after(limits.turn * self.before(me));
    }

    pub(super) fn on_own_release(&mut self, now: Instant, limits: Limits, me: SessionId, was_wanted: bool) {
        self.released_by = None;
        let mut pause = limits.turn * self.before(me);
        if was_wanted {
            // The waiter may have no watch.
            pause = pause.max(limits.poll_interval + limits.turn);
        } else if now.since(self.streak_since) >= STREAK_MAX {
            (pause, self.streak_since) = (pause.max(limits.turn * PAUSE_TURNS), now);
        }
        (self.claim_at, self.keep_until) = (now.after(pause), now.after(pause.max(MEMORY)));
    }

    fn before(&self, me: SessionId) -> u32 {
        (0..).zip(&self.order).find(|(_, it)| **it == me).map_or(0, |(before, _)| before)
    }
}
