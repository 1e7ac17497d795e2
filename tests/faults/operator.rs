//! Mistakes of operators: a lock key that is deleted, overwritten or left behind, and two sidecars with one identity.

use std::fs;

use anyhow::{Result, ensure};
use etcd_client::DeleteOptions;
use support::etcd::EtcdServer;
use support::etcd::security::LOCK_KEY;
use support::group::{LeadingAnswer, NEVER_EXPIRES, STEADY, SidecarGroup};
use support::{Moment, wait_for};
use tempfile::TempDir;

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};
use crate::network::proxy_to;

/// For tests in which the next leader waits for a whole lease.
const SHORT_LEASE: [&str; 2] = ["--lease-ttl", "3s"];

/// The next renewal is minutes away. So only the watch can tell the leader, and only the leader can let the heir in.
async fn leader_and_heir() -> Result<(EtcdServer, SidecarGroup, LeadingAnswer)> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&NEVER_EXPIRES]);
    group.join("old")?;
    group.join("heir")?;
    let old = group.wait_for_lead_of("old", Moment::now())?;
    Ok((etcd, group, old))
}

#[tokio::test]
async fn when_the_lock_key_is_deleted_the_heir_leads_after_the_leaders_last_answer() -> Result<()> {
    let (etcd, group, old) = leader_and_heir().await?;
    etcd.delete(LOCK_KEY).await?;
    let new = group.wait_for_next_term(&old)?;
    ensure!(new.name == "heir", "{} leads", new.name);
    group.end().map(drop)
}

#[tokio::test]
async fn when_the_lock_key_is_overwritten_and_deleted_the_next_term_begins_after_the_last_answer() -> Result<()> {
    let (etcd, group, old) = leader_and_heir().await?;
    etcd.put(LOCK_KEY, "heir", 0).await?;
    group.wait_for_not_leading("old", old.sample.received)?;
    etcd.delete(LOCK_KEY).await?;
    group.wait_for_next_term(&old)?;
    group.end().map(drop)
}

/// What an operator deletes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Deletion {
    LockKey,
    /// The heir has never seen the leader.
    LockKeyBeforeTheHeirStarts,
    Prefix,
}

/// The leader never learns of the deletion, and its answers are valid up to `until`.
async fn the_heir_waits_for_a_leader_that_is_cut_off(deletion: Deletion) -> Result<()> {
    let etcd = one_member().await?;
    let (proxy, through_proxy) = proxy_to(&etcd)?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&SHORT_LEASE, &VALID_UNTIL_LEASE_END]);
    group.join_through("cut off", &through_proxy)?;
    if deletion != Deletion::LockKeyBeforeTheHeirStarts {
        group.join("heir")?;
    }
    let old = group.elect("cut off")?;
    let mut client = etcd.any_client().await?;
    proxy.black_hole();
    client.delete(LOCK_KEY, (deletion == Deletion::Prefix).then(|| DeleteOptions::new().with_prefix())).await?;
    if deletion == Deletion::LockKeyBeforeTheHeirStarts {
        group.join("heir")?;
    }
    group.wait_for_lead_of("heir", old.sample.received)?;
    group.end().map(drop)
}

#[tokio::test]
async fn when_the_key_of_a_leader_that_is_cut_off_is_deleted_the_heir_waits() -> Result<()> {
    the_heir_waits_for_a_leader_that_is_cut_off(Deletion::LockKey).await
}

#[tokio::test]
async fn a_sidecar_that_starts_after_such_a_deletion_waits_too() -> Result<()> {
    the_heir_waits_for_a_leader_that_is_cut_off(Deletion::LockKeyBeforeTheHeirStarts).await
}

#[tokio::test]
async fn when_the_whole_prefix_is_deleted_the_heir_waits_for_a_leader_that_is_cut_off() -> Result<()> {
    the_heir_waits_for_a_leader_that_is_cut_off(Deletion::Prefix).await
}

/// The commands ignore SIGTERM, and write their terms into one file. No answer delays the heir.
#[tokio::test]
async fn when_the_lock_key_is_deleted_the_next_command_starts_after_the_last_one_has_ended() -> Result<()> {
    let (etcd, folder) = (one_member().await?, TempDir::new()?);
    let book = folder.path().join("terms");
    let script = format!("trap '' TERM; while echo $BELLWETHER_TERM >>'{}'; do sleep 0.02; done", book.display());
    let flags = ["--answer-validity", "0s", "--stop-timeout", "900ms"];
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&NEVER_EXPIRES, &flags]);
    for name in ["old", "heir"] {
        group.join_as(name, &group.options(name).executing(&["/bin/sh", "-c", &script]))?;
        group.sidecar(name)?.wait_until_in_line()?;
    }
    let terms = || -> Vec<u64> { fs::read_to_string(&book).unwrap_or_default().lines().flat_map(str::parse).collect() };
    let writes = |lead: &LeadingAnswer| {
        wait_for("a command writes ten lines", || Ok(terms().iter().filter(|term| **term == lead.term.1).count() >= 10))
    };
    let old = group.wait_for_lead_of("old", Moment::now())?;
    writes(&old)?;
    etcd.delete(LOCK_KEY).await?;
    writes(&group.wait_for_next_term(&old)?)?;
    ensure!(terms().is_sorted(), "two commands ran together: {:?}", terms());
    group.end().map(drop)
}

#[tokio::test]
async fn a_lock_key_without_a_lease_blocks_everybody_loudly_until_it_is_deleted() -> Result<()> {
    let etcd = one_member().await?;
    etcd.put(LOCK_KEY, "left-behind", 0).await?;
    let begin = Moment::now();
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&STEADY]);
    for name in ["one", "two"] {
        group.join(name)?;
        group.wait_for_log(name, &format!("etcdctl del {LOCK_KEY}"))?;
        let status = group.sidecar(name)?.status()?;
        ensure!(status["not_leading"].as_str().is_some_and(|why| why.contains("left-behind")), "{status}");
    }
    // Renewals continue, and the lock is read again and again.
    group.wait_for_renewals("two", 3)?;
    group.nobody_led_since(begin)?;
    etcd.delete(LOCK_KEY).await?;
    group.wait_for_lead_since(Moment::now())?;
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn a_second_sidecar_of_one_identity_is_refused_loudly_and_takes_over_when_the_first_is_gone() -> Result<()> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&SHORT_LEASE, &VALID_UNTIL_LEASE_END]);
    group.join("twin")?;
    let first = group.wait_for_lead_of("twin", Moment::now())?;
    let same = group.options("twin");
    group.join_as("other twin", &same)?;
    let line = group.wait_for_log("other twin", "another live candidate has this identity")?;
    ensure!(line.contains("two clusters or installations") && line.contains("election.namespace"), "{line}");
    let told = group.wait_for("other twin", |status, _| status == 503)?;
    ensure!(told["leading"] == false && told["name"] == "", "the leader's name must not be its own: {told}");
    group.sidecar("twin")?.kill9()?;
    let second = group.wait_for_next_term(&first)?;
    ensure!(second.name == "other twin");
    group.end()?;
    Ok(())
}
