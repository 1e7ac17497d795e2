//! `--never-lead`: observers know the leader, and write nothing to etcd.

use std::process::Command;

use anyhow::{Result, ensure};
use etcd_client::{Permission, PermissionType};
use nix::sys::signal::Signal;
use support::etcd::security::LOCK_KEY;
use support::etcd::{EtcdOptions, EtcdServer};
use support::group::{NEVER_EXPIRES, SidecarGroup};

/// The sidecar reads the lock again only after the TTL of a lease, which this test does not outlive. So it is the watch
/// that reports each change.
#[tokio::test]
async fn an_observer_names_the_leader_with_only_read_permission_and_without_a_lease() -> Result<()> {
    let mut etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&NEVER_EXPIRES]);
    etcd.add_user("leader", "secret", LOCK_KEY).await?;
    let mut client = etcd.any_client().await?;
    client.user_add("watcher", "secret", None).await?;
    client.role_add("watcher").await?;
    for permission in [
        Permission::new(PermissionType::Read, LOCK_KEY),
        Permission::new(PermissionType::Read, format!("{LOCK_KEY}/candidates/")).with_prefix(),
    ] {
        client.role_grant_permission("watcher", permission).await?;
    }
    client.user_grant_role("watcher", "watcher").await?;
    etcd.enable_auth().await?;

    for (name, more) in [("watcher", &["--never-lead"][..]), ("leader", &[])] {
        let options = group.options(name).with(&["--etcd-user", name]).with(more);
        group.join_as(name, &options.with_env("BELLWETHER_ETCD_PASSWORD", "secret"))?;
        group.sidecar(name)?.wait_until_in_line()?;
    }
    group.wait_for("watcher", |status, body| status == 503 && body["name"] == "leader")?;
    ensure!(etcd.any_client().await?.leases().await?.leases().len() == 1, "only the leader has a lease");

    group.sidecar("watcher")?.wait_for_log("leader is the leader")?;

    group.sidecar("leader")?.signal(Signal::SIGTERM)?;
    group.wait_for("watcher", |status, body| status == 503 && body["name"] == "")?;
    let log = group.sidecar("watcher")?.log();
    ensure!(!log.iter().any(|line| line.contains("permission")), "{log:#?}");

    let at = group.sidecar("watcher")?.http().to_string();
    let status = ["status", "--timeout", "60s", "--api", &at];
    let table = String::from_utf8(Command::new(support::program()).args(status).output()?.stdout)?;
    ensure!(table.contains(&format!("Source    observer watcher at http://{at} (etcd connected)\n")), "{table}");
    ensure!(table.contains("watcher does not lead: it was started with --never-lead"), "{table}");
    group.end().map(drop)
}
