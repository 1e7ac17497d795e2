//! etcd elects another leader, and the sidecars move what they hold to new leases. So a former leader of etcd can revoke
//! only leases that no longer count.

mod crowd;
mod random;
mod recipe;

use anyhow::{Context as _, Result, ensure};
use etcd_client::KeyValue;
use nix::sys::signal::Signal;
use support::Moment;
use support::etcd::security::LOCK_KEY;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::group::{LeadingAnswer, STEADY, SidecarGroup};

/// What a leader logs after a move.
const MOVED: &str = "this replica keeps the lock";

/// The lock key, or the first key of the queue. It sorts before `held`, which has the same revision.
async fn key_of(etcd: &EtcdCluster, lead: &LeadingAnswer) -> Result<KeyValue> {
    let mut keys = etcd.keys_below(LOCK_KEY).await?.into_iter();
    keys.find(|key| key.create_revision().unsigned_abs() == lead.term.1).context("no key has the leader's term")
}

/// Stops the leader, and waits for the next one.
fn hand_over(group: &mut SidecarGroup, lead: &LeadingAnswer) -> Result<LeadingAnswer> {
    group.sidecar(&lead.name)?.signal(Signal::SIGTERM)?;
    group.wait_for_next_term(lead)
}

/// No lease expires here. So the heir leads only if the release removes all that the moves have written.
async fn the_term_goes_on(lock: &str, etcd: EtcdOptions) -> Result<()> {
    let mut etcd = EtcdCluster::start(etcd).await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&STEADY, &["--lock", lock, "--answer-validity", "100ms"]]);
    group.join("first")?;
    let lead = group.wait_for_lead_of("first", Moment::now())?;
    group.join("heir")?;
    for _ in 0..2 {
        let key = key_of(&etcd, &lead).await?;
        etcd.hold_election().await?;
        etcd.wait_for_move(&key).await?;
    }
    group.wait_for_log("first", MOVED)?;
    group.has_led_since(&lead)?;
    ensure!(hand_over(&mut group, &lead)?.name == "heir");
    group.end().map(drop)
}

#[tokio::test]
async fn after_an_election_in_etcd_the_term_goes_on_with_a_new_lease() -> Result<()> {
    the_term_goes_on("etcd", EtcdOptions::three_members()).await
}

#[tokio::test]
async fn after_a_restart_of_etcd_the_term_of_a_queue_goes_on_with_a_new_lease() -> Result<()> {
    the_term_goes_on("queue", EtcdOptions::fast()).await
}
