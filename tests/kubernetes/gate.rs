//! A proxy between one sidecar and the real API server that handles each request separately. It can count a request,
//! hold it, refuse it, or end its answer. The server answers all other requests.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Result, anyhow};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, BodyStream, Full, StreamBody};
use hyper::body::{Bytes, Incoming};
use hyper::header::AUTHORIZATION;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use kube::client::Body;
use kube::{Client, Config};
use serde_json::{Value, json};
use support::{Background, Moment, wait_for};
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::fixture::{LONG_LEASE, PodFixture, ROLE, SHORT_VALIDITY, pod_options};

/// A request of the sidecar.
#[derive(Clone, Debug)]
pub struct GateRequest {
    /// When it arrived.
    pub at: Moment,
    pub method: Method,
    /// Its path and query.
    pub uri: String,
    /// The header with the sidecar's token.
    pub authorization: String,
    /// The body, or `Null` if there was none.
    pub body: Value,
}

impl GateRequest {
    /// Whether it is a patch of this pod.
    pub fn patches(&self, pod: &str) -> bool {
        self.method == Method::PATCH
            && self.uri.split('?').next().is_some_and(|path| path.ends_with(&format!("/{pod}")))
    }

    /// Whether it is a patch that sets the leader's label.
    pub fn sets_the_label(&self) -> bool {
        self.body["metadata"]["labels"][ROLE] == "leader"
    }

    /// Whether it opens a watch by this kind of selector.
    pub fn watches_by(&self, selector: &str) -> bool {
        self.uri.contains("watch=true") && self.uri.contains(selector)
    }
}

/// How the gate handles a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GateAction {
    /// The server answers.
    Pass,
    /// The request is passed on when the gate is opened, even if the sidecar no longer waits for it.
    Hold,
    /// The gate answers with this status, in the format of the API server.
    Refuse(u16),
}

type Rule = Box<dyn Fn(&GateRequest) -> GateAction + Send>;

struct GateState {
    rule: Mutex<Rule>,
    asked: Mutex<Vec<GateRequest>>,
    /// The numbers of the requests whose answers must end.
    ended: watch::Sender<BTreeSet<usize>>,
    open: watch::Sender<bool>,
    connections: AtomicUsize,
    late_statuses: Mutex<Vec<u16>>,
    upstream: Client,
}

/// `web-0` leads behind a gate, through which it watches its own pod and the others.
pub async fn leader_behind_a_gate() -> Result<(PodFixture, Gate)> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
    let gate = Gate::join(&mut fixture, "web-0", "", |_| GateAction::Pass)?;
    fixture.wait_until_settled()?;
    for selector in ["fieldSelector", "labelSelector"] {
        wait_for(selector, || Ok(gate.asked().iter().any(|asked| asked.watches_by(selector))))?;
    }
    Ok((fixture, gate))
}

/// A rule that holds every patch that sets the leader's label.
pub fn hold_the_label(asked: &GateRequest) -> GateAction {
    if asked.sets_the_label() { GateAction::Hold } else { GateAction::Pass }
}

/// A running gate. Dropping it ends its connections.
pub struct Gate {
    _server: Background,
    address: SocketAddr,
    shared: Arc<GateState>,
    folder: TempDir,
}

type Fault = Box<dyn std::error::Error + Send + Sync>;
type Answer = Response<UnsyncBoxBody<Bytes, Fault>>;

impl Gate {
    /// As [`PodFixture::join_without`], but the sidecar reaches the API server through a gate with this rule.
    pub fn join(
        fixture: &mut PodFixture,
        pod: &str,
        sabotage: &str,
        rule: impl Fn(&GateRequest) -> GateAction + Send + 'static,
    ) -> Result<Self> {
        fixture.create(&pod_options(pod))?;
        let gate = Self::start(fixture, Box::new(rule))?;
        let user = json!({"tokenFile": fixture.mount(pod)?.token_file()});
        std::fs::write(gate.kubeconfig(), gate.kubeconfig_of(&fixture.namespace, &user))?;
        let kubeconfig = gate.kubeconfig().display().to_string();
        let place = ["--kubeconfig", &kubeconfig, "--namespace", &fixture.namespace, "--pod-name", pod];
        let options = fixture.options_for_etcd(pod)?.with(&place).with_env("BELLWETHER_SABOTAGE", sabotage);
        fixture.join_as(&options.identity, &options)?;
        fixture.sidecar(pod)?.wait_until_in_line()?;
        Ok(gate)
    }

    fn start(fixture: &PodFixture, rule: Rule) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let mut config = Config::new(fixture.server().url().parse()?);
        config.root_cert_file = Some(fixture.server().ca_file());
        config.default_retry = false;
        let background = Background::start(&format!("gate {address}"))?;
        let listener = background.create(|| tokio::net::TcpListener::from_std(listener))?;
        let upstream = background.create(|| Client::try_from(config))?;
        let shared = Arc::new(GateState {
            rule: Mutex::new(rule),
            asked: Mutex::default(),
            ended: watch::channel(BTreeSet::new()).0,
            open: watch::channel(false).0,
            connections: AtomicUsize::new(0),
            late_statuses: Mutex::default(),
            upstream,
        });
        background.spawn(serve(listener, Arc::clone(&shared)));
        Ok(Self { _server: background, address, shared, folder: TempDir::new()? })
    }

    /// The file that the sidecar reads.
    pub fn kubeconfig(&self) -> PathBuf {
        self.folder.path().join("kubeconfig")
    }

    /// A kubeconfig with the address of this gate, for this user.
    pub fn kubeconfig_of(&self, namespace: &str, user: &Value) -> String {
        let server = format!("http://{}", self.address);
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": {"server": server}}],
            "users": [{"name": "test", "user": user}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}],
            "current-context": "test",
        })
        .to_string()
    }

    /// Sets the rule for all requests from now on.
    pub fn set_rule(&self, rule: impl Fn(&GateRequest) -> GateAction + Send + 'static) {
        *lock(&self.shared.rule) = Box::new(rule);
    }

    /// Lets all requests pass from now on. Held requests stay held.
    pub fn pass_everything(&self) {
        self.set_rule(|_| GateAction::Pass);
    }

    /// Waits until the sidecar has sent a patch that sets the leader's label.
    pub fn wait_for_the_label(&self) -> Result<()> {
        wait_for("the patch is sent", || Ok(self.asked().iter().any(GateRequest::sets_the_label)))
    }

    /// Passes on all held requests, and all later ones that the rule would hold.
    pub fn open(&self) {
        self.shared.open.send_replace(true);
    }

    /// Opens the gate. Returns the status codes of the server's answers to the patches that [`hold_the_label`] has held.
    pub fn deliver_the_label(&self) -> Result<Vec<u16>> {
        let held = self.asked().iter().filter(|asked| asked.sets_the_label()).count();
        self.open();
        wait_for("the patches arrive", || Ok(lock(&self.shared.late_statuses).len() >= held))?;
        Ok(lock(&self.shared.late_statuses).clone())
    }

    /// Ends the answers to these requests so far, like a watch whose time is over. Returns how many these are.
    pub fn end(&self, which: impl Fn(&GateRequest) -> bool) -> usize {
        let asked = self.asked();
        let numbers: Vec<_> = (0..asked.len()).filter(|number| which(&asked[*number])).collect();
        self.shared.ended.send_modify(|ended| ended.extend(&numbers));
        numbers.len()
    }

    /// Every request so far.
    pub fn asked(&self) -> Vec<GateRequest> {
        lock(&self.shared.asked).clone()
    }

    /// The requests since then.
    pub fn asked_since(&self, since: Moment) -> Vec<GateRequest> {
        self.asked().into_iter().filter(|asked| asked.at >= since).collect()
    }

    /// How many connections the sidecar has opened.
    pub fn connections(&self) -> usize {
        self.shared.connections.load(Ordering::Relaxed)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn serve(listener: tokio::net::TcpListener, shared: Arc<GateState>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => {
                let Ok((stream, _)) = accepted else { continue };
                shared.connections.fetch_add(1, Ordering::Relaxed);
                let shared = Arc::clone(&shared);
                let answer = service_fn(move |request| answer(Arc::clone(&shared), request));
                connections.spawn(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), answer));
            }
        }
    }
}

async fn answer(shared: Arc<GateState>, request: Request<Incoming>) -> Result<Answer, hyper::Error> {
    let (parts, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let asked = GateRequest {
        at: Moment::now(),
        method: parts.method.clone(),
        uri: parts.uri.to_string(),
        authorization: parts.headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok()).unwrap_or_default().to_owned(),
        body: serde_json::from_slice(&body).unwrap_or_default(),
    };
    let verdict = lock(&shared.rule)(&asked);
    if verdict == GateAction::Hold && asked.sets_the_label() && is_outdated(&shared, &asked).await {
        return Ok(refusal(409));
    }
    let number = {
        let mut all = lock(&shared.asked);
        all.push(asked);
        all.len() - 1
    };
    let mut request = Request::from_parts(parts, Body::from(body.to_vec()));
    // The client sets the server's own host.
    request.headers_mut().remove(hyper::header::HOST);
    let answered = match verdict {
        GateAction::Refuse(code) => Ok(refusal(code)),
        GateAction::Pass => pass(&shared, request, number).await,
        // In a task of its own, because the sidecar may close the connection.
        GateAction::Hold => {
            let theirs = Arc::clone(&shared);
            let held = tokio::spawn(async move {
                theirs.open.subscribe().wait_for(|open| *open).await.ok();
                let answered = pass(&theirs, request, number).await;
                let status = answered.as_ref().map_or(0, |answer| answer.status().as_u16());
                lock(&theirs.late_statuses).push(status);
                answered
            });
            held.await.map_err(|error| anyhow!(error)).flatten()
        }
    };
    Ok(answered.unwrap_or_else(|error| {
        let mut answer = refusal(502);
        *answer.body_mut() = whole(format!("{error:#}"));
        answer
    }))
}

/// Whether the patch is for an earlier version of the pod. A sidecar that starts may send one, because it has just set
/// the label of its lock. Such a patch can never be applied, so to hold it would test nothing.
async fn is_outdated(shared: &GateState, patch: &GateRequest) -> bool {
    let Some(version) = patch.body["metadata"]["resourceVersion"].as_str() else { return false };
    let Ok(read) = Request::get(&patch.uri).header(AUTHORIZATION, &patch.authorization).body(Vec::new()) else {
        return false;
    };
    shared.upstream.request::<Value>(read).await.is_ok_and(|pod| pod["metadata"]["resourceVersion"] != version)
}

async fn pass(shared: &Arc<GateState>, request: Request<Body>, number: usize) -> Result<Answer> {
    let (parts, body) = shared.upstream.send(request).await?.into_parts();
    let mut ended = shared.ended.subscribe();
    let end = async move { ended.wait_for(|ended| ended.contains(&number)).await.is_ok() };
    let frames = BodyStream::new(body).take_until(end).map_err(Fault::from);
    let mut answer = Response::from_parts(parts, StreamBody::new(frames).boxed_unsync());
    answer.headers_mut().remove(hyper::header::TRANSFER_ENCODING);
    Ok(answer)
}

/// An error in the format of the API server.
fn refusal(code: u16) -> Answer {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": code,
        "message": "refused by the gate of a test", "reason": "Test",
    });
    let mut answer = Response::new(whole(status.to_string()));
    *answer.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    answer
        .headers_mut()
        .insert(hyper::header::CONTENT_TYPE, hyper::header::HeaderValue::from_static("application/json"));
    answer
}

fn whole(text: String) -> UnsyncBoxBody<Bytes, Fault> {
    Full::from(text).map_err(|never| match never {}).boxed_unsync()
}
