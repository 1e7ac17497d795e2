//! The order of events. A leader that stops first answers 503, then removes its label, and only then releases the lock.
//! A new leader removes the label from its predecessor's pod before it sets its own.
//!
//! The pollers and the timelines of the pods and the lock key use one clock. A timeline sees a change only after it has
//! happened. Where this would leave a doubt, the proxies delay the traffic to and from the API server.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::kubernetes::{LabelChange, PodView};
use support::{Direction, Flow, Moment};

use crate::fixture::{
    LONG_LEASE, NO_VALIDITY, PodFixture, ROLE, SHORT_VALIDITY, STRIP_FIRST, TERM, WAIT_TIMEOUT, figure,
    in_one_of_some_tries, pod_options,
};
use crate::gate::{Gate, GateAction};

/// How much later a patch and its answer arrive. Together this is less than the 500 ms for which a release waits for
/// the label. Each is far more than the delay of any timeline.
const PATCH_DELAY: Duration = Duration::from_millis(150);
const ANSWER_DELAY: Duration = Duration::from_millis(100);
/// With these, a leader that cannot renew its lease stops leading after 3 s, but holds the lock for a minute. So it
/// resumes its term even if the machine is busy.
const SOON_IN_JEOPARDY: [&str; 8] =
    ["--lease-ttl", "60s", "--safety-margin", "57s", "--keepalive-interval", "500ms", "--attempt-timeout", "500ms"];

/// A leader that has released the lock.
struct ReleasedLeader {
    fixture: PodFixture,
    begin: Moment,
    no: Moment,
    lock_gone: Moment,
}

/// Stops a leader whose connection to the API server is slow.
async fn stand_down(sabotage: &str, stop: fn(&mut PodFixture) -> Result<()>) -> Result<ReleasedLeader> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &NO_VALIDITY]).await?;
    fixture.create(&pod_options("web-0"))?;
    fixture.start_with("web-0", |options| options.with_env("BELLWETHER_SABOTAGE", sabotage))?;
    fixture.wait_until_settled()?;
    // All changes that are seen from here on belong to the stop.
    fixture.timeline.catch_up(WAIT_TIMEOUT)?;
    fixture.poll("web-0", Duration::from_millis(2))?;
    fixture.proxy("web-0")?.set(Direction::ToServer, Flow::Delay(PATCH_DELAY));
    fixture.proxy("web-0")?.set(Direction::ToClient, Flow::Delay(ANSWER_DELAY));
    let begin = Moment::now();
    stop(&mut fixture)?;
    let no = fixture.poller("web-0")?.wait_for(begin, begin.after(WAIT_TIMEOUT), |sample| sample.leading().is_none());
    let no = no.with_context(|| fixture.describe_answers())?;
    let lock_gone = fixture.lock.wait_for(WAIT_TIMEOUT, |change| change.value.is_none())?.seen;
    let late =
        fixture.poller("web-0")?.samples_since(no.received).into_iter().find(|sample| sample.leading().is_some());
    ensure!(late.is_none_or(|sample| sample.sent > lock_gone), "200 again before the lock was gone: {late:?}");
    Ok(ReleasedLeader { fixture, begin, no: no.received, lock_gone })
}

/// Waits for the first change of a pod's role to this value that was seen since then.
fn role_change(fixture: &PodFixture, pod: &str, since: Moment, to: Option<&str>) -> Result<LabelChange> {
    let find = || {
        let changes = fixture.timeline.label_changes(ROLE);
        changes.into_iter().find(|it| it.pod == pod && it.seen >= since && it.to.as_deref() == to)
    };
    crate::fixture::wait_for(&format!("{pod} becomes {to:?}"), WAIT_TIMEOUT, || Ok(find().is_some()))?;
    find().context("the change was found before")
}

/// Only a 200 after the removal of the label proves a wrong order. A late 503 may come from a late poller.
fn no_200_without_the_label(fixture: &PodFixture, label_gone: Moment) -> Result<()> {
    let poller = fixture.poller("web-0")?;
    poller.catch_up(label_gone)?;
    let late = poller.samples_since(label_gone).into_iter().find(|sample| sample.leading().is_some());
    ensure!(late.is_none(), "the label was gone before the 503: {late:?}");
    Ok(())
}

fn on_sigterm(fixture: &mut PodFixture) -> Result<()> {
    fixture.sidecar("web-0")?.signal(Signal::SIGTERM)
}

fn on_resigning(fixture: &mut PodFixture) -> Result<()> {
    ensure!(fixture.sidecar("web-0")?.resign("1h")? == 202);
    Ok(())
}

fn first_503_then_the_label_then_the_lock(what: &str, stood_down: &ReleasedLeader) -> Result<()> {
    let ReleasedLeader { fixture, begin, no, lock_gone } = stood_down;
    let label_gone = role_change(fixture, "web-0", *begin, None)?.seen;
    let label_after = label_gone.since(*no);
    let lock_after = lock_gone.since(label_gone);
    figure(&format!("{what}: 503 to the label gone, patches take {PATCH_DELAY:?}"), format_args!("{label_after:?}"));
    figure(
        &format!("{what}: label gone to the lock gone, answers take {ANSWER_DELAY:?}"),
        format_args!("{lock_after:?}"),
    );
    // The patch was sent after the 503 was published, and the lock is deleted after the answer has come back.
    no_200_without_the_label(fixture, label_gone)?;
    ensure!(label_gone < *lock_gone, "the lock was gone before the label");
    Ok(())
}

#[tokio::test]
async fn on_sigterm_503_comes_before_the_removal_of_the_label_and_the_release() -> Result<()> {
    in_one_of_some_tries(async || first_503_then_the_label_then_the_lock("SIGTERM", &stand_down("", on_sigterm).await?))
        .await
}

#[tokio::test]
async fn on_resigning_503_comes_before_the_removal_of_the_label_and_the_release() -> Result<()> {
    in_one_of_some_tries(async || {
        first_503_then_the_label_then_the_lock("resign", &stand_down("", on_resigning).await?)
    })
    .await
}

#[tokio::test]
async fn control_without_waiting_for_the_label_the_lock_is_released_first() -> Result<()> {
    for stop in [on_sigterm, on_resigning] {
        in_one_of_some_tries(async || {
            let ReleasedLeader { fixture, begin, lock_gone, .. } = stand_down("no-label-wait", stop).await?;
            // A process that exits does not wait long, so the label may never be removed.
            let changes = fixture.timeline.label_changes(ROLE).into_iter();
            let before: Vec<_> = changes.filter(|it| begin < it.seen && it.seen < lock_gone).collect();
            ensure!(before.is_empty(), "the label changed before the release, although the wait is off: {before:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// The changes of the labels while one sidecar took over from another.
struct ExpectedTakeover {
    fixture: PodFixture,
    /// The term of the new leader, as `<epoch>/<term>`.
    term: String,
}

/// `web-0` leads, `stop` ends that, and `web-1` takes over.
async fn take_over(sabotage: &str, stop: impl AsyncFn(&mut PodFixture) -> Result<()>) -> Result<ExpectedTakeover> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.join("web-0")?;
    fixture.create(&pod_options("web-1"))?;
    fixture.start_with("web-1", |options| options.with_env("BELLWETHER_SABOTAGE", sabotage))?;
    fixture.wait_until_settled()?;
    stop(&mut fixture).await?;
    let body = fixture.wait_for("web-1", |status, _| status == 200)?;
    fixture.wait_for_role("web-1", Some("leader"))?;
    fixture.timeline.catch_up(WAIT_TIMEOUT)?;
    let term = format!("{}/{}", body["epoch"], body["term"]);
    Ok(ExpectedTakeover { fixture, term })
}

impl ExpectedTakeover {
    /// The groups of pods that carried the label at the same time.
    fn simultaneous_carriers(&self) -> Vec<Vec<String>> {
        let carriers = self.fixture.timeline.carriers(ROLE, "leader").into_iter();
        carriers.map(|(_, pods)| pods).filter(|pods| pods.len() > 1).collect()
    }

    /// The revision of the first version of a pod for which `is_so` is true.
    fn first(&self, pod: &str, is_so: impl Fn(&PodView) -> bool) -> Result<u64> {
        let changes = self.fixture.timeline.changes();
        let found = changes.iter().find(|it| it.pod.name == pod && is_so(&it.pod));
        Ok(found.with_context(|| format!("{pod} never reached the expected state: {changes:#?}"))?.pod.revision)
    }

    /// Checks that the predecessor's pod lost the label and got the new term before the new leader's pod got the label.
    fn is_in_order(&self) -> Result<()> {
        let together = self.simultaneous_carriers();
        ensure!(together.is_empty(), "several pods had the label at the same time: {together:?}");
        let new_term = |pod: &PodView| pod.annotation(TERM) == Some(&self.term);
        let stripped = self.first("web-0", |pod| pod.label(ROLE) != Some("leader") && new_term(pod))?;
        let labelled = self.first("web-1", |pod| pod.label(ROLE) == Some("leader"))?;
        ensure!(stripped < labelled, "old label removed at revision {stripped}, new label set at {labelled}");
        // One patch does both: no version of the pod has the label together with another leader's term.
        let both = self.first("web-0", |pod| pod.label(ROLE) == Some("leader") && new_term(pod));
        ensure!(both.is_err(), "the old pod got the next term while it had the label");
        Ok(())
    }
}

async fn kill9(fixture: &mut PodFixture) -> Result<()> {
    fixture.sidecar("web-0")?.kill9()?;
    fixture.expire_lease().await
}

#[tokio::test]
async fn after_kill_9_the_old_leaders_pod_is_updated_before_the_next_is_labelled() -> Result<()> {
    in_one_of_some_tries(async || take_over("", kill9).await?.is_in_order()).await
}

/// A busy machine can only make the wait longer.
#[tokio::test]
async fn a_new_leader_delays_its_label_while_the_patch_of_the_old_leaders_pod_has_no_answer() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.join("web-0")?;
    fixture.create(&pod_options("web-1"))?;
    let gate = Gate::start(&fixture)?;
    let options = gate.before(&fixture, fixture.options("web-1")?)?;
    fixture.start_with("web-1", |_| options)?;
    fixture.wait_until_settled()?;
    gate.set_rule(|asked| if asked.patches("web-0") { GateAction::Hold } else { GateAction::Pass });
    let begin = Moment::now();
    kill9(&mut fixture).await?;
    let waited = role_change(&fixture, "web-1", begin, Some("leader"))?.seen.since(begin);
    ensure!(waited >= STRIP_FIRST, "the new leader set its label after {waited:?}");
    gate.pass_everything();
    gate.open();
    fixture.wait_until_settled().map(drop)
}

#[tokio::test]
async fn a_former_leader_without_a_label_gets_the_new_term_before_the_next_is_labelled() -> Result<()> {
    for stop in [on_sigterm, on_resigning] {
        let stop = async |fixture: &mut PodFixture| stop(fixture);
        in_one_of_some_tries(async || take_over("", stop).await?.is_in_order()).await?;
    }
    Ok(())
}

#[tokio::test]
async fn control_without_removal_by_the_new_leader_two_pods_carry_the_label() -> Result<()> {
    let taken_over = take_over("no-stripping", kill9).await?;
    ensure!(
        taken_over.simultaneous_carriers() == [["web-0", "web-1"]],
        "the two pods never had the label together, although its removal is off"
    );
    Ok(())
}

#[tokio::test]
async fn in_jeopardy_the_label_is_removed_after_the_503_and_returns_with_the_same_term() -> Result<()> {
    in_one_of_some_tries(async || {
        let mut fixture = PodFixture::shared(&[&SOON_IN_JEOPARDY, &SHORT_VALIDITY]).await?;
        fixture.join("web-0")?;
        fixture.join("web-1")?;
        let before = fixture.wait_until_settled()?;
        fixture.poll("web-0", Duration::from_millis(4))?;
        fixture.etcd.freeze()?;
        let frozen = Moment::now();
        let deadline = frozen.after(WAIT_TIMEOUT);
        let no = fixture.poller("web-0")?.wait_for(frozen, deadline, |sample| sample.leading().is_none());
        let no = no.with_context(|| fixture.describe_answers())?;
        let gone = role_change(&fixture, "web-0", frozen, None)?;
        no_200_without_the_label(&fixture, gone.seen)?;
        figure("jeopardy: from the 503 to the label gone", format_args!("{:?}", gone.seen.since(no.received)));
        fixture.etcd.thaw()?;
        let after = fixture.wait_until_settled()?;
        ensure!(after == before, "{before:?}, then {after:?}");
        ensure!(ExpectedTakeover { fixture, term: String::new() }.simultaneous_carriers().is_empty());
        Ok(())
    })
    .await
}
