//! An HTTP proxy between the program and the API server, which keeps a connection open and refuses each request on it.

use std::fs;

use anyhow::Result;
use support::etcd::EtcdOptions;
use support::nginx::Mesh;
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, wait_for};

const RUN: &str = "11111111-1111-4111-8111-111111111111";

async fn behind_a_proxy() -> Result<(LockStore, Mesh, Sidecar)> {
    let store = LockStore::start_with(Lock::Lease, EtcdOptions::default()).await?;
    let (server, _) = store.api_server()?;
    let (proxy, file) = (Mesh::start("https", server.address(), &server.path(""))?, server.admin_kubeconfig());
    fs::write(&file, fs::read_to_string(&file)?.replace(&server.url(), &format!("https://{}", proxy.address())))?;
    let (leader, _) = Sidecar::start_leader(&store.sidecar("one"))?;
    Ok((store, proxy, leader))
}

#[tokio::test]
async fn all_work_continues_when_the_api_server_has_a_new_address() -> Result<()> {
    let (_store, proxy, leader) = behind_a_proxy().await?;
    // Jobs and named locks have connections of their own.
    let work = |name: &str| {
        [format!("/once/{name}?every=1h&run={RUN}"), format!("/locks/{name}?owner=a")]
            .iter()
            .try_for_each(|path| wait_for(path, || Ok(leader.request("POST", path, &[])?.status == 200)))
    };
    work("before")?;
    let renewals = || leader.metric("bellwether_renewals_total{result=\"ok\"}");

    proxy.move_server();
    let before = renewals()?;
    wait_for("two renewals", || Ok(renewals()? > before.map(|count| count + 1.0)))?;
    work("after")
}

mod soak {
    use std::time::Duration;

    use support::figure;

    use super::*;

    #[tokio::test]
    async fn refused_requests_cause_few_connections() -> Result<()> {
        let (_store, proxy, _leader) = behind_a_proxy().await?;
        proxy.lose_server();
        let before = proxy.accepted();
        tokio::time::sleep(Duration::from_mins(10)).await;
        let connections = proxy.accepted() - before;
        figure("connections in ten minutes", connections.to_string());
        assert!(connections <= 300);
        Ok(())
    }
}
