//! A store that has lost its data.

use anyhow::{Context as _, Result};

use crate::scenario::Scenario;

#[test]
fn after_the_trial_etcd_has_lost_its_data_the_commands_of_an_event_bring_a_leader_back() -> Result<()> {
    let scenario = Scenario::begin("the trial etcd loses its data")?;
    scenario.install(&["--set=replicas=2"])?;
    scenario.wait_for_leader(|_| true)?;
    scenario.delete_pods(&["demo-bellwether-etcd-trial-0"])?;
    let note = scenario.wait_for_event("has lost its data")?;
    scenario.shell(&note[note.find("kubectl ").context("the event has no commands")?..])?;
    let has_new_epoch = |term: &str| term.starts_with("1/");
    scenario
        .wait_for_leader(|pod| {
            pod["metadata"]["annotations"]["bellwether.dev/term"].as_str().is_some_and(has_new_epoch)
        })
        .map(drop)
}
