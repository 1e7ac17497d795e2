//! Resumes the term of an earlier process of this candidate, and prepares the same for the next process.
//!
//! After a process has died, the record still names it as the holder. The next process writes its own name there and
//! leads the same term. That write fails if the record has changed in the meantime. The driver must make sure that the
//! earlier process is dead.

use std::time::Duration;

use bellwether_types::ids::Term;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};

use super::RecordLock;
use super::parts::{UnconfirmedWrite, WriteKind};
use crate::contract::{LockStatus, LockTask, LockUpdate};
use crate::notice::Notice;
use crate::reason::Reason;
use crate::record::{NotedTerm, SharedRecord};
use crate::settings::{Held, SavedState};

/// A supervisor needs minutes for so many restarts. Their names must fit into the state's file.
const CLAIMANTS_MAX: usize = 16;

impl RecordLock {
    /// Decides to release the lock of the earlier process if it is too late to resume, or leadership does not want it.
    pub(super) fn advance_recovery(&mut self, now: ClockReading) {
        let is_unwanted = matches!(self.link.desired.task, LockTask::Watch | LockTask::Release { .. } | LockTask::Keep);
        if let Some(saved) = self.inheritance.term_to_resume()
            && self.observed.is_known()
            && (is_unwanted || now.boot >= saved.sent.after(saved.ttl))
        {
            self.inheritance.decide_to_release();
            self.check_recovery();
        }
    }

    /// Forgets the earlier process if the record does not show its claim any more, or is old. Then the claim of another
    /// candidate may have been lost. The saved time cannot rule that out, because the boot clock may have stood still.
    pub(super) fn check_recovery(&mut self) {
        let was_pending = self.inheritance.pending_claim().is_some();
        if was_pending && self.is_held() {
            self.inheritance.on_lock_held();
        } else if was_pending {
            self.inheritance.decide_to_release();
        }
        let protection =
            if self.is_resuming() { Sabotage::ResumeOverOldRecord } else { Sabotage::InheritedReleaseOfOldRecord };
        let is_old = self.observed.is_old() && !protection.is_on();
        let is_named = self.inheritance.lock().is_some_and(|saved| self.names(saved));
        if self.history.is_barred() || is_old || !is_named {
            let record = self.observed.record().filter(|_| !self.history.is_barred());
            self.inheritance.abandon(is_named, record, &mut self.out);
            if let Some(record) = record.filter(|_| !was_pending && self.inheritance.pending_claim().is_some()) {
                self.writes.on_claim_in_doubt(record.version);
            }
        }
    }

    /// Whether the lock of an earlier process must still be resumed or released.
    pub(super) const fn is_recovering(&self) -> bool {
        self.inheritance.lock().is_some()
    }

    /// The duration that this holder asks for. Answers of the earlier process rely on the duration that it wrote, so
    /// that is not lowered while they are valid.
    pub(super) fn duration_to_write(&self, now: ClockReading, record: &SharedRecord) -> Duration {
        let is_relied_on = now.boot < self.inheritance.answers_until() && !Sabotage::NoInheritedDuration.is_on();
        record.duration().filter(|_| is_relied_on).unwrap_or_default().max(self.lease_ttl())
    }

    /// Whether the record still shows the claim of that process. The holder may be a later process that has resumed the
    /// term: this one, if the answer to its write is late or lost, or one that died before it saved its state.
    fn names(&self, saved: &SavedState) -> bool {
        let Held::Record { uid, holder, acquired, claimants } = &saved.held else { return false };
        self.observed.record().is_some_and(|record| {
            let is_ours = record.spec.holder.as_ref().is_some_and(|named| named.identity() == holder.identity());
            // Any claim without an answer may have succeeded, and the state has the time of only one.
            let is_its_claim = |term: &NotedTerm| {
                (term.holder == *holder || claimants.contains(&term.holder)) && term.acquired == record.spec.acquired
            };
            let is_other_claim = saved.is_for_release && record.term().is_some_and(is_its_claim);
            record.uid == *uid && is_ours && (record.spec.acquired == Some(*acquired) || is_other_claim)
        })
    }

    /// Whether this process may still resume the term of an earlier one.
    pub(super) const fn is_resuming(&self) -> bool {
        self.inheritance.term_to_resume().is_some()
    }

    /// The write that replaces or removes an earlier process as the holder, and when it is due.
    pub(super) fn inherited_write(&self) -> Option<(WriteKind, Instant)> {
        if self.is_resuming() {
            return Some((WriteKind::Resume, self.observed.since()));
        }
        self.is_recovering().then(|| (WriteKind::Release, self.inheritance.answers_until()))
    }

    pub(super) fn write_resume(&mut self, now: ClockReading, record: &SharedRecord) {
        let Some(&SavedState { term, validity, .. }) = self.inheritance.term_to_resume() else { return };
        self.out.report(Notice::Resuming { term });
        self.link.notify(LockUpdate::Resuming { validity });
        let mut write = self.write_as_holder(now, record);
        write.note.term = Some(self.noted_term(now, term.token, &write.spec));
        self.state_deputy(record, &mut write.note);
        self.write(now, WriteKind::Resume, write);
    }

    /// This process now holds the lock, and the term continues.
    pub(super) fn on_resumed(&mut self, now: ClockReading, sent: ClockReading, record: &SharedRecord) {
        let Some(&SavedState { term, .. }) = self.inheritance.term_to_resume() else { return };
        self.inheritance.on_lock_held();
        self.hold.on_acquired(sent, term.token, record.spec.acquired);
        let deadlines = self.hold.deadlines_at(now);
        if let Some(deadlines) =
            deadlines.filter(|_| self.link.is_starting() && self.link.desired.task != LockTask::Watch)
        {
            self.link.report_acquired(term, deadlines, Reason::Inherited);
        }
    }

    /// The state to save, so that the next process of this candidate can resume the term.
    pub(crate) fn saved_state(&self) -> Option<SavedState> {
        if let Some(claim) = self.inheritance.pending_claim() {
            return self.saved_state_of_claim().or_else(|| Some(claim.clone()));
        }
        let term = match (self.link.status, self.link.desired.task) {
            // Until this process leads, the state that the earlier process saved is still right.
            (LockStatus::Unknown, task) if !task.is_standing_down() => return self.inheritance.lock().cloned(),
            // The next process must release that lock if this one dies before it has sent the release.
            (LockStatus::Unknown | LockStatus::NoTerm, _) if !self.writes.has_written_holder() => {
                return self.inheritance.lock().cloned();
            }
            (LockStatus::NoTerm, _) if self.settings.peer().is_some() => return self.saved_state_of_claim(),
            (LockStatus::Unknown | LockStatus::NoTerm, _) | (LockStatus::Holding(_), LockTask::Release { .. }) => {
                return None;
            }
            (LockStatus::Holding(term), _) => term,
        };
        let (record, sent) = self.observed.record().filter(|_| self.is_held()).zip(self.hold.renewed_at())?;
        let held = Held::Record {
            uid: record.uid.clone(),
            holder: self.me.clone(),
            acquired: self.hold.claim()?.acquired?,
            claimants: Vec::new(),
        };
        let (ttl, validity) = (self.hold.timings().lease_ttl(), self.settings.timings.answer_validity());
        Some(SavedState { held, ttl, term, sent, validity, is_for_release: false })
    }

    /// A claim has the long lease, and no deputy yet. It may succeed although its answer is lost.
    fn saved_state_of_claim(&self) -> Option<SavedState> {
        let UnconfirmedWrite { sent, write: claim, .. } = self.writes.unconfirmed_claim()?;
        let claimants = match self.inheritance.pending_claim().map(|inherited| &inherited.held) {
            Some(Held::Record { holder, claimants, .. }) => {
                claimants.iter().take(CLAIMANTS_MAX - 1).chain([holder]).cloned().collect()
            }
            Some(Held::EtcdLease { .. }) | None => Vec::new(),
        };
        Some(SavedState {
            held: Held::Record {
                uid: claim.uid.clone(),
                holder: self.me.clone(),
                acquired: claim.spec.acquired?,
                claimants,
            },
            ttl: self.lease_ttl(),
            term: Term { epoch: self.settings.epoch, token: claim.note.term.as_ref()?.token },
            sent: sent.boot,
            validity: self.settings.timings.answer_validity().max(self.inheritance.answers_until().since(sent.boot)),
            is_for_release: true,
        })
    }

    pub(crate) fn may_still_hold(&self, saved: &SavedState) -> bool {
        !self.history.is_barred() && !self.observed.is_old() && self.names(saved)
    }
}
