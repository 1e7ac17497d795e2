//! An answer in another sidecar's format that names this replica is a promise, like a 200 of `/leader`. These tests use
//! the real binary: the next leader must start late enough. All paths, and the controls, are in `tests/http/compat.rs`.

use std::time::Duration;

use anyhow::Result;
use nix::sys::signal::Signal;
use support::etcd::EtcdServer;
use support::{Moment, Sidecar};

use crate::fixture::options;
use crate::script::WAIT_TIMEOUT;

/// The time from SIGTERM until the next sidecar leads, if `ask` runs directly before the signal.
async fn handover(validity: Duration, ask: impl Fn(&Sidecar) -> Result<()>) -> Result<Duration> {
    let etcd = EtcdServer::start().await?;
    let validity = format!("{}s", validity.as_secs());
    // The lease is so long that an answer ends by its validity.
    let settings = ["--answer-validity", &validity, "--drain-timeout", "2m", "--lease-ttl", "10m"];
    let mut old = Sidecar::start(&options("web-0", &etcd).with_env("BELLWETHER_COMPAT", "instana").with(&settings))?;
    // The test reads the log, because the release would have to wait for the answer to a request.
    old.wait_for_log("leading: /leader answers 200", WAIT_TIMEOUT)?;
    let new = Sidecar::start(&options("web-1", &etcd))?;
    new.wait_for(WAIT_TIMEOUT, |_, body| body["state"] == "standby" && body["name"] == "web-0")?;
    let asked = Moment::now();
    ask(&old)?;
    old.signal(Signal::SIGTERM)?;
    new.wait_until_leading(WAIT_TIMEOUT)?;
    Ok(Moment::now().since(asked))
}

#[tokio::test]
async fn a_release_waits_for_a_health_answer_that_named_this_replica() -> Result<()> {
    let validity = Duration::from_secs(3);
    let took = handover(validity, |old| {
        assert!(old.request("GET", "/health", &[])?.text().contains("web-0"));
        Ok(())
    });
    assert!(took.await? >= validity);
    Ok(())
}

/// The control: no client has an answer, so the release does not wait.
#[tokio::test]
async fn a_release_without_earlier_answers_does_not_wait() -> Result<()> {
    let validity = WAIT_TIMEOUT;
    let took = handover(validity, |_| Ok(())).await?;
    assert!(took < validity, "{took:?}");
    Ok(())
}
