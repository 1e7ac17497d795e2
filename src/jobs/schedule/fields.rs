//! The five fields of a crontab, and the local times that match them.
//!
//! croner only reads the fields. Its search needs another library for dates, and it joins `*/2` in one day field to the
//! other day field with "or", where cron uses "and".

use std::ops::Range;

use croner::parser::CronParser;
use croner::{CronComponent, CronPattern};
use jiff::Timestamp;
use jiff::tz::Offset;

use super::error::{ScheduleError, TEXT_BYTES_MAX};

const SECONDS_PER_DAY: i64 = 24 * 3600;

/// The name and the values of each field, for errors.
const FIELDS: [(&str, &str); 5] = [
    ("minute", "0-59"),
    ("hour", "0-23"),
    ("day of month", "1-31"),
    ("month", "1-12 or jan-dec"),
    ("weekday", "0-7 or sun-sat"),
];

#[derive(Clone, Copy, Debug)]
struct Field {
    /// One bit for each value.
    bits: u64,
    /// cron looks only at the first character: `*/2` is a wildcard, and `0-59` is none.
    wildcard: bool,
}

impl Field {
    fn new(component: &CronComponent, text: &str) -> Self {
        let bits = component.values().iter().fold(0, |bits, value| bits | (1 << value));
        Self { bits, wildcard: text.starts_with('*') }
    }

    fn has(self, value: impl Into<i64>) -> bool {
        self.bits & (1 << value.into()) != 0
    }

    fn values(self) -> impl DoubleEndedIterator<Item = i64> {
        (0..i64::from(u64::BITS)).filter(move |value| self.has(*value))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Fields {
    minute: Field,
    hour: Field,
    day: Field,
    month: Field,
    weekday: Field,
}

impl Fields {
    pub(super) fn parse(text: &str) -> Result<Self, ScheduleError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(ScheduleError::TooLong);
        }
        let pattern = read(text).ok_or_else(|| fault(text))?;
        let [minute, hour, day, month, weekday] = words(pattern.as_str())[..] else { return Err(fault(text)) };
        Ok(Self {
            minute: Field::new(&pattern.minutes, minute),
            hour: Field::new(&pattern.hours, hour),
            day: Field::new(&pattern.days, day),
            month: Field::new(&pattern.months, month),
            weekday: Field::new(&pattern.days_of_week, weekday),
        })
    }

    /// Whether cron makes up for daylight saving.
    pub(super) fn is_fixed_time(&self) -> bool {
        !self.minute.wildcard && !self.hour.wildcard
    }

    /// The matching local times in this range, in order.
    pub(super) fn times(&self, local: Range<i64>) -> impl DoubleEndedIterator<Item = i64> {
        (local.start.div_euclid(SECONDS_PER_DAY)..=local.end.div_euclid(SECONDS_PER_DAY))
            .map(|day| day * SECONDS_PER_DAY)
            .filter(|midnight| self.has_day(*midnight))
            .flat_map(|midnight| self.hour.values().map(move |hour| midnight + hour * 3600))
            .flat_map(|hour| self.minute.values().map(move |minute| hour + minute * 60))
            .filter(move |time| local.contains(time))
    }

    fn has_day(&self, midnight: i64) -> bool {
        let date =
            Offset::UTC.to_datetime(Timestamp::from_second(midnight).expect("searches stay within 1677 to 2262"));
        if !self.month.has(date.month()) {
            return false;
        }
        let (day, weekday) = (self.day.has(date.day()), self.weekday.has(date.weekday().to_sunday_zero_offset()));
        if self.day.wildcard || self.weekday.wildcard { day && weekday } else { day || weekday }
    }
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

/// `None` also for what croner knows and cron does not.
fn read(text: &str) -> Option<CronPattern> {
    let pattern = CronParser::new().parse(text).ok()?.pattern;
    // Names and words like `@daily` are numbers by now, so these characters can only be extensions.
    let extended = pattern.as_str().contains(['L', 'W', '#', '?', '+']);
    (!extended && !has_range_to_sun(text)).then_some(pattern)
}

/// For Debian's cron `sat-sun` is `6-0`, which has no day.
fn has_range_to_sun(text: &str) -> bool {
    text.to_ascii_lowercase().contains("-sun")
}

/// Why a text was refused. croner's errors do not name the field, so each field is tried alone.
fn fault(text: &str) -> ScheduleError {
    let words = words(text);
    if text.trim_start().starts_with('@') {
        return ScheduleError::UnknownWord;
    }
    if has_range_to_sun(text) {
        return ScheduleError::RangeToSunday;
    }
    let wrong = (0..FIELDS.len()).filter(|_| words.len() == FIELDS.len()).find(|&index| {
        let mut alone = ["*"; FIELDS.len()];
        alone[index] = words[index];
        read(&alone.join(" ")).is_none()
    });
    wrong
        .map(|index| FIELDS[index])
        .map_or(ScheduleError::NotFiveFields, |(name, values)| ScheduleError::WrongField { name, values })
}
