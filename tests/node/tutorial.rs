//! The README and the tutorial for Kubernetes, with their commands as they stand there.

use anyhow::Result;
use support::Proxy;
use support::etcd::EtcdServer;
use support::rig::block_on;
use support::tutorial::Tutorial;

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
    let etcd = block_on(EtcdServer::start())?;
    // The server listens on loopback, which pods cannot reach.
    let proxy = Proxy::start_on((scenario.address_of_this_machine()?, 0).into(), etcd.client_address(0).parse()?)?;
    let tutorial = Tutorial::read(scenario.title)?;
    let script = tutorial.script(SETTLED).replace("registry.example.com", "");
    let script = script.replace("etcd-0:2379,http://etcd-1:2379,http://etcd-2:2379", &proxy.address().to_string());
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
