//! What this candidate holds: its claim, and the right to lead that the last renewal gives.

use std::time::Duration;

use bellwether_types::ids::{Revision, Server};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, Until, WallTime};
use bellwether_types::timings::Timings;

use crate::contract::LeaderDeadlines;

/// The claim, the renewal and the release are independent of each other. A holder that has given its claim up still
/// renews while it stands down, and a standby that stops has a release in which it leaves the list.
#[derive(Clone, Debug)]
pub struct Hold {
    claim: Option<WonClaim>,
    /// When the last confirmed write with this process as the holder was sent, and the right that it gives.
    renewal: Option<(Instant, LeaderDeadlines)>,
    /// The timings of that write. After `--lease-ttl` was raised, they may be shorter than the settings.
    timings: Timings,
    /// The time from that write to the next renewal.
    interval: Duration,
    renew_at: Instant,
    timeliness: Timeliness,
    /// The deadline of the release that is under way.
    release_by: Option<Instant>,
}

/// The claim by which this candidate holds the lock.
#[derive(Clone, Copy, Debug)]
pub struct WonClaim {
    /// The fencing token of the term.
    pub token: Revision,
    pub acquired: Option<WallTime>,
    /// The server to which a release of this claim was first sent.
    pub released_on: Option<Server>,
}

/// Whether the writes of this holder are confirmed in time for it to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Timeliness {
    InTime,
    /// The holder has waited this long in all for slow confirmations, without leading.
    Late(Duration),
    /// The holder releases the lock, because its renewals only keep others from leading.
    TooLate,
}

impl Hold {
    pub const fn new(now: Instant, timings: Timings) -> Self {
        Self {
            claim: None,
            renewal: None,
            timings,
            interval: timings.keepalive_interval(),
            renew_at: now,
            timeliness: Timeliness::InTime,
            release_by: None,
        }
    }

    pub fn on_acquired(&mut self, sent: ClockReading, token: Revision, acquired: Option<WallTime>) {
        self.claim = Some(WonClaim { token, acquired, released_on: None });
        self.on_renewed(sent);
    }

    /// The right counts from when the write was sent, because no other candidate can have seen the write earlier.
    pub fn on_renewed(&mut self, sent: ClockReading) {
        let timings = &self.timings;
        let margin = if Sabotage::NoMargin.is_on() { Duration::ZERO } else { timings.safety_margin() };
        let until = Until::from_renewal(sent, timings.lease_ttl(), margin).earlier(timings.stop_time());
        self.renewal = Some((sent.boot, LeaderDeadlines { until, reconnect_by: None, promised: None }));
        self.renew_at = sent.boot.after(self.interval);
    }

    pub const fn use_timings(&mut self, timings: Timings, interval: Duration) {
        (self.timings, self.interval) = (timings, interval);
    }

    pub const fn renew_now(&mut self, now: Instant) {
        self.renew_at = now;
    }

    /// A write was confirmed so slowly that the holder could not lead meanwhile. The holder is too late when that has
    /// added up to `limit`. One slow confirmation is never enough: it may be the first after an outage.
    pub fn on_slow_confirmation(&mut self, now: Instant, sent: Instant, limit: Duration) {
        let waited = now.since(self.deadlines().map_or(sent, |deadlines| deadlines.earliest().boot().max(sent)));
        self.timeliness = match self.timeliness {
            Timeliness::InTime => Timeliness::Late(waited),
            Timeliness::Late(before) if before + waited < limit => Timeliness::Late(before + waited),
            Timeliness::Late(_) | Timeliness::TooLate => Timeliness::TooLate,
        };
    }

    pub const fn forget_slow_confirmations(&mut self) {
        self.timeliness = Timeliness::InTime;
    }

    /// Renewals go on, because a holder that stands down still keeps the lock for its responses and its work.
    pub fn give_up_claim(&mut self, now: Instant) {
        self.claim = None;
        self.renew_at = now.after(self.timings.keepalive_interval());
    }

    pub const fn clear_deadlines(&mut self) {
        self.renewal = None;
    }

    pub const fn lose_claim(&mut self) {
        (self.claim, self.renewal) = (None, None);
    }

    pub const fn begin_release(&mut self, deadline: Instant) {
        self.release_by = Some(deadline);
    }

    pub fn on_release_sent(&mut self, server: Server) {
        if let Some(claim) = &mut self.claim {
            claim.released_on.get_or_insert(server);
        }
    }

    pub const fn finish_release(&mut self) {
        self.release_by = None;
        self.lose_claim();
    }

    pub const fn claim(&self) -> Option<WonClaim> {
        self.claim
    }

    /// A deputy's promise may limit this right: see `limited_deadlines`.
    pub fn deadlines(&self) -> Option<LeaderDeadlines> {
        self.renewal.map(|(_, deadlines)| deadlines)
    }

    /// The same right, unless it has ended.
    pub fn deadlines_at(&self, now: ClockReading) -> Option<LeaderDeadlines> {
        self.deadlines().filter(|deadlines| !deadlines.earliest().passed(now))
    }

    pub fn renewed_at(&self) -> Option<Instant> {
        self.renewal.map(|(sent, _)| sent)
    }

    pub const fn renew_at(&self) -> Instant {
        self.renew_at
    }

    pub const fn timings(&self) -> Timings {
        self.timings
    }

    pub fn is_too_late(&self) -> bool {
        self.timeliness == Timeliness::TooLate
    }

    pub const fn release_by(&self) -> Option<Instant> {
        self.release_by
    }

    pub const fn is_releasing(&self) -> bool {
        self.release_by.is_some()
    }
}
