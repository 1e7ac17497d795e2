//! Metrics of how terms end.

use std::time::Duration;

use bellwether_election::TermEnd;
use bellwether_types::named::Named as _;
use prometheus::{Histogram, IntCounterVec};
use strum::VariantArray as _;

use super::MetricFactory;

/// From a switchover, over a deputy's release (3 s) and the default lease (15 s), to the long lease (5 min).
const LEADERLESS_BUCKETS: [f64; 12] = [0.01, 0.05, 0.25, 1.0, 2.5, 5.0, 10.0, 15.0, 20.0, 60.0, 300.0, 600.0];

#[derive(Debug)]
pub(super) struct TermMetrics {
    ends: IntCounterVec,
    leaderless: Histogram,
}

impl TermMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Result<Self, prometheus::Error> {
        let ends = factory.counters(
            "bellwether_term_ends_total",
            "Terms whose end this sidecar has seen, by how they ended.",
            &["how"],
        )?;
        for how in TermEnd::VARIANTS {
            ends.with_label_values(&[how.as_str()]);
        }
        let leaderless = factory.histogram(
            "bellwether_leaderless_seconds",
            "The upper bound of the time without a leader before this candidate acquired the lock, or continued its term after jeopardy.",
            &LEADERLESS_BUCKETS,
        )?;
        Ok(Self { ends, leaderless })
    }

    pub(super) fn count_end(&self, how: TermEnd) {
        self.ends.with_label_values(&[how.as_str()]).inc();
    }

    pub(super) fn observe_leaderless(&self, max: Option<Duration>) {
        if let Some(max) = max {
            self.leaderless.observe(max.as_secs_f64());
        }
    }
}
