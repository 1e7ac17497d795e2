//! Bellwether in place of the old `leader-elector`.

use anyhow::Result;
use nix::sys::signal::Signal;
use support::etcd::EtcdServer;

use super::client::is_leader;
use crate::sidecar::{CompatSidecar, PodSettings};

/// The arguments of the blog post that most users have copied, and those that forks and charts add.
const WEB_0: [&str; 6] = [
    "--election=example",
    "--http=localhost:{http}",
    "--election-namespace=default",
    "--id=web-0",
    "--ttl=10m",
    "--use-cluster-credentials=true",
];
const WEB_1: [&str; 8] =
    ["--election", "example", "--http", "0.0.0.0:{http}", "--election-namespace", "default", "--id", "web-1"];

#[tokio::test]
async fn the_client_that_polls_and_compares_its_host_name_finds_one_leader_at_a_time() -> Result<()> {
    let etcd = EtcdServer::start().await?;
    let start = |args| CompatSidecar::start(&PodSettings { compat: "leader-elector", args, env: &[] }, &etcd);
    let mut first = start(&WEB_0)?;
    first.wait_for_name("web-0")?;
    let second = start(&WEB_1)?;
    second.wait_for_name("web-0")?;
    let url = |peer: &CompatSidecar| format!("http://localhost:{}/", peer.http.port());
    assert!(is_leader("web-0", &url(&first))?);
    assert!(!is_leader("web-1", &url(&second))?);
    first.process.signal(Signal::SIGTERM)?;
    assert_eq!(first.process.wait_exit()?.code(), Some(0));
    assert!(first.out()?.starts_with("web-0 is the leader\n"));
    second.wait_for_name("web-1")?;
    assert!(is_leader("web-1", &url(&second))?);
    Ok(())
}
