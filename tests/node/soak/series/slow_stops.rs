//! An application that needs a long time to end, so that its sidecar runs for that long, too.

use anyhow::{Result, ensure};

use super::roll_out;
use crate::requests::{NodeClient, Tally};
use crate::scenario::Scenario;

const VALUES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/slow-stop-values.yaml");

#[test]
fn with_the_sidecars_hook_no_request_fails_in_a_rollout() -> Result<()> {
    let tally = requests_in_a_rollout("slow stop, the sidecar resigns in its hook", "leaderPort.resignOnStop=true")?;
    ensure!(tally.sent > 0 && tally.failed() == 0, "{tally}");
    Ok(())
}

#[test]
fn control_without_the_sidecars_hook_requests_fail_in_a_rollout() -> Result<()> {
    let tally = requests_in_a_rollout("slow stop, no hook", "leaderPort.resignOnStop=false")?;
    ensure!(tally.failed() > 0, "{tally}");
    Ok(())
}

fn requests_in_a_rollout(title: &'static str, value: &str) -> Result<Tally> {
    let scenario = Scenario::begin(title)?.with_a_lease();
    scenario.install(&["--values", VALUES, "--set", "leaderPort.enabled=true", "--set", value])?;
    let client = NodeClient::of_the_service(&scenario, "/")?;
    scenario.wait_for("an answer through the Service", || client.get())?;
    let tally = client.during(|| roll_out(&scenario))?;
    scenario.write_down(&tally.to_string())?;
    let failed_hooks = scenario.kubectl(&["get", "events", "--field-selector=reason=FailedPreStopHook"])?;
    ensure!(failed_hooks.is_empty(), "{failed_hooks}");
    Ok(tally)
}

#[test]
fn ending_sidecars_do_not_mark_a_new_installations_trial_etcd_but_running_ones_notice_a_wiped_one() -> Result<()> {
    let scenario = Scenario::begin("uninstall and install while the old pods end")?;
    let values = ["--values", VALUES, "--set", "containers[0].lifecycle.preStop.sleep.seconds=45"];
    let values = [&values[..], &["--set", "terminationGracePeriodSeconds=70"]].concat();
    scenario.install(&values)?;
    // Terms grow, so that the next store is clearly behind what the sidecars have seen.
    let resign_often = || {
        (0..3).try_for_each(|_| {
            let leader = scenario.wait_for_leader(|_| true)?;
            let name = leader["metadata"]["name"].as_str().unwrap_or_default();
            scenario
                .kubectl(&["exec", name, "-c", "bellwether", "--", "/bellwether", "resign", "--cooldown=0s"])
                .map(drop)
        })
    };
    resign_often()?;
    scenario.helm(&["uninstall", "demo"])?;
    scenario.install(&values)?;
    ensure!(scenario.pods()?.len() > 3, "the old pods have ended too early");
    scenario.wait_for("the end of the old pods", || Ok((scenario.pods()?.len() == 3).then_some(())))?;
    resign_often()?;

    scenario.delete_pods(&["demo-bellwether-etcd-trial-0"])?;
    let log = || scenario.kubectl(&["logs", "-l", "bellwether.dev/election", "-c", "bellwether", "--tail=-1"]);
    scenario.wait_for("the loss in the log", || Ok(log()?.contains("the store was wiped").then_some(())))
}
