//! Events on the pods: which pod became leader, and which one stopped. They are delivered late rather than lost, and
//! their number is limited.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use support::kubernetes::kubernetes_binary;
use support::{Proxy, wait_for, wait_for_some};

use crate::fixture::{LONG_LEASE, NO_VALIDITY, PodFixture, pod_options};

/// The maximum number of events of one sidecar that wait for the API server, with the one that is being sent.
const WAITING_MAX: usize = 9;

/// The notes of the events on a pod, oldest first.
pub fn notes(fixture: &PodFixture, pod: &str) -> Result<Vec<String>> {
    let events = fixture.admin().events(&fixture.namespace)?.into_iter();
    let of_pod = events.filter(|event| event["regarding"]["name"] == pod);
    Ok(of_pod.map(|event| event["note"].as_str().unwrap_or_default().to_owned()).collect())
}

/// Waits for as many events as expected, whose notes must begin with these words.
fn wait_for_notes(fixture: &PodFixture, pod: &str, expected: &[&str]) -> Result<()> {
    let mut seen = Vec::new();
    let all = wait_for("the events", || {
        seen = notes(fixture, pod)?;
        Ok(seen.len() >= expected.len())
    });
    all.with_context(|| format!("{seen:?}"))?;
    ensure!(
        seen.len() == expected.len() && seen.iter().zip(expected).all(|(note, it)| note.starts_with(it)),
        "{seen:?}"
    );
    Ok(())
}

/// The notes of the Warning events on a pod.
pub fn warnings(fixture: &PodFixture, pod: &str) -> Result<Vec<String>> {
    let events = fixture.admin().events(&fixture.namespace)?.into_iter();
    let of_pod = events.filter(|event| event["regarding"]["name"] == pod && event["type"] == "Warning");
    Ok(of_pod.map(|event| event["note"].as_str().unwrap_or_default().to_owned()).collect())
}

/// Waits for the first Warning event on a pod, which must contain all these words.
pub fn wait_for_warning(fixture: &PodFixture, pod: &str, words: &[&str]) -> Result<String> {
    let note = wait_for_some(&format!("a warning on {pod}"), || Ok(warnings(fixture, pod)?.into_iter().next()))?;
    ensure!(words.iter().all(|it| note.contains(it)), "{pod}: expected {words:?} in: {note}");
    Ok(note)
}

fn time(event: &Value) -> Result<Timestamp> {
    Ok(event["eventTime"].as_str().with_context(|| format!("no time: {event}"))?.parse()?)
}

#[tokio::test]
async fn each_start_and_end_of_a_lead_is_an_event_on_the_pod() -> Result<()> {
    let begin = Timestamp::now();
    let mut fixture = PodFixture::settled_with(&["web-0", "web-1"]).await?;
    fixture.sidecar("web-0")?.wait_for_log("this pod has the label bellwether.dev/role=leader")?;
    fixture.resign("web-0")?;
    wait_for_notes(&fixture, "web-1", &["web-1 became leader"])?;
    wait_for_notes(&fixture, "web-0", &["web-0 became leader", "web-0 stopped leading"])?;
    // The last event, which is sent while the process stops, arrives too.
    fixture.stop("web-1")?;
    wait_for_notes(&fixture, "web-1", &["web-1 became leader", "web-1 stopped leading"])?;
    for event in fixture.admin().events(&fixture.namespace)? {
        let pod = fixture.pod(event["regarding"]["name"].as_str().context("the event names no pod")?)?;
        let regarding = json!({
            "apiVersion": "v1", "kind": "Pod", "name": pod.name, "namespace": fixture.namespace, "uid": pod.uid,
        });
        ensure!(event["regarding"] == regarding, "{event}");
        let told = json!([event["reason"], event["type"], event["reportingController"], event["reportingInstance"]]);
        ensure!(told == json!(["LeaderElection", "Normal", "bellwether.dev/sidecar", pod.name]), "{event}");
        ensure!(event["action"].as_str().is_some_and(|action| !action.is_empty()), "{event}");
        let at = time(&event)?;
        ensure!(begin <= at && at <= Timestamp::now(), "{event}");
    }
    let described = Command::new(kubernetes_binary("kubectl")?)
        .arg("--kubeconfig")
        .arg(fixture.server().admin_kubeconfig())
        .args(["events", "--namespace", &fixture.namespace, "--for", "pod/web-0", "--cache-dir"])
        .arg(fixture.server().path("kubectl-cache"))
        .output()?;
    let told = String::from_utf8(described.stdout)?;
    ensure!(told.contains("LeaderElection") && told.contains("web-0 stopped leading"), "kubectl printed: {told}");
    Ok(())
}

#[tokio::test]
async fn the_successor_of_a_killed_leader_records_a_warning() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&["--lease-ttl", "6s"]]).await?;
    for pod in ["web-0", "web-1"] {
        fixture.join(pod)?;
        fixture.wait_until_settled()?;
    }
    fixture.sidecar("web-0")?.kill9()?;
    let successor = fixture.sidecar("web-1")?;
    ensure!(successor.wait_for_log("after web-0, ")?.contains("WARN"), "{}", successor.log_tail());
    let warning = wait_for_some("the warning", || {
        Ok(fixture.admin().events(&fixture.namespace)?.into_iter().find(|event| event["type"] == "Warning"))
    })?;
    let note = warning["note"].as_str().unwrap_or_default();
    ensure!(note.starts_with("the lock of web-0 expired") && note.contains("nobody led for up to"), "{note}");
    ensure!(warning["regarding"]["name"] == "web-1" && warning["reason"] == "LeaderElection", "{warning}");
    Ok(())
}

#[tokio::test]
async fn events_of_an_outage_are_limited_and_sent_once_afterwards_with_their_original_time() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &NO_VALIDITY]).await?;
    let pods = ["web-0", "web-1"];
    for pod in pods {
        fixture.join(pod)?;
    }
    fixture.wait_until_settled()?;
    wait_for_notes(&fixture, "web-0", &["web-0 became leader"])?;
    fixture.proxies().for_each(Proxy::cut_and_refuse);
    // Each leads six times. This makes twelve events for each.
    for _ in 0..6 {
        for (leader, next) in [(0, 1), (1, 0)] {
            fixture.wait_for(pods[leader], |status, _| status == 200)?;
            ensure!(fixture.sidecar(pods[leader])?.resign("0s")? == 202);
            fixture.wait_for(pods[next], |status, _| status == 200)?;
        }
    }
    // The last event waits until its sidecar knows how the term before has ended.
    let leader = fixture.sidecar("web-0")?;
    wait_for("the end of the last term", || Ok(leader.status()?["recent_terms"][1]["ended"].is_string()))?;
    let healed = Timestamp::now();
    fixture.proxies().for_each(Proxy::heal);
    fixture.wait_until_settled()?;
    for pod in pods {
        let before = usize::from(pod == "web-0");
        let told = || notes(&fixture, pod).map(|notes| notes.len() - before);
        wait_for("the waiting events have arrived", || Ok(told()? >= WAITING_MAX))?;
    }
    for event in fixture.admin().events(&fixture.namespace)? {
        ensure!(time(&event)? < healed, "the event has the time of its delivery: {event}");
    }
    // New events are delivered again, after all events that waited.
    ensure!(fixture.sidecar("web-0")?.resign("0s")? == 202);
    for (pod, last, before) in [("web-0", "web-0 stopped leading", 1), ("web-1", "web-1 became leader", 0)] {
        let is_last = |notes: &[String]| {
            notes.len() > before + WAITING_MAX && notes.last().is_some_and(|it| it.starts_with(last))
        };
        wait_for("the latest event has arrived", || Ok(is_last(&notes(&fixture, pod)?)))?;
        let notes = notes(&fixture, pod)?;
        ensure!(notes.len() == before + WAITING_MAX + 1, "{notes:#?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_wiped_store_is_a_warning_with_the_steps_to_recover() -> Result<()> {
    let mut fixture = PodFixture::settled_with(&["web-0"]).await?;
    for (pod, commands) in [("web-1", "the chart's commands".to_owned()), ("web-2", "too long ".repeat(120))] {
        fixture.create(&pod_options(pod))?;
        fixture.start(pod, |options| options.with_env("BELLWETHER_TRIAL_ETCD_RECOVERY", &commands))?;
        fixture.sidecar(pod)?.wait_until_in_line()?;
    }
    fixture.etcd.wipe().await?;
    for (pod, steps) in [("web-0", "--epoch 1"), ("web-1", "the chart's commands"), ("web-2", "--epoch 1")] {
        wait_for_warning(&fixture, pod, &[steps])?;
    }
    Ok(())
}
