//! A connection of HTTP/1 to the next hop. No other client's requests use it: some applications authenticate a
//! connection, not a request.

use bellwether_process::clock;
use bellwether_proxy_framing::headers::{STEP, Step};
use bellwether_proxy_framing::http_1::answer::Head;
use bellwether_proxy_framing::http_1::fields::write_header;
use bellwether_proxy_framing::http_1::request::Terms;
use bellwether_types::time::Instant;

use crate::buffers::Side;
use crate::http::IDLE_MAX;
use crate::http::answers::Loss;
use crate::http::term_headers::for_next_hop;
use crate::http::wire::Wire;
use crate::route::{Obstacle, Route};
use crate::router::Router;

pub(super) struct Hop {
    pub(super) route: Route,
    pub(super) wire: Wire,
    /// The headers that each request gets.
    added: Vec<u8>,
    /// It has brought an answer.
    pub(super) has_served: bool,
    idle_since: Instant,
    /// Those before the current request.
    earlier_writes: u64,
}

impl Hop {
    pub(super) async fn open(router: &Router, route: &Route) -> Result<Self, Obstacle> {
        let (wire, mut added) = (Wire::new(router.connect(route, Side::Http1Application).await?), Vec::new());
        for (name, value) in for_next_hop(&router.election, route) {
            write_header(&mut added, name, value.as_bytes());
        }
        wire.socket.traffic.is_idle.set(true);
        Ok(Self {
            route: route.clone(),
            wire,
            added,
            has_served: false,
            idle_since: clock::now().boot,
            earlier_writes: 0,
        })
    }

    pub(super) fn is_idle(&self) -> bool {
        self.wire.socket.traffic.is_idle.get()
    }

    /// Whether it takes a request for this route. If so, it still does after the time of a [`Step::Ask`].
    pub(super) fn reserve(&mut self, route: &Route) -> bool {
        let now = clock::now().boot;
        let is_fresh = now.since(std::mem::replace(&mut self.idle_since, now)) < IDLE_MAX;
        is_fresh && self.is_idle() && self.route.is_same(route)
    }

    /// Adds the head of a request to its output.
    pub(super) fn begin(&mut self, text: &[u8], steps: &[Step]) {
        self.wire.socket.traffic.is_idle.set(false);
        self.earlier_writes = self.wire.socket.traffic.writes.get();
        let output = self.wire.output.back();
        output.extend_from_slice(text);
        output.extend_from_slice(&self.added);
        for step in steps {
            write_header(output, STEP, <&str>::from(step).as_bytes());
        }
        output.extend_from_slice(b"\r\n");
    }

    /// Whether the kernel has taken a byte of the current request.
    pub(super) fn has_written(&self) -> bool {
        self.wire.socket.traffic.writes.get() > self.earlier_writes
    }

    /// Takes a head from its input, and writes it to `output`.
    pub(super) fn take_head(&mut self, terms: Terms, output: &mut Vec<u8>) -> Result<Option<Head>, String> {
        let read = Head::read(&self.wire.input, terms, self.route.reads_http(), output)?;
        Ok(read.map(|(head, used)| {
            self.wire.input.consume(used);
            head
        }))
    }

    /// Call this when a request and its answer have ended.
    pub(super) fn end(&mut self) {
        self.wire.socket.traffic.is_idle.set(true);
        (self.has_served, self.idle_since) = (true, clock::now().boot);
    }

    /// Why it has ended before its answer.
    pub(super) fn loss(&self, why: String) -> Loss {
        if self.wire.socket.traffic.is_cut.get() { Loss::Cut } else { Loss::Ended(why) }
    }
}

/// Resets it if a request is open, so that a part does not look like all. It resets a sidecar's in any case: an orderly
/// close would block a local port for a minute, and a busy standby would run out of them.
pub(super) fn close(hop: &mut Option<Hop>) {
    if let Some(hop) = hop.take().filter(|hop| hop.is_idle() && !hop.route.reads_http()) {
        hop.wire.close();
    }
}
