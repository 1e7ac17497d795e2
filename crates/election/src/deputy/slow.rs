//! The standbys that have missed one of their first pings. The leader must dismiss its deputy before it can try a better
//! standby, and has none for about a second. So a standby on a bad link must not be tried again and again.

use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::time::Instant;

use super::callers::CALLERS_MAX;

/// How long the first miss counts. It is short, because a single pause is the usual cause. Each further miss doubles it.
const PENALTY_MIN: Duration = Duration::from_secs(2);
/// A link that stays bad costs one try in this time. A standby is forgotten this long after its penalty.
const PENALTY_MAX: Duration = Duration::from_mins(1);

#[derive(Clone, Debug)]
struct Penalty {
    standby: Identity,
    lasts: Duration,
    until: Instant,
}

#[derive(Clone, Debug, Default)]
pub(super) struct SlowStandbys(Vec<Penalty>);

impl SlowStandbys {
    /// Returns how long the miss counts, or `None` if an earlier one still does.
    pub(super) fn note_miss(&mut self, now: Instant, standby: &Identity) -> Option<Duration> {
        if self.contains(now, standby) {
            return None;
        }
        self.0.retain(|it| now < it.until.after(PENALTY_MAX));
        let before = self.0.extract_if(.., |it| it.standby == *standby).next();
        let lasts = before.map_or(PENALTY_MIN, |before| PENALTY_MAX.min(before.lasts * 2));
        self.0.insert(0, Penalty { standby: standby.clone(), lasts, until: now.after(lasts) });
        self.0.truncate(CALLERS_MAX);
        Some(lasts)
    }

    pub(super) fn contains(&self, now: Instant, standby: &Identity) -> bool {
        self.0.iter().any(|it| it.standby == *standby && now < it.until)
    }
}
