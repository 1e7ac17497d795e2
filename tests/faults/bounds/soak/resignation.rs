//! The leader resigns while the applications poll every 100 ms, with `valid_for` and without.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Result;
use support::amount::trials;
use support::sidecar::{Lock, LockStore};

use crate::bounds::SOAK_TRIALS;
use crate::bounds::figures::BoundedDurations;
use crate::resignation::{INTERVAL, PLAIN, SHORT, resign};

/// Compares the time without a leader with `bound`, for each lock. Prints all figures before it fails.
async fn measure(target: &'static str, bound: RangeInclusive<Duration>) -> Result<()> {
    let mut verdicts = Vec::new();
    for lock in Lock::ALL {
        let store = LockStore::start(lock).await?;
        let what = format!("bellwether resign, --lock {lock}, {target} every {INTERVAL:?}: time without a leader");
        let mut figures = BoundedDurations::new(&what, bound.clone());
        for it in resign(&store, &[], target, trials(4, SOAK_TRIALS)?.try_into()?)? {
            figures.add(it.without_leader, it.circumstances);
        }
        verdicts.push(figures.judge());
    }
    verdicts.into_iter().collect()
}

#[tokio::test]
async fn with_answers_of_100_ms_nobody_leads_for_at_most_150_ms() -> Result<()> {
    measure(SHORT, Duration::ZERO..=Duration::from_millis(150)).await
}

/// The last answer is up to one interval old when the leader resigns.
#[tokio::test]
async fn with_answers_of_the_default_validity_nobody_leads_for_a_second() -> Result<()> {
    measure(PLAIN, Duration::from_millis(850)..=Duration::from_millis(1050)).await
}
