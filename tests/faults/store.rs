//! Unexpected stores: an address that leads to another cluster for a while, a store that was wiped, a store without
//! space, and one with the keys of the other lock.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::etcd::security::LOCK_KEY;
use support::etcd::{EtcdOptions, EtcdServer};
use support::group::{STEADY, SidecarGroup};
use support::{Moment, PATIENCE, Wait, wait_until};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};
use crate::network::proxy_to;

/// How long the test waits for a refused endpoint to be used again. Every 30 s the sidecar checks which cluster such an
/// endpoint belongs to. A busy machine may need more than one check.
const REFUSED_FOR: Duration = Duration::from_secs(120);

fn with_own_id() -> EtcdOptions {
    EtcdOptions { own_id: true, ..EtcdOptions::fast() }
}

/// As behind a Service or a load balancer: the open connection leads to the wrong cluster until it is closed.
#[tokio::test]
async fn an_address_that_led_to_another_cluster_is_believed_again_when_it_leads_home() -> Result<()> {
    let (home, stranger) = (EtcdServer::start_with(with_own_id()).await?, EtcdServer::start_with(with_own_id()).await?);
    let (address, through_it) = proxy_to(&home)?;
    let mut group = SidecarGroup::new(&through_it, &[&["--lease-ttl", "2s"], &VALID_UNTIL_LEASE_END]);
    group.join("only")?;
    let old = group.wait_for_lead_since(Moment::now())?;
    address.retarget(stranger.client_address(0).parse()?);
    group.wait_for_log("only", "leads to another etcd")?;
    address.balance_to(home.client_address(0).parse()?);
    let is_believed = || Ok(group.times_logged("only", "leads to the same etcd as the others again")? > 0);
    Wait::SELDOM
        .within(REFUSED_FOR)
        .until("the address is believed again", is_believed)
        .with_context(|| group.logs())?;
    let new = group.wait_for_next_term(&old)?;
    ensure!(stranger.get(LOCK_KEY).await?.is_none(), "{new:?}, but the lock of the other cluster is taken, too");
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn after_the_store_was_wiped_nobody_leads_until_restarted_with_a_higher_epoch() -> Result<()> {
    let mut etcd = one_member().await?;
    // This keeps the revisions of the wiped store below those that the sidecars have seen, whatever the sidecars write.
    let mut client = etcd.any_client().await?;
    for _ in 0..100 {
        client.put("/unrelated", "x", None).await?;
    }
    // A busy machine does not outlast this lease.
    let timings = ["--lease-ttl", "8s", "--keepalive-interval", "500ms"];
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&timings]);
    group.join("one")?;
    group.join("two")?;
    let old = group.wait_for_lead_of("one", Moment::now())?;
    etcd.wipe().await?;
    for name in ["one", "two"] {
        let line = group.wait_for_log(name, "version went back")?;
        ensure!(line.contains("--epoch 1"), "{line}");
        let why = group.sidecar(name)?.status()?["not_leading"].to_string();
        ensure!(why.contains("--epoch"), "{why}");
    }
    // Now both sidecars know. Neither may lead in the new store, even after two seconds, in which several renewals and
    // claims are due.
    let known = Moment::now();
    wait_until(known.after(Duration::from_secs(2)));
    // A newcomer with the same epoch learns of the wipe from their mark.
    while etcd.get(&format!("{LOCK_KEY}/announced")).await?.is_none() {
        ensure!(!known.after(PATIENCE).passed(), "the store has no mark");
    }
    group.join("newcomer")?;
    let line = group.wait_for_log("newcomer", "marked the store as wiped")?;
    ensure!(line.contains("--epoch 1"), "{line}");
    group.nobody_led_since(known)?;
    // Before they knew, only the old leader led, in its old term.
    for name in ["one", "two"] {
        ensure!(group.leading_answers(name)?.iter().all(|lead| lead.term == old.term), "{name} led in a new term");
    }

    // The operator raises the epoch, and terms grow again.
    for name in ["one", "two"] {
        group.restart_with(name, &["--epoch", "1"])?;
    }
    let new = group.wait_for_next_term(&old)?;
    ensure!(new.term.0 == 1, "{new:?}");
    ensure!(new.term.1 < old.term.1, "the new token is not lower, so the epoch was not needed");
    let audit = group.end()?;
    ensure!(audit.terms.len() == 2, "{audit}");
    Ok(())
}

#[tokio::test]
async fn when_etcd_is_out_of_space_the_leader_stays_and_the_next_one_leads_once_there_is_space_again() -> Result<()> {
    let etcd = EtcdServer::start_with(EtcdOptions { quota_bytes: Some(4 << 20), ..EtcdOptions::fast() }).await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&STEADY, &["--answer-validity", "0s"]]);
    group.join("leader")?;
    group.join("standby")?;
    let lead = group.wait_for_lead_of("leader", Moment::now())?;
    etcd.fill_up().await?;
    group.wait_for_renewals("leader", 4)?;
    group.has_led_since(&lead)?;

    // A store without space still accepts the release.
    group.sidecar("leader")?.signal(Signal::SIGTERM)?;
    group.wait_for_log("standby", "nobody can acquire the lock until an operator makes space")?;
    etcd.make_room().await?;
    let next = group.wait_for_next_term(&lead)?;
    ensure!(next.name == "standby");
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn a_queue_gives_way_to_a_single_key_of_the_same_name_without_two_leaders() -> Result<()> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&STEADY, &["--answer-validity", "100ms"]]);
    group.join_as("queue", &group.options("queue").with(&["--lock", "queue"]))?;
    let first = group.wait_for_lead_of("queue", Moment::now())?;
    group.join("key")?;
    let second = group.wait_for_next_term(&first)?;
    ensure!(second.name == "key");
    group.wait_for("queue", |status, _| status == 503)?;
    group.wait_for_log("queue", "give all replicas the same --lock")?;
    group.end()?;
    Ok(())
}
