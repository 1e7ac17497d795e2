//! The pods of a Job.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use support::cluster::RunningProcess;

use crate::scenario::{POLL_INTERVAL, Scenario};

/// A pod works until the test creates this file in it. So the pollers cannot miss its term.
const DONE: &str = "dev/shm/done";

#[test]
fn each_pod_of_a_job_leads_in_turn_and_the_job_completes() -> Result<()> {
    let scenario = Scenario::begin("a Job of two pods, each of which works while it leads")?;
    scenario.install(&["--set", "replicas=1", "--set", "election.neverLead=true"])?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    let works = format!("until wget -q -O /dev/null localhost:4040/leader && [ -e /{DONE} ]; do sleep 0.1; done");
    let mut pod = scenario.pod_template()?;
    pod["metadata"]["labels"] = json!({"scenario": "job"});
    pod["spec"]["restartPolicy"] = json!("Never");
    pod["spec"]["containers"] = json!([{"name": "worker", "image": "busybox:1.37", "command": ["sh", "-c", works],
        "securityContext": {"runAsUser": 65534}}]);
    let sidecars = pod["spec"]["initContainers"].as_array_mut().into_iter().flatten();
    for variables in sidecars.filter_map(|container| container["env"].as_array_mut()) {
        variables.retain(|variable| variable["name"] != "BELLWETHER_NEVER_LEAD");
    }
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "work"},
        "spec": {"completions": 2, "parallelism": 2, "backoffLimit": 0, "template": pod}});
    scenario.client().post(&format!("/apis/batch/v1/namespaces/{}/jobs", scenario.namespace), &job)?.ok()?;
    let worker = |pod: &Value| RunningProcess::of_container(pod, "worker");
    let mut finished = Value::Null;
    for _ in 0..2 {
        let leader = scenario.wait_for_leader(|pod| pod["metadata"]["uid"] != finished && worker(pod).is_ok())?;
        watching.catch_up();
        fs::write(worker(&leader)?.path(DONE), "")?;
        finished = leader["metadata"]["uid"].clone();
    }
    scenario.kubectl(&["wait", "--for=condition=Complete", "job/work", "--timeout=120s"])?;
    ensure!(scenario.judge(watching)?.takeovers.len() == 1);
    Ok(())
}
