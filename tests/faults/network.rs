//! The network between the leader and etcd is silent, or resets its connections.

use anyhow::{Result, ensure};
use support::etcd::EtcdServer;
use support::group::{STEADY, SidecarGroup};
use support::{Moment, Proxy};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};

/// A proxy in front of one etcd, and its URL.
pub fn proxy_to(etcd: &EtcdServer) -> Result<(Proxy, Vec<String>)> {
    let proxy = Proxy::start(etcd.client_address(0).parse()?)?;
    let url = format!("http://{}", proxy.address());
    Ok((proxy, vec![url]))
}

#[tokio::test]
async fn a_leader_in_a_black_hole_stops_before_another_leads() -> Result<()> {
    let etcd = one_member().await?;
    let (proxy, through_proxy) = proxy_to(&etcd)?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&["--lease-ttl", "2s"], &VALID_UNTIL_LEASE_END]);
    group.join_through("cut off", &through_proxy)?;
    group.join("heir")?;
    let old = group.elect("cut off")?;
    proxy.black_hole();
    let new = group.wait_for_next_term(&old)?;
    ensure!(new.name == "heir", "{} leads", new.name);
    let told = group.wait_for("cut off", |status, body| status == 503 && body["etcd"] != "connected")?;
    ensure!(told["leading"] == false, "{told}");
    proxy.heal();
    group.wait_for("cut off", |_, body| body["etcd"] == "connected" && body["name"] != "")?;
    // The judgement checks that the new leader did not answer 200 before the last answer of the old one had expired.
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn a_leader_goes_on_in_its_term_when_its_connections_are_reset_once() -> Result<()> {
    let etcd = one_member().await?;
    let (proxy, through_proxy) = proxy_to(&etcd)?;
    let mut group = SidecarGroup::new(&through_proxy, &[&STEADY, &VALID_UNTIL_LEASE_END]);
    group.join("only")?;
    let lead = group.wait_for_lead_of("only", Moment::now())?;
    for _ in 0..3 {
        proxy.cut();
        // The first renewal may have been answered before.
        group.wait_for_renewals("only", 2)?;
    }
    group.has_led_since(&lead)?;
    group.end()?;
    Ok(())
}
