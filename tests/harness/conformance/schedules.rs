//! The simulation of jobs has a list of times in place of a crontab. Here the program's own schedules make that list.

use std::time::Duration;

use bellwether::jobs::schedule::{Schedule, Zone};
use bellwether_types::time::WallTime;
use simulation::once::{Timetable, play_year};

/// In the hour of the clock changes, with uneven gaps, and rare ones.
const CRONTABS: [&str; 6] =
    ["30 2 * * *", "0 8,13 * * *", "0 2 * * mon-fri", "@daily", "*/45 1-3 * * sun", "0 3 1,15 * fri"];
const ZONES: [&str; 5] = ["Europe/Berlin", "America/New_York", "UTC", "Australia/Lord_Howe", "America/Santiago"];
/// A year, and the longest gap of those crontabs several times.
const LISTED: Duration = Duration::from_hours(24 * 400);

fn around(schedule: &Schedule, now: WallTime) -> [WallTime; 3] {
    schedule.around(now).expect("it is in this century")
}

fn times_of(schedule: &Schedule) -> Vec<WallTime> {
    let [first, ..] = around(schedule, Timetable::start());
    let times = std::iter::successors(Some(first), |time| Some(around(schedule, *time)[2]));
    times.take_while(|time| *time < first.after(LISTED)).collect()
}

fn schedules() -> impl Iterator<Item = (String, Schedule)> {
    ZONES.into_iter().flat_map(|zone| CRONTABS.map(|text| (text, zone))).map(|(text, zone)| {
        let schedule = Zone::parse(zone).and_then(|zone| Schedule::parse(text, zone));
        (format!("{text} in {zone}"), schedule.expect("the crontab and the zone are valid"))
    })
}

#[test]
fn a_start_gets_the_same_times_from_the_list_as_from_the_schedule() {
    const SECOND: i64 = 1_000_000_000;
    for (name, schedule) in schedules() {
        let times = times_of(&schedule);
        let timetable = Timetable::new(times.clone());
        for time in &times[2..times.len() - 2] {
            for late in [-10 * SECOND, 1 - 10 * SECOND, 0, 600 * SECOND] {
                let now = WallTime::from_unix_nanos(time.unix_nanos() + late);
                assert_eq!(timetable.around(now), around(&schedule, now), "{name} at {now:?}");
            }
        }
    }
}

#[test]
fn in_a_year_of_a_real_schedule_each_time_has_one_run_or_a_message() {
    for (seed, (name, schedule)) in (0..).zip(schedules()) {
        let outcome = play_year(seed, Timetable::new(times_of(&schedule)));
        assert_eq!(outcome.verdict, Ok(()), "{name}");
        assert!(outcome.tally.counts.contains_key("times that ended well"), "{name}: {:?}", outcome.tally);
    }
}
