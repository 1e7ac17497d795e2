//! Metrics of the deputy. They exist only in a sidecar with a heartbeat port.

use bellwether_election::{DeputyState, Dismissal, View};
use bellwether_types::named::Named as _;
use prometheus::{IntCounter, IntCounterVec, IntGaugeVec};
use strum::{IntoStaticStr, VariantArray};

use super::{MetricFactory, Metrics};

/// Why the heartbeat port has closed a connection before its first offer.
#[derive(Clone, Copy, Debug, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Refusal {
    /// It has sent something else, or has not signed it with the key.
    Invalid,
    /// It has sent no offer in time.
    Slow,
    /// Too many others were waiting.
    Surplus,
}

/// Counts refusals.
#[derive(Clone, Debug)]
pub struct Refusals(IntCounterVec);

impl Refusals {
    /// Counts one.
    pub fn count(&self, why: Refusal) {
        self.0.with_label_values(&[why.as_str()]).inc();
    }
}

#[derive(Debug)]
pub(super) struct DeputyMetrics {
    state: IntGaugeVec,
    dismissals: IntCounterVec,
    releases: IntCounter,
    refusals: Refusals,
    is_asked_for: bool,
}

impl DeputyMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>, is_asked_for: bool) -> Result<Self, prometheus::Error> {
        let metrics = Self {
            is_asked_for,
            state: factory.gauges(
                "bellwether_deputy_state",
                "While this candidate leads, 1 for the state of its deputy, else 0.",
                "state",
            )?,
            dismissals: factory.counters(
                "bellwether_deputy_dismissals_total",
                "Deputies that this leader has given up, by the reason.",
                &["reason"],
            )?,
            releases: factory.counter(
                "bellwether_deputy_releases_total",
                "How often this deputy has sent a release for a silent leader.",
            )?,
            refusals: Refusals(factory.counters(
                "bellwether_heartbeat_refusals_total",
                "Connections to the heartbeat port that were closed before a valid message, by the reason.",
                &["reason"],
            )?),
        };
        for why in Dismissal::VARIANTS {
            metrics.dismissals.with_label_values(&[why.as_str()]);
        }
        for why in Refusal::VARIANTS {
            metrics.refusals.0.with_label_values(&[why.as_str()]);
        }
        Ok(metrics)
    }

    pub(super) fn count_dismissal(&self, why: Dismissal) {
        self.dismissals.with_label_values(&[why.as_str()]).inc();
    }

    pub(super) fn count_release(&self) {
        self.releases.inc();
    }

    pub(super) fn set(&self, view: &View, leads: bool) {
        // Alerts fire for these states, and the lack of the default deputy is no fault.
        let is_shown =
            |state: &DeputyState| self.is_asked_for || !matches!(state, DeputyState::Missing | DeputyState::Unfit);
        let state = leads.then(|| DeputyState::of(view.deputy.as_ref())).filter(is_shown);
        for &each in DeputyState::VARIANTS {
            self.state.with_label_values(&[each.as_str()]).set(i64::from(Some(each) == state));
        }
    }
}

impl Metrics {
    /// `None` without a heartbeat port.
    pub fn heartbeat_refusals(&self) -> Option<Refusals> {
        self.deputy.as_ref().map(|deputy| deputy.refusals.clone())
    }
}
