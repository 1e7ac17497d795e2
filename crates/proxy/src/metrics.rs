//! What the leader port counts.

use std::time::Duration;

use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge};
use strum::{IntoStaticStr, VariantArray};

/// From a connect on loopback, over a handover, to the longest wait.
pub const WAIT_BUCKETS: [f64; 9] = [0.001, 0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0];

/// What became of a new connection.
#[derive(Clone, Copy, Debug, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub(super) enum PortResult {
    /// It went to the application of this replica.
    Application,
    /// It went to the sidecar of the leader.
    Leader,
    /// It waited in vain.
    Timeout,
    /// There were too many connections.
    OverLimit,
}

/// What became of a request.
#[derive(Clone, Copy, Debug, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub(super) enum RequestResult {
    /// The application of this replica has responded.
    Application,
    /// The sidecar of the leader has responded.
    Leader,
    /// It was not passed on, and got 503.
    Unavailable,
    /// It was passed on without a response, and got 502.
    Unanswered,
    /// It was too large, too slow or not valid.
    Refused,
}

/// The metrics of the leader port.
#[derive(Debug)]
pub struct PortMetrics {
    /// In the order of [`PortResult`].
    connections: Vec<IntCounter>,
    /// In the order of [`RequestResult`].
    requests: Vec<IntCounter>,
    /// The connections that were closed because their leader did not lead any more.
    pub(super) cut: IntCounter,
    /// The connections and streams that count against the limit.
    pub(super) open: IntGauge,
    wait: Histogram,
}

impl PortMetrics {
    /// Both families of counters have one label, for the result. Each of their series starts at zero.
    pub fn new(
        connections: &IntCounterVec,
        requests: &IntCounterVec,
        cut: IntCounter,
        open: IntGauge,
        wait: Histogram,
    ) -> Self {
        let series = |all: &IntCounterVec, result: &str| all.with_label_values(&[result]);
        Self {
            connections: PortResult::VARIANTS.iter().map(|result| series(connections, result.into())).collect(),
            requests: RequestResult::VARIANTS.iter().map(|result| series(requests, result.into())).collect(),
            cut,
            open,
            wait,
        }
    }

    /// Counts a new connection.
    pub(super) fn count(&self, result: PortResult) {
        self.connections[result as usize].inc();
    }

    /// Counts a request.
    pub(super) fn count_request(&self, result: RequestResult) {
        self.requests[result as usize].inc();
    }

    /// Records how long a connection waited until it was passed on.
    pub(super) fn observe_wait(&self, waited: Duration) {
        self.wait.observe(waited.as_secs_f64());
    }
}
