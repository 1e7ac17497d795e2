//! The leader, its standbys, and the change from one leader to the next: the leader stops voluntarily, or is killed.
//!
//! The heir has a head start of only 100 ms, which a busy machine can use up. So the core's tests check who goes first.

use std::time::Duration;

use anyhow::{Result, ensure};
use bellwether_election::etcd::FRONT_SIZE;
use nix::sys::signal::Signal;
use support::etcd::security::LOCK_KEY;
use support::group::{NEVER_EXPIRES, SidecarGroup};
use support::{Moment, eventually};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};

/// The polling interval of a test with many sidecars. That test measures nothing to the millisecond.
const RARELY: Duration = Duration::from_millis(20);

/// Only the first [`FRONT_SIZE`] candidates watch the lock key. This must change neither what the last sidecar
/// reports nor who leads in the end.
#[tokio::test]
async fn the_last_of_a_long_line_names_each_new_leader_and_leads_when_everybody_before_it_has_gone() -> Result<()> {
    let etcd = one_member().await?;
    let mut group =
        SidecarGroup::new(&etcd.endpoints(), &[&NEVER_EXPIRES, &["--answer-validity", "0s"]]).polled_every(RARELY);
    let before: Vec<String> = (0..=FRONT_SIZE).map(|place| format!("web-{place}")).collect();
    for name in &before {
        group.join(name)?;
    }
    group.join("last")?;
    let old = group.wait_for_lead_of("web-0", Moment::now())?;
    group.sidecar("web-0")?.signal(Signal::SIGTERM)?;
    let new = group.wait_for_next_term(&old)?;
    let told = group.wait_for("last", |_, body| body["name"] == *new.name)?;
    ensure!(told["term"].as_u64() == Some(new.term.1), "{told} and {new:?}");
    // A sidecar that has just joined can learn of the leader from its own read, before the announcement is written.
    let announcement = async || etcd.get(&format!("{LOCK_KEY}/announced")).await;
    let expected = format!(r#"{{"version":1,"identity":"{}","token":{}}}"#, new.name, new.term.1);
    eventually(&expected, async || Ok(announcement().await?.is_some_and(|it| it == expected))).await?;
    for name in &before[1..] {
        group.sidecar(name)?.signal(Signal::SIGTERM)?;
    }
    group.wait_for("last", |status, _| status == 200)?;
    // The old leader releases the lock before it revokes its lease.
    eventually("the announcement ends with its sidecar's lease", async || Ok(announcement().await?.is_none())).await?;
    group.end()?;
    Ok(())
}

mod quick {
    use super::*;

    #[tokio::test]
    async fn on_sigterm_the_leader_exits_0_and_another_leads_when_the_last_answer_has_expired() -> Result<()> {
        let etcd = one_member().await?;
        let mut group = SidecarGroup::new(&etcd.endpoints(), &[&NEVER_EXPIRES]);
        for name in ["old", "heir", "last"] {
            group.join(name)?;
        }
        let old = group.wait_for_lead_of("old", Moment::now())?;
        let told = group.wait_for("heir", |status, body| status == 503 && body["name"] == "old")?;
        ensure!(told["state"] == "standby" && told["term"] == old.term.1, "{told} and {old:?}");
        for name in ["old", "heir"] {
            group.sidecar(name)?.wait_for_log("old is the leader")?;
            ensure!(group.sidecar(name)?.stdout().is_empty(), "a line that is no JSON breaks `kubectl logs | jq`");
        }
        group.sidecar("old")?.signal(Signal::SIGTERM)?;
        group.wait_for_next_term(&old)?;
        let status = group.sidecar("old")?.wait_exit()?;
        ensure!(status.code() == Some(0), "{status}");
        // The judgement checks that the last 200 of the old leader came, and expired, before the first 200 of the new one.
        let audit = group.end()?;
        ensure!(audit.takeovers.len() == 1, "{audit}");
        Ok(())
    }

    #[tokio::test]
    async fn after_kill_9_another_leads_once_the_lease_has_expired_and_not_before_the_last_answer_has() -> Result<()> {
        let etcd = one_member().await?;
        let mut group = SidecarGroup::new(&etcd.endpoints(), &[&["--lease-ttl", "2s"], &VALID_UNTIL_LEASE_END]);
        group.join("old")?;
        group.join("heir")?;
        let old = group.elect("old")?;
        group.sidecar("old")?.kill9()?;
        let new = group.wait_for_next_term(&old)?;
        ensure!(new.name == "heir");
        // The answers were valid up to `until`. The judgement compares that with the first 200 of the heir.
        group.end()?;
        Ok(())
    }
}
