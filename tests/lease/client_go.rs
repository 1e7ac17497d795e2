//! One election together with a program that uses client-go's leader election.

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::kubernetes::Elector;
use support::replicas::Replicas;
use support::replicas::lease::{LEASE, LONG};

#[test]
fn the_lock_changes_hands_with_a_go_program_in_both_directions() -> Result<()> {
    let mut election = Replicas::on_a_lease(&LONG)?;
    let mut go = Elector::start(election.server(), &election.namespace, LEASE)?;
    go.wait_until_leading()?;
    for name in ["web-0", "web-1"] {
        election.join_in_pod(name, &[])?;
    }
    let body = election.sidecar("web-0")?.wait_for(|_, body| body["name"] != "")?;
    ensure!(body["term"] == 0 && !body["name"].as_str().unwrap_or_default().contains('_'), "{body}");
    go.kill()?;
    let leader = election.next_leader(None)?;

    let mut go = Elector::start(election.server(), &election.namespace, LEASE)?;
    for name in ["web-0", "web-1"] {
        ensure!(!go.leads()?, "{leader} leads, and so does the Go program");
        election.sidecar(name)?.signal(Signal::SIGTERM)?;
        ensure!(election.sidecar(name)?.wait_exit()?.code() == Some(0));
    }
    go.wait_until_leading()?;
    election.judge().map(drop)
}

/// An empty holder counts as held only while the Lease has the time of acquisition that the term has noted.
#[test]
fn a_release_by_a_go_program_rewrites_the_time_of_acquisition() -> Result<()> {
    let mut election = Replicas::on_a_lease(&LONG)?;
    election.join_in_pod("web-0", &[])?;
    election.next_leader(None)?;
    let of_sidecar = election.lease()?["spec"].take();
    let Some(mut go) = Elector::start_releasing(election.server(), &election.namespace, LEASE)? else {
        return support::skip("no kube-scheduler");
    };
    election.sidecar("web-0")?.signal(Signal::SIGTERM)?;
    go.wait_until_leading()?;
    let of_go = election.lease()?["spec"].take();
    go.stop()?;
    let released = election.lease()?["spec"].take();
    let is_rewritten = [of_sidecar, of_go].iter().all(|held| held["acquireTime"] != released["acquireTime"]);
    ensure!(released["holderIdentity"] == "" && is_rewritten, "{released}");
    election.join_in_pod("web-1", &[])?;
    election.wait_for("web-1", |status, body| {
        assert_ne!(body["name"], "web-0", "it waits for the term that the Lease still notes");
        status == 200
    })?;
    Ok(())
}
