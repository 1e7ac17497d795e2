//! A list of endpoints that leads to two etcd clusters. Both have the same cluster id, as all clusters with etcd's
//! default flags have.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::amount::time;
use support::etcd::EtcdServer;
use support::group::SidecarGroup;
use support::{Moment, wait_until};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};

const NAMES: [&str; 6] = ["one", "two", "three", "four", "five", "six"];
/// An attempt has more time than by default. Otherwise the sidecars would give up on an etcd that is busy, and use the other
/// one alone.
const TTL: [&str; 6] = ["--lease-ttl", "4s", "--keepalive-interval", "1s", "--attempt-timeout", "1s"];
const LIST_IS_WRONG: &str = "--etcd-endpoints names more than one etcd cluster";

/// Two etcd clusters, and six sidecars that have both in their list.
async fn scene(sabotage: Option<&'static str>) -> Result<(EtcdServer, EtcdServer, SidecarGroup)> {
    let (one, other) = (one_member().await?, one_member().await?);
    ensure!(cluster_id(&one).await? == cluster_id(&other).await?, "the two clusters must have the same id");
    let endpoints = [one.endpoints(), other.endpoints()].concat();
    let mut group = SidecarGroup::new(&endpoints, &[&TTL, &VALID_UNTIL_LEASE_END]).without(sabotage);
    for name in NAMES {
        group.join_as(name, &group.options(name))?;
    }
    Ok((one, other, group))
}

async fn cluster_id(etcd: &EtcdServer) -> Result<Option<u64>> {
    let status = etcd.any_client().await?.status().await?;
    Ok(status.header().map(etcd_client::ResponseHeader::cluster_id))
}

#[tokio::test]
async fn while_both_answer_nobody_leads_and_when_one_is_stopped_somebody_does() -> Result<()> {
    let (mut one, _other, mut group) = scene(None).await?;
    let begin = Moment::now();
    for name in NAMES {
        group.wait_for_log(name, LIST_IS_WRONG)?;
        let why = group.sidecar(name)?.status()?["not_leading"].to_string();
        ensure!(why.contains("more than one etcd cluster"), "{why}");
    }
    // A sidecar that does not compare the stores claims the lock as soon as it has registered.
    wait_until(Moment::now().after(time(Duration::from_secs(2), Duration::from_secs(60))?));
    group.nobody_led_since(begin)?;
    one.kill();
    group.wait_for_lead_since(Moment::now())?;
    // When the other etcd comes back, a sidecar must still lead, and no second one with it.
    one.restart().await?;
    wait_until(Moment::now().after(Duration::from_secs(3)));
    group.wait_for_lead_since(Moment::now())?;
    group.end()?;
    Ok(())
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn without_the_comparison_of_stores_there_are_two_leaders() -> Result<()> {
    for _ in 0..8 {
        let (_one, _other, group) = scene(Some("no-store-check")).await?;
        group.wait_for_lead_since(Moment::now())?;
        wait_until(Moment::now().after(Duration::from_secs(2)));
        // Two sidecars lead, unless all six happened to start with the same etcd.
        if !group.end_without_judgement().keeps_the_promise() {
            return Ok(());
        }
    }
    anyhow::bail!("no two leaders in eight elections")
}
