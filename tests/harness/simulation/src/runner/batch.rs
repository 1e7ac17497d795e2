//! Many runs on all cores.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use super::{Play, Summary};
use crate::{FaultProfile, Scenario};

/// The progress is shown this often, even if no run ends.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Outcomes that wait to be added up. If there are more, a core waits.
const PENDING_OUTCOMES_MAX: usize = 64;

/// The runs to play.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The first run. The others differ from it only in seed and fault profile.
    pub first: Scenario,
    /// Each seed is played once in each of these profiles.
    pub profiles: Vec<FaultProfile>,
    /// How many seeds.
    pub seeds: u64,
    /// How many runs are played at the same time.
    pub jobs: NonZeroUsize,
}

impl Batch {
    /// This scenario with each of these seeds, on all cores.
    pub fn of(scenario: Scenario, seeds: Range<u64>) -> Self {
        Self {
            profiles: vec![scenario.profile],
            first: Scenario { seed: seeds.start, ..scenario },
            seeds: seeds.end - seeds.start,
            jobs: thread::available_parallelism().unwrap_or(NonZeroUsize::MIN),
        }
    }

    /// How many runs it has.
    pub fn runs(&self) -> u64 {
        self.seeds.saturating_mul(self.profiles.len() as u64)
    }

    /// The scenario at this place in the batch.
    pub(super) fn scenario(&self, place: u64) -> Scenario {
        let profiles = self.profiles.len() as u64;
        let profile = self.profiles[usize::try_from(place % profiles).expect("the number is small")];
        Scenario { seed: self.first.seed + place / profiles, profile, ..self.first.clone() }
    }

    /// Plays all runs, until one has failed. Runs begin in order, so the first failure does not depend on the number of
    /// cores.
    pub fn play(&self, play: Play<'_>) -> Summary {
        self.play_until(play, &AtomicBool::new(false), &mut |_, _| {})
    }

    /// The same, but no run begins once `stop` is set. `show` gets the results so far, and the place of the oldest run
    /// that has not ended.
    pub(super) fn play_until(&self, play: Play<'_>, stop: &AtomicBool, show: &mut dyn FnMut(&Summary, u64)) -> Summary {
        let (began, mut summary) = (Instant::now(), Summary::default());
        let (next, has_failed) = (&AtomicU64::new(0), &AtomicBool::new(false));
        thread::scope(|scope| {
            let (tell, told) = sync_channel(PENDING_OUTCOMES_MAX);
            for tell in std::iter::repeat_n(tell, self.jobs.get()) {
                scope.spawn(move || {
                    while !stop.load(Ordering::Relaxed) && !has_failed.load(Ordering::Relaxed) {
                        let place = next.fetch_add(1, Ordering::Relaxed);
                        if place >= self.runs() || tell.send((place, play(&self.scenario(place)))).is_err() {
                            return;
                        }
                    }
                });
            }
            let (mut oldest, mut ended) = (0, BTreeSet::new());
            loop {
                match told.recv_timeout(PROGRESS_INTERVAL) {
                    Ok((place, outcome)) => {
                        summary.add_run(place, self.scenario(place), outcome);
                        ended.insert(place);
                    }
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
                while ended.remove(&oldest) {
                    oldest += 1;
                }
                has_failed.store(summary.failure.is_some(), Ordering::Relaxed);
                summary.took = began.elapsed();
                show(&summary, oldest);
            }
        });
        summary
    }
}
