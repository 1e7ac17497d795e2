//! A proxy between the candidates and the store. While it has no server it refuses each request, and a connection that
//! was opened before the server has returned never works again. The real adapter of PostgreSQL replaces its
//! connection sooner than the modelled one.

use std::collections::BTreeMap;

use bellwether_types::failing_connection::ConnectionFailures;

use super::{Store, World};

#[derive(Debug, Default)]
pub(super) struct Proxy {
    /// When the server returns.
    pub(super) refuses_until: u64,
    /// The connections that have worked or failed, by candidate, life of its process and endpoint.
    connections: BTreeMap<(usize, u64, usize), Connection>,
    pub(super) replaced: u64,
}

#[derive(Debug)]
struct Connection {
    opened_at: u64,
    failures: ConnectionFailures,
}

impl<S: Store> World<S> {
    /// Whether the proxy refuses a request that arrives now. If so, the adapter may replace the connection.
    pub(crate) fn is_refused_by_proxy(&mut self, node: usize, endpoint: usize) -> bool {
        let (proxy, machine) = (&mut self.proxy, &self.nodes[node]);
        let new = || Connection { opened_at: self.now, failures: ConnectionFailures::default() };
        let connection = proxy.connections.entry((node, machine.life, endpoint)).or_insert_with(new);
        let is_refused = connection.opened_at < proxy.refuses_until;
        if is_refused && connection.failures.on_failure(machine.clock.reading(self.now).boot) {
            connection.opened_at = self.now;
            proxy.replaced += 1;
        }
        is_refused
    }

    pub(super) fn connections_through_proxy(&self) -> u64 {
        self.proxy.connections.keys().filter(|(node, life, _)| self.nodes[*node].life == *life).count() as u64
    }
}
