//! The writes that acquire, renew and release the lock, and what their success means.
//!
//! If somebody changes only the duration or the term in the record, the leader writes the correct value again. In
//! PostgreSQL or a file, its next renewal can overwrite any edit unnoticed.

use std::time::Duration;

use bellwether_types::ids::{Revision, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::RecordLock;
use super::dead_standbys::remove_unresponsive;
use super::parts::WriteKind;
use crate::notice::{ClaimResult, Notice};
use crate::reason::Reason;
use crate::record::{NotedTerm, RecordNote, RecordSpec, RecordWrite, SharedRecord};

/// How long a process that ends may take to remove itself from the list of standbys. If it stays listed, the next
/// failover takes a moment longer.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);

impl RecordLock {
    /// Whether this process holds the lock, as far as is known. An old record cannot tell.
    pub(super) fn is_held(&self) -> bool {
        let names_me = self.observed.holder() == Some(&self.me);
        if self.observed.is_old() {
            return (self.has_term() && self.hold.claim().is_some())
                || (names_me && Sabotage::OwnOldRecordCounts.is_on());
        }
        // The name alone is not enough: an operator may have written it over that of a leader.
        // Neither is the note of an earlier term, which client-go leaves as it is.
        let has_noted_term = self.observed.record().is_some_and(|record| {
            record
                .term()
                .is_some_and(|term| term.acquired.zip(record.spec.acquired).is_none_or(|(noted, at)| noted == at))
        });
        names_me && (has_noted_term || self.shows_own_claim() || Sabotage::OwnNameCounts.is_on())
    }

    /// A write that replaces this version of the record, and changes nothing yet.
    pub(super) fn write_over(&self, record: &SharedRecord) -> RecordWrite {
        RecordWrite::over(record, self.observed.server())
    }

    /// The same with this process as the holder, and with a new time.
    pub(super) fn write_as_holder(&mut self, now: ClockReading, record: &SharedRecord) -> RecordWrite {
        let duration = self.duration_to_write(now, record);
        let mut write = self.write_over(record);
        write.spec.holder = Some(self.me.clone());
        write.spec.duration = Some(duration);
        write.spec.renewed = Some(self.writes.next_timestamp(now.wall, self.kind.timestamp_step()));
        write.note.lease_change = self.lease_change(now, record, duration);
        self.write_successor(&mut write.note);
        write
    }

    /// The term with this token, as a record with this spec notes it. Answers of an earlier process may be valid for
    /// longer than the answers of this one.
    pub(super) fn noted_term(&self, now: ClockReading, token: Revision, spec: &RecordSpec) -> NotedTerm {
        let validity = self.settings.timings.answer_validity().max(self.inheritance.answers_until().since(now.boot));
        let answer_validity = self.kind.may_report_exit().then_some(validity);
        NotedTerm {
            acquired: spec.acquired,
            lease: spec.duration,
            answer_validity,
            priority: Some(self.settings.priority),
            readiness: self.link.desired.readiness,
            keepalive_interval: self.settings.timings.slow_keepalive_interval(),
            address: self.settings.address.clone(),
            peer: self.settings.peer().cloned(),
            ..NotedTerm::new(self.me.clone(), self.settings.epoch, token)
        }
    }

    pub(super) fn acquire(&mut self, now: ClockReading, record: &SharedRecord) {
        let mut write = self.write_as_holder(now, record);
        write.spec.acquired = write.spec.renewed;
        write.spec.transitions = record.spec.transitions.saturating_add(1);
        write.spec.is_coordinated = false;
        write.note.term = Some(self.noted_term(now, self.token_of_claim(record), &write.spec));
        write.note.standbys = self.standbys_after_me();
        remove_unresponsive(&mut write.note.standbys, record.note.term.as_ref());
        // If a claim is lost, the next one replaces the same version. Only an API server cannot write its own version.
        write.begins_term = !self.kind.is_lease() && !Sabotage::TermOfReplacedVersion.is_on();
        self.write(now, WriteKind::Acquire, write);
    }

    pub(super) fn renew(&mut self, now: ClockReading, record: &SharedRecord) {
        let mut write = self.write_as_holder(now, record);
        if let Some(won) = self.hold.claim().filter(|_| self.observed.is_old()) {
            // The claim may have been lost.
            write.spec.acquired = won.acquired;
            write.note.term = Some(self.noted_term(now, won.token, &write.spec));
            write.note.standbys.retain(|standby| standby.identity != self.settings.identity);
        } else if let Some(term) = write.note.term.as_mut().filter(|term| term.holder == self.me) {
            // A process that has resumed the term may have other settings.
            (term.priority, term.address) = (Some(self.settings.priority), self.settings.address.clone());
            term.readiness = self.link.desired.readiness;
            term.keepalive_interval = self.settings.timings.slow_keepalive_interval();
            (term.acquired, term.lease) = (write.spec.acquired, write.spec.duration);
        } else if let Some(won) = self.hold.claim() {
            // Somebody has removed it. Without it, an emptied holder would count as a release.
            write.note.term = Some(self.noted_term(now, won.token, &write.spec));
        }
        self.state_deputy(record, &mut write.note);
        self.dead_standbys.apply_to(now.boot, &mut write.note);
        self.write(now, WriteKind::Renew, write);
    }

    pub(super) fn write_release(&mut self, now: ClockReading, record: &SharedRecord) {
        let spec = self.kind.released(record, self.writes.next_timestamp(now.wall, self.kind.timestamp_step()));
        self.hold.on_release_sent(self.observed.server());
        let mut note = RecordNote { successor: self.successor_to_write(), ..record.note.clone() };
        if let Some(term) = note.term.as_mut().filter(|term| term.holder == self.me) {
            // This shows the standbys that the release is not the deputy's.
            term.deputy = None;
        }
        self.write(now, WriteKind::Release, RecordWrite { spec, note, ..self.write_over(record) });
    }

    /// A claim has succeeded: this candidate holds the lock, with a new term.
    pub(super) fn on_acquired(
        &mut self,
        now: ClockReading,
        sent: ClockReading,
        claim: &RecordWrite,
        record: &SharedRecord,
    ) {
        self.out.report(Notice::ClaimFinished(ClaimResult::Won));
        // A standby may have written a later version since the claim.
        let written = record.term().map_or(record.version, |term| term.token);
        let token = if claim.begins_term { written } else { claim.version };
        self.hold.on_acquired(sent, token, record.spec.acquired);
        self.link.end_cool_down();
        self.lead_if_wanted(now);
    }

    /// Makes this candidate the leader, unless leadership does not want that any more or the answer came too late. Then
    /// a later turn claims the lock again or releases it.
    fn lead_if_wanted(&mut self, now: ClockReading) {
        let (Some(won), Some(deadlines)) = (self.hold.claim(), self.hold.deadlines_at(now)) else { return };
        if !self.link.is_standing_by() || !self.may_lead() {
            return;
        }
        if let Some(time) = self.campaign.takeover_time(now.boot) {
            self.out.report(Notice::TookOver(time));
        }
        self.link.report_acquired(Term { epoch: self.settings.epoch, token: won.token }, deadlines, Reason::Claimed);
    }

    pub(super) fn on_renewed(&mut self, now: ClockReading, sent: ClockReading) {
        if !self.has_term() {
            return;
        }
        self.out.report(Notice::Renewed(now.boot.since(sent.boot)));
        self.hold.on_renewed(sent);
        if self.link.is_in_jeopardy()
            && let Some(deadlines) = self.hold.deadlines_at(now)
        {
            self.link.report_regained(deadlines);
        }
    }

    /// After a change of the record: if it does not show the claim of this process any more, the lock is lost.
    pub(super) fn react_as_holder(&mut self) {
        let continues = Sabotage::NoStopWithoutClaim.is_on() && self.link.leading_term().is_some();
        if !self.has_term() || self.observed.is_old() || self.shows_own_claim() || continues {
            return;
        }
        let reason = match self.observed.record().and_then(|record| record.spec.holder.as_ref()) {
            None => Reason::LockDeleted,
            // Its right to lead had ended, and another candidate has taken the lock since.
            Some(_) if self.link.is_in_jeopardy() => Reason::LeaseLost,
            Some(_) => Reason::LockOverwritten,
        };
        self.lose_claim(reason);
    }

    /// Whether the record shows the claim that gave this candidate the lock.
    pub(super) fn shows_own_claim(&self) -> bool {
        let Some((record, won)) = self.observed.record().zip(self.hold.claim()) else { return false };
        record.spec.holder.as_ref() == Some(&self.me) && record.spec.acquired == won.acquired
    }

    /// Starts to release the lock. If the process ends, it also leaves the list of standbys.
    pub(super) fn release(&mut self, now: ClockReading, leave: bool) {
        let last_release_time = self.response_time.last_release_time(&self.settings.timings);
        let patience = match leave {
            true if self.is_recovering() => self.inheritance.answers_until().since(now.boot) + last_release_time,
            true if !self.is_held() && !self.awaits_claim() => LEAVE_TIMEOUT,
            true => last_release_time,
            false => self.lease_ttl(),
        };
        self.hold.begin_release(now.boot.after(patience));
        // A pause could last longer than the release may take.
        self.contact.pause_until(now.boot);
        self.check_old_record(now);
        self.finish_release_if_done();
    }

    /// A claim that is under way may still succeed. So may one that has timed out, which matters to a process that ends
    /// and would leave a deputy's long lease behind.
    pub(super) fn awaits_claim(&self) -> bool {
        let waits_longer = self.link.is_leaving() && self.settings.timings.has_long_lease();
        let may_arrive = self.observed.record().is_some_and(|record| self.writes.has_claim_in_doubt(record));
        self.writes.in_flight().is_some_and(|writing| writing.kind == WriteKind::Acquire)
            || (waits_longer && may_arrive)
    }

    pub(super) fn finish_release_if_done(&mut self) {
        let has_place = self.link.is_leaving() && self.is_listed() && self.may_change_standbys();
        let is_done = self.history.is_barred()
            || (!self.is_held() && !self.awaits_claim() && !self.is_recovering() && !has_place);
        if self.hold.is_releasing() && is_done {
            self.finish_release(!self.observed.is_old());
        }
    }

    pub(crate) fn advance_release(&mut self, now: ClockReading) {
        if self.hold.release_by().is_some_and(|by| now.boot >= by) {
            self.finish_release(false);
        }
    }

    fn finish_release(&mut self, confirmed: bool) {
        if self.has_term() || (!confirmed && (self.is_held() || self.awaits_claim() || self.is_recovering())) {
            self.out.report(Notice::Released { confirmed });
        }
        self.hold.finish_release();
        self.link.report_released();
    }
}
