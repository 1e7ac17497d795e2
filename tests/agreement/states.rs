//! The states of a store, and the ways to miss it.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use serde_json::json;
use support::etcd::security::LOCK_KEY;
use support::etcd::{EtcdOptions, EtcdServer, etcd_binary};
use support::kubernetes::{ApiServer, Content};
use support::ports::free_loopback_address;
use support::postgres::{DATABASE, USER};
use support::sidecar::Lock::{Etcd, File, Lease, Postgres, Queue};
use support::{Direction, Flow, Process, Sidecar, SidecarOptions};

use crate::row::Limit::CheckOnlyWarns;
use crate::row::{IN_ETCD, Row, WITH_DEPUTY, WITH_SERVER, row};
use crate::set_up::{SetUp, WORK};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces";

pub fn rows() -> Vec<Row> {
    [any_server(), etcd(), lease(), postgres(), file()].into_iter().flatten().collect()
}

fn any_server() -> Vec<Row> {
    vec![
        row("the server is down", WITH_SERVER, |it| {
            it.store.kill()?;
            it.both("")
        })
        .covers(&["etcd_unreachable", "api_server_unreachable", "store_unreachable"]),
        row("the server goes down", WITH_SERVER, |it| {
            it.leader("")?;
            it.exec("", WORK)?;
            it.store.kill()?;
            it.wait_until_work_stops()
        })
        .covers(&["jeopardy"]),
        row("a renewal takes longer than the timings allow", WITH_SERVER, |it| {
            let (flags, proxy) = it.store.behind_proxy()?;
            proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(300)));
            it.store_flags = flags;
            it.keep(proxy);
            let timings = "--lease-ttl 3s --keepalive-interval 1s --attempt-timeout 10ms --safety-margin 1800ms";
            it.exec(timings, WORK)
        }),
        row("the holder of a long lease is dead", WITH_DEPUTY, wait_for_dead_holder).limits(&[CheckOnlyWarns]),
    ]
}

/// A lease of an hour, with renewals every ten seconds.
fn long_lease() -> Result<String> {
    Ok(format!("--lease-ttl 1h --failover-time 5s --advertise 127.0.0.1 --heartbeat-port {}", free_loopback_address()?))
}

fn wait_for_dead_holder(it: &mut SetUp) -> Result<()> {
    it.leader(&long_lease()?)?;
    it.last()?.kill9()?;
    it.replicas[0].sidecar = None;
    it.exec(&long_lease()?, WORK)?;
    it.last()?.wait_for_log("has not renewed it").map(drop)
}

fn etcd() -> Vec<Row> {
    vec![
        row("the lock key was put there by hand", &[Etcd], |it| {
            it.runtime.block_on(it.store.etcd()?.put(LOCK_KEY, "maintenance", 0))?;
            it.both("")
        })
        .covers(&["lock_without_lease"])
        .in_ci(),
        row("the lock key was put there by hand, with a lease of a day", &[Etcd], |it| {
            let mut client = it.runtime.block_on(it.store.etcd()?.any_client())?;
            let lease = it.runtime.block_on(client.lease_grant(86_400, None))?.id();
            it.runtime.block_on(it.store.etcd()?.put(LOCK_KEY, "maintenance", lease))?;
            it.both("")?;
            it.wait_for_silence()
        })
        .limits(&[CheckOnlyWarns]),
        row("a key was put into the queue by hand", &[Queue], |it| {
            it.set("--lock-key", "/queue");
            it.runtime.block_on(it.store.etcd()?.put("/queue/1", "maintenance", 0))?;
            it.both("")
        }),
        row("a job has run without --lock queue", &[Queue], |it| {
            it.runtime.block_on(it.store.etcd()?.put(&format!("{LOCK_KEY}/once/report"), "{}", 0))?;
            it.both("")
        }),
        row("the key is used with the other --lock", &[Queue], |it| {
            let other = SidecarOptions::new("other", &[it.store.etcd()?.endpoint()]);
            it.keep(Sidecar::start_leader(&other)?);
            it.both("")
        })
        .covers(&["other_layout"]),
        row("etcd is full", IN_ETCD, |it| raise_alarm(it, AlarmType::Nospace)),
        row("etcd is corrupt", IN_ETCD, |it| raise_alarm(it, AlarmType::Corrupt)).covers(&["etcd_corrupt"]),
        row("the endpoints are two clusters", IN_ETCD, |it| {
            let options = EtcdOptions { own_id: true, ..EtcdOptions::fast() };
            let other = it.runtime.block_on(EtcdServer::start_with(options))?;
            it.set("--etcd-endpoints", format!("{},{}", it.store.etcd()?.endpoint(), other.endpoint()));
            it.keep(other);
            it.both("")
        })
        .covers(&["several_clusters"]),
        row("the endpoint is a grpc-proxy", IN_ETCD, |it| {
            let (address, etcd) = (free_loopback_address()?.to_string(), it.store.etcd()?.client_address(0));
            let mut proxy = Command::new(etcd_binary()?);
            proxy.args(["grpc-proxy", "start", "--endpoints", &etcd, "--listen-addr", &address, "--data-dir"]);
            proxy.arg(it.path("proxy")).stdout(Stdio::null()).stderr(Stdio::null());
            it.keep(Process::spawn(proxy)?);
            it.set("--etcd-endpoints", format!("http://{address}"));
            it.both("")
        })
        .covers(&["unsupported_server"]),
        row("etcd was wiped", IN_ETCD, |it| {
            it.leader("--epoch 3")?;
            it.runtime.block_on(it.store.etcd_mut()?.wipe())?;
            it.wait_until_work_stops()
        })
        .covers(&["store_reset"]),
        row("the password is wrong", IN_ETCD, |it| log_in(it, "wrong", LOCK_KEY)),
        row("the user may use only other keys", IN_ETCD, |it| log_in(it, "right", "/elsewhere")),
    ]
}

fn raise_alarm(it: &mut SetUp, alarm: AlarmType) -> Result<()> {
    let mut member = AlarmOptions::new();
    member.with_member(1);
    let mut client = it.runtime.block_on(it.store.etcd()?.any_client())?;
    it.runtime.block_on(client.alarm(AlarmAction::Activate, alarm, Some(member)))?;
    it.both("")
}

fn log_in(it: &mut SetUp, password: &str, prefix: &str) -> Result<()> {
    it.runtime.block_on(it.store.etcd()?.add_user("web", "right", prefix))?;
    it.runtime.block_on(it.store.etcd_mut()?.enable_auth())?;
    fs::write(it.path("password"), password)?;
    it.set("--etcd-user", "web");
    it.set("--etcd-password-file", it.path("password").display());
    it.exec("", WORK)
}

fn lease() -> Vec<Row> {
    vec![
        row("the namespace does not exist", &[Lease], |it| {
            it.set("--namespace", "missing");
            it.both("")
        })
        .covers(&["api_server_refuses"]),
        row("the account may not update the Lease", &[Lease], |it| use_account(it, "get, list, watch, create")),
        row("the account may not create the Lease", &[Lease], |it| use_account(it, "get, list, watch, update")),
        row("the Lease has a strategy", &[Lease], |it| {
            let server = ApiServer::start_with(&[
                "--feature-gates=CoordinatedLeaderElection=true",
                "--runtime-config=api/beta=true",
            ])?;
            let lease = json!({"metadata": {"name": "other"}, "spec": {"strategy": "example.com/custom"}});
            server.admin().post(&format!("{LEASES}/default/leases"), &lease)?.ok()?;
            it.set("--kubeconfig", server.admin_kubeconfig().display());
            it.set("--namespace", "default");
            it.set("--lease-name", "other");
            it.keep(server);
            it.both("")
        })
        .covers(&["coordinated"]),
        row("the Lease's annotation is damaged", &[Lease], |it| {
            patch_lease(it, &json!({"metadata": {"annotations": {"bellwether.dev/election": "{"}}}))
        }),
        row("the Lease was given to a holder by hand", &[Lease], |it| {
            patch_lease(it, &json!({"spec": {"holderIdentity": "maintenance", "leaseDurationSeconds": 86400}}))?;
            it.wait_for_silence()
        })
        .limits(&[CheckOnlyWarns])
        .covers(&["silent_holder"]),
    ]
}

fn patch_lease(it: &mut SetUp, change: &serde_json::Value) -> Result<()> {
    it.lead_and_stop("")?;
    let (server, namespace) = it.store.api_server()?;
    server.admin().patch(&format!("{LEASES}/{namespace}/leases/test"), Content::MergePatch, change)?.ok()?;
    it.both("")
}

fn use_account(it: &mut SetUp, verbs: &str) -> Result<()> {
    let (server, namespace) = it.store.api_server()?;
    server.admin().create_service_account(namespace, "web")?;
    let rules = format!("[{{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [{verbs}]}}]");
    server.admin().grant(namespace, "web", &rules)?;
    let request = format!("/api/v1/namespaces/{namespace}/serviceaccounts/web/token");
    let token = server.admin().post(&request, &json!({"spec": {}}))?.ok()?["status"]["token"].take();
    let kubeconfig = json!({
        "clusters": [{"name": "it", "cluster": {"server": server.url(), "certificate-authority": server.ca_file()}}],
        "users": [{"name": "it", "user": {"token": token}}],
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "current-context": "it",
    });
    fs::write(it.path("kubeconfig"), kubeconfig.to_string())?;
    it.set("--kubeconfig", it.path("kubeconfig").display());
    it.both("")
}

fn postgres() -> Vec<Row> {
    vec![
        row("the lease was raised, and the stop does not fit into the former one", &[Postgres], |it| {
            it.lead_and_stop("--lease-ttl 15s")?;
            it.both("--lease-ttl 60s --stop-timeout 15s")
        })
        .covers(&["lease_raised"])
        .in_ci(),
        row("the holder of a long lease is dead, and no connection is free", &[Postgres], |it| {
            wait_for_dead_holder(it)?;
            it.store.postgres()?.sql(&format!("ALTER ROLE {USER} CONNECTION LIMIT 1")).map(drop)
        })
        .in_ci(),
        row("the server was restarted while nobody led", &[Postgres], |it| {
            it.lead_and_stop(&long_lease()?)?;
            it.store.kill()?;
            it.runtime.block_on(it.store.restart())?;
            it.exec(&long_lease()?, WORK)
        })
        .limits(&[CheckOnlyWarns])
        .covers(&["server_changed"]),
        row("the first start is on a cluster that has failed over", &[Postgres], |it| {
            let mut promoted = it.store.postgres()?.replica()?;
            promoted.promote()?;
            it.set("--postgres-url", promoted.url());
            it.keep(promoted);
            it.exec(&long_lease()?, WORK)
        })
        .limits(&[CheckOnlyWarns]),
        row("the password is wrong", &[Postgres], |it| {
            fs::write(it.path("password"), "wrong")?;
            it.set("--postgres-password-file", it.path("password").display());
            it.both("")
        })
        .covers(&["store_refuses"]),
        row("the database is read-only", &[Postgres], |it| {
            change_database(it, &format!("ALTER DATABASE {DATABASE} SET default_transaction_read_only = on"))
        }),
        row("the user may not update the table", &[Postgres], |it| {
            change_database(it, &format!("REVOKE UPDATE ON bellwether FROM {USER}"))
        }),
        row("the row has the format of a later version", &[Postgres], |it| {
            change_database(it, r#"UPDATE bellwether SET record = '{"version": 99}'"#)
        }),
        row("the synchronous replica server is gone, and another is there", &[Postgres], |it| {
            it.lead_and_stop("")?;
            let asynchronous = it.store.postgres()?.replica()?;
            it.keep(asynchronous);
            it.store.postgres()?.sql("ALTER SYSTEM SET synchronous_standby_names = 'gone'")?;
            it.store.postgres()?.sql("SELECT pg_reload_conf()")?;
            it.store.postgres()?.wait_until("SELECT current_setting('synchronous_standby_names') = 'gone'")?;
            it.both("")
        }),
        row("an open transaction has locked the row", &[Postgres], |it| {
            it.lead_and_stop("")?;
            let mut psql = it.store.postgres()?.psql(DATABASE);
            psql.args(["-c", "BEGIN; SELECT FROM bellwether FOR UPDATE; SELECT pg_sleep(600)"]).stdout(Stdio::null());
            it.keep(Process::spawn(psql)?);
            it.store
                .postgres()?
                .wait_until("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")?;
            it.both("")
        })
        .limits(&[CheckOnlyWarns]),
    ]
}

fn change_database(it: &mut SetUp, sql: &str) -> Result<()> {
    it.lead_and_stop("")?;
    it.store.postgres()?.sql(sql)?;
    it.both("")
}

fn file() -> Vec<Row> {
    vec![
        row("the lock directory is a file", &[File], |it| {
            it.set("--lock-dir", it.path("work").display());
            it.both("")
        }),
        row("the record is damaged", &[File], |it| {
            it.lead_and_stop("")?;
            fs::write(it.store.lock_dir().join("default.test.json"), "{")?;
            it.both("")
        }),
        row("the holder of a long lease is frozen", &[File], |it| {
            it.start(it.options("--lease-ttl 1m"))?;
            it.last()?.wait_until_leading()?;
            it.last()?.freeze()?;
            let frozen = it.replicas[0].sidecar.take().context("it has started")?;
            it.keep(frozen);
            it.start(it.options("--never-lead"))?;
            it.wait_for_silence()
        })
        .limits(&[CheckOnlyWarns]),
    ]
}
