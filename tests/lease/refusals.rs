//! The election, jobs and named locks read a refusal of the API server in the same way.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use bellwether::jobs::Jobs;
use bellwether::stores::parse_store;
use bellwether_election::{Holder, RecordSpec};
use bellwether_jobs::{Ending, JobName, RunId};
use bellwether_locks::{Answer, Call, Operation, PeerOperation, SessionId, Subject};
use bellwether_store::{ClaimsUser, ConditionalWrite, WritePurpose};
use bellwether_types::ids::{Identity, Server};
use bellwether_types::records::Unchanged;
use serde_json::{Value, json};
use support::kubernetes::Content;
use support::replicas::Replicas;
use support::replicas::lease::LONG;
use support::{PATIENCE, wait_for};
use tempfile::TempDir;

const ALL_RIGHTS: &str =
    "[{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, delete]}]";
const JOB: &str = "/once/nightly?every=24h&run=0b0b6f0e-1111-4111-8111-000000000001";
const LOCK: &str = "/locks/import?owner=a";
/// Far longer than the pause of a start that has got no answer.
const RETRY_AFTER: Duration = Duration::from_secs(4);

#[test]
fn a_full_quota_gets_one_advice_and_nobody_gives_up() -> Result<()> {
    let mut election = Replicas::on_a_lease(&LONG)?;
    election.grant(ALL_RIGHTS)?;
    let namespace = election.namespace.clone();
    let wait_for_refusal = |words: &str| {
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases?dryRun=All");
        let lease = json!({"metadata": {"name": "trial"}});
        wait_for(words, || Ok(election.admin().post(&path, &lease)?.message().contains(words)))
    };
    let quotas = format!("/api/v1/namespaces/{namespace}/resourcequotas");
    let none = json!({"count/leases.coordination.k8s.io": "0"});
    election.admin().post(&quotas, &json!({"metadata": {"name": "full"}, "spec": {"hard": none}}))?.ok()?;
    // This server has no controller that writes the status.
    let set_status = |status: Value| {
        election.admin().patch(&format!("{quotas}/full/status"), Content::MergePatch, &json!({"status": status}))?.ok()
    };
    set_status(json!({"hard": none}))?;
    wait_for_refusal("status unknown for quota")?;
    set_status(json!({"used": none}))?;
    wait_for_refusal("exceeded quota")?;

    election.join_in_pod("web-0", &[])?;
    let sidecar = election.sidecar("web-0")?;
    let refusal_of = |target| {
        let mut said = String::new();
        wait_for(target, || {
            let answer = sidecar.request("POST", target, &[])?;
            said = answer.json().to_string();
            ensure!(answer.status == 503, "{target}: {} {said}", answer.status);
            Ok(said.contains("exceeded quota"))
        })
        .map(|()| said)
    };
    let said = [
        ("a job", refusal_of(JOB)?),
        ("a lock", refusal_of(LOCK)?),
        ("the election", sidecar.wait_for_log("the lock cannot be read, renewed or acquired")?),
    ];
    let advice = format!("raise the quota on Leases in the namespace {namespace}");
    let is_right =
        |said: &str| said.contains(&advice) && !said.contains("rbac") && !said.contains("permission is missing");
    let wrong: Vec<_> = said.iter().filter(|(_, said)| !is_right(said)).collect();
    ensure!(wrong.is_empty(), "{wrong:#?}");

    election.admin().delete(&format!("{quotas}/full"))?.ok()?;
    election.next_leader(None)?;
    for target in [JOB, LOCK] {
        wait_for(target, || Ok(election.sidecar("web-0")?.request("POST", target, &[])?.status == 200))?;
    }
    Ok(())
}

#[test]
fn a_job_in_a_missing_namespace_is_told_so() -> Result<()> {
    let kubeconfig = support::kubernetes::ApiServer::shared()?.admin_kubeconfig().display().to_string();
    let flags = ["--lock=lease", "--election=test", "--namespace=missing", "--kubeconfig", &kubeconfig];
    let records = parse_store(&flags).map_err(|faults| anyhow!("{faults:?}"))?.records();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    wait_for("the advice", || {
        let written = runtime.block_on(records.replace(&job("nightly"), &first_write()));
        ensure!(written.is_err(), "it counts as a conflict: {written:?}");
        Ok(written.is_err_and(|error| error.to_string().contains("create the namespace")))
    })
}

#[test]
fn a_job_obeys_retry_after() -> Result<()> {
    let server = BusyServer::start()?;
    server.state().refuses_next = true;
    let mut once = support::bellwether();
    once.args(["once", "nightly", "--every=24h", "--wait=2m"]).args(server.flags());
    let output = once.args(["--", "/bin/echo", "ran"]).output()?;
    ensure!(output.status.success() && output.stdout == b"ran\n", "{output:?}");
    let asked = server.state().asked.clone();
    ensure!(asked[1] - asked[0] >= RETRY_AFTER, "the second request came after {:?}", asked[1] - asked[0]);
    Ok(())
}

#[tokio::test]
async fn a_run_that_is_under_way_does_not_wait_for_retry_after() -> Result<()> {
    let server = BusyServer::start()?;
    let flags = server.flags();
    let records = parse_store(&flags.each_ref().map(String::as_str)).map_err(|it| anyhow!("{it:?}"))?.records();
    records.replace(&job("running"), &first_write()).await?.context("the name is free")?;
    server.state().refuses_next = true;
    ensure!(records.read(&job("other")).await.is_err());
    // A call that obeys would fail, because it has less time than the server has asked for.
    ensure!(records.read(&job("running")).await?.stored.is_some());
    Ok(())
}

#[tokio::test]
async fn a_run_that_began_before_a_restart_does_not_wait_either() -> Result<()> {
    let server = BusyServer::start()?;
    let flags = server.flags();
    let store = parse_store(&flags.each_ref().map(String::as_str)).map_err(|it| anyhow!("{it:?}"))?;
    let jobs = Jobs::of_sidecar(&*store, &Identity::new("web-0"));
    server.state().refuses_next = true;
    ensure!(jobs.forget(&job("other")).await.is_err());
    ensure!(jobs.end(&job("running"), RunId::random(1), None, Ending::Stopped).await?.is_none());
    Ok(())
}

/// A process whose session counts as missing loses its locks to others at once.
#[tokio::test]
async fn a_response_that_is_about_no_lease_proves_nothing() -> Result<()> {
    let server = BusyServer::start()?;
    let flags = server.flags();
    let store = parse_store(&flags.each_ref().map(String::as_str)).map_err(|it| anyhow!("{it:?}"))?;
    let (claims, records, id) = (store.claims(ClaimsUser::Command), store.records(), SessionId(7));
    let call = |operation| claims.call(Call { subject: Subject::Peer(id), server: Server::ONLY, operation }, PATIENCE);
    let reads = [PeerOperation::ReadSession(id), PeerOperation::ListSessions].map(Operation::Peer);
    for read in reads.clone() {
        ensure!(call(read).await == Ok(Answer::Sessions(Vec::new())));
    }
    let nightly = job("nightly");
    ensure!(records.read(&nightly).await?.stored.is_none());
    let version = records.replace(&nightly, &first_write()).await?.context("the name is free")?;
    let second_write =
        ConditionalWrite { unchanged: Unchanged { server: Server::ONLY, version: Some(version) }, ..first_write() };

    let mut believed = Vec::new();
    for response in [
        (404, json!("404 page not found")),
        (404, json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "details": {}, "code": 404})),
        (200, json!({"status": "ok"})),
    ] {
        server.state().proxy_response = Some(response.clone());
        let mut believe = |what: String| believed.push(format!("{response:?}: {what}"));
        for read in reads.clone() {
            call(read).await.map(|it| believe(format!("{it:?}"))).ok();
        }
        records.read(&nightly).await.map(|it| believe(format!("{it:?}"))).ok();
        records.replace(&nightly, &second_write).await.map(|it| believe(format!("the write: {it:?}"))).ok();
    }
    ensure!(believed.is_empty(), "{believed:#?}");
    Ok(())
}

fn job(name: &str) -> JobName {
    JobName::parse(name).expect("the name is valid")
}

fn first_write() -> ConditionalWrite {
    ConditionalWrite {
        unchanged: Unchanged { server: Server::ONLY, version: None },
        content: r#"{"version":1}"#.into(),
        shown: RecordSpec { holder: Some(Holder::new("web-0")), ..RecordSpec::default() },
        purpose: WritePurpose::Claim,
    }
}

/// Plays an API server with room for one Lease. A real one answers 429 only under a load that a test cannot time.
struct BusyServer {
    address: SocketAddr,
    state: Arc<Mutex<ServerState>>,
    thread: Option<JoinHandle<()>>,
    folder: TempDir,
}

#[derive(Default)]
struct ServerState {
    refuses_next: bool,
    /// The status and body with which a proxy responds in the place of the API server.
    proxy_response: Option<(u16, Value)>,
    is_stopped: bool,
    /// When each request arrived.
    asked: Vec<Instant>,
    lease: Option<Value>,
}

impl BusyServer {
    fn start() -> Result<Self> {
        let (listener, folder) = (TcpListener::bind("127.0.0.1:0")?, TempDir::new()?);
        let (address, state) = (listener.local_addr()?, Arc::<Mutex<ServerState>>::default());
        let kubeconfig = json!({
            "clusters": [{"name": "busy", "cluster": {"server": format!("http://{address}")}}],
            "contexts": [{"name": "busy", "context": {"cluster": "busy", "user": "me"}}],
            "users": [{"name": "me", "user": {"token": "any"}}],
            "current-context": "busy",
        });
        std::fs::write(folder.path().join("config"), kubeconfig.to_string())?;
        let shared = Arc::clone(&state);
        let thread = thread::spawn(move || {
            for stream in listener.incoming().flatten().take_while(|_| !shared.lock().expect("no panic").is_stopped) {
                // A client may give up at any time.
                answer(&stream, &shared).ok();
            }
        });
        Ok(Self { address, state, thread: Some(thread), folder })
    }

    fn flags(&self) -> [String; 4] {
        let kubeconfig = format!("--kubeconfig={}", self.folder.path().join("config").display());
        ["--lock=lease", "--election=test", "--namespace=shop", &kubeconfig].map(str::to_owned)
    }

    fn state(&self) -> MutexGuard<'_, ServerState> {
        self.state.lock().expect("the server does not panic")
    }
}

impl Drop for BusyServer {
    fn drop(&mut self) {
        self.state().is_stopped = true;
        if let (Ok(_), Some(thread)) = (TcpStream::connect(self.address), self.thread.take()) {
            thread.join().ok();
        }
    }
}

fn answer(mut stream: &TcpStream, state: &Mutex<ServerState>) -> Result<()> {
    stream.set_read_timeout(Some(PATIENCE))?;
    let mut reader = BufReader::new(stream);
    let head: Vec<_> = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut sent = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut sent)?;
    let is_list = head.first().context("no request")?.contains("labelSelector");
    let mut state = state.lock().expect("the test does not panic");
    state.asked.push(Instant::now());
    if let Ok(mut lease) = serde_json::from_slice::<Value>(&sent) {
        lease["metadata"]["uid"] = json!("7a");
        lease["metadata"]["resourceVersion"] = json!(state.asked.len().to_string());
        state.lease = Some(lease);
    }
    // Priority and fairness names the time only in the header.
    let (status, header, body) = match (std::mem::take(&mut state.refuses_next), &state.lease) {
        (true, _) => (429, format!("retry-after: {}\r\n", RETRY_AFTER.as_secs()), json!("Too many requests")),
        _ if let Some((status, body)) = &state.proxy_response => (*status, String::new(), body.clone()),
        _ if is_list => (200, String::new(), json!({"metadata": {}, "items": []})),
        (false, Some(lease)) => (200, String::new(), lease.clone()),
        (false, None) => (
            404,
            String::new(),
            json!({"status": "Failure", "reason": "NotFound", "details": {"name": "any"}, "code": 404}),
        ),
    };
    let body = body.to_string();
    Ok(write!(
        stream,
        "HTTP/1.1 {status} -\r\n{header}connection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )?)
}
