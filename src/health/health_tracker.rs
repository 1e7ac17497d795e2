//! Turns single answers into a judgement, with thresholds and a grace period at the start. No IO, no clock.

use bellwether_election::AppHealth;
use bellwether_types::time::Instant;

use super::Thresholds;

#[derive(Debug)]
pub(super) struct HealthTracker {
    thresholds: Thresholds,
    health: TrackedHealth,
    /// How many answers in a row contradict the current health.
    contradicting: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TrackedHealth {
    /// It has never been healthy. Before this time, failures do not count.
    Starting {
        grace_ends: Instant,
    },
    Judged(AppHealth),
}

impl HealthTracker {
    /// Begins with the grace period, because the application may have just been started.
    pub(super) fn new(thresholds: Thresholds, now: Instant) -> Self {
        let health = TrackedHealth::Starting { grace_ends: now.after(thresholds.start_grace) };
        Self { thresholds, health, contradicting: 0 }
    }

    /// Counts one answer, and returns the judgement if it has changed.
    ///
    /// The grace period ends with the first judgement, as with a startup probe of Kubernetes. After that, the
    /// application does not count as starting any more.
    pub(super) fn record_answer(&mut self, now: Instant, answer_is_good: bool) -> Option<AppHealth> {
        let (wanted, needed) = match self.health {
            TrackedHealth::Starting { grace_ends } if !answer_is_good && now >= grace_ends => {
                return Some(self.judge(AppHealth::Unhealthy));
            }
            TrackedHealth::Starting { .. } | TrackedHealth::Judged(AppHealth::Unhealthy | AppHealth::NotStarted) => {
                (AppHealth::Healthy, self.thresholds.successes)
            }
            TrackedHealth::Judged(AppHealth::Healthy) => (AppHealth::Unhealthy, self.thresholds.failures),
        };
        let contradicts = answer_is_good == (wanted == AppHealth::Healthy);
        self.contradicting = if contradicts { self.contradicting + 1 } else { 0 };
        (self.contradicting >= needed).then(|| self.judge(wanted))
    }

    fn judge(&mut self, judgement: AppHealth) -> AppHealth {
        self.health = TrackedHealth::Judged(judgement);
        self.contradicting = 0;
        judgement
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use AppHealth::{Healthy, Unhealthy};

    const GRACE: Duration = Duration::from_secs(30);
    const START: Instant = Instant::from_nanos(7);

    fn health_tracker(failures: u32, successes: u32) -> HealthTracker {
        HealthTracker::new(Thresholds { failures, successes, start_grace: GRACE }, START)
    }

    /// Counts one answer per second, beginning at the second `from`: `+` is good, `-` is bad. Returns each judgement
    /// with its second.
    fn judged(health_tracker: &mut HealthTracker, from: u64, answers: &str) -> Vec<(u64, AppHealth)> {
        let at = |second: u64| START.after(Duration::from_secs(second));
        let heard = |(second, answer)| Some((second, health_tracker.record_answer(at(second), answer == '+')?));
        (from..).zip(answers.chars()).filter_map(heard).collect()
    }

    #[test]
    fn failures_in_the_grace_do_not_count_and_the_first_success_ends_it() {
        let mut it = health_tracker(3, 1);
        assert_eq!(judged(&mut it, 0, "-----+"), [(5, Healthy)]);
        assert_eq!(judged(&mut it, 6, "---"), [(8, Unhealthy)], "the first success ends the grace period");
    }

    #[test]
    fn an_application_that_is_not_healthy_after_the_grace_period_is_unhealthy() {
        let mut it = health_tracker(3, 1);
        assert_eq!(judged(&mut it, 28, "--"), []);
        assert_eq!(judged(&mut it, 30, "---"), [(30, Unhealthy)], "it is reported only once");
        assert_eq!(judged(&mut it, 33, "+"), [(33, Healthy)]);
    }

    #[test]
    fn without_a_grace_the_first_answer_decides() {
        let mut it = HealthTracker::new(Thresholds { failures: 3, successes: 1, start_grace: Duration::ZERO }, START);
        assert_eq!(judged(&mut it, 0, "-"), [(0, Unhealthy)]);
    }

    #[test]
    fn answers_count_in_a_row_only() {
        let mut it = health_tracker(3, 2);
        assert_eq!(judged(&mut it, 0, "+-+-++"), [(5, Healthy)]);
        assert_eq!(judged(&mut it, 6, "--+--+--+"), [], "flapping below the threshold changes nothing");
        assert_eq!(judged(&mut it, 15, "---"), [(17, Unhealthy)]);
        assert_eq!(judged(&mut it, 18, "+-+-+-"), []);
        assert_eq!(judged(&mut it, 24, "++"), [(25, Healthy)]);
    }

    proptest! {
        #[test]
        fn every_judgement_is_new_and_stands_on_as_many_answers_as_it_needs(
            answers in prop::collection::vec(any::<bool>(), 0..200), failures in 1u32..5, successes in 1u32..5,
        ) {
            let mut it = health_tracker(failures, successes);
            let mut last = None;
            for (second, answer) in (0u64..).zip(&answers) {
                let Some(judgement) = it.record_answer(START.after(Duration::from_secs(second)), *answer) else { continue };
                prop_assert_ne!(last, Some(judgement));
                let (needed, good) = match judgement {
                    Healthy => (successes, true),
                    Unhealthy if last.is_none() => (1, false),
                    Unhealthy | AppHealth::NotStarted => (failures, false),
                };
                let end = usize::try_from(second).expect("it is short") + 1;
                let needed = usize::try_from(needed).expect("it is small");
                prop_assert!(end >= needed && answers[end - needed..end].iter().all(|answer| *answer == good));
                prop_assert!(last.is_some() || judgement == Healthy || second >= GRACE.as_secs());
                last = Some(judgement);
            }
        }
    }
}
