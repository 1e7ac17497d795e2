//! What the spec and the status of a pod say about its containers. No IO.

use bellwether_election::PodCondition;
use bellwether_types::time::WallTime;
use k8s_openapi::api::core::v1::ContainerStateRunning;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::Object;
use serde::Deserialize;

use super::report::{KubernetesReport, PodLife};

/// The limit for a reason. Kubernetes' own reasons are single words and much shorter. A container runtime may send a
/// long text, which is cut.
const REASON_CHARS_MAX: usize = 64;

/// What the watch has learnt about the pod.
#[derive(Debug)]
pub enum PodUpdate {
    /// The current state of the pod.
    Pod(PodState),
    /// There is no pod of this name.
    Missing,
    /// The pod cannot be read, so its last known state may be outdated.
    Unreadable,
    /// Something about the API server that an operator should know.
    ApiServer(KubernetesReport),
}

/// What counts for the health of the application in a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodState {
    /// A new pod with the same name has another uid.
    pub uid: String,
    /// While the pod is being deleted: when its containers must have ended, by the API server's clock.
    pub ends_by: Option<WallTime>,
    /// Whether the pod is being deleted, or belongs to a Job.
    pub life: PodLife,
    /// Whether the pod is ready.
    pub condition: PodCondition,
    /// It shares its loopback interface with the node and with other pods.
    pub is_on_host_network: bool,
    /// A container was added to the running pod, as `kubectl debug` does.
    pub is_being_debugged: bool,
    /// Those of `spec.containers`, in that order.
    pub containers: Vec<Container>,
    /// Those of `spec.initContainers`.
    pub init_containers: Vec<InitContainer>,
}

/// A container that is started before the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitContainer {
    /// Its name in the pod's spec.
    pub name: String,
    /// It is a native sidecar: it runs next to the others and is ended after them.
    pub keeps_running: bool,
}

/// A container, with the last state that the kubelet reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// Its name in the pod's spec.
    pub name: String,
    /// How often it was restarted.
    pub restarts: u32,
    /// Whether it waits, runs or has ended.
    pub state: ContainerState,
}

/// The state of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContainerState {
    /// The kubelet has not reported a state yet.
    Unknown,
    /// It is about to run, or to run again.
    Waiting {
        /// The kubelet's word for the cause, such as `CrashLoopBackOff`.
        reason: String,
    },
    /// It runs.
    Running {
        /// Its startup probe has succeeded, if it has one.
        started: bool,
        /// Its readiness probe succeeds, if it has one.
        ready: bool,
    },
    /// It has ended. The kubelet has not reported yet whether it will run again.
    Ended {
        /// The exit code of its first process.
        exit_code: i32,
        /// The kubelet's word for the cause, such as `OOMKilled`.
        reason: String,
    },
}

/// The part of a pod that is read. The rest can be a hundred times as long.
pub(super) type PodObject = Object<PodSpec, PodStatus>;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PodSpec {
    pub(super) containers: Vec<ContainerSpec>,
    pub(super) init_containers: Option<Vec<ContainerSpec>>,
    ephemeral_containers: Option<Vec<ContainerSpec>>,
    host_network: Option<bool>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ContainerSpec {
    pub(super) name: String,
    pub(super) command: Option<Vec<String>>,
    pub(super) args: Option<Vec<String>>,
    restart_policy: Option<String>,
    ports: Option<Vec<PortSpec>>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PortSpec {
    container_port: u16,
    protocol: Option<String>,
}

impl ContainerSpec {
    pub(super) fn declares(&self, tcp_port: u16) -> bool {
        let is_meant =
            |it: &PortSpec| it.container_port == tcp_port && it.protocol.as_ref().is_none_or(|it| it == "TCP");
        self.ports.iter().flatten().any(is_meant)
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PodStatus {
    pub(super) conditions: Option<Vec<Condition>>,
    pub(super) container_statuses: Option<Vec<ContainerStatus>>,
    pub(super) init_container_statuses: Option<Vec<ContainerStatus>>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Condition {
    r#type: String,
    status: String,
    reason: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ContainerStatus {
    pub(super) name: String,
    #[serde(default)]
    restart_count: u32,
    #[serde(default)]
    pub(super) ready: bool,
    started: Option<bool>,
    #[serde(default)]
    state: StateObject,
}

impl ContainerStatus {
    pub(super) const fn runs(&self) -> bool {
        self.state.running.is_some()
    }
}

/// At most one of the fields is set.
#[derive(Clone, Debug, Default, Deserialize)]
struct StateObject {
    running: Option<ContainerStateRunning>,
    terminated: Option<Terminated>,
    waiting: Option<Waiting>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Terminated {
    exit_code: i32,
    #[serde(default)]
    reason: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Waiting {
    #[serde(default)]
    reason: String,
}

impl PodState {
    pub(super) fn read(pod: PodObject) -> Self {
        let PodStatus { conditions, container_statuses, .. } = pod.status.unwrap_or_default();
        let statuses = container_statuses.unwrap_or_default();
        let container = |name: String| {
            let status = statuses.iter().find(|status| status.name == name);
            let restarts = status.map_or(0, |status| status.restart_count);
            Container { name, restarts, state: status.map_or(ContainerState::Unknown, ContainerState::read) }
        };
        let init_container = |it: ContainerSpec| {
            let keeps_running = it.restart_policy.as_deref() == Some("Always");
            InitContainer { name: it.name, keeps_running }
        };
        // An i64 of nanoseconds reaches to 2262.
        let nanos = |at: Time| WallTime::from_unix_nanos(i64::try_from(at.0.as_nanosecond()).unwrap_or(i64::MAX));
        Self {
            life: PodLife::read(&pod.metadata),
            uid: pod.metadata.uid.unwrap_or_default(),
            condition: read_condition(&conditions.unwrap_or_default()),
            ends_by: pod.metadata.deletion_timestamp.map(nanos),
            is_on_host_network: pod.spec.host_network.unwrap_or_default(),
            is_being_debugged: pod.spec.ephemeral_containers.is_some_and(|it| !it.is_empty()),
            containers: pod.spec.containers.into_iter().map(|it| container(it.name)).collect(),
            init_containers: pod.spec.init_containers.unwrap_or_default().into_iter().map(init_container).collect(),
        }
    }
}

/// A kubelet sets `Ready` from `ContainersReady` and the readiness gates. When it is silent, the node controller sets
/// `Ready` to false, and leaves the rest as it is.
pub(super) fn read_condition(conditions: &[Condition]) -> PodCondition {
    let find = |name: &str| conditions.iter().find(|it| it.r#type == name);
    let containers_are_ready = find("ContainersReady").is_some_and(|it| it.status == "True");
    match find("Ready") {
        Some(ready) if ready.status == "True" => PodCondition::Ready,
        Some(ready) if containers_are_ready && ready.reason.as_deref() != Some("ReadinessGatesNotReady") => {
            PodCondition::KubeletSilent
        }
        Some(_) | None => PodCondition::NotReady,
    }
}

impl ContainerState {
    fn read(status: &ContainerStatus) -> Self {
        match &status.state {
            StateObject { terminated: Some(Terminated { exit_code, reason }), .. } => {
                Self::Ended { exit_code: *exit_code, reason: printable(reason) }
            }
            // A kubelet always sends `started`. Programs that only imitate a kubelet may not.
            StateObject { running: Some(_), .. } => {
                Self::Running { started: status.started.unwrap_or(true), ready: status.ready }
            }
            // When no field is set, the container waits.
            StateObject { waiting, .. } => {
                Self::Waiting { reason: waiting.as_ref().map_or_else(String::new, |it| printable(&it.reason)) }
            }
        }
    }
}

/// A reason as one short line, because it is shown on terminals.
fn printable(reason: &str) -> String {
    reason.chars().filter(|it| !it.is_control()).take(REASON_CHARS_MAX).collect()
}

/// A pod as the API server writes it: the application's containers with these statuses, and a native sidecar.
#[cfg(any(test, feature = "testing"))]
pub fn pod_for_tests(containers: &[&str], statuses: &serde_json::Value) -> PodState {
    let named: Vec<_> = containers.iter().map(|name| serde_json::json!({"name": name, "image": "app:1"})).collect();
    let object = serde_json::json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "web-0", "namespace": "shop", "uid": "7a", "resourceVersion": "9"},
        "spec": {
            "containers": named,
            "initContainers": [{"name": "bellwether", "restartPolicy": "Always"}],
            "restartPolicy": "Always",
            "hostNetwork": null,
        },
        "status": {"phase": "Running", "qosClass": "BestEffort", "containerStatuses": statuses},
    });
    PodState::read(serde_json::from_value(object).expect("a pod"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{pod_for_tests as pod, *};

    #[test]
    fn every_state_of_a_container_is_understood() {
        let at = "2026-12-01T10:00:00Z";
        let ended =
            json!({"exitCode": 137, "reason": "OOMKilled", "startedAt": at, "finishedAt": at, "containerID": "c"});
        for (state, understood) in [
            (
                json!({"waiting": {"reason": "Crash\u{1b}Loop", "message": "…"}}),
                ContainerState::Waiting { reason: "CrashLoop".into() },
            ),
            (json!({"waiting": {}}), ContainerState::Waiting { reason: String::new() }),
            (json!({}), ContainerState::Waiting { reason: String::new() }),
            (json!({"running": {"startedAt": at}}), ContainerState::Running { started: true, ready: false }),
            (json!({"running": {}}), ContainerState::Running { started: true, ready: false }),
            (json!({"terminated": ended}), ContainerState::Ended { exit_code: 137, reason: "OOMKilled".into() }),
        ] {
            let status = json!([{"name": "app", "ready": false, "restartCount": 3, "state": state}]);
            let read = pod(&["app"], &status).containers;
            assert_eq!(read, [Container { name: "app".into(), restarts: 3, state: understood }], "{status}");
        }
    }

    #[test]
    fn a_pod_that_is_being_deleted_has_a_deadline() {
        let object = json!({
            "metadata": {"deletionTimestamp": "1970-01-01T00:00:30Z", "deletionGracePeriodSeconds": 30},
            "spec": {"containers": [], "hostNetwork": true, "ephemeralContainers": [{"name": "debugger"}]},
        });
        let pod = PodState::read(serde_json::from_value(object).expect("a pod"));
        assert_eq!(pod.ends_by, Some(WallTime::from_unix_nanos(30_000_000_000)));
        assert_eq!(pod.life.grace_period, Some(std::time::Duration::from_secs(30)));
        assert!(pod.is_on_host_network && pod.is_being_debugged);
    }

    #[test]
    fn only_a_pod_that_is_not_ready_without_a_cause_of_its_own_has_a_silent_kubelet() {
        for (ready, reason, containers, condition) in [
            ("True", None, "True", PodCondition::Ready),
            ("False", Some("ContainersNotReady"), "False", PodCondition::NotReady),
            ("False", Some("ReadinessGatesNotReady"), "True", PodCondition::NotReady),
            ("False", None, "True", PodCondition::KubeletSilent),
        ] {
            let conditions = json!([
                {"type": "Ready", "status": ready, "reason": reason},
                {"type": "ContainersReady", "status": containers},
            ]);
            let conditions: Vec<Condition> = serde_json::from_value(conditions).expect("conditions");
            assert_eq!(read_condition(&conditions), condition, "{conditions:?}");
        }
        assert_eq!(read_condition(&[]), PodCondition::NotReady, "no kubelet has reported yet");
    }

    #[test]
    fn a_container_without_a_status_is_listed_as_unknown() {
        let pod = pod(&["app", "helper"], &Value::Null);
        assert_eq!(pod.init_containers, [InitContainer { name: "bellwether".into(), keeps_running: true }]);
        assert!(pod.containers.iter().all(|it| it.state == ContainerState::Unknown) && pod.containers.len() == 2);
    }
}
