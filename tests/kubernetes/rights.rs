//! A missing right is logged once, with the rule that grants it. With this rule, the label becomes right.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::check::Checked;
use support::{Sidecar, wait_for, wait_for_value};

use crate::fixture::{LONG_LEASE, PodFixture, REPAIR_TIMEOUT, ROLE, SHORT_VALIDITY, TERM};

const PODS: &str = "{apiGroups: [''], resources: [pods], verbs: [get, list, watch, patch]}";
const EVENTS: &str = "{apiGroups: [''], resources: [events], verbs: [create]}";

/// The lines of a sidecar's log that say that a permission is missing for this operation.
fn complaints(sidecar: &Sidecar, operation: &str) -> Result<Vec<String>> {
    let mut complaints = Vec::new();
    for line in sidecar.log() {
        let line: Value = serde_json::from_str(&line).with_context(|| format!("not JSON: {line}"))?;
        let message = line["message"].as_str().context("a message")?;
        if line["operation"] == operation && message.contains("because a permission is missing") {
            ensure!(line["level"] == "ERROR" && line["code"] == "forbidden", "{line}");
            complaints.push(message.to_owned());
        }
    }
    Ok(complaints)
}

/// Waits for this many complaints, checks that there are no more, and returns the last. A metric can show a failure
/// before its line has arrived.
pub fn wait_for_complaints(sidecar: &Sidecar, operation: &str, times: usize) -> Result<String> {
    let all = || complaints(sidecar, operation);
    let mut complaints = wait_for_value("the missing right is logged", all, |all| all.len() >= times)?;
    ensure!(complaints.len() == times, "logged {} times: {complaints:#?}", complaints.len());
    complaints.pop().context("no complaint was expected")
}

/// The rule that a complaint contains, word for word.
pub fn rule_in(complaint: &str) -> Result<&str> {
    let rule = complaint.split_once("with the rule ").and_then(|(_, rest)| rest.split_once(", or ")).map(|it| it.0);
    rule.with_context(|| format!("no rule in: {complaint}"))
}

/// An election whose sidecars lack one verb on pods.
struct MissingRight {
    fixture: PodFixture,
    operation: &'static str,
}

impl MissingRight {
    /// Starts two sidecars without the verb. The second takes over from the first.
    async fn verb(operation: &'static str) -> Result<Self> {
        let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
        let verbs: Vec<_> = ["get", "list", "watch", "patch"].into_iter().filter(|verb| *verb != operation).collect();
        let rules = format!("[{{apiGroups: [''], resources: [pods], verbs: [{}]}}, {EVENTS}]", verbs.join(", "));
        fixture.grant(&rules)?;
        for pod in ["web-0", "web-1"] {
            fixture.join(pod)?;
        }
        fixture.wait_for("web-0", |status, _| status == 200)?;
        fixture.stop("web-0")?;
        fixture.wait_for("web-1", |status, _| status == 200)?;
        Ok(Self { fixture, operation })
    }

    /// Checks that the sidecar tries again and again, but has logged the complaint only this often. Returns the last
    /// complaint.
    fn wait_for_complaint(&mut self, times: usize) -> Result<String> {
        let (fixture, operation) = (&mut self.fixture, self.operation);
        let before = fixture.errors("web-1", operation, "forbidden")?;
        wait_for("the sidecar tries again", || Ok(fixture.errors("web-1", operation, "forbidden")? >= before + 2.0))?;
        fixture.wait_until_synced("web-1", false)?;
        let complaint = wait_for_complaints(fixture.sidecar("web-1")?, operation, times)?;
        let place = format!("give the pod's service account a Role in namespace {}", fixture.namespace);
        ensure!(complaint.contains("the pod's label may be wrong"), "{complaint}");
        // The flags need not name the namespace. If only the kubeconfig does, the complaint cannot name it.
        ensure!(complaint.contains(&place) || complaint.contains("a Role in the pod's namespace"), "{complaint}");
        ensure!(fixture.sidecar("web-1")?.leader()?.0 == 200, "the sidecar stopped leading because of a missing right");
        Ok(complaint)
    }

    /// Grants the rule that the complaint contains, and checks that everything becomes right.
    fn grant_and_check(&mut self, complaint: &str) -> Result<()> {
        let fixture = &mut self.fixture;
        let rules = format!("[{}, {EVENTS}]", rule_in(complaint)?);
        fixture.grant(&rules)?;
        ensure!(fixture.wait_until_settled_within(REPAIR_TIMEOUT)?.leader == "web-1");
        fixture.wait_until_synced("web-1", true)?;
        let landed = fixture.sidecar("web-1")?.metric("bellwether_label_patches_total{result=\"ok\"}")?;
        ensure!(landed >= Some(1.0), "{landed:?}");
        Ok(())
    }
}

#[tokio::test]
async fn without_list() -> Result<()> {
    let mut missing = MissingRight::verb("list").await?;
    let complaint = missing.wait_for_complaint(1)?;
    missing.grant_and_check(&complaint)
}

#[tokio::test]
async fn without_get_the_leader_cannot_read_its_predecessor_but_corrects_all_other_labels() -> Result<()> {
    let mut missing = MissingRight::verb("get").await?;
    missing.fixture.wait_for_role("web-1", Some("leader"))?;
    missing.fixture.false_leader_is_corrected("false-leader")?;
    let complaint = missing.wait_for_complaint(1)?;
    missing.grant_and_check(&complaint)
}

#[tokio::test]
async fn without_patch_each_loss_of_the_right_is_logged() -> Result<()> {
    let mut missing = MissingRight::verb("patch").await?;
    let complaint = missing.wait_for_complaint(1)?;
    let refused = missing.fixture.sidecar("web-1")?.metric("bellwether_label_patches_total{result=\"forbidden\"}")?;
    ensure!(refused >= Some(2.0), "{refused:?}");
    missing.grant_and_check(&complaint)?;
    // The first loss lasts until the refused patch of the predecessor's pod has succeeded too.
    let term = missing.fixture.pod("web-1")?.annotation(TERM).map(str::to_owned);
    missing.fixture.wait_for_pod("web-0", REPAIR_TIMEOUT, |pod| pod.annotation(TERM) == term.as_deref())?;
    let without = format!("[{}, {EVENTS}]", PODS.replace(", patch", ""));
    missing.fixture.grant(&without)?;
    missing.fixture.label("web-1", ROLE, None)?;
    let complaint = missing.wait_for_complaint(2)?;
    missing.grant_and_check(&complaint)
}

#[tokio::test]
async fn without_the_right_to_create_events_the_label_is_right_and_the_events_come_when_it_is_granted() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.grant(&format!("[{PODS}]"))?;
    fixture.join("web-0")?;
    fixture.wait_until_settled()?;
    wait_for("the sidecar tries again", || Ok(fixture.errors("web-0", "event", "forbidden")? >= 3.0))?;
    fixture.wait_until_synced("web-0", true)?;
    let complaint = wait_for_complaints(fixture.sidecar("web-0")?, "event", 1)?;
    ensure!(complaint.contains("events are not created"), "{complaint}");
    ensure!(fixture.admin().events(&fixture.namespace)?.is_empty());
    let rules = format!("[{PODS}, {}]", rule_in(&complaint)?);
    fixture.grant(&rules)?;
    wait_for("the event", || Ok(fixture.admin().events(&fixture.namespace)?.len() == 1))
}

#[tokio::test]
async fn rights_that_are_removed_before_the_pod_ends_cause_no_errors() -> Result<()> {
    let mut fixture = PodFixture::settled_with(&["web-0"]).await?;
    // `helm uninstall` deletes a Role before the pods that use it.
    fixture.grant("[]")?;
    fixture.stop("web-0")?;
    ensure!(complaints(fixture.sidecar("web-0")?, "patch")?.is_empty());
    Ok(())
}

#[tokio::test]
async fn the_permission_for_events_in_either_api_group_is_enough() -> Result<()> {
    for group in ["events.k8s.io", "''"] {
        let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
        fixture.grant(&format!("[{PODS}, {}]", EVENTS.replace("''", group)))?;
        fixture.join("web-0")?;
        let pod =
            ["--kubeconfig", &fixture.kubeconfig("web-0")?, "--namespace", &fixture.namespace, "--identity=web-0"];
        let store = ["--election=test", "--etcd-endpoints", &fixture.etcd.endpoint()];
        Checked::run(&[&pod, &store], 0)?.has("ok", "events", "")?;
        wait_for("the event", || Ok(!fixture.admin().events(&fixture.namespace)?.is_empty()))?;
        let event = fixture.admin().events(&fixture.namespace)?.remove(0);
        let note = event["note"].as_str().unwrap_or_default();
        ensure!(note.starts_with("web-0 became leader") && event["regarding"]["name"] == "web-0", "{event}");
        ensure!(fixture.errors("web-0", "event", "forbidden")? < 1.0);
        ensure!(complaints(fixture.sidecar("web-0")?, "event")?.is_empty());
    }
    Ok(())
}
