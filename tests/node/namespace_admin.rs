//! A team that has only the built-in role `admin` in its namespace.

use anyhow::{Context as _, Result, ensure};

use crate::scenario::Scenario;

const ONE_VALUE: &str = "--set=admissionPolicy.enabled=false";

#[test]
fn a_namespace_admin_installs_tests_and_upgrades_with_one_value_and_gets_events() -> Result<()> {
    let scenario = Scenario::begin("a namespace's admin installs")?.by_a_namespace_admin()?;
    scenario.install(&[ONE_VALUE])?;
    scenario.wait_for_event("became leader")?;
    scenario.helm_test()?;
    scenario.upgrade(&["--reuse-values", "--set=podAnnotations.changed=yes"])?;
    scenario.wait_for_event("stopped leading")?;
    let events = scenario.shell("kubectl get events --field-selector reason=LeaderElection")?;
    ensure!(events.contains("became leader") && !events.contains("Warning"), "{events}");
    scenario.helm(&["uninstall", "demo"]).map(drop)
}

#[test]
fn after_a_reinstall_with_a_long_lease_the_command_of_an_event_ends_the_wait() -> Result<()> {
    let scenario = Scenario::begin("reinstall with a long lease")?.with_a_lease().by_a_namespace_admin()?;
    let values = [ONE_VALUE, "--set=replicas=2,timings.failoverTime=3s,timings.leaseTtl=10m"];
    scenario.install(&values)?;
    scenario.helm_test()?;
    // Helm removes the permissions at about the time at which the leader releases. This fixes the order.
    scenario.shell("kubectl delete rolebinding demo-bellwether-sidecar")?;
    scenario.helm(&["uninstall", "demo"])?;
    let is_of_test = |pod: &serde_json::Value| pod["status"]["phase"] == "Succeeded";
    scenario.wait_for("the end of the pods", || Ok(scenario.pods()?.iter().all(is_of_test).then_some(())))?;
    scenario.install(&values)?;
    let note = scenario.wait_for_event("no such pod")?;
    let (_, command) = note.split_once("end the wait with: ").context("the event has no command")?;
    scenario.shell(&format!("{command} --yes"))?;
    scenario.wait_for_leader(|_| true).map(drop)
}
