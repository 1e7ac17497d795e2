//! The limits on the number of connections, and on the time and the memory of each.

use std::time::Duration;

/// The maximum size in bytes of a request's line and headers, and of each connection's read and write buffer. hyper
/// accepts no smaller limit. Requests to these paths have a few hundred bytes.
pub const REQUEST_HEAD_BYTES_MAX: usize = 8192;

/// How many lists of jobs, locks or shards the process reads or sends at a time. Further requests for one wait. A list
/// can have a megabyte, which stays in memory until its client has read it.
pub(super) const LISTS_MAX: usize = 8;
/// How long a list may take, with its wait for the others. The limit of a request would close the connection a second
/// later, without a response.
pub(super) const LIST_TIME_MAX: Duration = Duration::from_secs(4);
/// While that many lists are under way, a client that reads nothing of its list for this long is disconnected, so that
/// it does not keep the others waiting. A lost packet is repeated sooner.
pub(super) const LIST_STALL_MAX: Duration = Duration::from_millis(500);

/// What one listener allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of connections at a time. One more closes the connection that has been idle longest. So
    /// clients that only hold connections cannot lock out a client that sends requests.
    pub connections: usize,
    /// The longest time from the first byte of a request (or from accepting the connection) to its last header.
    pub head: Duration,
    /// The longest time from the first byte of a request until the socket has taken the answer.
    pub request: Duration,
    /// The longest time between an answer and the next request.
    pub idle: Duration,
    /// On an event stream: the time from the last event to a heartbeat, which is a line without content.
    pub heartbeat: Duration,
    /// On an event stream: how long an event may wait for room in the socket of a client that does not read.
    pub stall: Duration,
}

impl Limits {
    /// The time limits of both servers.
    pub(super) const TIME_LIMITS: Self = Self {
        connections: 0,
        // Loopback and pod networks need milliseconds. A retransmitted packet takes 1 to 3 s.
        head: Duration::from_secs(5),
        // Half of the default --drain-timeout, so that a client that does not read its answer cannot use up all of it.
        request: Duration::from_secs(5),
        // Longer than the keep-alive of usual clients (Go: 90 s). So the client closes the connection first, and no
        // request arrives on a connection that is being closed.
        idle: Duration::from_mins(2),
        // The standard of event streams recommends this value. Proxies close a silent connection after 30 to 60 s.
        heartbeat: Duration::from_secs(15),
        // An application that stops for garbage collection or in a debugger usually continues within this time. Before
        // an event finds no room, the application's kernel has already buffered dozens of events.
        stall: Duration::from_secs(30),
    };

    pub(super) fn shortest(&self) -> Duration {
        self.head.min(self.request).min(self.idle)
    }
}
