//! `bellwether status` in an election on a real etcd.

use anyhow::Result;
use serde_json::Value;
use support::etcd::EtcdServer;
use support::{Sidecar, SidecarOptions};

use crate::program::{CommandOutput, say};

fn sidecar(identity: &str, etcd: &EtcdServer) -> Result<Sidecar> {
    Sidecar::start(&SidecarOptions::new(identity, &[etcd.endpoint()]).with(&["--namespace", "default"]))
}

fn status(arguments: &[&str]) -> Result<Value> {
    let CommandOutput { code, out, err } = say(&[&["status", "--output", "json"], arguments].concat());
    assert_eq!((code, err.as_str()), (Some(0), ""));
    Ok(serde_json::from_str(&out)?)
}

#[tokio::test]
async fn sidecar_and_etcd_report_the_same_status() -> Result<()> {
    let etcd = EtcdServer::start().await?;
    let leader = sidecar("web-0", &etcd)?;
    let term = leader.wait_until_leading()?;
    let standby = sidecar("web-1", &etcd)?;
    standby.wait_for(|_, body| body["state"] == "standby" && body["name"] == "web-0")?;

    let endpoint = etcd.endpoint();
    let of_etcd = status(&["--etcd-endpoints", &endpoint, "--election", "test", "--namespace", "default"])?;
    let of_standby = status(&["--api", &standby.http().to_string()])?;
    for told in [&of_etcd, &of_standby] {
        assert_eq!(told["election"], "default/test", "{told}");
        assert_eq!(told["leader"]["identity"], "web-0", "{told}");
        assert_eq!(told["leader"]["term"], term, "{told}");
        assert_eq!(told["leader"]["epoch"], 0, "{told}");
        assert_eq!(told["candidates"][0]["identity"], "web-0", "{told}");
        assert_eq!(told["candidates"][0]["role"], "leader", "{told}");
        assert_eq!(told["candidates"][1]["identity"], "web-1", "{told}");
        assert_eq!(told["candidates"][1]["role"], "heir", "{told}");
        assert_eq!(told["candidates_total"], 2, "{told}");
    }
    let left = of_etcd["leader"]["lease_remaining_s"].as_u64();
    assert!(left.is_some_and(|left| left <= 15), "{of_etcd}");
    assert_eq!(of_etcd["notes"], Value::Array(Vec::new()));
    Ok(())
}

#[tokio::test]
async fn a_lock_that_never_expires_is_pointed_out() -> Result<()> {
    let etcd = EtcdServer::start().await?;
    etcd.put("/bellwether/default/test", "somebody", 0).await?;
    let endpoint = etcd.endpoint();
    let told = status(&["--etcd-endpoints", &endpoint, "--election", "test", "--namespace", "default"])?;
    assert!(told["leader"].is_null() && told["work"] == "stopped", "{told}");
    assert!(told["notes"].to_string().contains("etcdctl del /bellwether/default/test"), "{told}");
    Ok(())
}
