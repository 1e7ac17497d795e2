//! Whether this sidecar's pod is ready, and whether it is being deleted. No IO, no clock.

use std::time::Duration;

use bellwether_election::{PodCondition, SILENT_KUBELET_TIMEOUT};
use bellwether_kubernetes_pod::{KubernetesReport, PodLife, PodUpdate};
use bellwether_types::time::Instant;
use tracing::{info, warn};

use super::AppHealthReport;

/// What was reported about the pod.
pub(super) struct ConditionTracker {
    /// Without it, only the metric and the diagnosis show the condition.
    prefers_ready: bool,
    /// The id of the first pod that was seen. A later pod with the same name is another one.
    uid: Option<String>,
    condition: PodCondition,
    life: PodLife,
    /// The grace period of the deletion, and when that was first seen. The pod's own deadline is from another clock.
    deletion: Option<(Duration, Instant)>,
}

impl ConditionTracker {
    pub(super) fn new(prefers_ready: bool) -> Self {
        Self { prefers_ready, uid: None, condition: PodCondition::Unknown, life: PodLife::default(), deletion: None }
    }

    /// The reports that follow from this update: only what has changed.
    pub(super) fn take(&mut self, update: &PodUpdate, now: Instant) -> Vec<AppHealthReport> {
        let mut reports = Vec::new();
        let (condition, grace_period) = match update {
            PodUpdate::Pod(pod) if *self.uid.get_or_insert_with(|| pod.uid.clone()) == pod.uid => {
                if std::mem::replace(&mut self.life, pod.life) != pod.life {
                    reports.push(AppHealthReport::ApiServer(KubernetesReport::Life(pod.life)));
                }
                (pod.condition, pod.life.grace_period)
            }
            PodUpdate::Pod(_) | PodUpdate::Missing if self.uid.is_some() => {
                (PodCondition::NotReady, Some(Duration::ZERO))
            }
            PodUpdate::Unreadable => (outdated(self.condition), None),
            PodUpdate::Pod(_) | PodUpdate::Missing | PodUpdate::ApiServer(_) => return Vec::new(),
        };
        if let Some(grace_period) = grace_period.filter(|new| self.deletion.is_none_or(|(known, _)| *new < known)) {
            let since = self.deletion.map_or(now, |(_, since)| since);
            self.deletion = Some((grace_period, since));
            reports.push(AppHealthReport::PodDeleted(since.after(grace_period)));
        }
        self.with_condition(reports, condition)
    }

    /// The reports for a sidecar that joins the election although it has never read its pod.
    pub(super) fn never_read(&mut self) -> Vec<AppHealthReport> {
        self.with_condition(Vec::new(), PodCondition::NeverRead)
    }

    fn with_condition(&mut self, mut reports: Vec<AppHealthReport>, condition: PodCondition) -> Vec<AppHealthReport> {
        if std::mem::replace(&mut self.condition, condition) != condition {
            self.log_condition();
            let is_known = !matches!(condition, PodCondition::Unknown | PodCondition::NeverRead);
            let is_ready = is_known.then_some(condition == PodCondition::Ready);
            reports.push(AppHealthReport::ApiServer(KubernetesReport::PodReady(is_ready)));
            reports.push(AppHealthReport::PodCondition(condition));
        }
        reports.retain(|report| self.prefers_ready || matches!(report, AppHealthReport::ApiServer(_)));
        reports
    }

    fn log_condition(&self) {
        match self.condition {
            PodCondition::Unknown | PodCondition::WasNotReady | PodCondition::NeverRead => {}
            PodCondition::Ready => info!("the pod is ready"),
            PodCondition::NotReady => info!("the pod is not ready"),
            PodCondition::KubeletSilent if self.prefers_ready => warn!(
                "{KUBELET_SILENT}; after {} s a leader hands over to a ready pod, if there is one",
                SILENT_KUBELET_TIMEOUT.as_secs()
            ),
            PodCondition::KubeletSilent => warn!("{KUBELET_SILENT}"),
        }
    }
}

const KUBELET_SILENT: &str = "the pod is not ready although its containers are, so Services leave it out: check the \
                              kubelet of its node";

/// The condition while the pod cannot be read. An outage of the API server must end no term. So no leader hands over
/// because of an old state, neither its own nor a standby's. And a pod that was not ready does not move ahead.
const fn outdated(condition: PodCondition) -> PodCondition {
    match condition {
        PodCondition::Unknown | PodCondition::Ready => PodCondition::Unknown,
        PodCondition::NotReady | PodCondition::KubeletSilent | PodCondition::WasNotReady => PodCondition::WasNotReady,
        PodCondition::NeverRead => PodCondition::NeverRead,
    }
}

#[cfg(test)]
mod tests {
    use bellwether_kubernetes_pod::{PodState, pod_for_tests};
    use serde_json::Value;

    use super::*;
    use PodCondition::{KubeletSilent, NotReady, Ready, Unknown, WasNotReady};

    const fn at(second: u64) -> Instant {
        Instant::from_nanos(second * 1_000_000_000)
    }

    fn pod(condition: PodCondition, grace_seconds: Option<u64>) -> PodUpdate {
        let grace_period = grace_seconds.map(Duration::from_secs);
        PodUpdate::Pod(PodState {
            life: PodLife { grace_period, is_of_job: false },
            condition,
            ..pod_for_tests(&["app"], &Value::Null)
        })
    }

    /// The reports for the candidate, if one update arrives each second.
    fn reports(prefers_ready: bool, updates: &[PodUpdate]) -> Vec<AppHealthReport> {
        let mut tracker = ConditionTracker::new(prefers_ready);
        let reports = (0..).zip(updates).flat_map(|(second, update)| tracker.take(update, at(second)));
        reports.filter(|report| !matches!(report, AppHealthReport::ApiServer(_))).collect()
    }

    #[test]
    fn an_unreadable_pod_is_neither_ready_nor_has_a_silent_kubelet() {
        let updates = [pod(Ready, None), PodUpdate::Unreadable, pod(KubeletSilent, None), PodUpdate::Unreadable];
        assert_eq!(
            reports(true, &updates),
            [Ready, Unknown, KubeletSilent, WasNotReady].map(AppHealthReport::PodCondition)
        );
        assert_eq!(reports(false, &updates), []);
    }

    #[test]
    fn the_deadline_of_a_deletion_counts_from_its_first_news() {
        let updates = [pod(NotReady, None), pod(NotReady, Some(30)), pod(NotReady, Some(30)), pod(NotReady, Some(5))];
        assert_eq!(reports(true, &updates)[1..], [at(31), at(6)].map(AppHealthReport::PodDeleted));
    }

    #[test]
    fn a_pod_that_is_gone_or_replaced_is_beyond_its_deadline() {
        let another = PodUpdate::Pod(PodState { uid: "other".into(), ..pod_for_tests(&["app"], &Value::Null) });
        for end in [PodUpdate::Missing, another] {
            assert_eq!(reports(true, &[pod(NotReady, None), end])[1..], [AppHealthReport::PodDeleted(at(1))]);
        }
        assert_eq!(reports(true, &[PodUpdate::Missing]), [], "--pod-name may be wrong");
    }
}
