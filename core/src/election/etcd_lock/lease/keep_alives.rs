//! The keep-alives that etcd has answered, and the right to lead that the confirmed ones give.

use std::time::Duration;

use crate::election::contract::LeaderDeadlines;
use crate::ids::RaftTerm;
use crate::protections::Protection;
use crate::time::{ClockReading, Instant, Until};

#[derive(Clone, Debug, Default)]
pub struct KeepAlives {
    /// The last two keep-alives that were answered with TTL > 0, confirmed or not. The newer one comes first.
    answered: [Option<KeepAliveResponse>; 2],
    /// The confirmed keep-alive that gives the longest right to lead, and the end of that right.
    confirmed: Option<(KeepAliveResponse, Until)>,
    /// When the reconnect window closes, if the keep-alive stream has ended.
    reconnect_by: Option<Instant>,
}

/// An answered keep-alive.
#[derive(Clone, Copy, Debug)]
pub struct KeepAliveResponse {
    /// Read before the request was sent.
    pub sent: ClockReading,
    /// When the answer arrived.
    pub arrived: Instant,
    /// The TTL in the answer.
    pub ttl: Duration,
    pub raft_term: RaftTerm,
}

impl KeepAliveResponse {
    /// Until when a leader may rely on this keep-alive, once it is confirmed. Its work needs `stop_time` to end, and
    /// must have ended when other candidates may lead.
    pub fn until(&self, margin: Duration, stop_time: Duration) -> Until {
        Until::from_renewal(self.sent, self.ttl, margin).earlier(stop_time)
    }

    /// Whether the answer that confirms this keep-alive has the same raft term. If not, an etcd leader that was already
    /// replaced may have answered the keep-alive.
    pub fn has_raft_term(&self, confirming: RaftTerm) -> bool {
        self.raft_term == confirming || Protection::NoRaftTermCheck.is_off()
    }
}

impl KeepAlives {
    pub fn on_answered(&mut self, keep_alive: KeepAliveResponse) {
        if self.last().is_none_or(|old| keep_alive.sent.boot >= old.sent.boot) {
            self.answered = [Some(keep_alive), self.last()];
        }
    }

    /// The end of the right never moves back, whatever the order of the responses. Of two equal ends, the later one
    /// counts, because it has the newer wall time.
    pub fn on_confirmed(&mut self, keep_alive: KeepAliveResponse, until: Until) {
        if self.confirmed.is_none_or(|(_, old)| until.boot() >= old.boot()) {
            self.confirmed = Some((keep_alive, until));
        }
    }

    /// Returns `false` if the window is open already. It is never extended.
    pub fn open_reconnect_window(&mut self, end: Instant) -> bool {
        let was_closed = self.reconnect_by.is_none();
        self.reconnect_by.get_or_insert(end);
        was_closed
    }

    pub const fn cancel_reconnect_window(&mut self) {
        self.reconnect_by = None;
    }

    /// The right to lead stays, but no keep-alive of the former lease counts for the new one. The reconnect window ends,
    /// because etcd has just shown the keys.
    pub(super) fn after_move(&self) -> Self {
        Self { confirmed: self.confirmed, ..Self::default() }
    }

    pub(super) fn deadlines(&self) -> Option<LeaderDeadlines> {
        self.confirmed.map(|(_, until)| LeaderDeadlines { until, reconnect_by: self.reconnect_by, promised: None })
    }

    pub const fn last(&self) -> Option<KeepAliveResponse> {
        self.answered[0]
    }

    pub fn last_confirmed(&self) -> Option<KeepAliveResponse> {
        self.confirmed.map(|(keep_alive, _)| keep_alive)
    }

    /// The last keep-alive that was answered by this instant. A request that was sent at this instant confirms it.
    pub fn answered_by(&self, then: Instant) -> Option<KeepAliveResponse> {
        self.answered.into_iter().flatten().find(|keep_alive| keep_alive.arrived <= then)
    }
}
