//! The responses to keep-alives, and the leadership deadline that follows from the confirmed ones.

use std::time::Duration;

use bellwether_types::ids::RaftTerm;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, Until};
use bellwether_types::timings::Timings;

use crate::contract::LeaderDeadlines;

#[derive(Clone, Debug, Default)]
pub struct KeepAlives {
    /// The last two responses with TTL > 0, confirmed or not. The newer one comes first.
    responses: [Option<KeepAliveResponse>; 2],
    /// The confirmed keep-alive that gives the latest leadership deadline, and that deadline.
    confirmed: Option<(KeepAliveResponse, Until)>,
    /// After the keep-alive stream has ended: when leadership ends unless a renewal succeeds on a new stream.
    reconnect_by: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
pub struct KeepAliveResponse {
    /// The clock's reading from before the keep-alive was sent.
    pub sent: ClockReading,
    pub arrived: Instant,
    pub ttl: Duration,
    pub raft_term: RaftTerm,
}

impl KeepAliveResponse {
    /// The leadership deadline that this keep-alive gives once it is confirmed: `sent` + TTL − margin − stop time.
    /// etcd has restarted the TTL later than `sent`, so no delay can put the deadline after the lease's expiry. The
    /// leader's command needs the stop time to exit before another candidate may lead.
    fn until(&self, timings: &Timings) -> Until {
        let margin = if Sabotage::NoMargin.is_on() { Duration::ZERO } else { timings.safety_margin() };
        Until::from_renewal(self.sent, self.ttl, margin).earlier(timings.stop_time())
    }

    /// Whether the confirming read has the same raft term as this keep-alive. If not, the keep-alive may have been
    /// acknowledged by an etcd leader that was already replaced.
    pub fn has_raft_term(&self, confirming: RaftTerm) -> bool {
        self.raft_term == confirming || Sabotage::NoRaftTermCheck.is_on()
    }
}

impl KeepAlives {
    pub fn on_response(&mut self, keep_alive: KeepAliveResponse) {
        if self.last().is_none_or(|old| keep_alive.sent.boot >= old.sent.boot) {
            self.responses = [Some(keep_alive), self.last()];
        }
    }

    /// Counts a confirmed keep-alive. The deadline never moves back, whatever the order of the responses. Of two equal
    /// deadlines the later response counts, because it has the newer wall time.
    pub fn extend_deadline(&mut self, keep_alive: KeepAliveResponse, timings: &Timings) {
        let until = keep_alive.until(timings);
        if self.confirmed.is_none_or(|(_, old)| until.boot() >= old.boot()) {
            self.confirmed = Some((keep_alive, until));
        }
    }

    /// Returns `false` if the reconnect window is open already, because a second failure must not extend it.
    pub fn open_reconnect_window(&mut self, end: Instant) -> bool {
        let was_closed = self.reconnect_by.is_none();
        self.reconnect_by.get_or_insert(end);
        was_closed
    }

    pub const fn cancel_reconnect_window(&mut self) {
        self.reconnect_by = None;
    }

    /// The state for a new lease to which the keys have moved. The leadership deadline stays, but the former lease's
    /// keep-alives do not count for the new one. The reconnect window ends, because etcd has just shown the keys.
    pub(super) fn after_move(&self) -> Self {
        Self { confirmed: self.confirmed, ..Self::default() }
    }

    pub fn deadlines(&self) -> Option<LeaderDeadlines> {
        self.confirmed.map(|(_, until)| LeaderDeadlines { until, reconnect_by: self.reconnect_by, promised: None })
    }

    pub const fn last(&self) -> Option<KeepAliveResponse> {
        self.responses[0]
    }

    pub fn last_confirmed(&self) -> Option<KeepAliveResponse> {
        self.confirmed.map(|(keep_alive, _)| keep_alive)
    }

    /// The last response that had arrived by `then`. A linearizable request that was sent at `then` can confirm it.
    pub fn last_received_by(&self, then: Instant) -> Option<KeepAliveResponse> {
        self.responses.into_iter().flatten().find(|keep_alive| keep_alive.arrived <= then)
    }
}
