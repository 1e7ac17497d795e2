//! Why a schedule or a time zone cannot be used.

use std::path::PathBuf;

use thiserror::Error;

/// Limits the work for an HTTP request. A schedule that lists every value of every field is shorter.
pub(super) const TEXT_BYTES_MAX: usize = 512;

/// Why a text is no schedule or no time zone, as a phrase that follows the quoted text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "each message says it")]
pub enum ScheduleError {
    #[error("is longer than {TEXT_BYTES_MAX} bytes; give only the five time fields of the crontab")]
    TooLong,
    #[error("names no times; use five fields, or @hourly, @daily, @weekly, @monthly or @yearly")]
    UnknownWord,
    #[error("has a range that ends with sun, which is day 0; end it with 7, like 6-7")]
    RangeToSunday,
    #[error("has a wrong {name}; use {values} in the forms 1,3 or 1-5 or 1-5/2 or * or */2, without L, W, # and ?")]
    WrongField { name: &'static str, values: &'static str },
    #[error(
        "does not have five fields; give minute, hour, day of month, month and weekday, like '0 2 * * *', without \
         seconds, year or command"
    )]
    NotFiveFields,
    #[error("is never due; choose a day that the month has, and a time that daylight saving does not always skip")]
    NeverDue,
    #[error("is not a time zone; write it like Europe/Berlin")]
    UnknownZone,
}

/// Why this machine has no time zone, as a sentence.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "each message says it")]
pub enum MachineZoneError {
    #[error("TZ={0:?} is not a time zone; write it like Europe/Berlin, or unset it")]
    Variable(String),
    #[error("{} cannot be read as a time zone; repair it, or set TZ like TZ=Europe/Berlin", .0.display())]
    File(PathBuf),
}
