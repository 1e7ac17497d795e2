//! A team that has only the built-in role `admin` in its namespace.

use anyhow::{Result, ensure};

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
