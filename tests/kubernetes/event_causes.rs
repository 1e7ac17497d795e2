//! The events say why a term began or ended.

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use support::ports::free_loopback_address;
use support::{wait_for, wait_for_some};

use crate::events::notes;
use crate::fixture::{LONG_LEASE, PodFixture, pod_options};
use crate::readiness::election;

/// Waits for an event on a pod whose note begins with these words, and returns the note.
fn wait_for_note(fixture: &PodFixture, pod: &str, start: &str) -> Result<String> {
    let mut seen = Vec::new();
    let found = wait_for_some(start, || {
        seen = notes(fixture, pod)?;
        Ok(seen.iter().find(|note| note.starts_with(start)).cloned())
    });
    found.with_context(|| format!("{seen:?}"))
}

#[tokio::test]
async fn the_events_say_why_a_term_ended_and_for_how_long_nobody_led() -> Result<()> {
    type End = fn(&mut PodFixture) -> Result<()>;
    let ends: [(End, &str); 4] = [
        (|fixture| fixture.resign("web-0"), "it was told to resign"),
        (|fixture| fixture.stop("web-0"), "its sidecar was told to stop"),
        (
            |fixture| {
                fixture.admin().delete_pod_within(&fixture.namespace, "web-0", 3600)?;
                // The sidecar gets this change after the deletion.
                fixture.admin().write_conditions(&fixture.namespace, "web-0", true, true)?;
                fixture.sidecar("web-0")?.wait_for_log("the pod is ready")?;
                fixture.stop("web-0")
            },
            "its pod is being deleted",
        ),
        (
            |fixture| {
                let crashed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
                fixture.admin().write_container_state(&fixture.namespace, "web-0", &crashed, 0)
            },
            "the application is not healthy: container app: OOMKilled, exit code 137",
        ),
    ];
    let mut has_told_the_gap = false;
    for (end, cause) in ends {
        let mut fixture = election("etcd", "pod", &["web-0", "web-1"]).await?;
        let first = fixture.wait_until_settled()?.term.1;
        wait_for_note(&fixture, "web-0", &format!("web-0 became leader in term {first}"))?;
        end(&mut fixture)?;
        wait_for_note(&fixture, "web-0", &format!("web-0 stopped leading because {cause}"))?;
        let term = fixture.sidecar("web-1")?.wait_until_leading()?;
        let note = wait_for_note(&fixture, "web-1", &format!("web-1 became leader in term {term}: "))?;
        // On a busy machine, etcd may show too late how the term ended.
        let is_complete = note.contains("web-0 released its lock; nobody led for ");
        ensure!((is_complete || note.contains("the term of web-0 is over")) && !note.contains("no longer"), "{note}");
        has_told_the_gap |= is_complete;
    }
    ensure!(has_told_the_gap, "no event says for how long nobody led");
    Ok(())
}

#[tokio::test]
async fn the_events_tell_of_an_outage_of_the_store() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    fixture.join("web-0")?;
    let term = fixture.wait_until_settled()?.term.1;
    fixture.proxy_to_etcd("web-0")?.cut_and_refuse();
    wait_for_note(&fixture, "web-0", "web-0 stopped leading because it lost its connection to the store")?;
    fixture.proxy_to_etcd("web-0")?.heal();
    wait_for_note(&fixture, "web-0", &format!("web-0 became leader in term {term} again; nobody led for ")).map(drop)
}

/// The token of a pod ends with the pod, so the former leader may be unable to record anything.
#[tokio::test]
async fn after_a_forced_deletion_the_successor_says_that_the_pod_is_gone() -> Result<()> {
    let mut fixture = election("etcd", "pod", &["web-0", "web-1"]).await?;
    fixture.wait_until_settled()?;
    fixture.admin().delete_pod(&fixture.namespace, "web-0")?;
    fixture.terminate("web-0")?;
    let note = wait_for_note(&fixture, "web-1", "web-1 became leader")?;
    ensure!(note.ends_with("; the pod web-0 no longer exists"), "{note}");
    Ok(())
}

/// A successor that was not the deputy needs a few seconds to find out who has released the lock.
#[tokio::test]
async fn after_a_release_by_the_deputy_another_successor_says_that_the_leader_fell_silent() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&["--lease-ttl=5m", "--failover-time=3s", "--advertise=127.0.0.1"]]).await?;
    for (pod, priority) in [("web-0", "--priority=0"), ("web-1", "--priority=0"), ("web-2", "--priority=1")] {
        fixture.create(&pod_options(pod))?;
        let port = format!("--heartbeat-port={}", free_loopback_address()?);
        fixture.start(pod, |options| options.with(&[&port, priority]))?;
        fixture.wait_for_role(pod, Some(if pod == "web-0" { "leader" } else { "follower" }))?;
        let leader = fixture.sidecar("web-0")?;
        let has_deputy = || Ok(leader.metric(r#"bellwether_deputy_state{state="same_machine"}"#)? == Some(1.0));
        if pod == "web-1" {
            wait_for("web-1 is the deputy", has_deputy)?;
        }
    }
    fixture.sidecar("web-0")?.kill9()?;
    let note = wait_for_note(&fixture, "web-2", "web-2 became leader")?;
    ensure!(note.contains("web-0 crashed, hung or was cut off, so its deputy released"), "{note}");
    Ok(())
}
