//! The events of a run, for people.

use std::fmt::Display;
use std::time::Duration;

/// One event, with its true time first.
pub(crate) fn line(now: u64, what: impl Display) -> String {
    format!("{:>10.4}s  {what}", Duration::from_nanos(now).as_secs_f64())
}
