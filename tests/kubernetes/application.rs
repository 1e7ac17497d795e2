//! `--app-health pod`: a candidate does not lead while the API server reports that its containers do not run.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use support::amount::time;
use support::check::Checked;
use support::kubernetes::{Content, PodOptions};
use support::{Moment, PATIENCE, figure, wait_for, wait_until};

use crate::events::wait_for_warning;
use crate::fixture::{LONG_LEASE, PodFixture, SHORT_VALIDITY, pod_options};
use crate::rights::rule_in;

const POD: [&str; 2] = ["--app-health", "pod"];
const NO_LABEL: [&str; 2] = ["--pod-label", "off"];
/// A release that waits for the application takes longer than any test.
const LONG_DRAIN: [&str; 2] = ["--drain-timeout", "1h"];
/// How long the API server is away. A unit test shows that the last known state stays valid for longer than ten seconds.
const OUTAGE: Duration = Duration::from_secs(1);
/// The same in `make soak`: longer than the time after which an unknown application counts as healthy.
const SOAK_OUTAGE: Duration = Duration::from_secs(13);

pub fn running() -> Value {
    json!({"running": {"startedAt": "2026-12-01T10:00:00Z"}})
}

fn cannot_be_created() -> Value {
    json!({"waiting": {"reason": "CreateContainerConfigError", "message": "secret \"db\" not found"}})
}

/// A pod whose container is in this state, and a sidecar that reads it.
fn join(fixture: &mut PodFixture, pod: &str, container: &Value) -> Result<()> {
    fixture.create(&pod_options(pod))?;
    fixture.admin().write_container_state(&fixture.namespace, pod, container, 0)?;
    fixture.start(pod, |options| options)
}

/// Waits until `/status` of a sidecar says in these words why it does not lead.
pub fn wait_for_reason(fixture: &mut PodFixture, pod: &str, reason: &str, words: &str) -> Result<()> {
    let sidecar = fixture.sidecar(pod)?;
    wait_for(&format!("{pod} reports {words}"), || {
        let status = sidecar.status()?;
        let told = status["not_leading"].as_str().is_some_and(|sentence| sentence.contains(words));
        Ok(told && status["not_leading_reason"] == reason)
    })
}

async fn nobody_has_led(fixture: &PodFixture) -> Result<()> {
    let holder = fixture.etcd.get(&fixture.lock_key()).await?;
    ensure!(holder.is_none() && fixture.lock.changes().is_empty(), "{holder:?} has taken the lock");
    Ok(())
}

#[tokio::test]
async fn a_pod_leads_only_once_its_container_runs_even_without_the_api_server() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &POD]).await?;
    join(&mut fixture, "web-0", &cannot_be_created())?;
    wait_for_reason(&mut fixture, "web-0", "app_unhealthy", "container app: CreateContainerConfigError")?;
    let proxy = fixture.proxy("web-0")?;
    proxy.cut_and_refuse();
    wait_until(Moment::now().after(time(OUTAGE, SOAK_OUTAGE)?));
    nobody_has_led(&fixture).await?;
    let connections = proxy.accepted();
    proxy.heal();
    wait_for("the sidecar connects again", || Ok(proxy.accepted() > connections))?;
    nobody_has_led(&fixture).await?;
    let begin = Moment::now();
    fixture.admin().write_container_state(&fixture.namespace, "web-0", &running(), 0)?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    figure("container runs to 200", format_args!("{:?}", Moment::now().since(begin)));
    Ok(())
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_gate_a_pod_leads_although_its_container_cannot_start() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &POD]).await?;
    fixture.create(&pod_options("web-0"))?;
    fixture.admin().write_container_state(&fixture.namespace, "web-0", &cannot_be_created(), 0)?;
    fixture.start("web-0", |options| options.with_env("BELLWETHER_SABOTAGE", "no-health-gate"))?;
    fixture.wait_for("web-0", |status, _| status == 200).map(drop)
}

#[tokio::test]
async fn a_crash_ends_the_lead_and_a_restarted_container_is_not_healthy_at_once() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY, &POD]).await?;
    join(&mut fixture, "web-0", &running())?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    join(&mut fixture, "web-1", &running())?;
    fixture.wait_for("web-1", |_, body| body["state"] == "standby" && body["name"] == "web-0")?;
    let crashed = json!({"terminated": {"exitCode": 1, "reason": "Error"}});
    let begin = Moment::now();
    fixture.admin().write_container_state(&fixture.namespace, "web-0", &crashed, 0)?;
    fixture.wait_for("web-1", |status, _| status == 200)?;
    figure("crash to the next leader's 200", format_args!("{:?}", Moment::now().since(begin)));
    wait_for_reason(&mut fixture, "web-0", "app_unhealthy", "container app: Error, exit code 1")?;

    // After ten seconds the pod is a candidate again. A unit test shows that.
    fixture.admin().write_container_state(&fixture.namespace, "web-0", &running(), 1)?;
    wait_for_reason(&mut fixture, "web-0", "app_unhealthy", "container app: restarted")
}

#[tokio::test]
async fn without_the_label_rights_for_its_own_pod_are_enough() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY, &POD, &NO_LABEL, &LONG_DRAIN]).await?;
    let own = "[{apiGroups: [''], resources: [pods], resourceNames: [web-0], verbs: [get, list, watch]}]";
    fixture.grant(own)?;
    join(&mut fixture, "web-0", &cannot_be_created())?;
    wait_for_reason(&mut fixture, "web-0", "app_unhealthy", "container app: CreateContainerConfigError")?;
    fixture.admin().write_container_state(&fixture.namespace, "web-0", &running(), 0)?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    let refused = fixture.requests()?.into_iter().filter(|it| it.code == 403).count();
    ensure!(refused == 0, "{refused} requests were refused");

    // No kubelet updates the status, so in the API server the container still runs. The sidecar must not wait for its end.
    let begin = Moment::now();
    fixture.terminate("web-0")?;
    fixture.lock.wait_for(PATIENCE, |change| change.seen > begin && change.value.is_none())?;
    figure("SIGTERM to the release of the lock", format_args!("{:?}", Moment::now().since(begin)));
    ensure!(fixture.sidecar("web-0")?.wait_exit()?.code() == Some(0));
    Ok(())
}

#[tokio::test]
async fn a_missing_right_is_reported_with_the_rule_that_grants_it() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &POD, &NO_LABEL]).await?;
    fixture.grant("[]")?;
    join(&mut fixture, "web-0", &running())?;
    let line = fixture.sidecar("web-0")?.wait_for_log("a permission is missing")?;
    ensure!(line.contains(r#"verbs: [\"get\", \"list\", \"watch\"]"#) && line.contains("--app-health pod"), "{line}");
    ensure!(fixture.errors("web-0", "status", "forbidden")? >= 1.0);
    let line: Value = serde_json::from_str(&line)?;
    let rule = rule_in(line["message"].as_str().unwrap_or_default())?;
    fixture.grant(&format!("[{rule}]"))?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    Ok(())
}

#[tokio::test]
async fn only_the_named_containers_count_and_a_wrong_name_is_reported() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    let status = |name, state| json!({"name": name, "image": "app:1", "imageID": "", "state": state, "started": true});
    let statuses = [status("app", running()), status("logs", json!({"waiting": {"reason": "CrashLoopBackOff"}}))];
    for (pod, target) in [("all", "pod"), ("typo", "pod?containers=app,absent"), ("named", "pod?containers=app")] {
        fixture.create(&PodOptions { containers: vec!["app", "logs"], ..pod_options(pod) })?;
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/status", fixture.namespace);
        fixture.admin().patch(&path, Content::MergePatch, &json!({"status": {"containerStatuses": statuses}}))?.ok()?;
        fixture.start(pod, |options| options.with(&["--app-health", target]))?;
    }
    fixture.wait_for("named", |status, _| status == 200)?;
    for words in ["container logs: CrashLoopBackOff", "pod?containers="] {
        wait_for_reason(&mut fixture, "all", "app_unhealthy", words)?;
    }
    wait_for_reason(&mut fixture, "typo", "app_unhealthy", "container logs")?;
    wait_for_warning(&fixture, "typo", &["absent", "app, logs"])?;
    let pod = ["--kubeconfig", &fixture.kubeconfig("typo")?, "--namespace", &fixture.namespace, "--identity=typo"];
    let rest = ["--election=test", "--etcd-endpoints", &fixture.etcd.endpoint(), "--app-health=pod?containers=absent"];
    Checked::run(&[&pod, &rest], 1)?.has("failed", "health", "app, logs")?;

    fixture.admin().write_container_state(&fixture.namespace, "named", &cannot_be_created(), 0)?;
    wait_for_reason(&mut fixture, "named", "app_unhealthy", "container app: CreateContainerConfigError")
}
