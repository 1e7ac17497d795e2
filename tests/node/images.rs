//! Images that name no user, like most images.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use support::Moment;
use support::kubernetes::helm::{TRIAL_ETCD, chart};
use tempfile::NamedTempFile;

use crate::scenario::{POLL_INTERVAL, Scenario};

/// A user id from the range that a namespace has on `OpenShift`.
const USER: u32 = 1_000_680_000;

/// Continues to work for a while after SIGTERM. It runs as root and writes to `/`.
const DRAINING_COMMAND: &str = "trap 'sleep 4; exit 0' TERM; id -u > /written; while :; do sleep 0.1; done";
const DRAIN_TIME: Duration = Duration::from_secs(4);

#[test]
fn an_image_that_runs_as_root_works_and_nobody_else_leads_until_it_has_drained() -> Result<()> {
    let scenario = Scenario::begin("application that runs as root and drains for 4 s; its leader is deleted")?;
    let containers = json!([{"name": "app", "image": "busybox:1.37", "command": ["sh", "-c", DRAINING_COMMAND]}]);
    scenario.install(&["--set", "restrictContainers=false", "--set-json", &format!("containers={containers}")])?;
    let leader = scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    let name = leader["metadata"]["name"].as_str().unwrap_or_default();
    ensure!(scenario.kubectl(&["exec", name, "-c", "app", "--", "sh", "-c", "cat /written"])? == "0\n");
    let began = Moment::now();
    scenario.kubectl(&["delete", "pod", name, "--wait=false"])?;
    scenario.wait_for_leader(|pod| pod["metadata"]["name"] != name)?;
    let after = Moment::now().since(began);
    ensure!(after >= DRAIN_TIME, "another led after {after:?}");
    ensure!(scenario.judge(watching)?.takeovers.len() == 1);
    Ok(())
}

#[test]
fn sidecar_and_trial_etcd_run_as_whatever_user_the_platform_chooses() -> Result<()> {
    let scenario = Scenario::begin("user ids out of a namespace's range, as on OpenShift")?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    let chart = chart();
    let chart = chart.to_str().context("the path is text")?;
    let rendered =
        scenario.helm(&["template", "demo", chart, TRIAL_ETCD, "--api-versions", "security.openshift.io/v1"])?;
    let rendered = rendered.stdout;
    // OpenShift's constraint `restricted-v2` gives a user id of the namespace to each container that names no user.
    ensure!(!rendered.contains("runAsUser"), "{rendered}");
    let file = NamedTempFile::new()?;
    fs::write(file.path(), with_user(&rendered))?;
    scenario.kubectl(&["apply", "--filename", file.path().to_str().context("the path is text")?])?;
    let leader = scenario.wait_for_leader(|_| true)?;
    let name = leader["metadata"]["name"].as_str().unwrap_or_default();
    ensure!(scenario.kubectl(&["exec", name, "-c", "poller", "--", "sh", "-c", "id -u"])? == format!("{USER}\n"));
    scenario.judge(watching)?;
    Ok(())
}

/// Adds `runAsUser` after each `runAsNonRoot`.
fn with_user(manifests: &str) -> String {
    let with_user = |line: &str| {
        let indented = line.strip_suffix("runAsNonRoot: true").filter(|indent| indent.trim().is_empty());
        indented.map_or_else(|| format!("{line}\n"), |indent| format!("{line}\n{indent}runAsUser: {USER}\n"))
    };
    manifests.lines().map(with_user).collect()
}
