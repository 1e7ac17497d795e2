//! Trials of an order of events that the product keeps only within a time limit. For example, a release waits half a
//! second for the label. On a busy machine a call can take longer, and then another order is right.

use std::time::Duration;

use anyhow::{Result, ensure};

use crate::figure;

/// A product that misses its limit this often is wrong, whatever the machine does.
const TRIALS_MAX: usize = 5;

/// A trial that has found no fault. A fault is an error.
pub enum Trial {
    /// It has seen the right order.
    Shown,
    /// It could not judge, for this reason.
    Undecided(String),
}

impl Trial {
    /// The order was wrong, at most `took` after its cause.
    ///
    /// # Errors
    /// If that was within the product's limit.
    pub fn out_of_order(what: &str, took: Duration, limit: Duration) -> Result<Self> {
        ensure!(took >= limit, "{what}, after {took:?}, although the product must wait for {limit:?}");
        Ok(Self::Undecided(format!("{what}, after {took:?}")))
    }
}

/// Repeats a trial only while it cannot judge. The first error fails the test.
///
/// # Errors
/// Also if no trial could judge.
pub async fn until_judged(trial: impl AsyncFn() -> Result<Trial>) -> Result<()> {
    let mut reasons = Vec::new();
    while !has_judged(trial().await?, &mut reasons)? {}
    Ok(())
}

/// The same for a trial that blocks.
///
/// # Errors
/// Also if no trial could judge.
pub fn until_judged_blocking(trial: impl Fn() -> Result<Trial>) -> Result<()> {
    let mut reasons = Vec::new();
    while !has_judged(trial()?, &mut reasons)? {}
    Ok(())
}

fn has_judged(trial: Trial, reasons: &mut Vec<String>) -> Result<bool> {
    let Trial::Undecided(why) = trial else { return Ok(true) };
    figure("one more trial, because", &why);
    reasons.push(why);
    ensure!(reasons.len() < TRIALS_MAX, "no trial could judge: {reasons:#?}");
    Ok(false)
}

#[tokio::test]
async fn only_a_trial_that_could_not_judge_is_repeated() -> Result<()> {
    const LIMIT: Duration = Duration::from_millis(500);
    let outcome = async |wrong_trials: usize, took: Duration| {
        let trials = std::cell::Cell::new(0);
        let trial = async || {
            let is_wrong = trials.replace(trials.get() + 1) < wrong_trials;
            if is_wrong { Trial::out_of_order("wrong", took, LIMIT) } else { Ok(Trial::Shown) }
        };
        (until_judged(trial).await.is_ok(), trials.get())
    };
    ensure!(outcome(1, LIMIT / 2).await == (false, 1));
    ensure!(outcome(1, LIMIT).await == (true, 2));
    ensure!(outcome(TRIALS_MAX, LIMIT).await == (false, TRIALS_MAX));
    Ok(())
}
