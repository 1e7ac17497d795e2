//! Starts and stops: patches that arrive after the role has changed, pods that exist for a longer or shorter
//! time than their process, and kubeconfigs that change while the sidecar runs.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use support::judged::{Trial, until_judged};
use support::{Direction, Flow, Moment, PATIENCE, figure, wait_for};

use crate::fixture::{
    ACCOUNT, LOCK, LONG_LEASE, NO_VALIDITY, OFTEN_RENEWED, PodFixture, RELEASE_WAITS, ROLE, SHORT_VALIDITY, STOPS,
    TERM, pod_options,
};
use crate::gate::{Gate, GateAction, GateRequest, hold_the_label};

/// For how long a process that ends waits until its pod has lost the label.
const EXIT_WAITS: Duration = Duration::from_millis(400);

/// `web-0` leads, and the patch that sets its label is held. Its pod never had a role. `web-1`, which takes over, runs
/// with `--pod-label off`. So only `web-0` itself changes its pod.
async fn label_on_its_way() -> Result<(PodFixture, Gate)> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &NO_VALIDITY, &["--label-follower="]]).await?;
    let gate = Gate::join(&mut fixture, "web-0", "", hold_the_label)?;
    gate.wait_for_the_label()?;
    fixture.create(&pod_options("web-1"))?;
    fixture.start("web-1", |options| options.with(&["--pod-label", "off"]))?;
    fixture.wait_for("web-1", |_, body| body["state"] == "standby")?;
    Ok((fixture, gate))
}

#[tokio::test]
async fn a_leaders_delayed_patch_is_invalidated_before_the_lock_is_released() -> Result<()> {
    for stop in STOPS {
        until_judged(async || {
            let (mut fixture, gate) = label_on_its_way().await?;
            let begin = Moment::now();
            stop(&mut fixture, "web-0")?;
            let lock_gone = fixture.lock.wait_for(PATIENCE, |change| change.value.as_deref() != Some("web-0"))?.seen;
            if fixture.pod("web-0")?.annotation(TERM).is_none() {
                let what = "the lock was gone before the pod was stamped";
                return Trial::out_of_order(what, lock_gone.since(begin), RELEASE_WAITS);
            }
            let changes = fixture.timeline.catch_up()?;
            let stamped = changes.iter().find(|it| it.pod.name == "web-0" && it.pod.annotation(TERM).is_some());
            let late = gate.deliver_the_label()?;
            ensure!(late.iter().all(|code| *code == 409), "{late:?}");
            let is_shown = stamped.is_some_and(|it| it.seen < lock_gone);
            Ok(if is_shown { Trial::Shown } else { Trial::Undecided("the stamp was seen late".into()) })
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn synced_is_0_from_the_change_of_role_until_it_is_shown() -> Result<()> {
    let mut fixture = PodFixture::settled_with(&["first"]).await?;
    let gate = Gate::join(&mut fixture, "web-0", "", hold_the_label)?;
    fixture.wait_until_settled()?;
    fixture.wait_until_synced("web-0", true)?;
    fixture.stop("first")?;
    gate.wait_for_the_label()?;
    let synced = fixture.sidecar("web-0")?.metric("bellwether_label_synced")?;
    ensure!(synced == Some(0.0), "{}", fixture.describe_answers());
    gate.open();
    fixture.wait_until_synced("web-0", true)
}

#[tokio::test]
async fn a_standbys_label_is_removed_before_its_process_ends() -> Result<()> {
    until_judged(async || {
        let mut fixture = PodFixture::settled_with(&["web-0", "web-1"]).await?;
        fixture.proxy("web-1")?.set(Direction::ToServer, Flow::Delay(Duration::from_millis(100)));
        let begin = Moment::now();
        fixture.stop("web-1")?;
        let took = Moment::now().since(begin);
        match fixture.pod("web-1")?.label(ROLE) {
            None => Ok(Trial::Shown),
            Some(_) => Trial::out_of_order("the process ended before the label was removed", took, EXIT_WAITS),
        }
    })
    .await
}

/// `web-0` leads, with a token that stays valid after the pod was deleted.
async fn leader_that_outlives_its_pod() -> Result<PodFixture> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.create(&pod_options("web-0"))?;
    fixture.mount("web-0")?.replace_token(&fixture.admin().unbound_token(&fixture.namespace, ACCOUNT)?)?;
    fixture.start("web-0", |options| options)?;
    fixture.wait_until_settled()?;
    Ok(fixture)
}

const REPLACED: &str = "a new pod has the same name as this process's pod";

#[tokio::test]
async fn the_next_pod_of_the_same_name_is_not_changed_and_that_is_logged_once() -> Result<()> {
    let mut fixture = leader_that_outlives_its_pod().await?;
    fixture.admin().delete_pod(&fixture.namespace, "web-0")?;
    let heir = fixture.admin().create_pod(&fixture.namespace, &pod_options("web-0"))?;
    fixture.sidecar("web-0")?.wait_for_log(REPLACED)?;
    for poke in ["one", "two", "three"] {
        fixture.annotate("web-0", "test/poke", Some(poke))?;
    }
    let edited = fixture.label("web-0", ROLE, Some("whatever"))?;
    fixture.wait_until_synced("web-0", false)?;
    ensure!(fixture.sidecar("web-0")?.leader()?.0 == 200, "the sidecar stopped leading because its pod was replaced");
    fixture.stop("web-0")?;
    ensure!(fixture.pod("web-0")? == edited, "the new pod was changed: {:?}", fixture.pod("web-0")?);
    ensure!(fixture.times_logged("web-0", REPLACED)? == 1);
    // The new pod gets no events about the old one.
    let events = fixture.admin().events(&fixture.namespace)?;
    let on_heir: Vec<_> = events
        .iter()
        .filter(|event| event["regarding"]["uid"] == heir.uid || event["involvedObject"]["uid"] == heir.uid)
        .collect();
    ensure!(on_heir.is_empty(), "{on_heir:#?}");
    Ok(())
}

#[tokio::test]
async fn the_next_pod_of_the_same_name_does_not_get_the_label_of_the_lock() -> Result<()> {
    let mut fixture = leader_that_outlives_its_pod().await?;
    fixture.admin().create_pod(&fixture.namespace, &pod_options("older"))?;
    fixture.admin().delete_pod(&fixture.namespace, "web-0")?;
    fixture.admin().create_pod(&fixture.namespace, &pod_options("web-0"))?;
    fixture.sidecar("web-0")?.wait_for_log(REPLACED)?;
    // A leader with another lock makes the sidecar check the locks again.
    fixture.label("older", LOCK, Some("other"))?;
    fixture.label("older", ROLE, Some("leader"))?;
    fixture.sidecar("web-0")?.wait_for(|status, _| status != 200)?;
    ensure!(fixture.pod("web-0")?.label(LOCK).is_none());
    Ok(())
}

#[tokio::test]
async fn a_missing_pod_is_logged_once_each_time_it_happens() -> Result<()> {
    let mut fixture = leader_that_outlives_its_pod().await?;
    for time in 1..=2 {
        let again = fixture.errors("web-0", "list", "not_found")? + 4.0;
        fixture.admin().delete_pod(&fixture.namespace, "web-0")?;
        wait_for("the sidecar tries again", || Ok(fixture.errors("web-0", "list", "not_found")? >= again))?;
        let told = fixture.times_logged("web-0", "there is no pod web-0")?;
        ensure!(told == time, "logged {told} times, happened {time} times");
        fixture.admin().create_pod(&fixture.namespace, &pod_options("web-0"))?;
        // The sidecar finds the new pod, and sees that it is another one.
        if time == 1 {
            fixture.sidecar("web-0")?.wait_for_log(REPLACED)?;
        }
    }
    Ok(())
}

/// Makes every call fail, so that the sidecar creates a new client.
fn lose_the_client(gate: &Gate) {
    gate.set_rule(|_| GateAction::Refuse(401));
    gate.end(is_watch);
}

fn is_watch(asked: &GateRequest) -> bool {
    asked.uri.contains("watch=true")
}

#[tokio::test]
async fn after_a_401_the_kubeconfig_and_the_token_are_read_again_and_no_mistake_in_them_delays_the_sidecar()
-> Result<()> {
    let mut fixture = PodFixture::shared(&[&OFTEN_RENEWED, &SHORT_VALIDITY]).await?;
    let gate = Gate::join(&mut fixture, "web-0", "", |_| GateAction::Pass)?;
    let rest = fixture.wait_until_settled()?;
    fixture.poll("web-0", Duration::from_millis(10))?;
    let begin = Moment::now();
    let good = fs::read_to_string(gate.kubeconfig())?;
    let trace = fixture.mount("web-0")?.folder().join("the-program-ran");
    let script = format!("echo ran > {}; sleep 8", trace.display());
    let exec =
        json!({"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": ["-c", script]}});
    let with_a_program = gate.kubeconfig_of(&fixture.namespace, &exec);
    for (bad, said) in [(with_a_program.as_str(), "runs a program"), ("{", "not YAML")] {
        // Each mistake is logged, although the mistake before it already prevented a new client.
        fs::write(gate.kubeconfig(), bad)?;
        lose_the_client(&gate);
        fixture.sidecar("web-0")?.wait_for_log(said)?;
    }
    ensure!(!trace.exists(), "the program was run");
    // The token comes first: a client that is made in between would keep the old one for a minute.
    let token = fixture.admin().pod_token(&fixture.namespace, "web-0")?;
    fixture.mount("web-0")?.replace_token(&token)?;
    fs::write(gate.kubeconfig(), &good)?;
    // Events have a client of their own, which may have logged the mistakes.
    wait_for("the labeller gets 401", || Ok(fixture.errors("web-0", "list", "unauthorized")? > 0.0))?;
    let mended = Moment::now();
    gate.pass_everything();
    let has_the_token = |asked: &GateRequest| is_watch(asked) && asked.authorization.ends_with(&token);
    wait_for("it watches with the new token", || Ok(gate.asked_since(mended).iter().any(has_the_token)))?;
    // A named pipe: a read of it blocks.
    fs::remove_file(gate.kubeconfig())?;
    ensure!(Command::new("mkfifo").arg(gate.kubeconfig()).status()?.success());
    lose_the_client(&gate);
    fixture.sidecar("web-0")?.wait_for_log("were not read within")?;
    // The read never ends. The sidecar must continue, and stop when it is told to.
    fixture.wait_for_renewal("web-0")?;
    let samples = fixture.poller("web-0")?.samples_since(begin);
    let slowest =
        samples.iter().map(|sample| sample.received.since(sample.sent)).max().context("no request was sent")?;
    figure("the slowest answer of /leader", format_args!("{slowest:?}"));
    ensure!(samples.iter().all(|sample| sample.leading().is_some()), "/leader did not always answer 200");
    ensure!(fixture.wait_for("web-0", |status, _| status == 200)?["term"] == rest.term.1);
    fixture.stop("web-0")
}
