//! Metrics of the leader port. They exist only if it is on.

use std::time::Duration;

use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge};
use strum::{IntoStaticStr, VariantArray};

use super::{MetricFactory, Metrics};

/// From a connect on loopback, over a handover, to the longest wait.
const WAIT_BUCKETS: [f64; 9] = [0.001, 0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0];

/// What became of a new connection.
#[derive(Clone, Copy, Debug, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum PortResult {
    /// It went to the application of this replica.
    Application,
    /// It went to the sidecar of the leader.
    Leader,
    /// It waited in vain.
    Timeout,
    /// There were too many connections.
    OverLimit,
}

/// The metrics of the leader port.
#[derive(Debug)]
pub struct PortMetrics {
    connections: IntCounterVec,
    cut: IntCounter,
    open: IntGauge,
    wait: Histogram,
}

impl Metrics {
    /// Adds the metrics of the leader port, at zero.
    ///
    /// # Errors
    /// When they exist already: a bug.
    pub fn add_leader_port(&self) -> Result<PortMetrics, prometheus::Error> {
        let factory = MetricFactory(&self.registry);
        let connections = factory.counters(
            "bellwether_leader_port_connections_total",
            "Connections to the leader port, by what became of them.",
            &["result"],
        )?;
        for result in PortResult::VARIANTS {
            connections.with_label_values(&[<&str>::from(result)]);
        }
        Ok(PortMetrics {
            connections,
            cut: factory.counter(
                "bellwether_leader_port_cut_connections_total",
                "Connections that this sidecar closed because their leader did not lead any more.",
            )?,
            open: factory
                .gauge("bellwether_leader_port_open_connections", "Connections that wait or are passed on.")?,
            wait: factory.histogram(
                "bellwether_leader_port_wait_seconds",
                "From the arrival of a connection until the next hop has accepted it.",
                &WAIT_BUCKETS,
            )?,
        })
    }
}

impl PortMetrics {
    /// Counts a new connection.
    pub fn count(&self, result: PortResult) {
        self.connections.with_label_values(&[<&str>::from(result)]).inc();
    }

    /// Counts a connection that was closed because its leader did not lead any more.
    pub fn count_cut(&self) {
        self.cut.inc();
    }

    /// Sets the number of open connections.
    pub fn set_open(&self, open: usize) {
        self.open.set(i64::try_from(open).unwrap_or(i64::MAX));
    }

    /// Records how long a connection waited until it was passed on.
    pub fn observe_wait(&self, waited: Duration) {
        self.wait.observe(waited.as_secs_f64());
    }
}
