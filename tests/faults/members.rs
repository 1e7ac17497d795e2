//! Three etcd members. They die one after the other, or one does not answer from the start.

use std::net::TcpListener;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::Moment;
use support::etcd::EtcdCluster;
use support::group::{STEADY, SidecarGroup};

use crate::fixture::VALID_UNTIL_LEASE_END;

#[tokio::test]
async fn the_term_goes_on_while_each_member_is_killed_and_defragmented_and_one_is_replaced() -> Result<()> {
    let mut etcd = EtcdCluster::start(support::etcd::EtcdOptions::three_members()).await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&STEADY, &VALID_UNTIL_LEASE_END]);
    group.join("leader")?;
    group.join("standby")?;
    let lead = group.wait_for_lead_of("leader", Moment::now())?;
    for member in 0..3 {
        // One of the three is the etcd leader, and one is the member that the sidecar is connected to.
        etcd.kill(member);
        // The first renewal may have been sent before.
        group.wait_for_renewals("leader", 2)?;
        etcd.restart(member)?;
        etcd.wait_until_ready().await?;
        etcd.compact(etcd.put("/unrelated", "x", 0).await?).await?;
        etcd.defragment(member).await?;
    }
    // It loses its disk. The new member has the same address and another id, and begins as a learner.
    etcd.wipe_member(0).await?;
    group.wait_for_renewals("leader", 2)?;
    group.has_led_since(&lead)?;
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn with_one_of_three_endpoints_black_holed_from_the_start_a_leader_is_elected_and_stays() -> Result<()> {
    let etcd = EtcdCluster::start(support::etcd::EtcdOptions::three_members()).await?;
    // The kernel accepts connections, but no process answers.
    let silent = TcpListener::bind("127.0.0.1:0")?;
    let mut endpoints = etcd.endpoints();
    endpoints[0] = format!("http://{}", silent.local_addr()?);
    let mut group = SidecarGroup::new(&endpoints, &[&STEADY, &["--attempt-timeout", "1s", "--answer-validity", "0s"]]);
    group.join("leader")?;
    let lead = group.wait_for_lead_since(Moment::now())?;
    group.join("standby")?;
    group.wait_for_renewals("leader", 4)?;
    group.has_led_since(&lead)?;
    group.sidecar("leader")?.signal(Signal::SIGTERM)?;
    ensure!(group.wait_for_next_term(&lead)?.name == "standby");
    group.end()?;
    Ok(())
}
