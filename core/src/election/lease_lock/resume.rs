//! Resumes the term of an earlier process of this candidate, and prepares the same for the next process.
//!
//! After a process has died, the object still names it as the holder. The next process writes its own name there and
//! leads the same term. That write fails if the object has changed in the meantime. The driver must make sure that the
//! earlier process is dead.

use std::time::Duration;

use super::calls::LeaseWrite;
use super::object::{LeaseNote, LeaseObject, LeaseSpec, NotedTerm};
use super::{LeaseLock, Purpose, WonClaim};
use crate::election::contract::{LockStatus, LockTask, LockUpdate};
use crate::election::instant::{Instant, Reading};
use crate::election::notice::{Notice, Reason};
use crate::election::settings::{Held, Inheritance, Memory};
use crate::protections::Protection;

/// When the last answer of the earlier process expires, for a process that starts now.
pub(super) fn answers_until(inheritance: &Inheritance, now: Instant) -> Instant {
    match inheritance {
        Inheritance::Nothing => now,
        Inheritance::Resume(memory) => now.after(memory.validity),
        Inheritance::Release { not_before, .. } => *not_before,
    }
}

impl LeaseLock {
    /// Decides to release the lock of the earlier process if it is too late to resume, or leadership does not want it.
    pub(super) fn advance_inheritance(&mut self, now: Reading) {
        let is_unwanted =
            matches!(self.link.directive.task, LockTask::Watch | LockTask::Release { .. } | LockTask::Keep);
        if let Inheritance::Resume(memory) = &self.inheritance
            && self.observed.is_known()
            && (is_unwanted || now.boot >= memory.sent.after(memory.ttl))
        {
            let not_before = self.inherited_answers_until;
            self.inheritance = Inheritance::Release { memory: memory.clone(), not_before };
        }
    }

    /// Forgets the earlier process if the object does not show its claim any more.
    pub(super) fn check_inheritance(&mut self) {
        if self.inheritance.memory().is_some_and(|memory| self.is_barred || !self.names(memory))
            && let Inheritance::Resume(Memory { term, .. }) =
                std::mem::replace(&mut self.inheritance, Inheritance::Nothing)
        {
            self.out.report(Notice::NotResumed { term });
        }
    }

    /// Whether the lock of an earlier process must still be resumed or released.
    pub(super) const fn has_inheritance(&self) -> bool {
        self.inheritance.memory().is_some()
    }

    /// The duration that this holder asks for. Answers of the earlier process rely on the duration that it wrote, so
    /// that is not lowered while they are valid.
    pub(super) fn duration_to_write(&self, now: Reading, object: &LeaseObject) -> Duration {
        let is_relied_on = now.boot < self.inherited_answers_until && !Protection::NO_INHERITED_DURATION.is_off();
        object.spec.duration.filter(|_| is_relied_on).unwrap_or_default().max(self.lease_ttl())
    }

    /// Whether the object still shows the claim of that process. The holder may be a later process that has resumed the
    /// term: this one, if the answer to its write is late or lost, or one that died before it saved its state.
    fn names(&self, memory: &Memory) -> bool {
        let Held::LeaseObject { uid, holder, acquired } = &memory.held else { return false };
        self.observed.object().is_some_and(|object| {
            let is_ours = object.spec.holder.as_ref().is_some_and(|named| named.identity() == holder.identity());
            object.uid == *uid && is_ours && object.spec.acquired == Some(*acquired)
        })
    }

    /// Whether this process may still resume the term of an earlier one.
    pub(super) const fn is_resuming(&self) -> bool {
        matches!(self.inheritance, Inheritance::Resume(_))
    }

    /// The write that replaces or removes an earlier process as the holder, and when it is due.
    pub(super) fn inherited_write(&self) -> Option<(Purpose, Instant)> {
        match &self.inheritance {
            Inheritance::Nothing => None,
            Inheritance::Resume(_) => Some((Purpose::Resume, self.observed.since())),
            Inheritance::Release { not_before, .. } => Some((Purpose::Release, *not_before)),
        }
    }

    pub(super) fn write_resume(&mut self, now: Reading, object: &LeaseObject) {
        let Inheritance::Resume(Memory { term, validity, .. }) = self.inheritance else { return };
        self.out.report(Notice::Resuming { term });
        self.link.notify(LockUpdate::Resuming { validity });
        let timestamp = self.next_timestamp(now);
        let spec = LeaseSpec {
            holder: Some(self.me.clone()),
            duration: Some(self.duration_to_write(now, object)),
            renewed: Some(timestamp),
            ..object.spec.clone()
        };
        let noted = NotedTerm { holder: self.me.clone(), epoch: term.epoch, token: term.token };
        let note = LeaseNote { term: Some(noted), ..object.note.clone() };
        self.write(now, Purpose::Resume, LeaseWrite { uid: object.uid.clone(), version: object.version, spec, note });
    }

    /// This process now holds the lock, and the term continues.
    pub(super) fn on_resumed(&mut self, now: Reading, sent: Reading, object: &LeaseObject) {
        let Inheritance::Resume(Memory { term, .. }) = self.inheritance else { return };
        self.inheritance = Inheritance::Nothing;
        self.won = Some(WonClaim { token: term.token, acquired: object.spec.acquired });
        self.note_renewal(sent);
        let right = self.right.filter(|right| !right.end().passed(now));
        if let Some(right) = right.filter(|_| self.link.is_starting() && self.link.directive.task != LockTask::Watch) {
            self.link.win(term, right, Reason::Inherited);
        }
    }

    /// The state to save, so that the next process of this candidate can resume the term.
    pub(in crate::election) fn memory(&self) -> Option<Memory> {
        let term = match (self.link.status, self.link.directive.task) {
            // Until this process leads, the state that the earlier process saved is still right.
            (LockStatus::Unknown, task) if !task.is_standing_down() => return self.inheritance.memory().cloned(),
            (LockStatus::Unknown | LockStatus::NoTerm, _) | (LockStatus::Holding(_), LockTask::Release { .. }) => {
                return None;
            }
            (LockStatus::Holding(term), _) => term,
        };
        let (object, renewed) = self.observed.object().filter(|_| self.is_held()).zip(self.renewed)?;
        let held =
            Held::LeaseObject { uid: object.uid.clone(), holder: self.me.clone(), acquired: object.spec.acquired? };
        let (ttl, validity) = (self.lease_ttl(), self.settings.timings.answer_validity());
        Some(Memory { held, ttl, term, sent: renewed.boot, validity })
    }
}
