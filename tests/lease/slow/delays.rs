//! An API server that is slow or frozen, or whose watch cache lags.

use std::fs;
use std::future::pending;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::json;
use support::kubernetes::{ApiClient, Content, PodOptions};
use support::replicas::lease::{LEASE, LONG};
use support::replicas::{ACCOUNT, Replicas};
use support::{Direction, Flow, Proxy, Sidecar, SidecarOptions, wait_for};
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::task::{JoinSet, spawn_blocking};

/// Longer than each default attempt timeout.
const DELAY: Duration = Duration::from_millis(3100);

#[test]
fn a_sidecar_leads_and_labels_its_pod_although_each_response_is_overdue() -> Result<()> {
    let mut election = Replicas::on_a_lease(&[])?;
    election.grant(
        "[{apiGroups: [coordination.k8s.io, ''], resources: [leases, pods], verbs: [get, list, watch, create, update, patch]}]",
    )?;
    election.create(&PodOptions::new("web-0", ACCOUNT))?;
    election.proxy("web-0")?.set(Direction::ToClient, Flow::Delay(DELAY));
    let options = SidecarOptions::new("web-0", &[])
        .with(&["--lock", "lease", "--kubeconfig", &election.kubeconfig("web-0")?, "--namespace", &election.namespace])
        .with(&["--pod-label", "on", "--pod-name", "web-0"]);
    let (sidecar, _) = Sidecar::start_leader(&options)?;
    let pod = format!("/api/v1/namespaces/{}/pods/web-0", election.namespace);
    wait_for("the pod has the leader's label", || {
        Ok(election.admin().get(&pod)?.ok()?["metadata"]["labels"]["bellwether.dev/role"] == "leader")
    })?;
    ensure!(!sidecar.log().concat().contains("has not listed the pods"), "{}", sidecar.log_tail());
    Ok(())
}

#[test]
fn a_frozen_server_is_left_when_a_new_connection_responds() -> Result<()> {
    let mut election =
        Replicas::on_a_lease(&["--lease-ttl", "90s", "--keepalive-interval", "5s", "--attempt-timeout", "3s"])?;
    election.join_in_pod("web-0", &[])?;
    let server = election.server().address();
    let frozen = Proxy::start(server)?;
    let renews = |election: &Replicas| {
        let last = election.lease()?["spec"].take();
        wait_for("a renewal", || Ok(election.lease()?["spec"] != last))
    };
    election.sidecar("web-0")?.wait_until_leading()?;
    election.proxy("web-0")?.retarget(frozen.address());
    renews(&election)?;
    election.proxy("web-0")?.balance_to(server);
    frozen.black_hole();
    renews(&election)?;
    // The message names the attempt timeout, not the limit of a request that nothing has overtaken.
    election.sidecar("web-0")?.wait_for_log("no answer within 3s").map(drop)
}

/// How long the server waits for its watch cache, and for a webhook.
#[derive(Clone, Copy)]
struct Waits {
    list: Duration,
    update: Duration,
}

/// Passes a request on. Watches report nothing, and consistent lists wait. A real watch cache serves such lists only with
/// a newer etcd than most systems have.
async fn lag(admin: ApiClient, waits: Waits, request: Request<Incoming>) -> Result<Response<Full<Bytes>>> {
    let (method, target) = (request.method().clone(), request.uri().to_string());
    if target.contains("watch=true") {
        pending::<()>().await;
    } else if target.contains("Selector=") && !target.contains("resourceVersion=") {
        tokio::time::sleep(waits.list).await;
    } else if method == hyper::Method::PUT {
        tokio::time::sleep(waits.update).await;
    }
    let body = String::from_utf8(request.collect().await?.to_bytes().into())?;
    let answer = spawn_blocking(move || admin.request(method, &target, Content::Json, body)).await??;
    Ok(Response::builder().status(answer.status).body(answer.body.to_string().into())?)
}

/// Runs `test` with the flags for a server whose cache lags.
#[tokio::main(flavor = "current_thread")]
async fn with_lag(election: &Replicas, waits: Waits, test: fn(&[&str]) -> Result<()>) -> Result<()> {
    let (listener, file) = (TcpListener::bind("127.0.0.1:0").await?, NamedTempFile::new()?);
    let kubeconfig = json!({
        "clusters": [{"name": "test", "cluster": {"server": format!("http://{}", listener.local_addr()?)}}],
        "users": [{"name": "test", "user": {"token": "unused"}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    });
    fs::write(&file, kubeconfig.to_string())?;
    let (path, namespace) = (file.path().display().to_string(), election.namespace.clone());
    let mut test = spawn_blocking(move || test(&["--lock", "lease", "--kubeconfig", &path, "--namespace", &namespace]));
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = tokio::select! {
            result = &mut test => return result?,
            accepted = listener.accept() => accepted?,
        };
        let admin = election.admin().clone();
        let service = service_fn(move |request| lag(admin.clone(), waits, request));
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

#[test]
fn a_released_lease_is_claimed_although_no_list_ends() -> Result<()> {
    let mut election = Replicas::on_a_lease(&LONG)?;
    election.join_in_pod("web-0", &[])?;
    election.sidecar("web-0")?.wait_until_leading()?;
    election.sidecar("web-0")?.signal(nix::sys::signal::Signal::SIGTERM)?;
    with_lag(&election, Waits { list: Duration::MAX, update: Duration::ZERO }, |flags| {
        Sidecar::start_leader(&SidecarOptions::new("web-1", &[]).with(flags).with(&["--pod-label", "off"])).map(drop)
    })
}

#[test]
fn a_new_job_and_a_semaphore_wait_for_their_lists() -> Result<()> {
    with_lag(&Replicas::on_a_lease(&[])?, Waits { list: DELAY, update: Duration::ZERO }, |flags| {
        for command in ["once report --every 1h", "lock migration --of 2 --wait 60s"] {
            let mut program = Command::new(support::program());
            let output = program
                .args(command.split(' '))
                .args(flags)
                .args(["--election", LEASE, "--", "echo", "ran"])
                .output()?;
            ensure!(output.status.success() && output.stdout == b"ran\n", "{command}: {output:?}");
        }
        Ok(())
    })
}

#[test]
fn a_write_that_waits_for_a_webhook_is_not_given_up() -> Result<()> {
    with_lag(&Replicas::on_a_lease(&[])?, Waits { list: Duration::ZERO, update: DELAY }, |flags| {
        let options = SidecarOptions::new("web-0", &[]).with(flags).with(&["--pod-label", "off"]);
        let (sidecar, _) = Sidecar::start_leader(&options)?;
        let is_given_up = |line: &String| line.contains("no answer within") && !line.contains("cannot be watched");
        ensure!(!sidecar.log().iter().any(is_given_up), "{}", sidecar.log_tail());
        Ok(())
    })
}
