//! The README and the tutorial for Kubernetes, with their commands as they stand there.

use std::fs;

use anyhow::Result;
use serde_json::{Map, Value};
use support::etcd::EtcdOptions;
use support::kubernetes::helm::chart;
use support::tutorial::Tutorial;
use tempfile::TempDir;

use crate::document::Document;
use crate::etcd_with_users::EtcdWithUsers;
use crate::scenario::Scenario;
use crate::trial_etcd::provide_volume;

/// The release is gone, or all its pods have a role and the Service leads to an application that knows that it leads.
const SETTLED: &str = r#"
! kubectl get deployment demo-bellwether || {
  test "$(kubectl get pods -l bellwether.dev/role=follower -o name | wc -l)" = 2 &&
  kubectl exec "$(kubectl get pods -l bellwether.dev/role=follower -o name | head -n 1)" -c poller -- wget -qO- \
    "$(kubectl get service demo-bellwether-leader -o 'jsonpath={.spec.clusterIP}'):8080" | grep leads
}"#;

#[test]
fn the_commands_of_the_readme_print_what_it_shows() -> Result<()> {
    let scenario = Scenario::begin("README.md")?;
    let folder = TempDir::new()?;
    let etcd = EtcdWithUsers::start(&scenario, "The Helm chart", folder.path(), EtcdOptions::fast())?;
    let mut values: Map<String, Value> =
        serde_norway::from_str(&etcd.put_into(Document::read("../README.md")?.example("values")?))?;
    // The nodes have the sidecar's image and that of the example application, but no registry.
    values.retain(|key, _| key != "image" && key != "containers");
    fs::write(folder.path().join("values.yaml"), serde_json::to_string(&values)?)?;
    let tutorial = Tutorial::read(scenario.title)?;
    let script = tutorial.script(SETTLED).replace("charts/bellwether", &chart().display().to_string());
    let script = format!("cd '{}'\n{script}", folder.path().display());
    tutorial.check(&scenario.shell(&script)?)
}

#[test]
fn the_commands_of_the_tutorial_print_what_it_shows_also_after_its_clean_up() -> Result<()> {
    let scenario = Scenario::begin("docs/tutorial-kubernetes.md")?;
    follow(&scenario)?;
    follow(&scenario)
}

/// Follows the page that is the scenario's title.
fn follow(scenario: &Scenario) -> Result<()> {
    let tutorial = Tutorial::read(scenario.title)?;
    provide_volume(scenario, &["node-1"])?;
    let printed = scenario.shell(&tutorial.script(SETTLED))?;
    tutorial.check(&printed.replace(&scenario.namespace, "default"))
}
