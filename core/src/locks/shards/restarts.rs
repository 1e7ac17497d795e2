//! Delays the new members of a process whose members end soon after they start. Each of them would move shards twice.

use std::time::Duration;

use crate::protections::Protection;
use crate::time::Instant;

/// A member that has asked for a shorter time has not run. It is also the longest delay, so such a member never joins.
const SHORT_LIFE: Duration = Duration::from_secs(30);
/// After the second short life. One is no pattern. Each further one doubles the delay.
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// Short lives are forgotten when there was none for so long.
const MEMORY: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Restarts {
    short_lives: u32,
    forget_at: Instant,
}

impl Restarts {
    pub(super) const NONE: Self = Self { short_lives: 0, forget_at: Instant::from_nanos(0) };

    pub(super) fn on_ended(&mut self, now: Instant, life: Duration) {
        if life < SHORT_LIFE {
            *self = Self { short_lives: self.count(now).saturating_add(1), forget_at: now.after(MEMORY) };
        }
    }

    /// How long a new member must ask before it joins.
    pub(super) fn delay(self, now: Instant) -> Option<Duration> {
        let doublings = self.count(now).checked_sub(2).filter(|_| !Protection::NoRestartDelay.is_off())?;
        Some(FIRST_DELAY.saturating_mul(2_u32.saturating_pow(doublings)).min(SHORT_LIFE))
    }

    fn count(self, now: Instant) -> u32 {
        if now < self.forget_at { self.short_lives } else { 0 }
    }
}
