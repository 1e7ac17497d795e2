//! One HTTP/2 connection. tonic's channel would hide what the adapter must know: when the server sends GOAWAY, and when
//! a request goes over a new connection, which may reach another server.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::Instant;
use etcd_client::{Client, GetOptions};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::header::HeaderValue;
use hyper::{Request, Response, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _, service_fn};

use super::connect::{ConnectionDiagnostics, Dialler, Protocol};
use super::error::{TransportFailure, from_client_error, from_transport_error, is_no_leader, is_outdated_token};
use super::observed_stream::ObservedStream;
use super::task_report::ConnectionListener;

/// The limit for the look-up, TCP and TLS together. Two silent name servers alone take 10 s.
pub(super) const CONNECT_LIMIT: Duration = Duration::from_secs(30);

/// How often HTTP/2 pings are sent while a stream is open. etcd drops clients that ping more often than every 5 s.
const PING_INTERVAL: Duration = Duration::from_secs(6);

/// When a ping is overdue, unless the server is known to be slow.
pub(super) const PING_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends gRPC requests.
pub(super) type Service = BoxCloneSyncService<Request<Body>, Response<Body>, TransportFailure>;

/// How a working member responds to a read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Granted,
    Denied,
    Unauthenticated,
    /// The token is a JWT from before the last change of a user or a role.
    Outdated,
}

impl Access {
    pub(super) fn after_refusal(error: &CallError) -> Self {
        if is_outdated_token(error) { Self::Outdated } else { Self::Unauthenticated }
    }
}

/// It connects in the background, and closes when it is dropped.
pub(super) struct Connection {
    dialler: Arc<Dialler>,
    state: Arc<State>,
    /// Why nobody should wait for this connection any longer.
    abandoned: watch::Sender<Option<CallError>>,
    has_no_leader: AtomicBool,
    /// Whether a probe has shown that the server can hold locks.
    can_hold_locks: AtomicBool,
    _task: JoinSet<()>,
}

/// What the connection shares with its task.
#[derive(Default)]
struct State {
    /// `None` while it connects.
    sender: watch::Sender<Option<Result<SendRequest<Body>, CallError>>>,
    /// Whether it takes no more requests. After GOAWAY, those that were sent still get their responses.
    is_closed: watch::Sender<bool>,
    /// When the last bytes have arrived, also those of a ping.
    last_read: watch::Sender<Option<Instant>>,
    /// Its receivers are notified of every response.
    response_time: watch::Sender<ResponseTime>,
    fastest_response: Mutex<Option<Duration>>,
    peer: OnceLock<SocketAddr>,
    diagnostics: ConnectionDiagnostics,
}

impl Connection {
    /// The listener learns of the connection before any response can arrive over it.
    pub(super) fn open(dialler: &Arc<Dialler>, listener: Option<ConnectionListener>) -> Arc<Self> {
        let (state, mut task) = (Arc::<State>::default(), JoinSet::new());
        let (its_state, its_dialler) = (Arc::clone(&state), Arc::clone(dialler));
        task.spawn(async move {
            let result = Box::pin(its_state.run(&its_dialler, listener)).await;
            its_state.is_closed.send_replace(true);
            if let Err(error) = result {
                its_state.sender.send_replace(Some(Err(error)));
            }
        });
        Arc::new(Self {
            dialler: Arc::clone(dialler),
            state,
            abandoned: watch::Sender::default(),
            has_no_leader: AtomicBool::new(false),
            can_hold_locks: AtomicBool::new(false),
            _task: task,
        })
    }

    pub(super) async fn connected(&self) -> Result<SendRequest<Body>, CallError> {
        wait_for_some(&self.state.sender).await
    }

    /// Waits until the server has sent something, or the connection has closed. The kernel also accepts connections for
    /// a server that hangs.
    pub(super) async fn greeted(&self) -> Result<(), CallError> {
        self.connected().await?;
        tokio::select! {
            _ = wait_for_some(&self.state.last_read) => Ok(()),
            () = self.closed() => Ok(()),
        }
    }

    /// Returns when the headers of the response have arrived. etcd sends them with its first message.
    pub(super) async fn send(
        &self,
        mut request: Request<Body>,
        token: Option<HeaderValue>,
    ) -> Result<Response<Body>, CallError> {
        let mut uri = self.dialler.origin.clone().into_parts();
        uri.path_and_query = request.uri().path_and_query().cloned();
        *request.uri_mut() = Uri::from_parts(uri).map_err(|error| from_transport_error(&error))?;
        // With this header, a member that has lost its leader reports an error at once and ends its streams, instead of
        // staying silent.
        request.headers_mut().insert("hasleader", HeaderValue::from_static("true"));
        if let Some(token) = token {
            request.headers_mut().insert("token", token);
        }
        let mut sender = self.connected().await?;
        let sent = clock::now().boot;
        let response = sender.send_request(request).await.map_err(|error| from_transport_error(&error))?;
        self.state.diagnostics.note_response();
        let took = clock::now().boot.since(sent);
        self.state.response_time.send_modify(|time| time.note(took));
        let mut fastest = self.state.fastest_response.lock();
        *fastest = Some(fastest.map_or(took, |fastest| fastest.min(took)));
        Ok(response.map(Body::new))
    }

    /// A client that waits for each response without a limit.
    pub(super) async fn client(self: &Arc<Self>, token: Option<HeaderValue>) -> Result<Client, CallError> {
        let connection = Arc::clone(self);
        let send = move |request| {
            let (connection, token) = (Arc::clone(&connection), token.clone());
            async move { connection.send(request, token).await.map_err(TransportFailure) }
        };
        client_of(Service::new(service_fn(send))).await
    }

    /// Whether the member serves a linearizable read. This needs no login, because etcd asks the other members before
    /// it refuses the read.
    pub(super) async fn is_healthy(self: &Arc<Self>) -> bool {
        self.read_with(None, GetOptions::new()).await.map_err(|error| self.on_failure(error)).is_ok()
    }

    /// How much longer than at best the member now takes for a read that it serves by itself.
    pub(super) async fn queueing_delay(self: &Arc<Self>) -> Result<Duration, CallError> {
        let sent = clock::now().boot;
        self.read_with(None, GetOptions::new().with_serializable()).await?;
        let fastest = *self.state.fastest_response.lock();
        Ok(clock::now().boot.since(sent).saturating_sub(fastest.unwrap_or_default()))
    }

    /// Reads a key whose value does not matter.
    pub(super) async fn read_with(
        self: &Arc<Self>,
        token: Option<HeaderValue>,
        options: GetOptions,
    ) -> Result<Access, CallError> {
        let read = self.client(token).await?.get("health", Some(options.with_count_only())).await;
        match read.map_err(from_client_error) {
            Ok(_) => Ok(Access::Granted),
            Err(error) if error.kind == CallErrorKind::PermissionDenied => Ok(Access::Denied),
            Err(error) if error.kind == CallErrorKind::Unauthenticated => Ok(Access::after_refusal(&error)),
            Err(error) => Err(error),
        }
    }

    /// Notes what an error shows about the member, and adds the likely cause to it.
    pub(super) fn on_failure(&self, error: CallError) -> CallError {
        self.has_no_leader.fetch_or(is_no_leader(&error), Ordering::Relaxed);
        self.state.diagnostics.explain(error)
    }

    /// The step of connecting that has not finished, as an error.
    pub(super) fn unfinished_step(&self) -> Option<CallError> {
        self.state.sender.borrow().is_none().then(|| self.dialler.unfinished_step(self.peer()))
    }

    pub(super) fn peer(&self) -> Option<SocketAddr> {
        self.state.peer.get().copied()
    }

    /// Notes that a stream has received a message.
    pub(super) fn note_message(&self) {
        self.state.response_time.send_modify(|_| {});
    }

    pub(super) fn response_time(&self) -> ResponseTime {
        *self.state.response_time.borrow()
    }

    /// Waits for the first response or message after this call.
    pub(super) fn next_response(&self) -> impl Future<Output = ()> + use<> {
        let mut responses = self.state.response_time.subscribe();
        async move { drop(responses.changed().await) }
    }

    /// Whether the server has sent anything during this time.
    pub(super) fn has_read_within(&self, time: Duration) -> bool {
        self.state.last_read.borrow().is_some_and(|at| clock::now().boot.since(at) < time)
    }

    /// Waits until a ping is overdue. The caller must have a stream open.
    pub(super) async fn ping_overdue(&self) {
        let mut reads = self.state.last_read.subscribe();
        // With a single timer, a process that was paused would leave no time for the ping.
        while timeout(PING_INTERVAL, reads.changed()).await.is_ok()
            || timeout(self.response_time().overdue_after(PING_ATTEMPT_TIMEOUT), reads.changed()).await.is_ok()
        {
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        *self.state.is_closed.borrow()
    }

    pub(super) async fn closed(&self) {
        self.state.is_closed.subscribe().wait_for(|is_closed| *is_closed).await.expect("the state has the sender");
    }

    pub(super) fn abandon(&self, why: CallError) {
        self.abandoned.send_replace(Some(why));
    }

    pub(super) async fn abandoned(&self) -> CallError {
        wait_for_some(&self.abandoned).await
    }

    pub(super) fn has_no_leader(&self) -> bool {
        self.has_no_leader.load(Ordering::Relaxed)
    }

    pub(super) fn note_can_hold_locks(&self) {
        self.can_hold_locks.store(true, Ordering::Relaxed);
    }

    pub(super) fn can_hold_locks(&self) -> bool {
        self.can_hold_locks.load(Ordering::Relaxed)
    }
}

impl State {
    /// Connects, and returns when the connection takes no more requests.
    async fn run(&self, dialler: &Dialler, listener: Option<ConnectionListener>) -> Result<(), CallError> {
        let dial = async {
            let tcp = dialler.connect_to_next_address().await?;
            self.peer.get_or_init(|| tcp.peer());
            let began = clock::now().boot;
            let stream = dialler.start(tcp, Protocol::Http2, &self.diagnostics).await?;
            if dialler.has_tls() {
                self.response_time.send_modify(|time| time.note(clock::now().boot.since(began)));
            }
            Ok::<_, CallError>(stream)
        };
        let late = |_elapsed| dialler.unfinished_step(self.peer.get().copied());
        let stream = timeout(CONNECT_LIMIT, dial).await.map_err(late)??;
        if let Some(listener) = listener {
            listener.report().await;
        }
        let (sender, mut dispatcher) = Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(dialler.silence_limit)
            .handshake(TokioIo::new(ObservedStream::new(stream, self.last_read.clone())))
            .await
            .map_err(|error| from_transport_error(&error))?;
        self.sender.send_replace(Some(Ok(sender)));
        // hyper's dispatcher ends after GOAWAY, but that frame does not wake it. So it is polled after every read.
        let mut reads = self.last_read.subscribe();
        loop {
            tokio::select! {
                biased;
                _each_request_gets_the_error = &mut dispatcher => return Ok(()),
                _ = reads.changed() => {}
            }
        }
    }
}

/// Does no IO, because the options contain no user.
pub(super) async fn client_of(service: Service) -> Result<Client, CallError> {
    let channel = etcd_client::Channel::Custom(BoxCloneSyncService::new(service.map_err(BoxError::from)));
    Client::from_channel(channel, None).await.map_err(from_client_error)
}

pub(super) async fn wait_for_some<T: Clone>(value: &watch::Sender<Option<T>>) -> T {
    let found = value.subscribe().wait_for(Option::is_some).await.ok().and_then(|value| value.clone());
    found.expect("the sender is borrowed, so the wait ends only with a value")
}
