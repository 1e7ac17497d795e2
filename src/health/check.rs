//! Asks once whether the application is healthy, for `bellwether check`.

use bellwether_election::PodCondition;
use bellwether_kubernetes_pod::{KubernetesReport, PodFollower, PodUpdate};
use bellwether_process::clock;
use bellwether_store::{Findings, Topic};

use super::containers::{ContainerRuns, HealthRules, PodJudgement, judge};
use super::prober::Prober;
use super::{AppHealthConfig, PodHealthConfig};

/// Sends one probe, or reads the pod's status once.
pub async fn check_application(config: Option<&AppHealthConfig>) -> Findings {
    let mut found = Findings::default();
    let Some(config) = config else { return found };
    let result = match config {
        AppHealthConfig::Probed(probe) => {
            Prober::new(probe).probe().await.map(|()| PodCondition::Unknown).map_err(|failure| {
                let fix = if failure.is_not_running() { "start the application" } else { "repair the application" };
                format!("{failure}, so this replica does not lead; {fix}, or correct --app-health")
            })
        }
        AppHealthConfig::Pod(pod) => judge_pod(pod).await,
    };
    match result {
        Ok(PodCondition::Unknown | PodCondition::Ready | PodCondition::NeverRead) => {
            found.pass(Topic::Health, format!("{config}: the application is healthy"));
        }
        Ok(PodCondition::NotReady | PodCondition::WasNotReady | PodCondition::KubeletSilent) => found.warn(
            Topic::Health,
            format!("{config}: the containers run, but the pod is not ready; see kubectl describe pod"),
        ),
        Err(why) => found.fail(Topic::Health, format!("{config}: {why}")),
    }
    found
}

/// Returns the pod's condition if the application is healthy.
async fn judge_pod(config: &PodHealthConfig) -> Result<PodCondition, String> {
    let mut follower = PodFollower::new(&config.pod, false);
    let mut updates = follower.for_health().receiver;
    let first = async {
        loop {
            match updates.recv().await.expect("the follower has the sender") {
                PodUpdate::Pod(pod) => return Ok(pod),
                PodUpdate::ApiServer(KubernetesReport::Failed(fault)) => return Err(fault),
                PodUpdate::ApiServer(_) | PodUpdate::Missing | PodUpdate::Unreadable => {}
            }
        }
    };
    let pod = tokio::select! {
        never = follower.run() => never,
        pod = first => pod.map_err(|fault| fault.advice(config.pod.namespace.as_deref()))?,
    };
    let (mut runs, now) = (ContainerRuns::default(), clock::now().boot);
    runs.update(&pod, true, now);
    let mut rules = HealthRules::of(config);
    if let Some(wrong) = rules.drop_wrong_names(&pod) {
        return Err(wrong);
    }
    match judge(&pod, &runs, &rules, now) {
        // A container that runs is undecided only because it was restarted at some time.
        PodJudgement::Healthy | PodJudgement::Undecided(_) => Ok(pod.condition),
        PodJudgement::NotStarted(cause) | PodJudgement::Unhealthy(cause) => {
            Err(format!("{cause}, so this replica does not lead; see kubectl describe pod {}", config.pod.name))
        }
    }
}
