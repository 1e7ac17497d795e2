//! What a job or an owner can still do after its sidecar has got SIGTERM. For held locks and shards, see `locks/`.

use std::net::TcpListener;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::sidecar::{LockStore, Sidecar};
use support::wait_for;

const RUN: &str = "run=01890a5d-ac96-774b-bcce-b302099a8057";

fn start(store: &LockStore, identity: &str, flags: &[&str]) -> Result<Sidecar> {
    Sidecar::start_in_line(&store.sidecar(identity).with(flags))
}

fn ask(sidecar: &Sidecar, job: &str) -> Result<u16> {
    Ok(sidecar.request("POST", &format!("/once/{job}?every=1h&ttl=10m&{RUN}"), &[])?.status)
}

#[test]
fn a_running_job_is_renewed_and_ended_on_a_standby_as_on_the_leader_and_no_other_begins() -> Result<()> {
    let store = LockStore::file()?;
    let leader = start(&store, "leader", &["--drain-timeout", "5m"])?;
    leader.wait_until_leading()?;
    let standby = start(&store, "standby", &["--drain-timeout", "5m"])?;
    let last = start(&store, "last", &[])?;
    for (job, mut sidecar) in [("first", standby), ("second", leader)] {
        ensure!(ask(&sidecar, job)? == 200);
        sidecar.signal(Signal::SIGTERM)?;
        sidecar.wait_for_log("for running jobs to end")?;
        assert_eq!((sidecar.leader()?.0, ask(&sidecar, job)?, ask(&sidecar, "new")?), (503, 200, 503));
        if job == "second" {
            last.wait_until_leading()?;
        }
        let end = sidecar.request("POST", &format!("/once/{job}/end?exit_code=0&{RUN}"), &[])?;
        assert_eq!((end.status, end.json()["state"].as_str()), (200, Some("ended")));
        ensure!(sidecar.wait_exit()?.success());
    }
    Ok(())
}

#[test]
fn a_job_that_outlasts_the_drain_timeout_is_left_running_for_the_next_sidecar() -> Result<()> {
    let store = LockStore::file()?;
    let mut sidecar = start(&store, "a", &["--drain-timeout", "100ms", "--answer-validity", "0s"])?;
    sidecar.wait_until_leading()?;
    ensure!(ask(&sidecar, "long")? == 200);
    sidecar.signal(Signal::SIGTERM)?;
    ensure!(sidecar.wait_exit()?.success());
    sidecar.wait_for_log("these jobs have not ended")?;
    assert_eq!(ask(&start(&store, "a", &[])?, "long")?, 200);
    Ok(())
}

#[test]
fn named_locks_are_granted_while_a_job_or_an_owner_finishes_and_then_only_kept() -> Result<()> {
    let store = LockStore::file()?;
    let (job, end) = (format!("/once/job?every=1h&ttl=10m&{RUN}"), format!("/once/job/end?exit_code=0&{RUN}"));
    for [begin, end] in [
        [("POST", job.as_str()), ("POST", end.as_str())],
        [("GET", "/leader?owner=a&valid_for=2m&stop_within=2m"), ("DELETE", "/leader?owner=a")],
    ] {
        let flags = ["--lease-ttl", "10m", "--drain-timeout", "5m", "--answer-validity", "2m"];
        // A poll of `/leader` without `valid_for` would delay the stop by that validity.
        let mut sidecar = Sidecar::start(&store.sidecar("a").with(&flags))?;
        wait_for("the work begins", || Ok(sidecar.request(begin.0, begin.1, &[])?.status == 200))?;
        sidecar.signal(Signal::SIGTERM)?;
        wait_for("the stop", || {
            let body = sidecar.request("GET", "/leader?valid_for=0s", &[])?.json();
            Ok(body["state"] == "standing_down" || body["state"] == "stopped")
        })?;
        let send = |method, path: &str| anyhow::Ok(sidecar.request(method, path, &[])?.status);
        assert_eq!(send("POST", "/locks/late?owner=b&valid_for=2m&wait=1m")?, 200, "{begin:?}");
        assert_eq!(send("POST", "/shards/late?owner=b&of=2")?, 503);
        send(end.0, end.1)?;
        wait_for("no lock is granted", || Ok(send("POST", "/locks/late?owner=c")? == 503))?;
        assert_eq!(send("DELETE", "/locks/late?owner=b")?, 204);
        ensure!(sidecar.wait_exit()?.success());
    }
    Ok(())
}

#[test]
fn named_locks_are_granted_while_the_leader_waits_for_its_application_to_exit() -> Result<()> {
    let (store, application) = (LockStore::file()?, TcpListener::bind("127.0.0.1:0")?);
    let probe = format!("tcp://{}", application.local_addr()?);
    let mut sidecar = start(&store, "a", &["--app-health", &probe, "--drain-timeout", "5m"])?;
    sidecar.wait_until_leading()?;
    sidecar.signal(Signal::SIGTERM)?;
    sidecar.wait_for(|_, body| body["state"] == "standing_down")?;
    assert_eq!(sidecar.request("POST", "/locks/late?owner=b&wait=1m", &[])?.status, 200);
    drop(application);
    ensure!(sidecar.wait_exit()?.success());
    Ok(())
}
