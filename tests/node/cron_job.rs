//! The recipe for a `CronJob`, with the retries of the real Job controller.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use support::kubernetes::node_binary;
use tempfile::TempDir;

use crate::scenario::Scenario;

const RECIPE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/manifests/examples/cron-job");

/// Starts a Job of the recipe whose program is this script. Returns how the Job ends, and the exit codes of its pods.
fn run_job(script: &str) -> Result<(String, Vec<i64>)> {
    let scenario = Scenario::begin("a CronJob's command fails")?;
    // The nodes have no image with both Bellwether and a shell.
    let programs = TempDir::new()?;
    let report = programs.path().join("report");
    fs::copy(node_binary("busybox")?, programs.path().join("sh"))?;
    fs::write(&report, format!("#!/usr/local/bin/sh\n{script}\n"))?;
    fs::set_permissions(&report, Permissions::from_mode(0o755))?;
    fs::set_permissions(programs.path(), Permissions::from_mode(0o777))?;
    let container = json!({
        "name": "report",
        "image": concat!("bellwether:", env!("CARGO_PKG_VERSION")),
        "volumeMounts": [{"name": "programs", "mountPath": "/usr/local/bin"}],
    });
    let pod =
        json!({"containers": [container], "volumes": [{"name": "programs", "hostPath": {"path": programs.path()}}]});
    let patch = json!({"spec": {"suspend": true, "jobTemplate": {"spec": {"template": {"spec": pod}}}}});
    // Both tests apply the same admission policy at once. If kubectl decided whether to create it, one could fail.
    scenario.kubectl(&["apply", "--server-side", "--kustomize", RECIPE])?;
    scenario.kubectl(&["patch", "cronjob/report", "--patch", &patch.to_string()])?;
    scenario.kubectl(&["create", "job", "--from=cronjob/report", "now"])?;

    let end = scenario.wait_for("the end of the Job", || {
        let job = scenario.client().get(&format!("/apis/batch/v1/namespaces/{}/jobs/now", scenario.namespace))?.ok()?;
        let mut kinds =
            job["status"]["conditions"].as_array().into_iter().flatten().filter_map(|it| it["type"].as_str());
        Ok(kinds.find(|kind| ["Complete", "Failed"].contains(kind)).map(str::to_owned))
    })?;
    let pods = scenario.kubectl(&["get", "pods", "--sort-by=.metadata.creationTimestamp", "--output=json"])?;
    let pods: Value = serde_json::from_str(&pods)?;
    let exit_code = |pod: &Value| pod["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_i64();
    Ok((end, pods["items"].as_array().context("the list has no pods")?.iter().filter_map(exit_code).collect()))
}

#[test]
fn a_job_whose_command_fails_once_runs_it_again_and_is_complete() -> Result<()> {
    let script = "[ -e /usr/local/bin/tried ] || { : >/usr/local/bin/tried; exit 3; }";
    assert_eq!(run_job(script)?, ("Complete".to_owned(), vec![3, 0]));
    Ok(())
}

#[test]
fn a_job_whose_command_always_fails_runs_it_in_each_pod_and_is_failed() -> Result<()> {
    assert_eq!(run_job("exit 3")?, ("Failed".to_owned(), vec![3, 3, 3]));
    Ok(())
}
