//! The leader's pod has a deletion cost, so the real controller of a `ReplicaSet` removes it last.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use support::kubernetes::{Content, LoggedRequest, PodView, manifests};
use support::{PATIENCE, wait_for, wait_for_value};

use crate::admission::REFUSED;
use crate::fixture::{ACCOUNT, COST, COST_RECEIPT, ELECTION, LONG_LEASE, PodFixture, ROLE, SHORT_VALIDITY};
use crate::gate::{Gate, GateAction, GateRequest};

const PODS: [&str; 3] = ["web-0", "web-1", "web-2"];
/// Without this text, the rule for annotations is that of version 0.2.0.
const ALLOWS_COST: &str = " || key in variables.costKeys";
/// A label of the pod template. The controller counts the pods that have it.
const SIGN: &str = "sign";
const REFUSAL: &str = "update the policy";

/// Creates or scales a `ReplicaSet` that adopts the pods of the election.
fn scale(fixture: &PodFixture, replicas: usize) -> Result<()> {
    let labels = json!({ELECTION: "test"});
    let containers = json!([{"name": "app", "image": "app:1"}]);
    let template = json!({"metadata": {"labels": {ELECTION: "test", SIGN: "set"}}, "spec": {"containers": containers}});
    let set = json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "web"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template},
    });
    fixture.admin().apply_object(&fixture.namespace, &set)?.ok().map(drop)
}

/// Puts the pod policy of this text of manifests/policy.yaml in force, for the fixture's namespace only.
fn restrict(fixture: &PodFixture, policies: &str) -> Result<()> {
    let (admin, namespace) = (fixture.admin(), &fixture.namespace);
    for manifest in manifests(&policies.replace("sidecars.bellwether.dev", namespace))? {
        let mut object = manifest.object;
        if object["kind"] == "ValidatingAdmissionPolicyBinding" {
            let selector = json!({"matchLabels": {"kubernetes.io/metadata.name": namespace}});
            object["spec"]["matchResources"] = json!({"namespaceSelector": selector});
        }
        if object["metadata"]["name"] == *namespace {
            admin.apply_object("", &object)?.ok()?;
        }
    }
    let metadata = json!({"name": ACCOUNT, "labels": {ELECTION: "test"}});
    admin
        .apply_object(namespace, &json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}))?
        .ok()?;
    let client = fixture.server().client(&admin.unbound_token(namespace, ACCOUNT)?)?;
    let path = format!("/api/v1/namespaces/{namespace}/pods/web-0?dryRun=All");
    let probe = || Ok(client.patch(&path, Content::MergePatch, &json!({"metadata": {"labels": {"a": "b"}}}))?.status);
    wait_for_value("the policy is in force", probe, |status| *status == REFUSED).map(drop)
}

/// Three pods of a `ReplicaSet` under these policies. `web-0` leads. Its container has restarted, so without a cost the
/// controller removes it first.
async fn replica_set_under(policies: &str) -> Result<PodFixture> {
    let fixture = PodFixture::settled_with(&PODS).await?;
    restrict(&fixture, policies)?;
    fixture.admin().write_container_state(&fixture.namespace, "web-0", &json!({"running": {}}), 1)?;
    scale(&fixture, PODS.len())?;
    Ok(fixture)
}

/// Scales to one replica. Returns the pod that stays.
fn survivor(fixture: &PodFixture) -> Result<&'static str> {
    // The controller sees the changes of pods in their order. When it has counted this one, it knows the costs.
    fixture.label("web-2", SIGN, Some("set"))?;
    let path = format!("/apis/apps/v1/namespaces/{}/replicasets/web", fixture.namespace);
    let set = || fixture.admin().get(&path)?.ok();
    wait_for_value("the controller has caught up", set, |set| set["status"]["fullyLabeledReplicas"] == 1)?;
    scale(fixture, 1)?;
    let staying = || {
        let mut staying = Vec::new();
        for pod in PODS {
            if fixture.admin().pod_object(&fixture.namespace, pod)?["metadata"]["deletionTimestamp"].is_null() {
                staying.push(pod);
            }
        }
        Ok(staying)
    };
    Ok(wait_for_value("one pod stays", staying, |staying| staying.len() == 1)?[0])
}

fn wait_for_cost(fixture: &PodFixture, pod: &str) -> Result<i32> {
    let has_own = |pod: &PodView| pod.annotation(COST).is_some() && pod.annotation(COST_RECEIPT).is_some();
    let pod = fixture.wait_for_pod(pod, PATIENCE, has_own)?;
    Ok(pod.annotation(COST).context("it was there before")?.parse()?)
}

fn wait_for_no_cost(fixture: &PodFixture, pod: &str) -> Result<()> {
    fixture.wait_for_pod(pod, PATIENCE, |pod| pod.annotation(COST).or(pod.annotation(COST_RECEIPT)).is_none())?;
    Ok(())
}

/// The patches of a cost that the sidecar of this pod has sent, without those that were for an old version of the pod.
fn cost_patches(fixture: &PodFixture, pod: &str) -> Result<Vec<LoggedRequest>> {
    let mut requests = fixture.requests()?;
    requests.retain(|it| it.pod.as_deref() == Some(pod) && it.code != 409 && it.body.to_string().contains(COST));
    Ok(requests)
}

#[tokio::test]
async fn a_replica_set_that_shrinks_keeps_the_leader_also_beside_a_former_leaders_cost() -> Result<()> {
    let policies = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/manifests/policy.yaml"))?;
    let mut fixture = replica_set_under(&policies).await?;
    wait_for_cost(&fixture, "web-0")?;
    fixture.stop("web-2")?;
    fixture.resign("web-0")?;
    let former = wait_for_cost(&fixture, "web-1")?;
    wait_for_no_cost(&fixture, "web-0")?;
    ensure!(cost_patches(&fixture, "web-2")?.is_empty(), "a standby has sent a patch");

    fixture.sidecar("web-1")?.kill9()?;
    fixture.expire_lease().await?;
    ensure!(wait_for_cost(&fixture, "web-0")? > former);
    ensure!(fixture.pod("web-1")?.annotation(COST) == Some(former.to_string().as_str()));
    ensure!(survivor(&fixture)? == "web-0");
    Ok(())
}

/// This is also the control of the test above.
#[tokio::test]
async fn a_released_policy_refuses_the_cost_once_and_the_label_works_as_before() -> Result<()> {
    let policies = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/manifests/policy.yaml"))?;
    let mut fixture = replica_set_under(&policies.replace(ALLOWS_COST, "")).await?;
    fixture.sidecar("web-0")?.wait_for_log(REFUSAL)?;
    // Each repair gives the pod new versions, and the second one waits for half a second.
    for _ in 0..2 {
        fixture.label("web-0", ROLE, None)?;
        ensure!(fixture.wait_until_settled()?.leader == "web-0");
    }
    fixture.wait_until_synced("web-0", true)?;
    let codes: Vec<_> = cost_patches(&fixture, "web-0")?.iter().map(|it| it.code).collect();
    ensure!(codes == [u64::from(REFUSED)], "{codes:?}");
    ensure!(fixture.errors("web-0", "patch", "rejected")? < 1.0);
    ensure!(fixture.sidecar("web-0")?.metric("bellwether_label_patches_total{result=\"rejected\"}")? == Some(0.0));
    ensure!(survivor(&fixture)? != "web-0");
    ensure!(fixture.times_logged("web-0", REFUSAL)? == 1);
    Ok(())
}

#[tokio::test]
async fn a_sidecar_removes_its_own_cost_also_after_a_restart_and_never_a_users() -> Result<()> {
    let mut fixture = PodFixture::settled_with(&PODS[..2]).await?;
    fixture.annotate("web-1", COST, Some("-5"))?;
    scale(&fixture, 2)?;
    wait_for_cost(&fixture, "web-0")?;
    fixture.sidecar("web-0")?.kill9()?;
    fixture.expire_lease().await?;
    fixture.sidecar("web-1")?.wait_for_log("keeps the deletion cost")?;
    fixture.sidecar("web-0")?.restart()?;
    wait_for_no_cost(&fixture, "web-0")?;
    ensure!(cost_patches(&fixture, "web-1")?.is_empty(), "the user's cost was changed");

    fixture.annotate("web-1", COST, None)?;
    wait_for_cost(&fixture, "web-1")?;
    fixture.annotate("web-1", COST, Some("7"))?;
    fixture.stop("web-1")?;
    ensure!(fixture.pod("web-1")?.annotation(COST) == Some("7"));
    Ok(())
}

#[tokio::test]
async fn a_failed_patch_of_the_cost_is_repeated_and_a_late_one_is_refused() -> Result<()> {
    let sets_cost = |asked: &GateRequest| asked.body["metadata"]["annotations"][COST].is_string();
    let rule = |action: GateAction| {
        move |asked: &GateRequest| if sets_cost(asked) { action.clone() } else { GateAction::Pass }
    };
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    let gate = Gate::join(&mut fixture, "web-0", "", rule(GateAction::Refuse(503)))?;
    let sent = || gate.asked().iter().filter(|asked| sets_cost(asked)).count();
    fixture.wait_for("web-0", |status, _| status == 200)?;
    fixture.join("web-1")?;
    scale(&fixture, 2)?;
    wait_for("the patch is repeated", || Ok(sent() >= 2))?;
    gate.set_rule(rule(GateAction::Hold));
    // The gate may just have chosen the old rule for one more.
    let refused = sent() + 1;
    wait_for("a patch is held", || Ok(sent() > refused))?;
    fixture.resign("web-0")?;
    fixture.wait_for_pod("web-0", PATIENCE, |pod| pod.label(ROLE) != Some("leader"))?;
    gate.open();
    let is_late = |it: &LoggedRequest| it.code == 409 && it.body.to_string().contains(COST);
    wait_for("the late patch is refused", || Ok(fixture.requests()?.iter().any(is_late)))?;
    ensure!(fixture.pod("web-0")?.annotation(COST).is_none());
    Ok(())
}
