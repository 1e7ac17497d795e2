//! The API server is down, is slow, refuses requests, or other writers change the same pods. This does not affect the
//! election and `/leader`. The label is right soon after the end of the fault.
//!
//! Each test has the same steps: a leader and a standby start. The fault begins, and the leader renews its lease. Then
//! another sidecar takes over, and renews its lease as well. Only after that the fault ends. So a sidecar that waits for
//! the API server fails the test, however long it waits. Both sidecars are polled all the time.
//!
//! In `make soak` the faults last longer, and the time of each handover and repair is judged as well.

use std::any::Any;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::amount::{soak_round, time};
use support::kubernetes::{ApiAnswer, Content, Throttle};
use support::{Direction, Flow, Moment, Sample, audit};

use crate::fixture::{
    ACCOUNT, OFTEN_RENEWED, PodFixture, REPAIR_TIMEOUT, ROLE, RULES, Repeater, SHORT_VALIDITY, STRIP_FIRST,
    SettledState, WAIT_TIMEOUT, figure, judge_repair, wait_for, wait_until,
};

/// The longest time for which a release waits until the label is removed.
const LABEL_WAIT: Duration = Duration::from_millis(500);
/// What a machine may add to a handover in `make soak`.
const SLACK: Duration = Duration::from_secs(2);
/// How long a fault lasts at least in `make soak`: longer than the timeout of any call, and than any pause between calls.
const SOAK_FAULT: Duration = Duration::from_secs(6);
/// How long the API server is away in `make soak`: longer than any pause, and than most restarts of a control plane.
const SOAK_OUTAGE: Duration = Duration::from_secs(60);

/// What must be kept until the fault ends, for example the thread that causes it.
type Fault = Box<dyn Any>;

struct FaultTest {
    fixture: PodFixture,
    what: &'static str,
    rest: SettledState,
}

impl FaultTest {
    /// A leader and a standby at rest.
    fn begin(mut fixture: PodFixture, what: &'static str) -> Result<Self> {
        for pod in ["web-0", "web-1"] {
            fixture.join(pod)?;
            fixture.poll(pod, Duration::from_millis(8))?;
        }
        let rest = fixture.wait_until_settled()?;
        Ok(Self { fixture, what, rest })
    }

    fn leader_and_other(&self) -> (&'static str, &'static str) {
        if self.rest.leader == "web-0" { ("web-0", "web-1") } else { ("web-1", "web-0") }
    }

    /// Sends SIGTERM to the leader, and starts it again at once. Returns the time until the first 200 of the other
    /// sidecar, which is the leader from then on.
    fn hand_over(&mut self) -> Result<Duration> {
        let (leader, other) = self.leader_and_other();
        let begin = Moment::now();
        self.fixture.sidecar(leader)?.signal(Signal::SIGTERM)?;
        let lead = self.lead(other, begin)?;
        self.fixture.sidecar(leader)?.wait_exit(WAIT_TIMEOUT)?;
        self.fixture.sidecar(leader)?.restart()?;
        other.clone_into(&mut self.rest.leader);
        Ok(lead.received.since(begin))
    }

    fn lead(&self, pod: &str, since: Moment) -> Result<Sample> {
        let sample = self.fixture.poller(pod)?.wait_for(since, since.after(WAIT_TIMEOUT), |it| it.leading().is_some());
        sample.with_context(|| format!("{pod} does not lead; {}", self.fixture.describe_answers()))
    }

    /// Applies a fault that lets no change of a label through, with a handover during it. Returns how long the handover
    /// took. In `make soak` the fault lasts at least this long.
    fn hand_over_during(
        &mut self,
        soak: Duration,
        bring: impl FnOnce(&mut PodFixture) -> Result<Fault>,
    ) -> Result<(Duration, Fault)> {
        let suffered = self.hand_over_despite(soak, bring)?;
        let carriers = self.fixture.timeline.carriers(ROLE, "leader");
        let carriers = carriers.last().map(|(_, pods)| pods.as_slice()).unwrap_or_default();
        ensure!(*carriers != [self.rest.leader.clone()], "{}: the label was changed through the fault", self.what);
        Ok(suffered)
    }

    /// As [`hand_over_during`](Self::hand_over_during), for a fault that may let changes of labels through.
    fn hand_over_despite(
        &mut self,
        soak: Duration,
        bring: impl FnOnce(&mut PodFixture) -> Result<Fault>,
    ) -> Result<(Duration, Fault)> {
        let (leader, _) = self.leader_and_other();
        let fault = bring(&mut self.fixture)?;
        let begun = Moment::now();
        let lasts = time(Duration::ZERO, soak)?;
        wait_until(begun.after(lasts / 3));
        self.fixture.wait_for_renewal(leader)?;
        self.check_kept_leading(leader, begun)?;
        let took = self.hand_over()?;
        let (leader, _) = self.leader_and_other();
        let handed_over = Moment::now();
        wait_until(begun.after(lasts));
        self.fixture.wait_for_renewal(leader)?;
        self.check_kept_leading(leader, handed_over)?;
        figure(&format!("{}: handover", self.what), format_args!("{took:?}"));
        ensure!(soak_round()?.is_none() || took < LABEL_WAIT + SLACK, "the handover took {took:?}");
        Ok((took, fault))
    }

    /// Checks that every request to this sidecar since then was answered 200.
    fn check_kept_leading(&self, pod: &str, since: Moment) -> Result<()> {
        let poller = self.fixture.poller(pod)?;
        poller.catch_up(Moment::now())?;
        let samples = poller.samples_since(since);
        let wavered = samples.iter().find(|sample| sample.leading().is_none());
        ensure!(wavered.is_none(), "{pod} did not always answer 200: {wavered:?}\n{}", self.fixture.describe_answers());
        Ok(())
    }

    /// Ends the fault. After that, the label must be right in time, the leader must be the same as before, and its
    /// events must arrive.
    fn recover(mut self, end: impl FnOnce(&mut PodFixture) -> Result<()>) -> Result<()> {
        let (leader, _) = self.leader_and_other();
        let before = Moment::now();
        end(&mut self.fixture)?;
        let ended = Moment::now();
        let rest = self.fixture.wait_until_settled_within(REPAIR_TIMEOUT)?;
        let took = Moment::now().since(ended);
        figure(&format!("{}: from its end to the correct label", self.what), format_args!("{took:?}"));
        judge_repair(took)?;
        ensure!(rest.leader == leader, "{leader} led, then {rest:?}");
        self.check_kept_leading(leader, before)?;
        let mut seen = Vec::new();
        for pod in ["web-0", "web-1"] {
            seen.push((pod, self.fixture.poller(pod)?.samples()));
        }
        let audit = audit(seen.iter().map(|(pod, samples)| (*pod, samples.as_slice())));
        ensure!(audit.keeps_the_promise() && audit.reigns.len() == 2, "{audit}");
        self.only_the_sidecar_logs(leader)?;
        let expected = format!("{leader} became leader");
        let is_it = |event: &Value| event["note"] == *expected;
        let fixture = &self.fixture;
        let told =
            || anyhow::Ok(fixture.admin().events(&fixture.namespace)?.iter().filter(|event| is_it(event)).count());
        wait_for("the event has arrived", WAIT_TIMEOUT, || Ok(told()? == 1))
    }

    /// Checks that no library has written a line about the failed requests. The sidecar reports them itself.
    fn only_the_sidecar_logs(&mut self, pod: &str) -> Result<()> {
        for line in self.fixture.sidecar(pod)?.log() {
            let line: Value = serde_json::from_str(&line).with_context(|| line.clone())?;
            ensure!(line["target"].as_str().is_some_and(|target| target.starts_with("bellwether")), "{line}");
        }
        Ok(())
    }
}

async fn on_the_shared_server(what: &'static str) -> Result<FaultTest> {
    FaultTest::begin(PodFixture::shared(&[&OFTEN_RENEWED, &SHORT_VALIDITY]).await?, what)
}

async fn on_a_server_of_its_own(what: &'static str) -> Result<FaultTest> {
    FaultTest::begin(PodFixture::alone(&[&OFTEN_RENEWED, &SHORT_VALIDITY]).await?, what)
}

/// For a fault that needs no object to be kept.
#[expect(clippy::unnecessary_wraps, reason = "how most faults begin, the others can fail")]
fn nothing_kept() -> Result<Fault> {
    Ok(Box::new(()))
}

#[tokio::test]
async fn killed_and_started_again() -> Result<()> {
    let mut test = on_a_server_of_its_own("API server killed").await?;
    test.hand_over_during(SOAK_OUTAGE, |fixture| {
        fixture.server_mut()?.kill();
        nothing_kept()
    })?;
    test.recover(|fixture| fixture.server_mut()?.restart())
}

#[tokio::test]
async fn stopped_with_sigstop() -> Result<()> {
    let mut test = on_a_server_of_its_own("API server frozen").await?;
    test.hand_over_during(SOAK_FAULT, |fixture| {
        fixture.server_mut()?.freeze()?;
        nothing_kept()
    })?;
    test.recover(|fixture| fixture.server_mut()?.thaw())
}

#[tokio::test]
async fn a_handover_without_answers_takes_half_a_second_longer() -> Result<()> {
    let mut test = on_the_shared_server("black hole").await?;
    let (took, _) = test.hand_over_during(SOAK_FAULT, |fixture| {
        fixture.proxies().iter().for_each(|proxy| proxy.black_hole());
        nothing_kept()
    })?;
    ensure!(took > LABEL_WAIT, "the handover took only {took:?}, so it did not wait for the label");
    test.recover(heal)
}

#[expect(clippy::unnecessary_wraps, reason = "other faults need a way to heal that can fail")]
fn heal(fixture: &mut PodFixture) -> Result<()> {
    fixture.proxies().iter().for_each(|proxy| proxy.heal());
    Ok(())
}

fn delay(fixture: &PodFixture, each_way: Duration) {
    for proxy in fixture.proxies() {
        proxy.set(Direction::ToServer, Flow::Delay(each_way));
        proxy.set(Direction::ToClient, Flow::Delay(each_way));
    }
}

#[tokio::test]
async fn so_slow_that_no_call_comes_back_in_time() -> Result<()> {
    let mut test = on_the_shared_server("4 s for each call").await?;
    test.hand_over_during(SOAK_FAULT, |fixture| {
        delay(fixture, Duration::from_secs(2));
        nothing_kept()
    })?;
    test.recover(heal)
}

#[tokio::test]
async fn although_it_is_slow_the_label_becomes_right() -> Result<()> {
    let mut test = on_the_shared_server("400 ms for each call").await?;
    test.hand_over_despite(Duration::from_millis(500), |fixture| {
        delay(fixture, Duration::from_millis(200));
        nothing_kept()
    })?;
    // The API server stays slow.
    test.recover(|_| Ok(()))
}

#[tokio::test]
async fn every_connection_is_reset_again_and_again() -> Result<()> {
    let mut test = on_the_shared_server("connections reset every 20 ms").await?;
    let (_, cutting) = test.hand_over_during(SOAK_FAULT, |fixture| {
        let proxies = fixture.proxies();
        let cut = move || proxies.iter().for_each(|proxy| proxy.cut());
        Ok(Box::new(Repeater::start(Duration::from_millis(20), cut)?))
    })?;
    test.recover(|_| {
        drop(cutting);
        Ok(())
    })
}

#[tokio::test]
async fn every_connection_is_refused() -> Result<()> {
    let mut test = on_the_shared_server("connections refused").await?;
    test.hand_over_during(SOAK_FAULT, |fixture| {
        fixture.proxies().iter().for_each(|proxy| proxy.cut_and_refuse());
        nothing_kept()
    })?;
    test.recover(heal)
}

/// Waits until each sidecar has got this error. Each change of a pod makes its sidecar try again.
fn refused(fixture: &mut PodFixture, code: &str) -> Result<()> {
    for pod in fixture.names() {
        wait_for(&format!("{pod}: {code}"), WAIT_TIMEOUT, || {
            fixture.label(&pod, ROLE, Some("poke"))?;
            let metrics = fixture.sidecar(&pod)?.metrics()?;
            let of_code = |line: &&str| line.starts_with("bellwether_kubernetes_errors_total") && line.contains(code);
            Ok(metrics.lines().filter(of_code).any(|line| !line.ends_with(" 0")))
        })?;
    }
    Ok(())
}

#[tokio::test]
async fn tokens_are_revoked_and_new_ones_are_written_to_the_files() -> Result<()> {
    let mut test = on_the_shared_server("401").await?;
    test.hand_over_during(SOAK_FAULT, |fixture| {
        fixture.admin().delete_service_account(&fixture.namespace, ACCOUNT)?;
        fixture.admin().create_service_account(&fixture.namespace, ACCOUNT)?;
        // The server remembers for 10 s that a token was valid.
        refused(fixture, "unauthorized")?;
        nothing_kept()
    })?;
    test.recover(|fixture| {
        for pod in fixture.names() {
            fixture.mount(&pod)?.replace_token(&fixture.admin().pod_token(&fixture.namespace, &pod)?)?;
        }
        Ok(())
    })
}

#[tokio::test]
async fn every_right_is_taken_and_given_back() -> Result<()> {
    let mut test = on_the_shared_server("403").await?;
    test.hand_over_during(SOAK_FAULT, |fixture| {
        fixture.admin().grant(&fixture.namespace, ACCOUNT, "[]")?;
        refused(fixture, "forbidden")?;
        nothing_kept()
    })?;
    test.recover(|fixture| fixture.admin().grant(&fixture.namespace, ACCOUNT, RULES))
}

#[tokio::test]
async fn every_request_is_answered_429() -> Result<()> {
    let mut test = on_the_shared_server("429").await?;
    let (_, throttle) = test.hand_over_during(SOAK_FAULT, |fixture| {
        let throttle = Throttle::start(fixture.server(), &fixture.namespace, ACCOUNT)?;
        refused(fixture, "throttled")?;
        Ok(Box::new(throttle))
    })?;
    let throttle = throttle.downcast::<Throttle>().ok().context("the fault has no throttle")?;
    test.recover(|_| throttle.lift())
}

#[tokio::test]
async fn every_patch_is_answered_500() -> Result<()> {
    let mut test = on_the_shared_server("500").await?;
    test.hand_over_during(SOAK_FAULT, |fixture| {
        fixture.admin().apply_object("", &webhook_without_server(fixture))?.ok()?;
        wait_for("patches are answered 500", WAIT_TIMEOUT, || Ok(poke(fixture)?.status == 500))?;
        nothing_kept()
    })?;
    test.recover(|fixture| {
        let webhook = fixture.admin().path_of("", &webhook_without_server(fixture))?;
        fixture.admin().delete(&webhook)?.ok()?;
        wait_for("patches are accepted", WAIT_TIMEOUT, || Ok(poke(fixture)?.status == 200))
    })
}

/// An admission webhook for the pods of this fixture that no process answers. The API server then answers 500.
fn webhook_without_server(fixture: &PodFixture) -> serde_json::Value {
    json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": format!("broken.{}.test", fixture.namespace)},
        "webhooks": [{
            "name": "broken.bellwether.test",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "failurePolicy": "Fail",
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": fixture.namespace}},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["UPDATE"]}],
            // No process listens on port 1.
            "clientConfig": {"url": "https://127.0.0.1:1/"},
        }],
    })
}

fn poke(fixture: &PodFixture) -> Result<ApiAnswer> {
    let path = format!("/api/v1/namespaces/{}/pods/web-0", fixture.namespace);
    let poke = json!({"metadata": {"annotations": {"test/poke": format!("{:?}", Moment::now())}}});
    fixture.admin().patch(&path, Content::MergePatch, &poke)
}

/// Changes these pods all the time.
fn write_all_the_time(fixture: &PodFixture, pods: &[&str]) -> Result<Repeater> {
    let (admin, namespace) = (fixture.admin().clone(), fixture.namespace.clone());
    let pods: Vec<String> = pods.iter().map(ToString::to_string).collect();
    Repeater::start(Duration::from_millis(1), move || {
        let poke = json!({"metadata": {"annotations": {"test/storm": format!("{:?}", Moment::now())}}});
        for pod in &pods {
            // If the pod or the server is missing, the next write may succeed.
            admin.merge_patch_pod(&namespace, pod, &poke).ok();
        }
    })
}

#[tokio::test]
async fn another_writer_changes_both_pods_all_the_time() -> Result<()> {
    let mut test = on_the_shared_server("409").await?;
    let (_, writers) =
        test.hand_over_despite(SOAK_FAULT, |fixture| Ok(Box::new(write_all_the_time(fixture, &["web-0", "web-1"])?)))?;
    test.recover(|_| {
        drop(writers);
        Ok(())
    })
}

#[tokio::test]
async fn endless_conflicts_over_the_predecessors_pod_do_not_prevent_the_leaders_own_label() -> Result<()> {
    let mut test = on_the_shared_server("409 on the predecessor's pod").await?;
    let (leader, other) = test.leader_and_other();
    let writers = write_all_the_time(&test.fixture, &[leader])?;
    let begin = Moment::now();
    test.fixture.sidecar(leader)?.signal(Signal::SIGTERM)?;
    let lead = test.lead(other, begin)?;
    test.fixture.wait_for_role(other, Some("leader"))?;
    let changes = test.fixture.timeline.label_changes(ROLE);
    let labelled =
        changes.into_iter().find(|it| it.pod == other && it.seen > begin && it.to.as_deref() == Some("leader"));
    let after = labelled.context("the label was found before")?.seen.since(lead.sent);
    figure("200 to the label, while the predecessor's pod keeps changing", format_args!("{after:?}"));
    ensure!(soak_round()?.is_none() || after < STRIP_FIRST + SLACK, "{after:?}");
    drop(writers);
    test.fixture.wait_until_settled_within(REPAIR_TIMEOUT).map(drop)
}
