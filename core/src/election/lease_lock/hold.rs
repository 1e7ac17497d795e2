//! Holding the lock: the right to lead that a write gives, renewing, and releasing.

use std::time::Duration;

use super::calls::LeaseWrite;
use super::object::{LeaseObject, LeaseSpec};
use super::{LeaseLock, Purpose};
use crate::election::contract::RightToLead;
use crate::election::ids::{Revision, Term};
use crate::election::instant::{Reading, Until, WallTime};
use crate::election::notice::{ClaimResult, Notice, Reason};
use crate::protections::Protection;

/// The smallest difference between the times of two writes, in nanoseconds. client-go compares the times of renewals in
/// whole seconds, and does not notice a renewal with the same time as the one before.
const TIMESTAMP_STEP: i64 = 1_000_000_000;
/// The precision of the times in the object, in nanoseconds.
const MICROSECOND: i64 = 1_000;
/// The duration in a released object. client-go writes the same.
const RELEASED_DURATION: Duration = Duration::from_secs(1);

impl LeaseLock {
    /// Whether the object names this process as its holder, as far as is known.
    pub(in crate::election) fn is_held(&self) -> bool {
        self.observed.holder() == Some(&self.me)
    }

    /// Whether this candidate holds the lock without leading, and clients or work may still depend on that.
    pub(in crate::election) fn is_in_use(&self) -> bool {
        let directive = self.link.directive;
        self.is_held() && (directive.answers_are_valid || directive.work_is_running)
    }

    /// The time to put into a write. It is different in every write of this process.
    pub(super) fn next_timestamp(&mut self, now: Reading) -> WallTime {
        let next = now.wall.unix_nanos().max(self.last_timestamp.unix_nanos().saturating_add(TIMESTAMP_STEP));
        self.last_timestamp = WallTime::from_unix_nanos(next - next.rem_euclid(MICROSECOND));
        self.last_timestamp
    }

    pub(super) fn acquire(&mut self, now: Reading, object: &LeaseObject) {
        let timestamp = self.next_timestamp(now);
        let spec = LeaseSpec {
            holder: Some(self.me.clone()),
            duration: Some(self.duration_to_write(now, object)),
            acquired: Some(timestamp),
            renewed: Some(timestamp),
            transitions: object.spec.transitions.saturating_add(1),
            is_coordinated: false,
        };
        let note = self.leader_note(object);
        self.write(now, Purpose::Acquire, LeaseWrite { uid: object.uid.clone(), version: object.version, spec, note });
    }

    pub(super) fn renew(&mut self, now: Reading, object: &LeaseObject) {
        let timestamp = self.next_timestamp(now);
        let duration = Some(self.duration_to_write(now, object));
        let spec = LeaseSpec { renewed: Some(timestamp), duration, ..object.spec.clone() };
        let write = LeaseWrite { uid: object.uid.clone(), version: object.version, spec, note: object.note.clone() };
        self.write(now, Purpose::Renew, write);
    }

    pub(super) fn write_release(&mut self, now: Reading, object: &LeaseObject) {
        let timestamp = self.next_timestamp(now);
        let spec = LeaseSpec {
            holder: None,
            duration: Some(RELEASED_DURATION),
            acquired: Some(timestamp),
            renewed: Some(timestamp),
            ..object.spec.clone()
        };
        let write = LeaseWrite { uid: object.uid.clone(), version: object.version, spec, note: object.note.clone() };
        self.write(now, Purpose::Release, write);
    }

    /// A write that was sent at `sent` made this process the holder. Sets until when it may lead, and when to renew.
    pub(super) fn note_renewal(&mut self, sent: Reading) {
        self.renewed = Some(sent);
        self.right = Some(self.right_of(sent));
        self.renew_at = sent.boot.after(self.settings.timings.keepalive_interval());
    }

    fn right_of(&self, sent: Reading) -> RightToLead {
        let timings = &self.settings.timings;
        let margin = if Protection::NO_MARGIN.is_off() { Duration::ZERO } else { timings.safety_margin() };
        let until = Until::from_renewal(sent, timings.lease_ttl(), margin).earlier(timings.stop_time());
        RightToLead { until, reconnect_by: None }
    }

    /// A claim has succeeded: this candidate holds the lock, with a new term.
    pub(super) fn on_acquired(&mut self, now: Reading, sent: Reading, replaced: Revision, object: &LeaseObject) {
        self.out.report(Notice::ClaimAnswered(ClaimResult::Won));
        self.won = Some(super::WonClaim { token: replaced, acquired: object.spec.acquired });
        self.note_renewal(sent);
        self.link.end_cool_down();
        self.lead_if_wanted(now);
    }

    /// Makes this candidate the leader, unless leadership does not want that any more or the answer came too late. Then
    /// a later turn claims the lock again or releases it.
    fn lead_if_wanted(&mut self, now: Reading) {
        let (Some(won), Some(right)) = (self.won, self.right) else { return };
        if !self.link.is_standing_by() || !self.may_lead() || right.end().passed(now) {
            return;
        }
        if let Some(free_from) =
            self.free_from_before_claim.filter(|at| self.ineligible_at.is_none_or(|gated| *at > gated))
        {
            self.out.report(Notice::TookOver(now.boot.since(free_from)));
        }
        self.link.win(Term { epoch: self.settings.epoch, token: won.token }, right, Reason::Claimed);
    }

    pub(super) fn on_renewed(&mut self, now: Reading, sent: Reading) {
        if !self.has_term() {
            return;
        }
        self.out.report(Notice::Renewed(now.boot.since(sent.boot)));
        self.note_renewal(sent);
        if self.link.is_in_jeopardy()
            && let Some(right) = self.right.filter(|right| !right.end().passed(now))
        {
            self.link.regain(right);
        }
    }

    /// After a change of the object: if it does not show the claim of this process any more, the lock is lost.
    pub(super) fn react_as_holder(&mut self) {
        if !self.has_term() || self.is_claim_current() {
            return;
        }
        let reason = match self.observed.holder() {
            None => Reason::LockDeleted,
            // Its right to lead had ended, and another candidate has taken the lock since.
            Some(_) if self.link.is_in_jeopardy() => Reason::LeaseLost,
            Some(_) => Reason::LockOverwritten,
        };
        self.won = None;
        if self.link.term().is_some() {
            self.lose(reason);
        } else {
            self.right = None;
        }
    }

    /// Whether the object still shows the claim that gave this candidate the lock.
    fn is_claim_current(&self) -> bool {
        let acquired = self.observed.object().and_then(|object| object.spec.acquired);
        self.is_held() && self.won.is_some_and(|won| won.acquired == acquired)
    }

    /// Starts to release the lock. If the process ends, it also leaves the list of standbys.
    pub(super) fn release(&mut self, now: Reading, leave: bool) {
        let patience = match leave {
            true if self.has_inheritance() => self.inherited_answers_until.since(now.boot) + self.attempt_timeout(),
            true if !self.is_held() && !self.is_claiming() => super::LEAVE_TIMEOUT,
            true => self.attempt_timeout(),
            false => self.lease_ttl(),
        };
        self.release_by = Some(now.boot.after(patience));
        // A pause could last longer than the release may take.
        self.pause_until = now.boot;
        self.finish_release_if_done();
    }

    fn is_claiming(&self) -> bool {
        self.writing.as_ref().is_some_and(|writing| writing.purpose == Purpose::Acquire)
    }

    /// Waits for a claim that is under way, because it may still succeed.
    pub(super) fn finish_release_if_done(&mut self) {
        let has_place = self.link.is_leaving() && self.standby_position().is_some();
        let is_done =
            self.is_barred || (!self.is_held() && !self.is_claiming() && !self.has_inheritance() && !has_place);
        if self.release_by.is_some() && is_done {
            self.finish_release(true);
        }
    }

    pub(in crate::election) fn advance_release(&mut self, now: Reading) {
        if self.release_by.is_some_and(|by| now.boot >= by) {
            self.finish_release(false);
        }
    }

    fn finish_release(&mut self, confirmed: bool) {
        if self.has_term() {
            self.out.report(Notice::Released { confirmed });
        }
        self.release_by = None;
        self.won = None;
        self.right = None;
        self.link.report_released();
    }
}
