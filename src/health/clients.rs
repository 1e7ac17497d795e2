//! After this sidecar was told to stop: decides whether any client may still ask it who leads. No IO, no clock.

use std::time::Duration;

use bellwether_kubernetes_pod::PodState;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::WallTime;

/// The maximum difference between the clock of the API server and this one. Machines that use a time server differ by
/// far less.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(5);

/// Whether this pod shows that all containers have ended that could connect to its loopback.
///
/// The kubelet ends a native sidecar after the containers. But it waits for them only during the pod's grace period, so
/// this period must not be over. If the pod is not being deleted, for example after a failed liveness probe, only the
/// sidecar is stopped. Other native sidecars may end later than this one, and debug containers at any time.
pub(super) fn all_clients_have_ended(pod: &PodState, own: Option<&str>, now: WallTime) -> bool {
    if Sabotage::NoAskerCheck.is_on() {
        return true;
    }
    let room = i64::try_from(CLOCK_DIFFERENCE_MAX.as_nanos()).expect("a few seconds");
    let in_time = pod.ends_by.is_some_and(|end| now.unix_nanos().saturating_add(room) < end.unix_nanos());
    let mut native_sidecars = pod.init_containers.iter().filter(|it| it.keeps_running).map(|it| it.name.as_str());
    let is_the_only_one = own.is_some() && native_sidecars.next() == own && native_sidecars.next().is_none();
    in_time && is_the_only_one && !pod.is_on_host_network && !pod.is_being_debugged
}

#[cfg(test)]
mod tests {
    use bellwether_kubernetes_pod::{InitContainer, pod_for_tests};
    use serde_json::Value;

    use super::*;

    const NOW: WallTime = WallTime::from_unix_nanos(1_000_000_000_000);

    const fn in_seconds(seconds: i64) -> WallTime {
        WallTime::from_unix_nanos(NOW.unix_nanos() + seconds * 1_000_000_000)
    }

    /// A pod whose deletion began 10 s ago, with a grace period of 30 s.
    fn ending() -> PodState {
        PodState { ends_by: Some(in_seconds(20)), ..pod_for_tests(&["app"], &Value::Null) }
    }

    fn nobody_asks(pod: &PodState) -> bool {
        all_clients_have_ended(pod, Some("bellwether"), NOW)
    }

    #[test]
    fn in_a_pod_that_ends_in_time_the_only_native_sidecar_is_the_last() {
        assert!(nobody_asks(&ending()));
        let ordinary = InitContainer { name: "migrate".into(), keeps_running: false };
        let mut pod = ending();
        pod.init_containers.insert(0, ordinary);
        assert!(nobody_asks(&pod), "an ordinary init container has ended long ago");
    }

    #[test]
    fn in_doubt_a_client_may_still_ask() {
        let other = |name: &str| InitContainer { name: name.into(), keeps_running: true };
        for (what, pod) in [
            ("only the sidecar is stopped", PodState { ends_by: None, ..ending() }),
            (
                "the grace period is almost over, or the clocks differ",
                PodState { ends_by: Some(in_seconds(5)), ..ending() },
            ),
            ("the grace period is over", PodState { ends_by: Some(in_seconds(-1)), ..ending() }),
            ("other pods on the host network can send requests", PodState { is_on_host_network: true, ..ending() }),
            ("an operator is debugging the pod", PodState { is_being_debugged: true, ..ending() }),
            ("a proxy ends later", PodState { init_containers: vec![other("bellwether"), other("proxy")], ..ending() }),
            ("another container is the sidecar", PodState { init_containers: vec![other("proxy")], ..ending() }),
            ("the sidecar is an ordinary container", PodState { init_containers: vec![], ..ending() }),
        ] {
            assert!(!nobody_asks(&pod), "{what}");
        }
        assert!(!all_clients_have_ended(&ending(), None, NOW), "it does not know which container it is");
    }
}
