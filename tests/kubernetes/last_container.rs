//! A native sidecar that is the last container of its pod releases the lock at once. If an application may still run,
//! the sidecar waits until its answers have expired. The test sends SIGTERM in place of the kubelet.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use support::{Moment, PATIENCE, figure};

use crate::fixture::{LONG_LEASE, PodFixture, pod_options};

/// How long answers are valid in tests in which the release must wait for that.
const ANSWER_VALIDITY: Duration = Duration::from_secs(2);
/// The same in tests in which the release must not wait: much longer than a release takes on a busy machine.
const LONG_VALIDITY: Duration = Duration::from_secs(20);
/// The default grace period of a pod.
const GRACE_SECONDS: u32 = 30;

/// A leader that is the only native sidecar of its pod.
async fn leader(validity: Duration, sabotage: &str) -> Result<PodFixture> {
    let validity = format!("{}s", validity.as_secs());
    let health = ["--app-health", "pod", "--container-name", "bellwether"];
    let times = ["--answer-validity", &validity, "--drain-timeout", &validity];
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &health, &times]).await?;
    fixture.create(&pod_options("web-0").with_native_sidecar("bellwether"))?;
    let runs = json!({"running": {"startedAt": "2026-12-01T10:00:00Z"}});
    fixture.admin().write_container_state(&fixture.namespace, "web-0", &runs, 0)?;
    fixture.start("web-0", |options| options.with_env("BELLWETHER_SABOTAGE", sabotage))?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    Ok(fixture)
}

/// Requests an answer, sends SIGTERM, and returns how long the sidecar held the lock after the request.
fn held_after_sigterm(fixture: &mut PodFixture) -> Result<Duration> {
    let asked = Moment::now();
    ensure!(fixture.sidecar("web-0")?.leader()?.0 == 200);
    fixture.terminate("web-0")?;
    let free = fixture.lock.wait_for(PATIENCE, |change| change.seen > asked && change.value.is_none())?;
    Ok(free.seen.since(asked))
}

fn ensure_waited(held: Duration) -> Result<()> {
    ensure!(
        held >= ANSWER_VALIDITY,
        "the lock was released after {held:?}, while an application could still rely on an answer"
    );
    Ok(())
}

#[tokio::test]
async fn in_a_pod_that_ends_in_time_the_lock_is_released_at_once() -> Result<()> {
    let mut fixture = leader(LONG_VALIDITY, "").await?;
    fixture.admin().delete_pod_within(&fixture.namespace, "web-0", GRACE_SECONDS)?;
    let held = held_after_sigterm(&mut fixture)?;
    figure("SIGTERM to the last container of a pod: to the release of the lock", format_args!("{held:?}"));
    ensure!(held < LONG_VALIDITY / 2, "the last container of the pod held the lock for {held:?}");
    ensure!(fixture.sidecar("web-0")?.wait_exit()?.code() == Some(0));
    Ok(())
}

#[tokio::test]
async fn a_sidecar_that_is_stopped_alone_waits_for_its_answers() -> Result<()> {
    let mut fixture = leader(ANSWER_VALIDITY, "").await?;
    ensure_waited(held_after_sigterm(&mut fixture)?)
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_check_a_sidecar_that_is_stopped_alone_does_not_wait() -> Result<()> {
    let mut fixture = leader(LONG_VALIDITY, "no-asker-check").await?;
    let held = held_after_sigterm(&mut fixture)?;
    ensure!(held < LONG_VALIDITY / 2, "the sidecar waited for {held:?}, although the check is off");
    Ok(())
}

#[tokio::test]
async fn without_an_answer_of_the_api_server_it_waits_for_its_own_answers() -> Result<()> {
    let mut fixture = leader(ANSWER_VALIDITY, "").await?;
    fixture.admin().delete_pod_within(&fixture.namespace, "web-0", GRACE_SECONDS)?;
    fixture.proxy("web-0")?.black_hole();
    ensure_waited(held_after_sigterm(&mut fixture)?)
}
