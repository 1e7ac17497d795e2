//! A workload that knows nothing of the chart gets the sidecar from a label. Its init container takes a lock.
//! A Job has the label too, as it gets it from the `podLabels` of many charts.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::helm::chart;
use support::kubernetes::manifests;

use crate::manual::migration;
use crate::requests::NodeClient;
use crate::scenario::{POLL_INTERVAL, Scenario};

const WORKLOAD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/plain-deployment.yaml");
/// With this name, the variables of the leader's Service look like settings of the sidecar.
const RELEASE: &str = "bellwether";
const VALUES: &str = "workload.kind=None,injection.enabled=true,lock.kind=lease,rbac.locks=true,election.name=web,\
                      rbac.serviceAccounts={web},service.leader.ports[0].port=8080";

#[test]
fn a_plain_deployment_gets_a_leader_its_label_and_its_service_from_one_install_and_one_label() -> Result<()> {
    let mut scenario = Scenario::begin("a Job has the label too; the replicas come after it")?;
    scenario.kubectl(&["apply", "--filename", WORKLOAD])?;
    scenario.helm(&["install", RELEASE, chart().to_str().context("the path is text")?, "--set", VALUES])?;
    scenario.wait_until_injection_is_active("web")?;

    let watching = scenario.watch(POLL_INTERVAL)?;
    a_job_s_pod_leads_while_no_replica_can(&scenario)?;
    watching.catch_up();
    let recipe = migration("init-container", "--version")? + &migration("token-volume", "")?;
    let mut spec = manifests(&recipe.replace("shop-bellwether", "web"))?.remove(0).object;
    spec["automountServiceAccountToken"] = json!(false);
    let label =
        json!({"spec": {"template": {"metadata": {"labels": {"bellwether.dev/election": "web"}}, "spec": spec}}});
    scenario.kubectl(&["patch", "deployment/web", "--patch", &label.to_string()])?;
    scenario.kubectl(&["rollout", "status", "deployment/web", "--timeout=120s"])?;
    let client = NodeClient::of_service(&scenario, "bellwether-leader", "/")?;
    let reached_leader = |scenario: &Scenario, former: &str| -> Result<String> {
        let leader = scenario.wait_for_leader(|pod| {
            let metadata = &pod["metadata"];
            !is_of_job(pod) && metadata["name"] != former && metadata["labels"]["bellwether.dev/role"] == "leader"
        })?;
        let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
        scenario.wait_for("the leader's page", || Ok(client.get()?.filter(|page| page.text().trim() == name)))?;
        Ok(name.to_owned())
    };
    let first = reached_leader(&scenario, "")?;
    let migrated = scenario.kubectl(&["logs", &first, "--container=migrate"])?;
    ensure!(migrated.contains(concat!("bellwether ", env!("CARGO_PKG_VERSION"))), "{migrated}");
    scenario.judge(watching)?;

    scenario.title = "a label adds the sidecar; the leader is deleted";
    let watching = scenario.watch(POLL_INTERVAL)?;
    scenario.kubectl(&["delete", "pod", &first, "--wait=false"])?;
    reached_leader(&scenario, &first)?;
    ensure!(scenario.judge(watching)?.takeovers.len() == 1);
    Ok(())
}

fn is_of_job(pod: &Value) -> bool {
    pod["metadata"]["ownerReferences"][0]["kind"] == "Job"
}

fn a_job_s_pod_leads_while_no_replica_can(scenario: &Scenario) -> Result<()> {
    let metadata = json!({"labels": {"bellwether.dev/election": "web"}});
    let task = json!({"name": "task", "image": "busybox:1.37", "command": ["busybox", "sleep", "infinity"]});
    let spec = json!({"serviceAccountName": "web", "restartPolicy": "Never", "containers": [task]});
    let job = json!({"metadata": {"name": "import"}, "spec": {"template": {"metadata": metadata, "spec": spec}}});
    scenario.client().post(&format!("/apis/batch/v1/namespaces/{}/jobs", scenario.namespace), &job)?.ok()?;
    scenario.wait_for_leader(is_of_job).map(drop)
}
