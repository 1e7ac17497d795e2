//! Bellwether in place of nais' elector: `/sse`, `/healthz`, and its environment variables.

use anyhow::Result;
use nix::sys::signal::Signal;
use support::etcd::EtcdServer;
use support::{HttpClient, PATIENCE, wait_for};

use super::client::python;
use crate::script::Script;
use crate::sidecar::{CompatSidecar, PodSettings};

/// The arguments that naiserator gives each pod.
const ARGS: [&str; 4] =
    ["--election=app", "--election-namespace=team", "--http=localhost:{http}", "--probe-address=127.0.0.1:{telemetry}"];

fn start(identity: &str, etcd: &EtcdServer) -> Result<CompatSidecar> {
    let env = [("ELECTOR_LOG_FORMAT", "json"), ("BELLWETHER_IDENTITY", identity), ("BELLWETHER_LEASE_TTL", "5s")];
    CompatSidecar::start(&PodSettings { compat: "nais", args: &ARGS, env: &env }, etcd)
}

/// Opens a stream, and follows it until it has reported two states.
fn follow(host: &str, peer: &CompatSidecar) -> Result<Script> {
    let url = [("ELECTOR_SSE_URL".to_owned(), format!("http://localhost:{}/sse", peer.http.port()))];
    let text = "seen = []
def leads(it):
    if not seen or seen[-1] != it:
        seen.append(it)
        print(it)
    if len(seen) == 2:
        os._exit(0)
follow(leads)";
    let client = python(host, "sse.py", text, &url)?;
    wait_for("the stream is open", || {
        let metrics = HttpClient::new(peer.telemetry, PATIENCE).get("/metrics")?.text();
        Ok(metrics.contains("bellwether_http_open_streams{kind=\"events\",election=\"app\"} 1\n"))
    })?;
    Ok(client)
}

#[tokio::test]
async fn the_probe_of_naiserator_succeeds_and_the_client_of_the_stream_gets_each_leader() -> Result<()> {
    let etcd = EtcdServer::start().await?;
    let mut first = start("app-0", &etcd)?;
    first.wait_for_name("app-0")?;
    assert_eq!(HttpClient::new(first.telemetry, PATIENCE).get("/healthz")?.status, 200);
    let second = start("app-1", &etcd)?;
    second.wait_for_name("app-0")?;
    let (of_first, of_second) = (follow("app-0", &first)?, follow("app-1", &second)?);
    // A killed leader sends nothing more. Its client learns of it from the end of the stream.
    first.process.signal(Signal::SIGKILL)?;
    assert_eq!(of_first.wait()?.out, "True\nFalse\n");
    assert_eq!(of_second.wait()?.out, "False\nTrue\n");
    Ok(())
}

#[tokio::test]
async fn its_variables_are_enough_and_ours_take_precedence() -> Result<()> {
    let etcd = EtcdServer::start().await?;
    let env = [
        ("ELECTOR_ELECTION", "app"),
        ("ELECTOR_ELECTION_NAMESPACE", "team"),
        ("ELECTOR_HTTP", "localhost:{http}"),
        ("ELECTOR_LOG_LEVEL", "warning"),
        ("ELECTOR_PATH", "localhost:1"),
        ("BELLWETHER_IDENTITY", "app-0"),
        ("BELLWETHER_ELECTION", "ours"),
    ];
    let peer = CompatSidecar::start(&PodSettings { compat: "nais", args: &["run"], env: &env }, &etcd)?;
    peer.wait_for_name("app-0")?;
    assert_eq!(peer.get("/leader")?.json()["election"], "team/ours");
    assert!(!peer.log()?.contains("INFO"), "{}", peer.log()?);
    Ok(())
}
