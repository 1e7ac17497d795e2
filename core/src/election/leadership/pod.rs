//! What the pods mean for leadership: the condition and the deletion of this candidate's pod, and pods with another lock.
//!
//! A failed readiness probe ends no term. Otherwise an application that is not ready while it recovers as leader would
//! pass the lock on for ever.

use std::cmp::Reverse;
use std::time::Duration;

use super::Leadership;
use crate::election::event::{LockCheck, PodCondition};
use crate::election::outbox::Outbox;
use crate::election::readiness::Readiness;
use crate::election::reason::Reason;
use crate::election::succession::{SUCCESSOR_CHECK_TIMEOUT, Standby};
use crate::ids::Identity;
use crate::protections::Sabotage;
use crate::time::{ClockReading, Instant};

/// How long a leader stays although its kubelet is silent. If a control plane loses all its kubelets, it marks their
/// pods one after another. After this time the standbys have said that they are not ready either.
pub const SILENT_KUBELET_TIMEOUT: Duration = Duration::from_secs(15);

/// Whether the pod can serve.
#[derive(Clone, Debug)]
pub(super) enum Service {
    /// The kubelet reports, or nothing else is known.
    Reported(Readiness),
    /// The kubelet is silent. From `hand_over_at` on, a leader hands over to `successor`, which says that it is ready.
    KubeletSilent { hand_over_at: Instant, successor: Option<Identity> },
}

impl Service {
    pub(super) const fn readiness(&self) -> Readiness {
        match self {
            Self::Reported(readiness) => *readiness,
            Self::KubeletSilent { .. } => Readiness::NotReady,
        }
    }

    pub(super) fn on_standbys(&mut self, standbys: &[Standby]) {
        let Self::KubeletSilent { successor, .. } = self else { return };
        let is_ready =
            |standby: &&Standby| standby.readiness == Readiness::Ready || Sabotage::HandoverToUnready.is_on();
        let best = standbys.iter().filter(is_ready).min_by_key(|standby| Reverse(standby.priority));
        *successor = best.map(|standby| standby.identity.clone());
    }

    /// The standby to hand over to, and when.
    pub(super) const fn handover(&self) -> Option<(&Identity, Instant)> {
        match self {
            Self::KubeletSilent { hand_over_at, successor: Some(successor) } => Some((successor, *hand_over_at)),
            Self::KubeletSilent { successor: None, .. } | Self::Reported(_) => None,
        }
    }

    /// A handover was refused. In the pause, the lock drops a standby that has died from its list.
    pub(super) fn pause_handover(&mut self, now: Instant) {
        if let Self::KubeletSilent { hand_over_at, .. } = self {
            *hand_over_at = now.after(SUCCESSOR_CHECK_TIMEOUT).max(*hand_over_at);
        }
    }
}

/// Whether the pod is being deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Deletion {
    None,
    /// A leader goes on until the grace period ends, because its application may still finish its work.
    Begun,
    /// The containers should have ended. If this process still runs, no kubelet ends it.
    Overdue,
}

impl Leadership {
    pub(in crate::election) fn on_pod_condition(&mut self, now: ClockReading, condition: PodCondition) {
        self.service = match (condition, &self.service) {
            (PodCondition::Unknown, _) => Service::Reported(Readiness::Unknown),
            (PodCondition::Ready, _) => Service::Reported(Readiness::Ready),
            (PodCondition::NotReady, _) => Service::Reported(Readiness::NotReady),
            (PodCondition::KubeletSilent, _) if Sabotage::NoKubeletCheck.is_on() => {
                Service::Reported(Readiness::NotReady)
            }
            (PodCondition::KubeletSilent, Service::KubeletSilent { .. }) => return,
            (PodCondition::KubeletSilent, Service::Reported(_)) => {
                Service::KubeletSilent { hand_over_at: now.boot.after(SILENT_KUBELET_TIMEOUT), successor: None }
            }
        };
    }

    pub(in crate::election) fn on_pod_deleted(&mut self, deadline: Instant) {
        if !Sabotage::NoDeletionCheck.is_on() {
            self.on_pod_life(Some(deadline), false);
            self.deletion = self.deletion.max(Deletion::Begun);
        }
    }

    /// A second deletion can only shorten the time.
    pub(in crate::election) fn on_pod_life(&mut self, ends_by: Option<Instant>, is_of_job: bool) {
        self.ends_by = self.ends_by.into_iter().chain(ends_by).min();
        if is_of_job && !Sabotage::NoJobCheck.is_on() {
            self.job_pod.get_or_insert_default();
        }
    }

    pub(in crate::election) const fn ends_by(&self) -> Option<Instant> {
        self.ends_by
    }

    pub(in crate::election) const fn is_of_job(&self) -> bool {
        self.job_pod.is_some()
    }

    pub(super) fn deletion_deadline(&self) -> Option<Instant> {
        self.ends_by.filter(|_| self.deletion != Deletion::Overdue)
    }

    pub(in crate::election) fn on_lock_checked(&mut self, check: LockCheck) {
        self.lock_check = if Sabotage::NoLockCheck.is_on() { LockCheck::Passed } else { check };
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
