//! What a rollout must know about another pod, beyond its metadata. No IO.

use bellwether_election::PodCondition;

use super::status::{ContainerSpec, PodObject, read_condition};

/// The name that the charts and the manifests give the sidecar.
const SIDECAR_NAME: &str = "bellwether";

pub(super) struct PodSummary {
    condition: PodCondition,
    is_deleted: bool,
    /// Bellwether's container runs, or any container if none is known to be that one.
    sidecar_runs: bool,
    /// None of the other containers reports that it is not ready.
    pub(super) is_application_ready: bool,
    /// The containers whose command is `bellwether exec`.
    wrapped: Vec<String>,
    unwrapped: Vec<String>,
}

impl PodSummary {
    /// `own_name` is that of this sidecar's container, which other revisions usually have too.
    pub(super) fn read(pod: &PodObject, own_name: Option<&str>) -> Self {
        let names = |wrapped: bool| {
            let containers = pod.spec.containers.iter();
            containers.filter(|it| is_wrapped(it) == wrapped).map(|it| it.name.clone()).collect()
        };
        // With `exec`, an init container of the sidecar's name only copies the program.
        let mut containers = pod.spec.containers.iter().chain(pod.spec.init_containers.iter().flatten());
        let sidecar = containers.find(|it| is_wrapped(it) || it.name == SIDECAR_NAME || Some(&*it.name) == own_name);
        let is_sidecar = |name: &str| sidecar.is_some_and(|it| it.name == name);
        let status = pod.status.clone().unwrap_or_default();
        let of_containers = || status.container_statuses.iter().flatten();
        let mut statuses = of_containers().chain(status.init_container_statuses.iter().flatten());
        Self {
            condition: read_condition(status.conditions.as_deref().unwrap_or_default()),
            is_deleted: pod.metadata.deletion_timestamp.is_some(),
            sidecar_runs: statuses.any(|it| it.runs() && (sidecar.is_none() || is_sidecar(&it.name))),
            is_application_ready: of_containers().all(|it| it.ready || is_sidecar(&it.name)),
            wrapped: names(true),
            unwrapped: names(false),
        }
    }

    /// Whether it is ready, and is not being deleted.
    pub(super) fn is_ready(&self) -> bool {
        self.condition == PodCondition::Ready && !self.is_deleted
    }

    /// Whether its sidecar runs. That can lead in an unready pod, whatever the other containers do.
    pub(super) fn runs(&self) -> bool {
        self.condition == PodCondition::Ready || (self.sidecar_runs && self.condition != PodCondition::KubeletSilent)
    }

    /// Whether `other` lacks the `bellwether exec` of this pod. `None` if this pod's is hidden in its image or a script.
    pub(super) fn is_unwrapped_in(&self, other: &Self) -> Option<bool> {
        let is_moved = || self.wrapped.iter().any(|name| other.unwrapped.contains(name));
        (!self.wrapped.is_empty()).then(|| other.wrapped.is_empty() || is_moved())
    }
}

fn is_wrapped(container: &ContainerSpec) -> bool {
    let words = || container.command.iter().chain(&container.args).flatten();
    words().zip(words().skip(1)).any(|(program, subcommand)| program.ends_with("bellwether") && subcommand == "exec")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn summary(containers: &Value, status: &Value) -> PodSummary {
        let pod = json!({"metadata": {}, "spec": {"containers": containers}, "status": status});
        PodSummary::read(&serde_json::from_value(pod).expect("the pod is valid"), None)
    }

    #[test]
    fn a_wrapped_container_may_be_renamed_but_exec_may_not_move() {
        let wrapped = |name: &str| json!({"name": name, "command": ["/bellwether"], "args": ["exec", "--", "cron"]});
        let plain = |name: &str| json!({"name": name, "command": ["cron"]});
        let of = |containers: Value| summary(&containers, &Value::Null);
        let own = of(json!([wrapped("app"), plain("logs")]));
        for (other, is_unwrapped) in [
            (json!([wrapped("app")]), false),
            (json!([wrapped("former"), plain("logs")]), false),
            (json!([plain("former")]), true),
            (json!([plain("app"), wrapped("logs")]), true),
        ] {
            assert_eq!(own.is_unwrapped_in(&of(other.clone())), Some(is_unwrapped), "{other}");
        }
        assert_eq!(of(json!([plain("app")])).is_unwrapped_in(&own), None);
    }

    #[test]
    fn an_unready_pod_runs_as_long_as_its_sidecar_does() {
        let (running, crashed) =
            (json!({"running": {"startedAt": "2027-01-01T00:00:00Z"}}), json!({"terminated": {"exitCode": 137}}));
        for (sidecar, other, runs) in [(&running, &crashed, true), (&crashed, &running, false)] {
            let statuses = json!([{"name": "logs", "state": other}, {"name": "bellwether", "state": sidecar}]);
            let containers = json!([{"name": "logs"}, {"name": "bellwether"}]);
            assert_eq!(summary(&containers, &json!({"containerStatuses": statuses})).runs(), runs);
        }
    }
}
