//! `bellwether check` on each store.

use std::fs;

use anyhow::{Context as _, Result};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Permission};
use support::Sidecar;
use support::check::Checked;
use support::etcd::security::{LOCK_KEY, SIDECAR, Security};
use support::etcd::{EtcdCluster, EtcdOptions};
use support::ports::free_loopback_address;
use support::postgres::{PASSWORD, USER};
use support::sidecar::{Lock, LockStore};

const ELECTION: &str = "checked";

fn run(store: &[impl AsRef<str>], more: &[&str], code: i32) -> Result<Checked> {
    let store: Vec<_> = store.iter().map(AsRef::as_ref).collect();
    Checked::run(&[&["--election", ELECTION, "--identity", "one"], &store, more], code)
}

pub async fn check_empty_store(store: &LockStore, lock: Lock) -> Result<()> {
    run(&store.arguments(), &[], 0)?.has("ok", "write", "may ")?.has("warning", "election", "no election")?;
    match lock {
        Lock::File => assert_eq!(fs::read_dir(store.lock_dir())?.count(), 0),
        Lock::Postgres => assert_eq!(store.postgres()?.sql("SELECT 1 FROM pg_class WHERE relname = 'bellwether'")?, ""),
        Lock::Etcd | Lock::Queue => assert_eq!(store.etcd()?.revision().await?, 1),
        Lock::Lease => {
            let (server, namespace) = store.api_server()?;
            let leases = server.admin().get(&format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"))?;
            assert_eq!(leases.ok()?["items"], serde_json::json!([]));
        }
    }
    Ok(())
}

pub fn check(store: &LockStore, lock: Lock) -> Result<()> {
    let mut options = store.sidecar("one").with(&["--lease-ttl", "30m"]);
    ELECTION.clone_into(&mut options.election);
    let leader = Sidecar::start(&options)?;
    leader.wait_until_leading()?;
    let term = || anyhow::Ok(crate::status::status(store, &["--election", ELECTION])?["leader"]["term"].as_i64());
    let before = term()?.context("the leader has no term")?;
    let beside = run(&store.arguments(), &["--http", &leader.http().to_string(), "--lease-ttl", "1h"], 0)?;
    beside.has("ok", "write", "may ")?.has("ok", "election", ELECTION)?;
    assert_eq!(term()?, Some(before));
    if lock == Lock::Postgres {
        beside.has("warning", "election", "raised from 30m to 1h")?;
        // The lease of 30 minutes, less its margin.
        assert_eq!(beside.0["timings"]["store_outage"]["max_ms"], 24 * 60_000);
        let slow_stop = ["--lease-ttl=1h", "--keepalive-interval=1m", "--stop-timeout=30m", "--", "/bin/true"];
        run(&store.arguments(), &slow_stop, 1)?.has("failed", "election", "lower --stop-timeout")?;
        a_role_that_cannot_write_fails(store)?;
        let mut command = std::process::Command::new(support::program());
        command.env_clear().args(["lock", "import", "--election", ELECTION, "--lease-ttl=1m"]).args(store.arguments());
        assert!(command.args(["--", "/bin/true"]).status()?.success());
        run(&store.arguments(), &[], 0)?.has("warning", "election", "named locks keep to 15s")?;
    }
    if lock != Lock::File {
        let (arguments, proxy) = store.behind_proxy()?;
        proxy.cut_and_refuse();
        run(&arguments, &[], 1)?.has("failed", "connection", "check the host and port")?;
    }
    Ok(())
}

fn a_role_that_cannot_write_fails(store: &LockStore) -> Result<()> {
    let server = store.postgres()?;
    assert_eq!(server.sql("SELECT job FROM bellwether WHERE election = 'checked' AND job <> ''")?, "");
    let reader: Vec<_> = store.arguments().iter().map(|it| it.replace(&format!("{USER}@"), "reader@")).collect();
    run(&reader, &[], 1)?.has("failed", "login", "check the user and the password")?;
    server.sql(&format!("CREATE ROLE reader LOGIN PASSWORD '{PASSWORD}'; GRANT SELECT ON bellwether TO reader"))?;
    run(&reader, &[], 1)?.has("ok", "login", "as reader")?.has("failed", "write", "GRANT SELECT, INSERT, UPDATE")?;
    // The catalog does not show that this policy refuses all writes.
    server.sql(
        "GRANT ALL ON bellwether TO reader; ALTER TABLE bellwether ENABLE ROW LEVEL SECURITY;
         CREATE POLICY reads ON bellwether TO reader USING (true) WITH CHECK (false)",
    )?;
    run(&reader, &[], 1)?.has("failed", "write", "row-level security").map(drop)
}

#[tokio::test]
async fn check_finds_what_keeps_a_user_of_etcd_from_leading() -> Result<()> {
    let mut etcd =
        EtcdCluster::start(EtcdOptions { auth_token_ttl: None, ..Security::Secured.apply(EtcdOptions::fast()) })
            .await?;
    let mut admin = etcd.any_client().await?;
    etcd.add_user("reader", SIDECAR[1], "/elsewhere").await?;
    admin.role_grant_permission("reader", Permission::read(LOCK_KEY).with_prefix()).await?;
    Security::Secured.enable(&mut etcd).await?;
    let endpoints = format!("https://{},{}", free_loopback_address()?, etcd.endpoint(0));
    let run_as = |user: &str, more: &[&str], code| {
        let mut arguments = Security::Secured.arguments(&etcd)?;
        user.clone_into(&mut arguments[1]);
        run(&arguments, &[&["--etcd-endpoints", &endpoints, "--lock-key", LOCK_KEY], more].concat(), code)
    };
    let passed = run_as(SIDECAR[0], &[], 0)?;
    passed.has("warning", "connection", "refused")?.has("ok", "tls", "")?.has("ok", "login", SIDECAR[0])?;
    run_as(SIDECAR[0], &["--etcd-server-name", "other"], 1)?.has("failed", "tls", "is for another name")?;
    run_as("stranger", &[], 1)?.has("failed", "login", "--etcd-user")?;
    run_as("reader", &[], 1)?.has("ok", "read", LOCK_KEY)?.has("failed", "write", "grant-permission ROLE readwrite")?;
    run_as("reader", &["--never-lead"], 0)?;
    let mut member = AlarmOptions::new();
    member.with_member(1);
    etcd.any_client().await?.alarm(AlarmAction::Activate, AlarmType::Nospace, Some(member)).await?;
    run_as(SIDECAR[0], &[], 1)?.has("failed", "alarms", "etcdctl alarm disarm").map(drop)
}

#[tokio::test]
async fn a_lock_key_without_a_lease_fails_the_check_of_a_candidate_with_the_fix() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let key = format!("/bellwether/default/{ELECTION}");
    store.etcd()?.put(&key, "maintenance", 0).await?;
    run(&store.arguments(), &[], 1)?.has("failed", "election", &format!("etcdctl del {key}"))?;
    run(&store.arguments(), &["--never-lead"], 0)?.has("warning", "election", "nobody leads").map(drop)
}
