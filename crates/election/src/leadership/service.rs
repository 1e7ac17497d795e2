//! Whether this candidate's pod can serve, and when a leader whose pod cannot hands over to a ready one.
//!
//! An application may be unready while it recovers as leader, and would then pass the lock on for ever. So a failed
//! readiness probe ends only a term in which the pod has served.

use std::cmp::Reverse;
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::worker::CALM;
use crate::event::PodCondition;
use crate::readiness::Readiness;
use crate::reason::Reason;
use crate::succession::{SUCCESSOR_CHECK_TIMEOUT, Standby};

/// How long a leader stays although its kubelet is silent. If a control plane loses all its kubelets, it marks their
/// pods one after another. After this time the standbys have said that they are not ready either.
pub const SILENT_KUBELET_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a leader that is not ready, or has never read its pod, stays beside a ready standby. A fault of something that
/// all replicas need reaches their pods at different times, and so does its end. Probes run every 10 s by default.
pub const UNREADY_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a pod must have been ready in a term to count as having served. A standby is still ready when it begins to lead
/// and to recover, and by default its probe needs half a minute to report the change.
pub const SERVED_TIME_MIN: Duration = Duration::from_mins(1);
/// The wait of an unready leader grows to at most four minutes, which is less than [`CALM`].
const DOUBLINGS_MAX: u32 = 4;

/// The pod's condition, and the search for a ready successor.
#[derive(Clone, Debug)]
pub(super) struct Service {
    condition: PodCondition,
    /// When the pod got this condition.
    since: Instant,
    /// When this candidate last began a term.
    term_began: Instant,
    /// For how long the pod was ready between `term_began` and `since`.
    served: Duration,
    /// The ready standbys, each with the time since which it has been ready while the pod had this condition.
    ready: Vec<(Standby, Instant)>,
    /// No handover begins before this instant.
    paused_until: Instant,
    /// How many handovers in a row it has made as an unready leader. The load of a leader may be too much for every replica.
    doublings: u32,
    /// When the current term began, if it is another candidate's.
    other_leads_since: Option<Instant>,
}

impl Service {
    pub(super) const fn new() -> Self {
        const START: Instant = Instant::from_nanos(0);
        Self {
            condition: PodCondition::Unknown,
            since: START,
            term_began: START,
            served: Duration::ZERO,
            ready: Vec::new(),
            paused_until: START,
            doublings: 0,
            other_leads_since: None,
        }
    }

    pub(super) const fn readiness(&self) -> Readiness {
        match self.condition {
            PodCondition::Unknown => Readiness::Unknown,
            PodCondition::Ready => Readiness::Ready,
            PodCondition::NotReady
            | PodCondition::WasNotReady
            | PodCondition::KubeletSilent
            | PodCondition::NeverRead => Readiness::NotReady,
        }
    }

    pub(super) fn on_condition(&mut self, now: Instant, condition: PodCondition) {
        if condition == self.condition {
            return;
        }
        if self.condition == PodCondition::Ready {
            self.served += now.since(self.since.max(self.term_began));
        }
        (self.condition, self.since) = (condition, now);
        self.ready.clear();
    }

    pub(super) const fn on_term_began(&mut self, now: Instant) {
        (self.term_began, self.served) = (now, Duration::ZERO);
    }

    pub(super) fn on_new_leader(&mut self, now: Instant, is_own_term: bool) {
        let last = std::mem::replace(&mut self.other_leads_since, (!is_own_term).then_some(now));
        if last.is_some_and(|since| now.since(since) >= CALM) {
            self.doublings = 0;
        }
    }

    /// Why a leader with this pod seeks a ready successor, if it does.
    pub(super) fn reason_to_leave(&self, is_pod_deleted: bool) -> Option<Reason> {
        match self.condition {
            PodCondition::Unknown | PodCondition::Ready | PodCondition::WasNotReady => None,
            PodCondition::KubeletSilent => (!Sabotage::NoKubeletCheck.is_on()).then_some(Reason::KubeletSilent),
            PodCondition::NotReady | PodCondition::NeverRead if Sabotage::NoUnreadyHandover.is_on() => None,
            PodCondition::NeverRead => Some(Reason::PodUnread),
            // An application that finishes its work in a deleted pod is often not ready any more.
            PodCondition::NotReady => {
                let has_served = self.served >= SERVED_TIME_MIN || Sabotage::NoServedTime.is_on();
                (has_served && !is_pod_deleted).then_some(Reason::PodNotReady)
            }
        }
    }

    pub(super) fn on_standbys<'a>(&mut self, now: Instant, standbys: impl Iterator<Item = &'a Standby>) {
        let is_ready =
            |standby: &&Standby| standby.readiness == Readiness::Ready || Sabotage::HandoverToUnready.is_on();
        let with_time = |standby: &Standby| {
            let is_same =
                |known: &Standby| known.identity == standby.identity && known.registration == standby.registration;
            (standby.clone(), self.ready.iter().find(|(known, _)| is_same(known)).map_or(now, |(_, since)| *since))
        };
        self.ready = standbys.filter(is_ready).map(with_time).collect();
    }

    /// The ready standbys, each with the instant from which the leader may hand over to it.
    fn handovers(&self) -> impl Iterator<Item = (&Standby, Instant)> {
        self.ready.iter().map(|(standby, ready_since)| {
            let due_at = if self.condition == PodCondition::KubeletSilent {
                self.since.after(SILENT_KUBELET_TIMEOUT)
            } else {
                ready_since.after(UNREADY_TIMEOUT * (1 << self.doublings_in_force()))
            };
            (standby, due_at.max(self.paused_until))
        })
    }

    /// After a term that has served for long, a handover is not one of a row.
    fn doublings_in_force(&self) -> u32 {
        if self.served >= CALM { 0 } else { self.doublings }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.handovers().map(|(_, at)| at).min()
    }

    /// The standby to hand over to now.
    pub(super) fn successor(&self, now: Instant) -> Option<&Identity> {
        let due = self.handovers().filter(|(_, at)| now >= *at).map(|(standby, _)| standby);
        due.min_by_key(|standby| Reverse(standby.priority)).map(|standby| &standby.identity)
    }

    pub(super) fn is_due(&self, now: Instant, to: &Identity) -> bool {
        self.handovers().any(|(standby, at)| standby.identity == *to && now >= at)
    }

    /// The wait for this standby begins again. In the pause, the lock drops a standby that has died from its list.
    pub(super) fn on_refused(&mut self, now: Instant, to: &Identity) {
        self.paused_until = now.after(SUCCESSOR_CHECK_TIMEOUT);
        if let Some((_, ready_since)) = self.ready.iter_mut().find(|(standby, _)| standby.identity == *to) {
            *ready_since = now;
        }
    }

    pub(super) fn on_handover(&mut self) {
        if self.condition == PodCondition::NotReady {
            self.doublings = DOUBLINGS_MAX.min(self.doublings_in_force() + 1);
        }
    }
}
