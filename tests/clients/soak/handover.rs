//! How long a handover takes with the default settings. Only `make soak` runs this, because a busy machine is slower.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::figure;

use crate::actor::now;
use crate::runner::{Runner, with_installed};
use crate::step::Step::{Resign, Told, Waits, Works};
use crate::step::Worker::{A, B};
use crate::step::{Kind, Timing};
use crate::trial::Trial;

const TRIALS: u32 = 20;
/// What the manual promises for work that stops when it is told.
const MEDIAN_MAX: Duration = Duration::from_millis(150);
/// The last leader may claim the lock again after this time.
const COOLDOWN: Duration = Duration::from_secs(1);

#[test]
fn the_work_starts_on_the_other_replica_within_150_ms_of_a_resignation() -> Result<()> {
    with_installed(&Runner::ALL, |runners| {
        let medians = runners.iter().map(|&it| median(it)).collect::<Result<Vec<_>>>()?;
        ensure!(medians.iter().all(|&median| median <= MEDIAN_MAX), "the medians of {runners:?} are {medians:?}");
        Ok(())
    })
}

fn median(runner: Runner) -> Result<Duration> {
    let mut trial = Trial::new(runner, Kind::Leadership, Timing::Default, None)?;
    let measured = handovers(&mut trial);
    let mut times = trial.audit().and(measured).with_context(|| format!("{runner}\n{}", trial.output()))?;
    times.sort();
    let (least, median, most) = (times[0], times[times.len() / 2], times[times.len() - 1]);
    let what = format!("{runner}, from a resignation to the start on the other replica");
    figure(&what, format!("median {median:.1?}, from {least:.1?} to {most:.1?}, in {TRIALS} trials"));
    Ok(median)
}

fn handovers(trial: &mut Trial) -> Result<Vec<Duration>> {
    trial.take(&[Works(A), Waits(B)])?;
    let handover = |(number, (from, to))| {
        // The resignations are spread over the time between two renewals.
        thread::sleep(COOLDOWN + Timing::Default.validity() / 4 * number / TRIALS);
        let resigned_at = now();
        trial.take(&[Resign(from), Told(from), Works(to)])?;
        Ok(trial.started_at(to)?.saturating_sub(resigned_at))
    };
    (0..TRIALS).zip([(A, B), (B, A)].into_iter().cycle()).map(handover).collect()
}
