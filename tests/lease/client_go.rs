//! One election together with a program that uses client-go's leader election: a kube-controller-manager.

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::kubernetes::Elector;

use crate::fixture::{Election, LEASE, LONG, WAIT_TIMEOUT};

#[test]
fn the_lock_changes_hands_with_a_go_program_in_both_directions() -> Result<()> {
    let mut election = Election::shared(&LONG)?;
    let mut go = Elector::start(election.server(), &election.namespace, LEASE)?;
    go.wait_until_leading(WAIT_TIMEOUT)?;
    for name in ["web-0", "web-1"] {
        election.join(name, &[])?;
    }
    let body = election.sidecar("web-0")?.wait_for(WAIT_TIMEOUT, |_, body| body["name"] != "")?;
    ensure!(body["term"] == 0 && !body["name"].as_str().unwrap_or_default().contains('_'), "{body}");
    go.kill()?;
    let leader = election.next_leader(None)?;

    let mut go = Elector::start(election.server(), &election.namespace, LEASE)?;
    for name in ["web-0", "web-1"] {
        ensure!(!go.leads()?, "{leader} leads, and so does the Go program");
        election.sidecar(name)?.signal(Signal::SIGTERM)?;
        ensure!(election.sidecar(name)?.wait_exit(WAIT_TIMEOUT)?.code() == Some(0));
    }
    go.wait_until_leading(WAIT_TIMEOUT)?;
    election.judge().map(drop)
}
