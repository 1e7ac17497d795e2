//! The times at which Debian's cron starts a line of a crontab.
//!
//! Plain numbers are seconds since 1970 in UTC. A *local* time is such a number plus the zone's offset.

mod error;
mod fields;
mod zone;

use std::ops::Range;

use bellwether_process::timestamps::timestamp;
use bellwether_types::time::WallTime;

pub use self::error::{MachineZoneError, ScheduleError};
use self::fields::Fields;
use self::zone::Period;
pub use self::zone::Zone;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A start that is early by less than this counts for the next time: the clock may have been set back a little.
const EARLY_NANOS: i64 = 10 * NANOS_PER_SECOND;

/// What a [`WallTime`] can hold, 1677 to 2262. It ends every search.
const ALL_TIME: Range<i64> = i64::MIN / NANOS_PER_SECOND..i64::MAX / NANOS_PER_SECOND;

/// A schedule must have a time after this. Only a zone's lasting rules apply then, and the years that remain hold even
/// the rarest day: 29 February on a given weekday can take 40 years.
const YEAR_2200: i64 = 7_258_118_400;

/// The changes of the clock that cron takes for daylight saving. After a larger one it just follows the new time.
const DAYLIGHT_SAVING: Range<i64> = -3 * 3600..3 * 3600;

/// The five fields of a crontab, in a time zone.
#[derive(Clone, Debug)]
pub struct Schedule {
    fields: Fields,
    zone: Zone,
}

impl Schedule {
    /// Reads five fields, or a word like `@daily`.
    ///
    /// # Errors
    /// When the text is no schedule or is never due.
    pub fn parse(text: &str, zone: Zone) -> Result<Self, ScheduleError> {
        let schedule = Self { fields: Fields::parse(text)?, zone };
        schedule.after(YEAR_2200).ok_or(ScheduleError::NeverDue)?;
        Ok(schedule)
    }

    /// Three scheduled times in a row. A start at `now` belongs to the middle one: the last one at or before `now`, or
    /// the next one if that is less than 10 s away. `None` if a [`WallTime`] cannot hold one of them.
    pub fn around(&self, now: WallTime) -> Option<[WallTime; 3]> {
        let latest = now.unix_nanos().checked_add(EARLY_NANOS - 1)?.div_euclid(NANOS_PER_SECOND);
        let slot = self.before(latest + 1)?;
        let times = [self.before(slot)?, slot, self.after(latest)?];
        Some(times.map(|time| WallTime::from_unix_nanos(time * NANOS_PER_SECOND)))
    }

    /// Whether the times around `now` are the same in the zone of `CRON_TZ`, if that is set.
    #[must_use]
    pub fn agrees_with_cron_tz(&self, now: WallTime) -> bool {
        Zone::of_cron_tz().is_none_or(|zone| {
            zone.is_ok_and(|zone| Self { fields: self.fields.clone(), zone }.around(now) == self.around(now))
        })
    }

    /// A time for a person, with the name of the zone.
    #[must_use]
    pub fn in_its_zone(&self, time: WallTime) -> String {
        self.zone.describe(timestamp(time))
    }

    fn after(&self, time: i64) -> Option<i64> {
        let mut start = time + 1;
        loop {
            let period = self.zone.period_at(start)?;
            if let Some(found) = self.times(period, start..period.end).next() {
                return Some(found);
            }
            start = period.end;
        }
    }

    fn before(&self, mut end: i64) -> Option<i64> {
        loop {
            let period = self.zone.period_at(end - 1)?;
            if let Some(found) = self.times(period, period.start..end).next_back() {
                return Some(found);
            }
            end = period.start;
        }
    }

    /// The scheduled times in a part of a period, in order.
    fn times(&self, period: Period, part: Range<i64>) -> impl DoubleEndedIterator<Item = i64> {
        let mut local = part.start + period.offset..part.end + period.offset;
        if self.fields.is_fixed_time() && DAYLIGHT_SAVING.contains(&(period.offset - period.offset_before)) {
            // Such a job goes on from the local time at which the last period ended. So repeated times do not count
            // again, and skipped times are due at the period's start.
            let reached = period.start + period.offset_before;
            local.start = if part.start == period.start { reached } else { local.start.max(reached) };
        }
        self.fields.times(local).map(move |time| (time - period.offset).max(period.start))
    }
}
