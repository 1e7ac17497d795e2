//! An upgrade from the latest release to this one, as its users would do it.

use anyhow::{Context as _, Result, ensure};
use support::kubernetes::helm::HelmOutput;
use support::{released, skip};

use crate::deputy::{TWO_NODES, an_upgrade_turns_the_deputy_on, wait_for_deputy};
use crate::rollouts::HANDOVERS_MAX;
use crate::scenario::{POLL_INTERVAL, Scenario};

#[test]
fn an_upgrade_from_the_latest_release_and_its_rollback_never_have_two_leaders() -> Result<()> {
    let Some(released) = released::folder() else { return skip(released::MISSING) };
    let mut scenario = Scenario::begin("upgrade from the latest release, with its image pinned")?;
    let chart = released.join("charts/bellwether");
    let values = [TWO_NODES, ["--set", "image.tag=released"]].concat();
    scenario.install_chart(chart.to_str().context("the path is text")?, &values)?;
    replaces_the_leader(&scenario, |it| it.upgrade(&["--reuse-values", "--set", "podAnnotations.chart=new"]))?;
    scenario.title = "upgrade from the latest release";
    replaces_the_leader(&scenario, |it| it.upgrade(&["--reuse-values", "--set", "image.tag="]))?;
    wait_for_deputy(&scenario)?;
    scenario.title = "rollback to the latest release";
    replaces_the_leader(&scenario, |it| it.helm(&["rollback", "demo", "1", "--wait"]))?;
    an_upgrade_turns_the_deputy_on(&mut scenario)
}

/// The policy may belong to an administrator, who upgrades it later.
#[test]
fn a_new_sidecar_leads_under_the_admission_policy_of_the_latest_release() -> Result<()> {
    let Some(released) = released::folder() else { return skip(released::MISSING) };
    let mut scenario = Scenario::begin("a new image in the chart of the latest release")?;
    let chart = released.join("charts/bellwether");
    let chart = chart.to_str().context("the path is text")?;
    scenario.install_chart(chart, &["--set", "image.tag=released"])?;
    let new_image = concat!("--set=image.tag=", env!("CARGO_PKG_VERSION"));
    replaces_the_leader(&scenario, |it| it.helm(&["upgrade", "demo", chart, new_image, "--wait"]))?;
    let leader = scenario.wait_for_leader(|pod| pod["metadata"]["labels"]["bellwether.dev/role"] == "leader")?;
    let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
    let checked = scenario.kubectl(&["exec", name, "-c", "bellwether", "--", "/bellwether", "check"])?;
    ensure!(checked.contains("the pod cannot show its store"), "{checked}");
    scenario.title = "rollback to the image of the latest release";
    replaces_the_leader(&scenario, |it| it.helm(&["rollback", "demo", "1", "--wait"]))
}

fn replaces_the_leader(scenario: &Scenario, rollout: impl Fn(&Scenario) -> Result<HelmOutput>) -> Result<()> {
    // All pods must be ready before the first is replaced.
    scenario.kubectl(&["rollout", "status", "deployment/demo-bellwether", "--timeout=120s"])?;
    let old = scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    rollout(scenario)?;
    let template = |pod: &serde_json::Value| pod["metadata"]["labels"]["pod-template-hash"].clone();
    scenario.wait_for_leader(|pod| template(pod) != template(&old))?;
    let handovers = scenario.judge(watching)?.takeovers.len();
    ensure!((1..=HANDOVERS_MAX).contains(&handovers), "{handovers} handovers");
    Ok(())
}
