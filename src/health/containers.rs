//! Judges the application by the state of its pod. No IO, no clock.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_kubernetes_pod::{Container, ContainerState, PodState};
use bellwether_types::time::Instant;

use super::config::PodHealthConfig;

/// How long a container must run after a restart before it counts as healthy. It also looks healthy between two
/// crashes, but a container that fails at its start mostly fails sooner than this.
pub(super) const STABLE_AFTER: Duration = Duration::from_secs(10);

/// The reasons for which a container waits before it runs for the first time.
const STARTING_REASONS: [&str; 3] = ["", "ContainerCreating", "PodInitializing"];

/// What the pod shows of the application's health.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PodJudgement {
    /// It may act as leader.
    Healthy,
    /// It is not known yet, for this cause. The judgement before this one still holds.
    Undecided(String),
    /// It is about to start, or starts.
    NotStarted(String),
    /// It cannot do its work.
    Unhealthy(String),
}

/// What the application's health depends on.
#[derive(Clone, Debug, Default)]
pub(super) struct HealthRules {
    /// The sidecar's own container. It does not belong to the application.
    pub(super) own: Option<String>,
    /// Containers must also be ready.
    pub(super) ready: bool,
    /// The containers that count; `None`: all.
    named: Option<Vec<String>>,
}

impl HealthRules {
    pub(super) fn of(config: &PodHealthConfig) -> Self {
        let PodHealthConfig { pod, options, runs_command, .. } = config;
        let mut named = options.containers.clone();
        // The command's container is a valid name, but needs no check: it runs as long as this process does.
        if *runs_command && let Some(names) = &mut named {
            names.retain(|name| Some(name) != pod.container.as_ref());
        }
        Self { own: pod.container.clone(), ready: options.needs_ready, named }
    }

    /// Makes all containers count if a name is wrong, and returns a sentence about that. A typo must neither hide a crash
    /// of the application, nor leave healthy pods without a leader.
    pub(super) fn drop_wrong_names(&mut self, pod: &PodState) -> Option<String> {
        let present: Vec<_> = pod.containers.iter().filter(|it| !self.is_own(it)).map(|it| it.name.as_str()).collect();
        let wrong = self.named.as_ref()?.iter().find(|name| !present.contains(&name.as_str()))?;
        let sentence = format!(
            "--app-health names the container {wrong}, which is not one of the application's in spec.containers ({}), so \
             all of those count; correct pod?containers= (appHealth.containers in the charts)",
            present.join(", ")
        );
        self.named = None;
        Some(sentence)
    }

    fn is_own(&self, container: &Container) -> bool {
        self.own.as_ref() == Some(&container.name)
    }

    fn counts(&self, container: &Container) -> bool {
        !self.is_own(container) && self.named.as_ref().is_none_or(|names| names.contains(&container.name))
    }
}

/// The containers that run, and what was seen of their current run. There are never more than the pod has.
#[derive(Debug, Default)]
pub(super) struct ContainerRuns(BTreeMap<String, ContainerRun>);

#[derive(Clone, Copy, Debug)]
struct ContainerRun {
    /// How often the container had been restarted when this run began.
    restarts: u32,
    /// When this run was first seen. Its start time in the pod's status is from another clock.
    since: Instant,
    /// The container was seen before, but not running, or in an earlier run. So this run began just before it was first
    /// seen.
    is_new: bool,
    /// It was seen as started. For a moment after its own restart, the kubelet reports it as not started.
    started: bool,
    /// It was seen to be ready.
    ready: bool,
}

impl ContainerRuns {
    /// Updates the runs from the pod's state. `first`: the pod was not seen before.
    pub(super) fn update(&mut self, pod: &PodState, first: bool, now: Instant) {
        let mut before = std::mem::take(&mut self.0);
        for container in &pod.containers {
            let ContainerState::Running { started, ready } = container.state else { continue };
            let known = before.remove(&container.name).filter(|run| run.restarts == container.restarts);
            let fresh =
                ContainerRun { restarts: container.restarts, since: now, is_new: !first, started: false, ready: false };
            let run = known.unwrap_or(fresh);
            let run = ContainerRun { started: run.started || started, ready: run.ready || ready, ..run };
            self.0.insert(container.name.clone(), run);
        }
    }

    /// When the judgement may change although the pod does not.
    pub(super) fn due(&self, now: Instant) -> Option<Instant> {
        let proved = self.0.values().filter(|run| run.restarts > 0).map(|run| run.since.after(STABLE_AFTER));
        proved.filter(|at| *at > now).min()
    }
}

/// Judges the application by its worst container.
pub(super) fn judge(pod: &PodState, runs: &ContainerRuns, rules: &HealthRules, now: Instant) -> PodJudgement {
    let application = pod.containers.iter().filter(|container| rules.counts(container));
    let judged = application.map(|container| judge_container(container, runs, rules, now));
    let is_any_healthy = judged.clone().any(|judgement| judgement == PodJudgement::Healthy);
    // If two are equally bad, the first one counts. Then the cause does not change when the other one does.
    let mut worst =
        judged.fold(PodJudgement::Healthy, |worst, next| if next.rank() > worst.rank() { next } else { worst });
    if let PodJudgement::Unhealthy(cause) = &mut worst
        && is_any_healthy
        && rules.named.is_none()
    {
        cause.push_str(
            " (if the leader does not need this container, list those that it needs in --app-health pod?containers=NAMES, \
             or in the charts' appHealth.containers)",
        );
    }
    worst
}

fn judge_container(container: &Container, runs: &ContainerRuns, rules: &HealthRules, now: Instant) -> PodJudgement {
    let name = &container.name;
    match &container.state {
        ContainerState::Unknown => PodJudgement::NotStarted(format!("container {name}: its state is not known yet")),
        ContainerState::Waiting { reason } if STARTING_REASONS.contains(&reason.as_str()) => {
            let reason = if reason.is_empty() { "waiting" } else { reason };
            PodJudgement::NotStarted(format!("container {name}: {reason}"))
        }
        ContainerState::Waiting { reason } => PodJudgement::Unhealthy(format!("container {name}: {reason}")),
        ContainerState::Ended { exit_code: 0, .. } => PodJudgement::Healthy,
        ContainerState::Ended { exit_code, reason } => {
            let reason = if reason.is_empty() { "ended" } else { reason };
            PodJudgement::Unhealthy(format!("container {name}: {reason}, exit code {exit_code}"))
        }
        ContainerState::Running { ready, .. } => {
            let run = runs.0.get(name).expect("what runs was taken in before it is judged");
            judge_run(name, run, rules.ready, *ready, now)
        }
    }
}

fn judge_run(name: &str, run: &ContainerRun, must_be_ready: bool, is_ready: bool, now: Instant) -> PodJudgement {
    let is_stable = run.restarts == 0 || now >= run.since.after(STABLE_AFTER);
    let seconds = STABLE_AFTER.as_secs();
    match run {
        ContainerRun { started: false, .. } => {
            PodJudgement::NotStarted(format!("container {name}: its startup probe has not succeeded yet"))
        }
        ContainerRun { ready: false, .. } if must_be_ready => {
            PodJudgement::NotStarted(format!("container {name}: not ready yet"))
        }
        _ if must_be_ready && !is_ready => PodJudgement::Unhealthy(format!("container {name}: not ready")),
        _ if is_stable => PodJudgement::Healthy,
        ContainerRun { is_new: true, .. } => {
            PodJudgement::Unhealthy(format!("container {name}: restarted, and has not run for {seconds} s since"))
        }
        // It may have crashed just before it was first seen.
        ContainerRun { is_new: false, .. } => PodJudgement::Undecided(format!(
            "container {name}: restarted earlier, and not yet observed to run for {seconds} s"
        )),
    }
}

impl PodJudgement {
    const fn rank(&self) -> u8 {
        match self {
            Self::Healthy => 0,
            Self::Undecided(_) => 1,
            Self::NotStarted(_) => 2,
            Self::Unhealthy(_) => 3,
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_kubernetes_pod::pod_for_tests as pod;
    use serde_json::{Value, json};

    use super::*;

    const START: Instant = Instant::from_nanos(7);

    fn after(seconds: u64) -> Instant {
        START.after(Duration::from_secs(seconds))
    }

    fn running(name: &str, restarts: u32) -> Value {
        let state = json!({"running": {"startedAt": "2026-12-01T10:00:00Z"}});
        json!({"name": name, "ready": true, "started": true, "restartCount": restarts, "state": state})
    }

    fn waiting(name: &str, reason: &str) -> Value {
        let state = json!({"waiting": {"reason": reason, "message": "more words"}});
        json!({"name": name, "ready": false, "started": false, "restartCount": 0, "state": state})
    }

    fn ended(name: &str, exit_code: i32) -> Value {
        let reason = if exit_code == 0 { "Completed" } else { "Error" };
        let state = json!({"terminated": {"exitCode": exit_code, "reason": reason}});
        json!({"name": name, "ready": false, "started": false, "restartCount": 0, "state": state})
    }

    /// The judgement of a pod that was not seen before.
    fn at_first_sight(containers: &[&str], statuses: &[Value], rules: &HealthRules) -> PodJudgement {
        let pod = pod(containers, &json!(statuses));
        let mut runs = ContainerRuns::default();
        runs.update(&pod, true, START);
        judge(&pod, &runs, rules, START)
    }

    fn not_started(cause: &str) -> PodJudgement {
        PodJudgement::NotStarted(cause.to_owned())
    }

    fn doubted() -> PodJudgement {
        PodJudgement::Undecided("container app: restarted earlier, and not yet observed to run for 10 s".to_owned())
    }

    fn unhealthy(cause: &str) -> PodJudgement {
        PodJudgement::Unhealthy(cause.to_owned())
    }

    #[test]
    fn each_container_state_has_its_judgement() {
        for (status, judgement) in [
            (vec![running("app", 0)], PodJudgement::Healthy),
            (vec![ended("app", 0)], PodJudgement::Healthy),
            (vec![ended("app", 1)], unhealthy("container app: Error, exit code 1")),
            (vec![], not_started("container app: its state is not known yet")),
            (vec![waiting("app", "ContainerCreating")], not_started("container app: ContainerCreating")),
            (vec![waiting("app", "ImagePullBackOff")], unhealthy("container app: ImagePullBackOff")),
            (
                vec![waiting("app", "CreateContainerConfigError")],
                unhealthy("container app: CreateContainerConfigError"),
            ),
            (vec![running("app", 4)], doubted()),
        ] {
            assert_eq!(at_first_sight(&["app"], &status, &HealthRules::default()), judgement, "{status:?}");
        }
    }

    #[test]
    fn the_worst_container_counts_and_the_sidecars_own_does_not() {
        let statuses = [running("app", 0), waiting("helper", "PodInitializing"), ended("bellwether", 1)];
        let containers = ["app", "helper", "bellwether"];
        let own = |own: Option<&str>| HealthRules { own: own.map(str::to_owned), ..HealthRules::default() };
        let classic = at_first_sight(&containers, &statuses, &own(Some("bellwether")));
        assert_eq!(classic, not_started("container helper: PodInitializing"));
        let unknown = at_first_sight(&containers, &statuses, &own(None));
        assert!(matches!(unknown, PodJudgement::Unhealthy(cause) if cause.starts_with("container bellwether: Error")));
        assert_eq!(at_first_sight(&["bellwether"], &statuses[2..], &own(Some("bellwether"))), PodJudgement::Healthy);
    }

    /// The judgement after each of these statuses. Each arrives at its second.
    fn judged(rules: &HealthRules, statuses: &[(u64, Value)]) -> Vec<PodJudgement> {
        let mut runs = ContainerRuns::default();
        let judge = |(place, (second, status)): (usize, &(u64, Value))| {
            let pod = pod(&["app"], &json!([status]));
            runs.update(&pod, place == 0, after(*second));
            judge(&pod, &runs, rules, after(*second))
        };
        statuses.iter().enumerate().map(judge).collect()
    }

    #[test]
    fn after_a_restart_a_container_has_to_run_for_ten_seconds() {
        let restarted = || unhealthy("container app: restarted, and has not run for 10 s since");
        let crash = [(0, running("app", 0)), (5, running("app", 1)), (14, running("app", 1)), (15, running("app", 1))];
        assert_eq!(
            judged(&HealthRules::default(), &crash),
            [PodJudgement::Healthy, restarted(), restarted(), PodJudgement::Healthy],
            "the restart counts although the crash itself was not observed"
        );
        let seen_to_wait = [(0, waiting("app", "CrashLoopBackOff")), (5, running("app", 1))];
        assert_eq!(judged(&HealthRules::default(), &seen_to_wait)[1], restarted());
        let first_start = [(0, waiting("app", "ContainerCreating")), (5, running("app", 0))];
        assert_eq!(judged(&HealthRules::default(), &first_start)[1], PodJudgement::Healthy, "it has never crashed");
    }

    #[test]
    fn a_restarted_container_becomes_healthy_without_another_pod_change() {
        let pod = pod(&["app"], &json!([running("app", 1)]));
        let mut runs = ContainerRuns::default();
        runs.update(&pod, true, START);
        assert_eq!(runs.due(START), Some(after(10)));
        assert_eq!(judge(&pod, &runs, &HealthRules::default(), after(9)), doubted());
        assert_eq!(judge(&pod, &runs, &HealthRules::default(), after(10)), PodJudgement::Healthy);
        assert_eq!(runs.due(after(10)), None);
    }

    #[test]
    fn readiness_counts_when_it_is_asked_for() {
        let with = |ready: bool, started: bool| {
            let mut status = running("app", 0);
            (status["ready"], status["started"]) = (json!(ready), json!(started));
            status
        };
        let rules = HealthRules { ready: true, ..HealthRules::default() };
        let changes = [(0, with(false, true)), (1, with(true, true)), (2, with(false, true))];
        let not_yet = not_started("container app: not ready yet");
        assert_eq!(judged(&rules, &changes), [not_yet, PodJudgement::Healthy, unhealthy("container app: not ready")]);
        assert_eq!(judged(&HealthRules::default(), &changes), vec![PodJudgement::Healthy; 3]);
    }

    #[test]
    fn a_startup_probe_that_has_succeeded_counts_until_the_container_is_restarted() {
        let with = |started: bool, restarts: u32| {
            let mut status = running("app", restarts);
            status["started"] = json!(started);
            status
        };
        let not_yet = || not_started("container app: its startup probe has not succeeded yet");
        let changes = [(0, with(false, 0)), (1, with(true, 0)), (2, with(false, 0)), (3, with(false, 1))];
        assert_eq!(
            judged(&HealthRules::default(), &changes),
            [not_yet(), PodJudgement::Healthy, PodJudgement::Healthy, not_yet()],
            "a restarted kubelet runs the startup probe again"
        );
    }
}
