//! Measured durations, compared with the bound that they must keep.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::figure;

/// The durations that the trials of one test measured.
pub struct BoundedDurations {
    what: String,
    bound: RangeInclusive<Duration>,
    /// Each duration, with the circumstances that help to explain why it was out of bounds.
    measured: Vec<(Duration, String)>,
}

impl BoundedDurations {
    /// Starts without measurements. All of them must lie within `bound`.
    pub fn new(what: &str, bound: RangeInclusive<Duration>) -> Self {
        Self { what: what.to_owned(), bound, measured: Vec::new() }
    }

    /// Adds the result of one trial.
    pub fn add(&mut self, duration: Duration, circumstances: String) {
        self.measured.push((duration, circumstances));
    }

    /// Prints count, median, longest and bound.
    ///
    /// # Errors
    /// When nothing was measured, or a duration is out of bounds.
    pub fn judge(mut self) -> Result<()> {
        self.measured.sort();
        let (begin, end) = (self.bound.start(), self.bound.end());
        let longest = self.measured.last().with_context(|| format!("{}: nothing was measured", self.what))?.0;
        let median = self.measured[self.measured.len() / 2].0;
        let count = self.measured.len();
        figure(
            &self.what,
            format_args!("{count} trials, median {median:.3?}, longest {longest:.3?}, bound {begin:?} to {end:?}"),
        );
        let wrong = self.measured.iter().filter(|(duration, _)| !self.bound.contains(duration));
        let wrong: Vec<String> = wrong.map(|(duration, why)| format!("{duration:.3?}; {why}")).collect();
        ensure!(wrong.is_empty(), "{}: not within {begin:?} to {end:?}:\n{}", self.what, wrong.join("\n"));
        Ok(())
    }
}
