//! The scheduled times of a job, as a list. The core knows no crontab and no time zone: it gets three of these times.
//!
//! `tests/harness/conformance/schedules.rs` compares the list with the program's schedules, and plays years of those.

use std::time::Duration;

use bellwether_types::time::WallTime;

use crate::clock::MachineClock;
use crate::random::SeededRandom;

const MINUTES_PER_DAY: i64 = 24 * 60;
const NANOS_PER_MINUTE: i64 = 60_000_000_000;
/// A start that is early by less than this counts for the next time.
const EARLY: Duration = Duration::from_secs(10);

/// The days of a crontab that repeats after so many days, and its minutes on each of them. They have uneven gaps, long
/// ones, and times in the hour in which clocks change.
const RARE: [(i64, &[i64], &[i64]); 6] = [
    (1, &[0], &[150]),
    (1, &[0], &[480, 780]),
    (7, &[0, 1, 2, 3, 4], &[120]),
    (1, &[0], &[0]),
    (7, &[6], &[60, 105, 120, 165, 180, 225]),
    (28, &[0, 1, 8, 14, 15, 22], &[180]),
];

/// What a correct wall clock shows at this true time.
pub(super) fn true_wall(at: u64) -> WallTime {
    MachineClock::new(0).reading(at).wall
}

/// Scheduled times in ascending order.
#[derive(Clone, Debug)]
pub struct Timetable(Vec<WallTime>);

impl Timetable {
    /// The times must reach from two before a run begins to some after its end.
    pub fn new(times: impl IntoIterator<Item = WallTime>) -> Self {
        let mut times: Vec<_> = times.into_iter().collect();
        times.sort_unstable();
        times.dedup();
        Self(times)
    }

    /// The wall time at which each run begins.
    pub fn start() -> WallTime {
        true_wall(0)
    }

    /// `*/step * * * *` in UTC, on the day of the start and on the next one.
    pub(super) fn every(step: i64) -> Self {
        Self::new((0..2 * MINUTES_PER_DAY).filter(|minute| minute % 60 % step == 0).map(wall_time))
    }

    /// More than a year of a crontab. Its zone has summer time of an hour, of half an hour, or none.
    pub(super) fn rare(seed: u64) -> Self {
        let mut random = SeededRandom::of(seed, "timetable");
        let (period, days, minutes) = random.pick(&RARE);
        let (summer_begins, ahead) = (random.number(1, 150).cast_signed(), random.pick(&[60, 60, 30, 0]));
        let change = |day: i64| day * MINUTES_PER_DAY + 120;
        let days = (-60..430).filter(|day: &i64| days.contains(&day.rem_euclid(period)));
        let local = days.flat_map(|day| minutes.iter().map(move |minute| day * MINUTES_PER_DAY + minute));
        // Times that the change skips are due at the change.
        let (spring, autumn) = (change(summer_begins), change(summer_begins + 210));
        let utc = local.map(|time| if (spring..autumn).contains(&time) { (time - ahead).max(spring) } else { time });
        Self::new(utc.map(wall_time))
    }

    /// Three scheduled times in a row. A start at `now` belongs to the middle one.
    pub fn around(&self, now: WallTime) -> [WallTime; 3] {
        let next = self.0.partition_point(|time| *time < now.after(EARLY));
        [self.0[next - 2], self.0[next - 1], self.0[next]]
    }

    /// The true times of those after the start.
    pub(super) fn true_times(&self) -> impl Iterator<Item = Duration> {
        let [_, _, first] = self.around(Self::start());
        self.0.iter().filter(move |time| **time >= first).map(|time| time.since(Self::start()))
    }
}

/// `minute` counts from the midnight before the start.
fn wall_time(minute: i64) -> WallTime {
    let midnight = Timetable::start().unix_nanos() / NANOS_PER_MINUTE / MINUTES_PER_DAY * MINUTES_PER_DAY;
    WallTime::from_unix_nanos((midnight + minute) * NANOS_PER_MINUTE)
}
