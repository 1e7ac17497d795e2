//! An upgrade from the latest release to this one, as its users would do it.

use anyhow::{Context as _, Result, ensure};
use support::{released, skip};

use crate::rollouts::HANDOVERS_MAX;
use crate::scenario::{POLL_INTERVAL, Scenario};

#[test]
fn an_upgrade_from_the_latest_release_never_has_two_leaders() -> Result<()> {
    let Some(released) = released::folder() else { return skip(released::MISSING) };
    let scenario = Scenario::begin("upgrade from the latest release")?;
    let chart = released.join("charts/bellwether");
    scenario.install_chart(chart.to_str().context("the path is text")?, &["--set", "image.tag=released"])?;
    // All pods must be ready before the first is replaced.
    scenario.kubectl(&["rollout", "status", "deployment/demo-bellwether", "--timeout=120s"])?;
    let old = scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    scenario.upgrade(&["--reset-values"])?;
    let template = |pod: &serde_json::Value| pod["metadata"]["labels"]["pod-template-hash"].clone();
    scenario.wait_for_leader(|pod| template(pod) != template(&old))?;
    let handovers = scenario.judge(watching)?.takeovers.len();
    ensure!((1..=HANDOVERS_MAX).contains(&handovers), "{handovers} handovers");
    Ok(())
}
