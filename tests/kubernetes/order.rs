//! The order of events. A leader that stops first answers 503, then removes its label, and only then releases the lock.
//! A new leader removes the label from its predecessor's pod before it sets its own.
//!
//! The pollers and the timelines of the pods and the lock key use one clock. A timeline sees a change only after it has
//! happened. Where this would leave a doubt, the proxies delay the traffic to and from the API server.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::judged::{Trial, until_judged};
use support::kubernetes::{LabelChange, PodView};
use support::{Direction, Flow, Moment, PATIENCE, wait_for};

use crate::fixture::{
    LONG_LEASE, NO_VALIDITY, PodFixture, RELEASE_WAITS, ROLE, SHORT_VALIDITY, STOPS, STRIP_FIRST, Stop, TERM,
};
use crate::gate::{Gate, GateAction};

/// How much later a patch and its answer arrive. Together this is less than the 500 ms for which a release waits for
/// the label. Each is far more than the delay of any timeline.
const PATCH_DELAY: Duration = Duration::from_millis(150);
const ANSWER_DELAY: Duration = Duration::from_millis(100);

/// A leader that has released the lock.
struct ReleasedLeader {
    fixture: PodFixture,
    begin: Moment,
    lock_gone: Moment,
    /// A read after the release has shown the label. Unlike a late timeline, this proves the order.
    is_still_labelled: bool,
}

/// Stops a leader whose connection to the API server is slow.
async fn stand_down(sabotage: &str, stop: Stop) -> Result<ReleasedLeader> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &NO_VALIDITY]).await?;
    fixture.join_without("web-0", sabotage)?;
    fixture.wait_until_settled()?;
    // All changes that are seen from here on belong to the stop.
    fixture.timeline.catch_up()?;
    fixture.poll("web-0", Duration::from_millis(2))?;
    fixture.proxy("web-0")?.set(Direction::ToServer, Flow::Delay(PATCH_DELAY));
    fixture.proxy("web-0")?.set(Direction::ToClient, Flow::Delay(ANSWER_DELAY));
    let begin = Moment::now();
    stop(&mut fixture, "web-0")?;
    let no = fixture.poller("web-0")?.wait_for(begin, begin.after(PATIENCE), |sample| sample.leading().is_none());
    let no = no.with_context(|| fixture.describe_answers())?;
    let lock_gone = fixture.lock.wait_for(PATIENCE, |change| change.value.is_none())?.seen;
    let is_still_labelled = fixture.pod("web-0")?.label(ROLE) == Some("leader");
    let late =
        fixture.poller("web-0")?.samples_since(no.received).into_iter().find(|sample| sample.leading().is_some());
    ensure!(late.is_none_or(|sample| sample.sent > lock_gone), "200 again before the lock was gone: {late:?}");
    Ok(ReleasedLeader { fixture, begin, lock_gone, is_still_labelled })
}

/// Waits for the first change of a pod's role to this value that was seen since then.
fn role_change(fixture: &PodFixture, pod: &str, since: Moment, to: Option<&str>) -> Result<LabelChange> {
    let find = || {
        let changes = fixture.timeline.label_changes(ROLE);
        changes.into_iter().find(|it| it.pod == pod && it.seen >= since && it.to.as_deref() == to)
    };
    wait_for(&format!("{pod} becomes {to:?}"), || Ok(find().is_some()))?;
    find().context("the change was found before")
}

#[tokio::test]
async fn the_503_comes_before_the_removal_of_the_label_and_that_before_the_release() -> Result<()> {
    for stop in STOPS {
        until_judged(async || {
            let ReleasedLeader { fixture, begin, lock_gone, is_still_labelled } = stand_down("", stop).await?;
            if is_still_labelled {
                return Trial::out_of_order(
                    "the lock was gone before the label",
                    lock_gone.since(begin),
                    RELEASE_WAITS,
                );
            }
            let label_gone = role_change(&fixture, "web-0", begin, None)?.seen;
            // Only a 200 after the removal of the label proves a wrong order. A late 503 may come from a late poller.
            let poller = fixture.poller("web-0")?;
            poller.catch_up(label_gone)?;
            let late = poller.samples_since(label_gone).into_iter().find(|sample| sample.leading().is_some());
            ensure!(late.is_none(), "the label was gone before the 503: {late:?}");
            Ok(if label_gone < lock_gone { Trial::Shown } else { Trial::Undecided("the label was seen late".into()) })
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn control_without_waiting_for_the_label_the_lock_is_released_first() -> Result<()> {
    for stop in STOPS {
        until_judged(async || {
            let is_shown = stand_down("no-label-wait", stop).await?.is_still_labelled;
            Ok(if is_shown { Trial::Shown } else { Trial::Undecided("the label was gone before it was read".into()) })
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
    /// Before the old leader was stopped.
    begin: Moment,
}

/// `web-0` leads, `stop` ends that, and `web-1` takes over.
async fn take_over(sabotage: &str, stop: impl AsyncFn(&mut PodFixture) -> Result<()>) -> Result<ExpectedTakeover> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.join("web-0")?;
    fixture.join_without("web-1", sabotage)?;
    fixture.wait_until_settled()?;
    let begin = Moment::now();
    stop(&mut fixture).await?;
    let body = fixture.wait_for("web-1", |status, _| status == 200)?;
    fixture.wait_for_role("web-1", Some("leader"))?;
    fixture.timeline.catch_up()?;
    let term = format!("{}/{}", body["epoch"], body["term"]);
    Ok(ExpectedTakeover { fixture, term, begin })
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
    fn judge(&self) -> Result<Trial> {
        let new_term = |pod: &PodView| pod.annotation(TERM) == Some(&self.term);
        // One patch does both: no version of the pod has the label together with another leader's term.
        let both = self.first("web-0", |pod| pod.label(ROLE) == Some("leader") && new_term(pod));
        ensure!(both.is_err(), "the old pod got the next term while it had the label");
        let together = self.simultaneous_carriers();
        let stripped = self.first("web-0", new_term).ok();
        let labelled = self.first("web-1", |pod| pod.label(ROLE) == Some("leader"))?;
        if together.is_empty() && stripped.is_some_and(|stripped| stripped < labelled) {
            return Ok(Trial::Shown);
        }
        let what = format!("old pod updated at revision {stripped:?}, new one at {labelled}, together: {together:?}");
        let took = role_change(&self.fixture, "web-1", self.begin, Some("leader"))?.seen.since(self.begin);
        Trial::out_of_order(&what, took, STRIP_FIRST)
    }
}

async fn kill9(fixture: &mut PodFixture) -> Result<()> {
    fixture.sidecar("web-0")?.kill9()?;
    fixture.expire_lease().await
}

#[tokio::test]
async fn after_kill_9_the_old_leaders_pod_is_updated_before_the_next_is_labelled() -> Result<()> {
    until_judged(async || take_over("", kill9).await?.judge()).await
}

/// A busy machine can only make the wait longer.
#[tokio::test]
async fn a_new_leader_delays_its_label_while_the_patch_of_the_old_leaders_pod_has_no_answer() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    fixture.join("web-0")?;
    let gate = Gate::join(&mut fixture, "web-1", "", |_| GateAction::Pass)?;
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
    let resign = async |fixture: &mut PodFixture| fixture.resign("web-0");
    until_judged(async || take_over("", resign).await?.judge()).await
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
