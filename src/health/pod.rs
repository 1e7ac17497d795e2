//! `--app-health pod`: the application is as healthy as the containers of its pod.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::AppHealth;
use bellwether_kubernetes_pod::{PodState, PodUpdate, PodUpdates};
use bellwether_process::clock;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;
use tokio::sync::{mpsc, watch};
use tracing::{debug, info, warn};

use super::clients::all_clients_have_ended;
use super::condition::ConditionTracker;
use super::containers::{ContainerRuns, HealthRules, PodJudgement, judge};
use super::{AppHealthReport, PodHealthConfig, StopReason};

/// How long the sidecar waits at its start for the API server to report the pod. After that, the application counts as
/// healthy and the pod as not ready, so that somebody leads in an outage of the API server. Until then, this candidate does
/// not lead. In a cluster the first report takes less than a tenth of this time.
const FIRST_REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest sleep before the next look. Timers do not count the time in which the machine sleeps, so a judgement can
/// be late by this much.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Reports the health until this process is told to stop. The kubelet reports the end of a container too late to wait
/// for it. But it ends containers in a certain order, and this may show that all others have ended.
pub(super) async fn check_health(
    config: PodHealthConfig,
    mut updates: PodUpdates,
    mut stopping: watch::Receiver<Option<StopReason>>,
    reports: mpsc::Sender<AppHealthReport>,
) {
    let mut tracker = PodHealthTracker::new(&config, clock::now().boot);
    let conditions = ConditionTracker::new(config.options.prefers_ready);
    let why = tokio::select! {
        driver_gone = judge_updates(&mut tracker, conditions, &mut updates.receiver, &reports) => return driver_gone,
        told = stopping.wait_for(Option::is_some) => match told {
            Ok(why) => *why,
            Err(_) => return,
        },
    };
    // The follower must not wait for a reader that has stopped.
    updates.receiver.close();
    if why == Some(StopReason::Signal)
        && config.local_api_is_loopback_only
        && let Some(pod) = updates.read_now().await
        && tracker.uid.as_ref() == Some(&pod.uid)
        && all_clients_have_ended(&pod, config.pod.container.as_deref(), clock::now().wall)
    {
        info!("the application's containers have ended");
        reports.send(AppHealthReport::NobodyAsks).await.ok();
    }
    // The driver would take the end of this task for a bug.
    std::future::pending::<()>().await;
}

/// Judges for ever, or until the driver is gone.
async fn judge_updates(
    tracker: &mut PodHealthTracker,
    mut conditions: ConditionTracker,
    updates: &mut mpsc::Receiver<PodUpdate>,
    reports: &mpsc::Sender<AppHealthReport>,
) {
    // The pod's condition comes before its health, so that the candidate registers with it.
    let mut first = Vec::new();
    loop {
        let now = clock::now().boot;
        if tracker.uid.is_none() && now >= tracker.first_report_deadline {
            first.extend(conditions.never_read());
        }
        for report in std::mem::take(&mut first).into_iter().chain(tracker.new_reports(now)) {
            if reports.send(report).await.is_err() {
                return;
            }
        }
        let due = tracker.due(now).map(|due| due.since(now).min(CHECK_INTERVAL_MAX));
        tokio::select! {
            Some(update) = updates.recv() => {
                first = conditions.take(&update, clock::now().boot);
                match update {
                    PodUpdate::Pod(pod) => {
                        if let Some(wrong) = tracker.rules.drop_wrong_names(&pod) {
                            warn!("{wrong}");
                            first.push(AppHealthReport::Warning(wrong));
                        }
                        tracker.update_pod(pod, clock::now().boot);
                    }
                    PodUpdate::ApiServer(report) => first.push(AppHealthReport::ApiServer(report)),
                    PodUpdate::Missing | PodUpdate::Unreadable => {}
                }
            }
            () = sleep_if(due) => {}
        }
    }
}

async fn sleep_if(due: Option<Duration>) {
    match due {
        Some(due) => tokio::time::sleep(due).await,
        None => std::future::pending().await,
    }
}

/// What is known of the application's health, and what was reported of it.
struct PodHealthTracker {
    rules: HealthRules,
    runs: ContainerRuns,
    /// The pod as it was last seen before its deletion; `None`: not seen yet.
    pod: Option<PodState>,
    /// The id of this sidecar's pod, which is the first one that was seen. A later pod with the same name is another
    /// one.
    uid: Option<String>,
    first_report_deadline: Instant,
    reported: Option<AppHealth>,
    cause: Option<Arc<str>>,
}

impl PodHealthTracker {
    fn new(config: &PodHealthConfig, now: Instant) -> Self {
        Self {
            rules: HealthRules::of(config),
            runs: ContainerRuns::default(),
            pod: None,
            uid: None,
            first_report_deadline: now.after(FIRST_REPORT_TIMEOUT),
            reported: None,
            cause: None,
        }
    }

    /// Takes the current state of the pod. While the pod is being deleted, its containers end one after another, as
    /// they should. So this does not make the application unhealthy, and a leader's application may still be finishing
    /// its work.
    fn update_pod(&mut self, pod: PodState, now: Instant) {
        if self.uid.is_none() {
            self.uid = Some(pod.uid.clone());
            self.check_own_name(&pod);
        }
        if self.uid.as_ref() == Some(&pod.uid) && pod.ends_by.is_none() {
            self.runs.update(&pod, self.pod.is_none(), now);
            self.pod = Some(pod);
        }
    }

    fn check_own_name(&self, pod: &PodState) {
        if let Some(own) = &self.rules.own
            && !pod.containers.iter().any(|it| it.name == *own)
            && !pod.init_containers.iter().any(|it| it.name == *own)
        {
            warn!(
                "--container-name {own}: this pod has no such container, so all of its containers count as the application's"
            );
        }
    }

    /// The reports for this moment: only what has changed.
    fn new_reports(&mut self, now: Instant) -> Vec<AppHealthReport> {
        let judgement = match &self.pod {
            _ if Sabotage::NoHealthGate.is_on() => PodJudgement::Healthy,
            Some(pod) => judge(pod, &self.runs, &self.rules, now),
            None if self.uid.is_some() => PodJudgement::Undecided("the pod is being deleted".to_owned()),
            None if now < self.first_report_deadline => {
                PodJudgement::Undecided("the API server has not reported the pod's status yet".to_owned())
            }
            None => PodJudgement::Healthy,
        };
        let (health, cause) = match judgement {
            PodJudgement::Undecided(cause) if self.reported.is_none() => (None, Some(cause)),
            PodJudgement::Undecided(_) => return Vec::new(),
            PodJudgement::Healthy => (Some(AppHealth::Healthy), None),
            PodJudgement::NotStarted(cause) if matches!(self.reported, None | Some(AppHealth::NotStarted)) => {
                (Some(AppHealth::NotStarted), Some(cause))
            }
            PodJudgement::NotStarted(cause) | PodJudgement::Unhealthy(cause) => {
                (Some(AppHealth::Unhealthy), Some(cause))
            }
        };
        let mut reports = Vec::new();
        if self.cause.as_deref() != cause.as_deref() {
            self.cause = cause.map(Arc::from);
            reports.push(AppHealthReport::Cause(self.cause.clone()));
        }
        if let Some(health) = health.filter(|health| self.reported != Some(*health)) {
            self.reported = Some(health);
            reports.push(AppHealthReport::Health(health));
            self.log(health);
        } else if let (Some(cause), false) = (&self.cause, reports.is_empty()) {
            debug!("the application is still not healthy: {cause}");
        }
        reports
    }

    fn log(&self, health: AppHealth) {
        let cause = self.cause.as_deref().unwrap_or_default();
        match health {
            AppHealth::Healthy if self.uid.is_none() => warn!(
                "the API server has not reported the pod's status for {} s; until it does, the application counts as \
                 healthy, and the pod as not ready",
                FIRST_REPORT_TIMEOUT.as_secs()
            ),
            AppHealth::Healthy => info!("the application is healthy"),
            AppHealth::NotStarted => info!("the application has not started yet: {cause}"),
            AppHealth::Unhealthy => warn!("the application is unhealthy: {cause}"),
        }
    }

    /// When the judgement may change although the pod does not.
    fn due(&self, now: Instant) -> Option<Instant> {
        match &self.pod {
            Some(_) => self.runs.due(now),
            None => Some(self.first_report_deadline).filter(|ends| self.uid.is_none() && *ends > now),
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_kubernetes_client::ApiServerAccess;
    use bellwether_kubernetes_pod::{OwnPod, pod_for_tests};
    use bellwether_types::time::WallTime;
    use serde_json::{Value, json};

    use super::*;
    use crate::health::PodOptions;
    use AppHealth::{Healthy, NotStarted, Unhealthy};

    const START: Instant = Instant::from_nanos(7);

    fn after(seconds: u64) -> Instant {
        START.after(Duration::from_secs(seconds))
    }

    fn tracker() -> PodHealthTracker {
        let pod =
            OwnPod { api_server: ApiServerAccess::InCluster, name: "web-0".into(), namespace: None, container: None };
        PodHealthTracker::new(
            &PodHealthConfig {
                pod,
                options: PodOptions::default(),
                local_api_is_loopback_only: true,
                runs_command: false,
            },
            START,
        )
    }

    fn pod(state: &Value, restarts: u32) -> PodState {
        pod_for_tests(&["app"], &json!([{"name": "app", "state": state, "restartCount": restarts}]))
    }

    fn running(restarts: u32) -> PodState {
        pod(&json!({"running": {}}), restarts)
    }

    fn waiting(reason: &str) -> PodState {
        pod(&json!({"waiting": {"reason": reason}}), 0)
    }

    /// The health that is reported at this second, if any.
    fn reported(tracker: &mut PodHealthTracker, second: u64) -> Vec<AppHealth> {
        let reports = tracker.new_reports(after(second)).into_iter();
        reports.filter_map(|it| if let AppHealthReport::Health(health) = it { Some(health) } else { None }).collect()
    }

    fn reported_after(tracker: &mut PodHealthTracker, second: u64, pod: PodState) -> Vec<AppHealth> {
        tracker.update_pod(pod, after(second));
        reported(tracker, second)
    }

    #[test]
    fn each_change_is_reported_once_with_its_cause() {
        let mut it = tracker();
        it.update_pod(waiting("CreateContainerConfigError"), START);
        let cause = Arc::from("container app: CreateContainerConfigError");
        assert_eq!(it.new_reports(START), [AppHealthReport::Cause(Some(cause)), AppHealthReport::Health(Unhealthy)]);
        assert_eq!(it.new_reports(after(1)), []);
        it.update_pod(running(0), after(2));
        assert_eq!(it.new_reports(after(2)), [AppHealthReport::Cause(None), AppHealthReport::Health(Healthy)]);
    }

    #[test]
    fn a_waiting_container_is_unhealthy_only_after_it_was_healthy() {
        let mut it = tracker();
        assert_eq!(reported_after(&mut it, 0, waiting("ContainerCreating")), [NotStarted]);
        assert_eq!(reported_after(&mut it, 1, running(0)), [Healthy]);
        assert_eq!(reported_after(&mut it, 2, waiting("PodInitializing")), [Unhealthy]);
    }

    #[test]
    fn after_ten_seconds_of_silence_the_application_counts_as_healthy_until_the_api_server_answers() {
        let mut it = tracker();
        assert_eq!((reported(&mut it, 9), it.due(after(9))), (vec![], Some(after(10))));
        assert_eq!((reported(&mut it, 10), it.due(after(10))), (vec![Healthy], None));
        assert_eq!(reported_after(&mut it, 60, waiting("ImagePullBackOff")), [Unhealthy]);
        assert_eq!(reported(&mut it, 600), [], "the last known state is valid until a new one arrives");
    }

    #[test]
    fn an_old_restart_keeps_the_health_but_delays_the_first_report() {
        let mut it = tracker();
        assert_eq!(reported(&mut it, 10), [Healthy]);
        assert_eq!(reported_after(&mut it, 60, running(4)), []);
        let mut newcomer = tracker();
        assert_eq!(reported_after(&mut newcomer, 0, running(4)), []);
        assert_eq!(newcomer.due(START), Some(after(10)));
        assert_eq!(reported(&mut newcomer, 10), [Healthy]);
    }

    #[test]
    fn a_pod_that_is_being_deleted_does_not_become_unhealthy() {
        let deleted = |pod: PodState| PodState { ends_by: Some(WallTime::from_unix_nanos(0)), ..pod };
        let mut it = tracker();
        assert_eq!(reported_after(&mut it, 0, running(0)), [Healthy]);
        assert_eq!(reported_after(&mut it, 1, deleted(pod(&json!({"terminated": {"exitCode": 143}}), 0))), []);
        let mut newcomer = tracker();
        assert_eq!(reported_after(&mut newcomer, 0, deleted(running(0))), []);
        assert_eq!(
            reported(&mut newcomer, 60),
            [],
            "a candidate in a pod that is being deleted must not become leader"
        );
    }

    #[test]
    fn another_pod_of_the_same_name_is_not_this_one() {
        let mut it = tracker();
        assert_eq!(reported_after(&mut it, 0, running(0)), [Healthy]);
        let another = PodState { uid: "other".into(), ..waiting("ImagePullBackOff") };
        assert_eq!(reported_after(&mut it, 1, another), []);
    }
}
