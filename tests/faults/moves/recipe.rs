//! Another program competes for the lock key as crates/store/FORMATS.md says. It knows no other key.

use std::time::Duration;

use anyhow::{Result, ensure};
use etcd_client::{Compare, CompareOp, PutOptions, Txn, TxnOp};
use nix::sys::signal::Signal;
use support::etcd::EtcdCluster;
use support::etcd::security::LOCK_KEY;
use support::group::{STEADY, SidecarGroup};
use support::{Moment, Wait};
use tokio::time::timeout;

use super::{hand_over, key_of};

const NAME: &str = "by-recipe";
/// In seconds. No test outlives it, so nothing has to keep it alive.
const LEASE_TTL: i64 = 600;
/// A move takes several times as long.
const CLAIM_INTERVAL: Duration = Duration::from_millis(1);
/// etcd reports a dropped request only after seconds, and both moves would be over by then.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(200);

/// Creates the lock key as soon as it is missing. Returns the lease.
async fn claim(etcd: &EtcdCluster) -> Result<i64> {
    let mut client = etcd.any_client().await?;
    let lease = client.lease_grant(LEASE_TTL, None).await?.id();
    let is_missing = Compare::create_revision(LOCK_KEY, CompareOp::Equal, 0);
    let is_ours = Compare::lease(LOCK_KEY, CompareOp::Equal, lease);
    let put = TxnOp::put(LOCK_KEY, NAME, Some(PutOptions::new().with_lease(lease)));
    let has_claimed = async || {
        // etcd drops requests during its election. The second transaction shows whether the first one had an effect.
        timeout(CLAIM_TIMEOUT, client.txn(Txn::new().when([is_missing.clone()]).and_then([put.clone()]))).await.ok();
        Ok(client.txn(Txn::new().when([is_ours.clone()])).await.is_ok_and(|answer| answer.succeeded()))
    };
    Wait::OFTEN.every(CLAIM_INTERVAL).until_async("the lock key is free", has_claimed).await?;
    Ok(lease)
}

/// The program claims all the time while the leader moves. It gets the lock only from a release, and gives it back.
async fn it_shares_the_lock_with(standbys: usize, timings: &[&str]) -> Result<()> {
    let etcd = EtcdCluster::start(support::etcd::EtcdOptions::three_members()).await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[timings, &["--answer-validity", "300ms"]])
        .polled_every(Duration::from_millis(20));
    group.join("first")?;
    let lead = group.wait_for_lead_of("first", Moment::now())?;
    let moves_and_stops = async {
        for _ in 0..2 {
            let lock = key_of(&etcd, &lead).await?;
            etcd.move_leader_on().await?;
            etcd.wait_for_move(&lock).await?;
        }
        group.has_led_since(&lead)?;
        // After a resignation the sidecar would claim again within a second, and could be faster than the program.
        group.sidecar("first")?.signal(Signal::SIGTERM)
    };
    let claims = async { anyhow::Ok((claim(&etcd).await?, Moment::now())) };
    let ((), (lease, won)) = tokio::try_join!(moves_and_stops, claims)?;
    for answer in group.leading_answers("first")? {
        let valid_for = answer.sample.leading().map_or_default(|it| it.valid_for);
        ensure!(answer.sample.sent.after(valid_for) <= won, "{NAME} has the lock while this is valid: {answer:?}");
    }

    group.sidecar("first")?.wait_exit()?;
    group.restart_with("first", &[])?;
    group.wait_for("first", |_, body| body["state"] == "standby")?;
    (0..standbys).try_for_each(|number| group.join(&format!("standby-{number}")))?;
    etcd.move_leader_on().await?;
    for name in group.names() {
        group.wait_for_renewals(&name, 2)?;
        group.wait_for(&name, |_, body| body["name"] == NAME)?;
    }
    group.nobody_led_since(won)?;
    etcd.revoke(lease).await?;
    let mut lead = group.wait_for_next_term(&lead)?;
    for _ in 0..standbys {
        lead = hand_over(&mut group, &lead)?;
    }
    group.end().map(drop)
}

#[tokio::test]
async fn it_gets_the_lock_from_a_release_and_never_from_a_move() -> Result<()> {
    it_shares_the_lock_with(1, &STEADY).await
}

mod soak {
    use bellwether_election::etcd::FRONT_SIZE;

    use super::{Result, it_shares_the_lock_with};

    /// The candidates behind the front read the lock once in a lease.
    #[tokio::test]
    async fn the_candidates_behind_the_front_follow_it_too() -> Result<()> {
        it_shares_the_lock_with(FRONT_SIZE + 2, &["--lease-ttl", "15s", "--keepalive-interval", "1s"]).await
    }
}
