//! Delays the members of a replica that works only for short times. Each of them would move shards twice, and one whose
//! sidecar crashes would leave them without an owner for a lease.
//!
//! A crash loop with long pauses, as Kubernetes makes them, can go unnoticed here. `--app-health pod` covers that case.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::calls::Claim;
use crate::member_records::Mark;
use crate::names::Turn;
use crate::shard_messages::NoShare;

/// A member that has ended sooner has not run. It is also the longest delay, so such a member never joins.
const SHORT_LIFE: Duration = Duration::from_secs(30);
/// After the second short life. One is no pattern. Each further one doubles the delay.
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// Short lives and crashes are forgotten when there was none for so long.
const MEMORY: Duration = Duration::from_mins(1);
const NEVER: Instant = Instant::from_nanos(0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Restarts {
    owners: ShortLives,
    health: ShortLives,
    healthy_since: Instant,
    /// The count of earlier processes that have crashed, and when the first read of the members has shown it.
    crashes: Option<(u8, Instant)>,
    /// No member joins before this instant while others can work.
    pub(super) not_before: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ShortLives {
    count: u32,
    forget_at: Instant,
}

impl Restarts {
    pub(super) const fn new(now: Instant) -> Self {
        let none = ShortLives { count: 0, forget_at: NEVER };
        Self { owners: none, health: none, healthy_since: now, crashes: None, not_before: NEVER }
    }

    pub(super) fn on_owner_ended(&mut self, now: Instant, life: Duration) {
        self.owners.on_ended(now, life);
    }

    /// How long a new owner must ask before it joins.
    pub(super) fn delay_of_owner(&self, now: Instant) -> Option<Duration> {
        self.owners.delay(now)
    }

    /// An application can be healthy only because it has no work.
    pub(super) fn on_health(&mut self, now: Instant, is_healthy: bool) -> Option<NoShare> {
        if !is_healthy {
            self.health.on_ended(now, now.since(self.healthy_since.max(self.not_before)));
            return None;
        }
        self.healthy_since = now;
        let delay = self.health.delay(now)?;
        self.not_before = self.not_before.max(now.after(delay));
        Some(NoShare::HealthChanges(delay))
    }

    /// A process that stops releases its records. So one that the first read shows of this replica is from a crash.
    pub(super) fn on_members<'a>(
        &mut self,
        turn: &Turn<'_>,
        mut oldest_first: impl DoubleEndedIterator<Item = &'a Claim>,
    ) -> Option<NoShare> {
        let (now, None) = (turn.now, self.crashes) else { return None };
        let crashes = oldest_first.rfind(|claim| claim.by.identity == turn.cx.settings.identity).map_or(0, |last| {
            last.by
                .purpose
                .mark()
                .filter(|_| now.wall.since(last.by.since) < SHORT_LIFE)
                .map_or(0, |mark| mark.crashes)
                .saturating_add(1)
        });
        self.crashes = Some((crashes, now.boot));
        self.not_before = self.not_before.max(self.waits_after_crashes(now.boot)?);
        Some(NoShare::SidecarCrashes(SHORT_LIFE))
    }

    /// The end of that wait, while it lasts.
    pub(super) fn waits_after_crashes(&self, now: Instant) -> Option<Instant> {
        let (_, at) = self.crashes.filter(|(count, _)| *count > 1 && !Sabotage::NoCrashDelay.is_on())?;
        Some(at.after(SHORT_LIFE)).filter(|end| now < *end)
    }

    pub(super) fn mark(&self, turn: &Turn<'_>) -> Mark {
        let recent = self.crashes.filter(|(_, at)| turn.now.boot.since(*at) < MEMORY);
        Mark { process: turn.cx.settings.seed, crashes: recent.map_or(0, |(count, _)| count) }
    }
}

impl ShortLives {
    fn on_ended(&mut self, now: Instant, life: Duration) {
        if life < SHORT_LIFE {
            *self = Self { count: self.at(now).saturating_add(1), forget_at: now.after(MEMORY) };
        }
    }

    fn delay(self, now: Instant) -> Option<Duration> {
        let doublings = self.at(now).checked_sub(2).filter(|_| !Sabotage::NoRestartDelay.is_on())?;
        Some(FIRST_DELAY.saturating_mul(2_u32.saturating_pow(doublings)).min(SHORT_LIFE))
    }

    fn at(self, now: Instant) -> u32 {
        if now < self.forget_at { self.count } else { 0 }
    }
}
