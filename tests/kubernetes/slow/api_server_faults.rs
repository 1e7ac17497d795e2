//! The API server is down, silent or slow. This does not affect the election and `/leader`. The label is right soon
//! after the end of the fault.
//!
//! Each test has the same steps: a leader and a standby start. The fault begins, and the leader renews its lease. Then
//! another sidecar takes over, and renews its lease as well. Only after that the fault ends. So a sidecar that waits for
//! the API server fails the test, however long it waits. Both sidecars are polled all the time.
//!
//! In `make soak` the faults last longer, and the time of each handover and repair is judged as well.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::amount::{soak_round, time};
use support::{Direction, Flow, Moment, PATIENCE, Proxy, figure, wait_for, wait_until};

use crate::fixture::{OFTEN_RENEWED, PodFixture, REPAIR_TIMEOUT, ROLE, SHORT_VALIDITY, judge_repair};

/// The longest time for which a release waits until the label is removed.
const LABEL_WAIT: Duration = Duration::from_millis(500);
/// What a machine may add to a handover in `make soak`.
const SLACK: Duration = Duration::from_secs(2);
/// How long a fault lasts at least in `make soak`: longer than the timeout of any call, and than any pause between calls.
const SOAK_FAULT: Duration = Duration::from_secs(6);
/// How long the API server is away in `make soak`: longer than any pause, and than most restarts of a control plane.
const SOAK_OUTAGE: Duration = Duration::from_secs(60);

/// Starts the leader `web-0` and the standby `web-1`.
fn begin(mut fixture: PodFixture) -> Result<PodFixture> {
    for pod in ["web-0", "web-1"] {
        fixture.join(pod)?;
        fixture.poll(pod, Duration::from_millis(8))?;
    }
    fixture.wait_until_settled()?;
    Ok(fixture)
}

/// Lets `web-1` take over during a fault that has just begun. Returns the time from SIGTERM to its first 200. In `make
/// soak` this lasts at least as long as `soak`.
fn hand_over(fixture: &mut PodFixture, soak: Duration) -> Result<Duration> {
    let begun = Moment::now();
    let lasts = time(Duration::ZERO, soak)?;
    wait_until(begun.after(lasts / 3));
    fixture.wait_for_renewal("web-0")?;
    check_kept_leading(fixture, "web-0", begun)?;

    let stopped = Moment::now();
    fixture.stop("web-0")?;
    fixture.sidecar("web-0")?.restart()?;
    let lead = fixture.poller("web-1")?.wait_for(stopped, stopped.after(PATIENCE), |it| it.leading().is_some());
    let lead = lead.with_context(|| format!("web-1 does not lead; {}", fixture.describe_answers()))?.received;
    wait_until(begun.after(lasts));
    fixture.wait_for_renewal("web-1")?;
    check_kept_leading(fixture, "web-1", lead)?;

    let took = lead.since(stopped);
    figure("handover", format_args!("{took:?}"));
    ensure!(soak_round()?.is_none() || took < LABEL_WAIT + SLACK, "the handover took {took:?}");
    Ok(took)
}

/// Checks that every request to this sidecar since then was answered 200.
fn check_kept_leading(fixture: &PodFixture, pod: &str, since: Moment) -> Result<()> {
    let poller = fixture.poller(pod)?;
    poller.catch_up(Moment::now())?;
    let samples = poller.samples_since(since);
    let wavered = samples.iter().find(|sample| sample.leading().is_none());
    ensure!(wavered.is_none(), "{pod} did not always answer 200: {wavered:?}\n{}", fixture.describe_answers());
    Ok(())
}

/// Checks that the label is right in time, that `web-1` still leads, and that its event arrives.
fn recovers(mut fixture: PodFixture) -> Result<()> {
    let ended = Moment::now();
    ensure!(fixture.wait_until_settled_within(REPAIR_TIMEOUT)?.leader == "web-1");
    let took = Moment::now().since(ended);
    figure("from the end of the fault to the correct label", format_args!("{took:?}"));
    judge_repair(took)?;
    check_kept_leading(&fixture, "web-1", ended)?;
    let audit = fixture.audit();
    ensure!(audit.keeps_the_promise() && audit.terms.len() == 2, "{audit}");
    // No library may write a line about the failed requests. The sidecar reports them itself.
    for line in fixture.sidecar("web-1")?.log() {
        let line: Value = serde_json::from_str(&line).with_context(|| line.clone())?;
        ensure!(line["target"].as_str().is_some_and(|target| target.starts_with("bellwether")), "{line}");
    }
    wait_for("the event has arrived", || {
        let events = fixture.admin().events(&fixture.namespace)?;
        let notes = events.iter().filter_map(|event| event["note"].as_str());
        Ok(notes.filter(|note| note.starts_with("web-1 became leader")).count() == 1)
    })
}

mod trials {
    use super::*;

    #[tokio::test]
    async fn killed_and_started_again() -> Result<()> {
        let mut fixture = begin(PodFixture::alone(&[&OFTEN_RENEWED, &SHORT_VALIDITY]).await?)?;
        fixture.server_mut()?.kill();
        hand_over(&mut fixture, SOAK_OUTAGE)?;
        fixture.server_mut()?.restart()?;
        recovers(fixture)
    }

    #[tokio::test]
    async fn a_handover_without_answers_takes_half_a_second_longer() -> Result<()> {
        let mut fixture = begin(PodFixture::shared(&[&OFTEN_RENEWED, &SHORT_VALIDITY]).await?)?;
        fixture.proxies().for_each(Proxy::black_hole);
        let took = hand_over(&mut fixture, SOAK_FAULT)?;
        ensure!(took > LABEL_WAIT, "the handover took only {took:?}, so it did not wait for the label");
        ensure!(fixture.pod("web-0")?.label(ROLE) == Some("leader"), "the label was changed through the fault");
        fixture.proxies().for_each(Proxy::heal);
        recovers(fixture)
    }

    #[tokio::test]
    async fn although_it_is_slow_the_label_becomes_right() -> Result<()> {
        let mut fixture = begin(PodFixture::shared(&[&OFTEN_RENEWED, &SHORT_VALIDITY]).await?)?;
        for proxy in fixture.proxies() {
            proxy.set(Direction::ToServer, Flow::Delay(Duration::from_millis(200)));
            proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(200)));
        }
        hand_over(&mut fixture, Duration::from_millis(500))?;
        recovers(fixture)
    }
}
