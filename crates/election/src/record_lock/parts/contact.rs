//! Whether the store responds, and how long requests pause after a failure.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::random::Random;
use bellwether_types::time::Instant;

use crate::not_leading::NotLeading;
use crate::notice::Notice;
use crate::record::{RecordError, RecordErrorKind, RecordKind};
use crate::view::StoreContact;

#[derive(Clone, Debug)]
pub struct Contact {
    answered_at: Option<Instant>,
    /// When the newest request was sent that has had a response.
    last_round_trip: Option<Instant>,
    outage: Option<Outage>,
    /// An outage has lasted for a whole attempt timeout, and the log has not reported its end yet.
    is_silent: bool,
    last_error: Option<Arc<str>>,
    /// No request is sent before this instant.
    pause_until: Instant,
    backoff: Backoff,
}

/// A series of failed requests.
#[derive(Clone, Debug)]
struct Outage {
    since: Instant,
    /// The message with which the store last refused one of the requests.
    refusal: Option<Arc<str>>,
    /// The store has refused this standby's entry in the list, so it would also refuse its release as the deputy.
    is_entry_refused: bool,
}

impl Contact {
    pub const fn new(now: Instant) -> Self {
        Self {
            answered_at: None,
            last_round_trip: None,
            outage: None,
            is_silent: false,
            last_error: None,
            pause_until: now,
            backoff: Backoff::STORE,
        }
    }

    pub fn on_success(&mut self, now: Instant) {
        (self.answered_at, self.outage) = (Some(now), None);
        self.backoff.reset();
    }

    pub fn on_round_trip(&mut self, sent: Instant) {
        self.last_round_trip = self.last_round_trip.max(Some(sent));
    }

    /// The store can be reached, as a watch event shows, but it may still refuse requests.
    pub fn on_reached(&mut self, now: Instant) {
        self.answered_at = Some(now);
        self.outage.take_if(|outage| outage.refusal.is_none());
    }

    /// Each failure causes a pause, however fast the store responds.
    pub fn on_failure(&mut self, now: Instant, error: &RecordError, retry_after_max: Duration, random: &mut Random) {
        let asked = error.retry_after.unwrap_or_default().min(retry_after_max);
        self.pause_until = now.after(self.backoff.next_random(random).max(asked));
        self.on_overdue(now, error);
    }

    /// An outage begins with the first request that has no response in time.
    pub fn on_overdue(&mut self, now: Instant, error: &RecordError) {
        self.last_error = Some(error.message.clone());
        let outage = self.outage.get_or_insert(Outage { since: now, refusal: None, is_entry_refused: false });
        if error.kind == RecordErrorKind::Refused {
            outage.refusal = Some(error.message.clone());
        }
    }

    /// The last failure was the refusal of this standby's entry in the list.
    pub const fn on_entry_refused(&mut self) {
        self.outage.as_mut().expect("the failure has begun an outage").is_entry_refused = true;
    }

    /// Replaces the current pause, also by a shorter one.
    pub const fn pause_until(&mut self, end: Instant) {
        self.pause_until = end;
    }

    /// When a request that is due at this instant may be sent.
    pub fn allows(&self, due: Instant) -> Instant {
        due.max(self.pause_until)
    }

    /// Returns a notice if the store has become unreachable, or is back.
    pub fn advance(&mut self, now: Instant, attempt_timeout: Duration) -> Option<Notice> {
        let is_silent = self.outage.as_ref().is_some_and(|outage| now >= outage.since.after(attempt_timeout));
        let has_changed = std::mem::replace(&mut self.is_silent, is_silent) != is_silent;
        has_changed.then_some(match &self.outage {
            Some(Outage { refusal: Some(_), .. }) if is_silent => Notice::StoreRefuses,
            Some(_) if is_silent => Notice::StoreSilent,
            Some(_) | None => Notice::StoreBack,
        })
    }

    pub fn deadline(&self, attempt_timeout: Duration) -> Option<Instant> {
        self.outage.as_ref().filter(|_| !self.is_silent).map(|outage| outage.since.after(attempt_timeout))
    }

    pub const fn answered_at(&self) -> Option<Instant> {
        self.answered_at
    }

    pub const fn last_round_trip(&self) -> Option<Instant> {
        self.last_round_trip
    }

    pub const fn is_failing(&self) -> bool {
        self.outage.is_some()
    }

    pub fn is_entry_refused(&self) -> bool {
        self.outage.as_ref().is_some_and(|outage| outage.is_entry_refused)
    }

    pub const fn state(&self) -> StoreContact {
        match (self.is_silent, self.answered_at) {
            (true, _) => StoreContact::Unreachable,
            (false, None) => StoreContact::Connecting,
            (false, Some(_)) => StoreContact::Connected,
        }
    }

    /// The fault of the store that keeps this candidate from leading, if there is one.
    pub fn why_not_leading(&self, kind: RecordKind) -> Option<NotLeading> {
        match (self.outage.as_ref().and_then(|outage| outage.refusal.clone()), kind.is_lease()) {
            (Some(refusal), true) => Some(NotLeading::ApiServerRefuses(refusal)),
            (Some(refusal), false) => Some(NotLeading::StoreRefuses(refusal)),
            (None, true) => self.is_silent.then_some(NotLeading::ApiServerUnreachable),
            (None, false) => self.is_silent.then(|| NotLeading::StoreUnreachable(self.last_error.clone())),
        }
    }
}
