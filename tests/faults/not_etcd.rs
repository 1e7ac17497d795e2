//! Servers that speak etcd's protocol but cannot hold a lock, and an etcd that cannot release one.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use support::etcd::{EtcdCluster, EtcdOptions, EtcdServer, etcd_binary};
use support::group::{STEADY, SidecarGroup};
use support::ports::free_loopback_address;
use support::process::Process;
use support::{Moment, wait_for};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};

/// Starts a real grpc-proxy in front of an etcd. Also returns its client URL.
fn grpc_proxy(etcd: &EtcdServer) -> Result<(Process, String)> {
    let address = free_loopback_address()?.to_string();
    let mut command = Command::new(etcd_binary()?);
    command
        .env_clear()
        .args(["grpc-proxy", "start", "--endpoints", &etcd.client_address(0), "--listen-addr", &address])
        .args(["--data-dir", &etcd.path("proxy").display().to_string()])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    Ok((Process::spawn(command)?, format!("http://{address}")))
}

#[tokio::test]
async fn behind_grpc_proxy_nobody_leads_and_the_reason_names_it() -> Result<()> {
    let etcd = one_member().await?;
    let (_proxy, url) = grpc_proxy(&etcd)?;
    let begin = Moment::now();
    let mut group = SidecarGroup::new(std::slice::from_ref(&url), &[&["--lease-ttl", "2s"]]);
    group.join_as("behind", &group.options("behind"))?;
    group.wait_for_log("behind", "this is etcd grpc-proxy")?;
    let status = group.sidecar("behind")?.status()?;
    ensure!(status["not_leading_reason"] == "unsupported_server", "{status}");
    ensure!(status["not_leading"].as_str().is_some_and(|why| why.contains("etcd grpc-proxy")), "{status}");
    // A sidecar that also has a member in its list uses that one.
    group.join_through("both", &[url, etcd.endpoint()])?;
    ensure!(group.wait_for_lead_since(begin)?.name == "both");
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn a_learner_in_the_list_is_asked_nothing_but_what_it_is() -> Result<()> {
    let mut etcd = EtcdCluster::start(EtcdOptions { own_id: true, ..EtcdOptions::fast() }).await?;
    let (learner, id) = etcd.add_learner(None).await?;
    let address = etcd.endpoint(learner).replace("http://", "");
    wait_for("the learner listens", || Ok(std::net::TcpStream::connect(&address).is_ok()))?;
    // After an attempt that times out on a busy machine, the log would name the learner again.
    let patient = ["--attempt-timeout", "10s"];
    let mut group = SidecarGroup::new(&[etcd.endpoint(learner), etcd.endpoint(0)], &[&STEADY, &patient]);
    group.join("one")?;
    group.wait_for_lead_since(Moment::now())?;
    let one = &*group.sidecar("one")?;
    let is = |field: &str, value: &str| one.status().is_ok_and(|status| status["endpoints"][0][field] == value);
    wait_for("the learner is recognised", || Ok(is("health", "unsupported") && is("failure", "learner")))?;
    one.wait_for_log("learner")?;
    let log = one.log().join("\n");
    ensure!(log.matches("learner").count() == 1, "{log}");
    etcd.promote(id).await?;
    wait_for("the member is used after its promotion", || Ok(is("health", "answering")))?;
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn with_the_corrupt_alarm_a_standby_says_why_a_dead_leaders_lock_stays() -> Result<()> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&["--lease-ttl", "2s"], &VALID_UNTIL_LEASE_END]);
    group.join("leader")?;
    group.join("standby")?;
    let lead = group.elect("leader")?;

    etcd.set_corrupt(true).await?;
    group.sidecar("leader")?.kill9()?;
    group.restart_with("standby", &[])?;
    group.wait_for_log("standby", "CORRUPT alarm")?;
    let status = group.sidecar("standby")?.status()?;
    ensure!(status["not_leading_reason"] == "etcd_corrupt", "{status}");
    let raised = group.sidecar("standby")?.metric("bellwether_etcd_alarm{alarm=\"corrupt\"}")?;
    ensure!(raised == Some(1.0), "{raised:?}");

    etcd.set_corrupt(false).await?;
    let next = group.wait_for_next_term(&lead)?;
    ensure!(next.name == "standby");
    group.end()?;
    Ok(())
}
