//! What the pods mean for leadership: the condition and the deletion of this candidate's pod, and pods with another lock.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};

use super::Leadership;
use crate::diagnosis::PodFault;
use crate::event::{LockCheck, PodCondition};
use crate::outbox::Outbox;
use crate::reason::Reason;

/// Whether the pod is being deleted.
/// The sidecar sees a deletion only if it manages the role label or has `--app-health pod`, and a forced deletion only
/// with the latter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Deletion {
    None,
    /// A leader goes on until the grace period ends, because its application may still finish its work.
    Begun,
    /// The containers should have ended. If this process still runs, no kubelet ends it.
    Overdue,
}

impl Leadership {
    pub(crate) fn on_pod_condition(&mut self, now: ClockReading, condition: PodCondition) {
        self.service.on_condition(now.boot, condition);
    }

    pub(crate) const fn on_pod_ready(&mut self, is_ready: Option<bool>) {
        self.is_pod_ready = is_ready;
    }

    /// A missing label comes first, because it needs a person.
    pub(crate) fn pod_fault(&self) -> Option<PodFault> {
        self.lead()?;
        self.label.fault().or((self.is_pod_ready == Some(false)).then_some(PodFault::NotReady))
    }

    /// Why this candidate, if it leads, seeks a successor whose pod is ready.
    pub(super) fn reason_to_seek_ready_pod(&self) -> Option<Reason> {
        self.service.reason_to_leave(self.ends_by.is_some())
    }

    pub(crate) fn on_pod_deleted(&mut self, deadline: Instant) {
        if !Sabotage::NoDeletionCheck.is_on() {
            self.on_pod_life(Some(deadline), false);
            self.deletion = self.deletion.max(Deletion::Begun);
        }
    }

    /// A second deletion can only shorten the time.
    pub(crate) fn on_pod_life(&mut self, ends_by: Option<Instant>, is_of_job: bool) {
        self.ends_by = self.ends_by.into_iter().chain(ends_by).min();
        if is_of_job && !Sabotage::NoJobCheck.is_on() {
            self.job_pod.get_or_insert_default();
        }
    }

    pub(crate) const fn ends_by(&self) -> Option<Instant> {
        self.ends_by
    }

    pub(crate) const fn is_of_job(&self) -> bool {
        self.job_pod.is_some()
    }

    pub(super) fn deletion_deadline(&self) -> Option<Instant> {
        self.ends_by.filter(|_| self.deletion != Deletion::Overdue)
    }

    pub(crate) fn on_lock_checked(&mut self, check: LockCheck) {
        self.lock_check = if Sabotage::NoLockCheck.is_on() { LockCheck::Passed } else { check };
    }

    pub(crate) fn is_lock_check_deferred(&self) -> bool {
        self.lock_check == LockCheck::Deferred
    }

    /// Needs no cool-down: this candidate does not claim the lock while the reason lasts.
    pub(super) fn resign_for_pods(&mut self, now: ClockReading, out: &mut Outbox) {
        if self.ends_by.is_some_and(|deadline| now.boot >= deadline) {
            self.deletion = Deletion::Overdue;
        }
        if self.deletion == Deletion::Overdue {
            self.on_resign(now, Duration::ZERO, Reason::PodDeleted, out);
        } else if let LockCheck::Failed(_) = self.lock_check {
            self.on_resign(now, Duration::ZERO, Reason::OtherLock, out);
        }
    }
}
