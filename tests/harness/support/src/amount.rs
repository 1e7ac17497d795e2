//! How often tests repeat something: trials, failovers, seeds.
//!
//! `make test` and `make test-slow` have time for a limited number. `make soak` repeats the long part in rounds, and
//! puts the number of the round in `BELLWETHER_SOAK`.

use std::env;
use std::time::Duration;

use anyhow::{Context as _, Result};

/// The round of `make soak`, counted from 0; otherwise `None`.
pub fn soak_round() -> Result<Option<u64>> {
    number("BELLWETHER_SOAK")
}

/// How many trials a test does: usually `test`, `soak` in each round of `make soak`, or `BELLWETHER_TRIALS` if
/// it is set.
pub fn trials(test: usize, soak: usize) -> Result<usize> {
    let wanted = number("BELLWETHER_TRIALS")?.map(usize::try_from).transpose()?;
    Ok(wanted.unwrap_or(if soak_round()?.is_some() { soak } else { test }))
}

/// For how long a test begins new trials.
pub fn time(test: Duration, soak: Duration) -> Result<Duration> {
    Ok(if soak_round()?.is_some() { soak } else { test })
}

/// The duration in an environment variable that counts minutes.
pub fn minutes(variable: &str) -> Result<Option<Duration>> {
    Ok(number(variable)?.map(Duration::from_mins))
}

/// The number in an environment variable. An empty variable counts as not set.
pub fn number(variable: &str) -> Result<Option<u64>> {
    let value = env::var(variable).ok().filter(|text| !text.is_empty());
    value.map(|text| text.parse().with_context(|| format!("{variable}={text} is not a number"))).transpose()
}
