//! Connections that break, and conditions of links that end.

use std::time::Duration;

use bellwether_election::etcd::EtcdEvent;
use bellwether_types::ids::EndpointId;

use super::network::Direction;
use super::wire::unavailable;
use super::{EtcdWorld, EtcdWorldEvent};
use crate::etcd::Ticket;

/// HTTP/2 pings are sent every 6 s while something is open, and their answers are waited for 2 s. So a connection that
/// carries nothing is given up after this time at most.
const PING_FAILURE_MAX: Duration = Duration::from_secs(8);
const PING_FAILURE_MIN: Duration = Duration::from_secs(2);
/// The time between two messages that were held back.
const BURST_GAP: u64 = 20_000;

impl EtcdWorld {
    /// The connection breaks, and both ends notice it. What is open on it ends, and a new connection is made. Requests
    /// under way may still arrive.
    pub(crate) fn reset_connection(&mut self, node: usize, member: usize) {
        self.store.held.retain(|held| held.node != node || held.member != member || held.direction == Direction::To);
        let life = self.nodes[node].life;
        if self.nodes[node].process.is_none() {
            return;
        }
        let adapter = &self.store.adapters[node];
        let error = || unavailable("connection reset");
        let streams = adapter.streams.iter().filter(|(_, open)| open.member == member);
        let calls = adapter.calls.iter().filter(|(_, at)| **at == member);
        let watches = adapter.watches.iter().filter(|(_, open)| open.member == member);
        let tickets: Vec<Ticket> = watches.clone().map(|(_, open)| open.ticket).collect();
        let ends: Vec<EtcdEvent> = streams
            .map(|(stream, _)| EtcdEvent::StreamEnded { stream: *stream, error: error() })
            .chain(calls.map(|(id, _)| EtcdEvent::Responded { id: *id, result: Err(error()) }))
            .chain(watches.map(|(watch, _)| EtcdEvent::WatchEnded { watch: *watch, error: error() }))
            .chain([EtcdEvent::Connected(EndpointId(member))])
            .collect();
        for ticket in tickets {
            self.store.forget(ticket);
        }
        for event in ends {
            self.deliver_event_soon(node, life, event);
        }
    }

    /// A cut begins. If it still exists when pings should have been answered, the connection is given up.
    pub(crate) fn pings_begin_to_fail(&mut self, node: usize, member: usize) {
        let later = self.random.nanos(PING_FAILURE_MIN, PING_FAILURE_MAX);
        self.after(later, EtcdWorldEvent::PingsFail { node, member, cut_at: self.now });
    }

    pub(super) fn pings_fail(&mut self, node: usize, member: usize, cut_at: u64) {
        let cut = |direction| self.store.network.was_cut_since(self.now, cut_at, node, member, direction);
        if cut(Direction::To) || cut(Direction::Back) || self.store.cluster.is_stopped(member) {
            self.reset_connection(node, member);
        }
    }

    /// A condition of a link has ended. Messages that nothing holds back any more arrive in a burst.
    pub(super) fn link_turns(&mut self, node: usize, member: usize) {
        self.store.network.tidy(self.now, node, member);
        let free = |direction| !self.store.network.is_cut(self.now, node, member, direction);
        let (to, back) = (free(Direction::To), free(Direction::Back));
        let mut burst = Vec::new();
        for held in std::mem::take(&mut self.store.held) {
            let free = if held.direction == Direction::To { to } else { back };
            if held.node == node && held.member == member && free {
                burst.push(held.what);
            } else {
                self.store.held.push(held);
            }
        }
        for (place, what) in burst.into_iter().enumerate() {
            self.after(BURST_GAP * (1 + place as u64), what);
        }
    }
}
