//! What to do after a change of the object, and what to write next.

use std::time::Duration;

use super::confirmation::Timeliness;
use super::object::LeaseObject;
use super::record::Source;
use super::{LeaseLock, Purpose};
use crate::election::contract::LockTask;
use crate::election::ids::Revision;
use crate::election::instant::{Instant, Reading};

/// The listed standbys claim one after another, with this time between them. It is longer than a write takes, so
/// usually only one of them writes.
const CLAIM_INTERVAL: Duration = Duration::from_millis(50);
/// If no standby is listed, each candidate waits for a random time between these two, so that not all write at once.
const CLAIM_DELAY_MIN: Duration = Duration::from_millis(150);
const CLAIM_DELAY_MAX: Duration = Duration::from_millis(300);
/// If there are listed standbys, the other candidates wait this many times as long: more than a second. In that time
/// even a slow API server can accept the claim of a listed standby and notify a thousand others.
const UNLISTED_DELAY_FACTOR: u32 = 8;
/// If the lock has been free for this long, no other candidate wants it, so a cool-down ends.
const UNCLAIMED_TIMEOUT: Duration = Duration::from_secs(1);

impl LeaseLock {
    /// Stores the state of the object at a version, and reacts to the change.
    pub(super) fn observe_object(&mut self, now: Reading, at: Revision, object: Option<LeaseObject>, source: Source) {
        self.floor.raise(at, object.as_ref());
        if source == Source::Watch {
            self.on_watch_reported(now);
        }
        let (holder, line) = (self.observed.holder().cloned(), self.standbys().to_vec());
        let is_change = self.observed.object() != object.as_ref();
        // An answer may skip changes. But no other candidate has claimed while this one had the right to lead.
        let missed_no_claim = source == Source::Watch || self.right.is_some_and(|right| !right.end().passed(now));
        if !self.observed.update(now, at, object, source, missed_no_claim.then_some(&self.me)) {
            return;
        }
        self.read_at = None;
        self.is_settled |= self.standby_position().is_some() || self.is_held();
        if self.observed.holder() != holder.as_ref() {
            self.claim_delay = None;
        }
        if self.standbys() != line {
            self.enter_at = None;
        }
        if is_change {
            if source == Source::Answer {
                self.expect_report(now);
            }
            self.conflict_backoff = None;
            self.check_noted_term();
            self.confirm(now);
        }
        self.react_as_holder();
        self.check_inheritance();
        self.finish_release_if_done();
    }

    /// Sends the write that is due, if any.
    pub(super) fn advance_writes(&mut self, now: Reading) {
        self.choose_delays(now);
        let Some((purpose, _)) = self.allowed_write().filter(|(_, at)| now.boot >= *at) else { return };
        if self.has_no_recent_answer(now) {
            // The API server may get the requests although its answers do not arrive. Then each write would hold the
            // lock without a leader.
            self.schedule_read(now.boot);
            return self.advance_watch(now);
        }
        let object = self.observed.object().cloned();
        match (purpose, object) {
            (Purpose::Create, None) => self.create(now),
            (Purpose::Acquire, Some(object)) => {
                self.free_from_before_claim = self.observed.free_from();
                self.acquire(now, &object);
            }
            (Purpose::Renew, Some(object)) => self.renew(now, &object),
            (Purpose::Resume, Some(object)) => self.write_resume(now, &object),
            (Purpose::Release, Some(object)) => self.write_release(now, &object),
            (Purpose::UpdateStandbys, Some(object)) => self.write_standbys(now, &object),
            (purpose, object) => unreachable!("{purpose:?} of {object:?}"),
        }
    }

    /// Whether there has been no answer for one lease TTL.
    fn has_no_recent_answer(&self, now: Reading) -> bool {
        self.answered_at.is_none_or(|at| now.boot >= at.after(self.lease_ttl()))
    }

    /// The next write, and when it is due.
    fn next_write(&self) -> Option<(Purpose, Instant)> {
        let at_once = self.observed.since();
        if let Some(inherited) = self.inherited_write() {
            return Some(inherited);
        }
        if self.is_held() {
            return if self.release_by.is_some() {
                Some((Purpose::Release, at_once))
            } else if self.has_term() {
                Some((Purpose::Renew, self.renew_at))
            } else if self.wants_to_claim() && self.link.not_before().is_none() && self.timeliness != Timeliness::GaveUp
            {
                // An earlier claim was confirmed too late, or a release failed: claim the lock again.
                Some((Purpose::Acquire, at_once))
            } else {
                (!self.is_in_use()).then_some((Purpose::Release, self.inherited_answers_until))
            };
        }
        if self.release_by.is_some() {
            // Without an object there is no list of standbys to leave.
            return self.observed.object().map(|_| (Purpose::UpdateStandbys, at_once));
        }
        let purpose = if self.observed.object().is_some() { Purpose::Acquire } else { Purpose::Create };
        let claim = self.claim_at().map(|at| (purpose, at));
        let enter = self.enter_at.map(|at| (Purpose::UpdateStandbys, at));
        claim.into_iter().chain(enter).min_by_key(|(_, at)| *at)
    }

    /// Whether this candidate claims the lock when it is free.
    pub(super) fn wants_to_claim(&self) -> bool {
        let contends = matches!(self.link.directive.task, LockTask::Contend { .. });
        self.link.is_standing_by()
            && contends
            && !self.link.directive.work_is_running
            && !self.is_barred
            && !self.is_coordinated()
    }

    /// When to claim the lock, if the object does not change until then.
    fn claim_at(&self) -> Option<Instant> {
        let free_from = self.observed.free_from().filter(|_| self.wants_to_claim())?;
        let in_turn = match self.standby_position() {
            Some(place) => free_from.after(CLAIM_INTERVAL * place),
            None if self.standbys().is_empty() => free_from.after(self.claim_delay?),
            None => free_from.after(self.claim_delay? * UNLISTED_DELAY_FACTOR),
        };
        let back = self.link.not_before().map(|until| until.min(free_from.after(UNCLAIMED_TIMEOUT)));
        Some(back.map_or(in_turn, |back| back.max(in_turn)))
    }

    fn choose_delays(&mut self, now: Reading) {
        if self.claim_delay.is_none() {
            self.claim_delay = Some(self.out.random.between(CLAIM_DELAY_MIN, CLAIM_DELAY_MAX));
        }
        self.choose_entry_time(now);
    }

    /// The next write, and when it may be sent. While the known object is probably outdated, nothing is written.
    fn allowed_write(&self) -> Option<(Purpose, Instant)> {
        if self.writing.is_some() || !self.observed.is_known() || self.read_at.is_some() || self.is_barred {
            return None;
        }
        self.next_write().map(|(purpose, at)| (purpose, at.max(self.pause_until)))
    }

    pub(super) fn write_deadline(&self) -> Option<Instant> {
        self.allowed_write().map(|(_, at)| at)
    }
}
