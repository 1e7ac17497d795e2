//! The read under way, and the reads that events have asked for. `read_schedule.rs` adds the regular ones.

use bellwether_types::ids::OpId;
use bellwether_types::time::Instant;

use super::history::Floor;

#[derive(Clone, Debug)]
pub struct Reads {
    /// There is at most one read at a time, so that a late response cannot bring back a former server.
    in_flight: Option<ReadInFlight>,
    /// When the last successful read was sent.
    last_sent: Instant,
    /// When the record must be read, because a change may have been missed.
    required_at: Option<Instant>,
    /// When the watch reported a change, if no read was sent since.
    notified_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
pub struct ReadInFlight {
    pub id: OpId,
    pub sent: Instant,
    /// The versions that were known when the read was sent.
    pub floor: Floor,
    /// The read follows a change that the watch has reported.
    pub is_notified: bool,
    pub is_overdue: bool,
}

impl Reads {
    pub const fn new(now: Instant) -> Self {
        Self { in_flight: None, last_sent: now, required_at: None, notified_at: None }
    }

    /// Nothing is written until the record has been seen again. If the watch shows it first, the read is not sent.
    pub fn require_by(&mut self, at: Instant) {
        self.required_at = Some(self.required_at.map_or(at, |due| due.min(at)));
    }

    pub const fn on_record_seen(&mut self) {
        self.required_at = None;
    }

    pub const fn on_notified(&mut self, now: Instant) {
        self.notified_at = Some(now);
    }

    pub const fn on_sent(&mut self, id: OpId, sent: Instant, floor: Floor) {
        self.in_flight =
            Some(ReadInFlight { id, sent, floor, is_notified: self.notified_at.take().is_some(), is_overdue: false });
    }

    pub const fn on_overdue(&mut self, read: ReadInFlight) {
        self.in_flight = Some(ReadInFlight { is_overdue: true, ..read });
    }

    pub const fn on_success(&mut self, read: ReadInFlight) {
        (self.in_flight, self.required_at, self.last_sent) = (None, None, read.sent);
    }

    pub fn on_failure(&mut self, now: Instant) {
        if self.in_flight.take().is_some_and(|read| read.is_notified) {
            self.on_notified(now);
        }
    }

    pub const fn in_flight(&self) -> Option<ReadInFlight> {
        self.in_flight
    }

    pub const fn last_sent(&self) -> Instant {
        self.last_sent
    }

    pub const fn blocks_writes(&self) -> bool {
        self.required_at.is_some()
    }

    /// Whether the watch has reported a change that no read has shown yet.
    pub fn is_notified(&self) -> bool {
        self.notified_at.is_some() || self.in_flight.is_some_and(|read| read.is_notified)
    }

    /// When the earliest read is due that an event has asked for.
    pub fn requested_at(&self) -> Option<Instant> {
        self.required_at.into_iter().chain(self.notified_at).min()
    }
}
