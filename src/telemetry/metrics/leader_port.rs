//! Metrics of the leader port. They exist only if it is on.

use bellwether_proxy::{PortMetrics, WAIT_BUCKETS};

use super::{MetricFactory, Metrics};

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
        let requests = factory.counters(
            "bellwether_leader_port_requests_total",
            "Requests to a leader port that speaks HTTP, by what became of them.",
            &["result"],
        )?;
        let cut = factory.counter(
            "bellwether_leader_port_cut_connections_total",
            "Connections that this sidecar closed because their leader did not lead any more.",
        )?;
        let open =
            factory.gauge("bellwether_leader_port_open_connections", "Connections that wait or are passed on.")?;
        let wait = factory.histogram(
            "bellwether_leader_port_wait_seconds",
            "From the arrival of a connection until the next hop has accepted it.",
            &WAIT_BUCKETS,
        )?;
        Ok(PortMetrics::new(&connections, &requests, cut, open, wait))
    }
}
