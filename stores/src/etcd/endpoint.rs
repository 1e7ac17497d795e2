//! One endpoint: its connection, which is made when it is needed, and its authentication token. All calls share them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use etcd_client::Client;
use futures_util::future::{BoxFuture, Shared};
use futures_util::{FutureExt as _, TryFutureExt as _};
use hyper::{Method, StatusCode};
use rustls::pki_types::ServerName;
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::codegen::http::uri::InvalidUri;
use tonic::codegen::http::{HeaderValue, Request, Response, Uri};
use tonic::transport::{Channel, Endpoint as TonicEndpoint};
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _};

use super::connect::{ConnectionDiagnostics, ConnectionListener, EtcdConnector, Protocol, Tls};
use super::credentials::{Credentials, TlsSetup, current_password};
use super::error::{EtcdError, call_error, from_client_error, is_auth_disabled};
use super::task_report::TaskReport;
use super::{AuthConfig, EtcdConfig};
use crate::election::etcd::{CallError, CallErrorKind};
use crate::http_client;
use crate::ids::EndpointId;
use crate::input::HumanDuration;

/// How long a connection may take at most, and then again its TLS handshake. By then the call has been sent to another
/// endpoint too.
pub(super) const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(1);

/// How often HTTP/2 pings are sent. They end a connection if the server hangs or is gone. etcd drops clients that ping
/// more often than every 5 s.
const PING_INTERVAL: Duration = Duration::from_secs(6);

/// How long a ping may stay unanswered.
const PING_TIMEOUT: Duration = Duration::from_secs(2);

/// An authentication that takes longer than this is started again. etcd needs 85 ms for bcrypt.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The limit for the pages `/version` and `/health`. They are smaller than this in all versions of etcd.
const PAGE_BYTES_MAX: usize = 4 * 1024;

/// One endpoint with one generation of credentials.
pub(super) struct Endpoint {
    url: String,
    dialler: Dialler,
    auth: Option<AuthConfig>,
    state: Mutex<ConnectionState>,
    was_asked_for_version: AtomicBool,
}

/// How to make a connection.
struct Dialler {
    dial: TonicEndpoint,
    address: Uri,
    tls: Option<Tls>,
    connect_timeout: Duration,
    listener: Option<ConnectionListener>,
}

/// The connection and the authentication are replaced, never changed. A call that uses an older one continues with it.
#[derive(Default)]
struct ConnectionState {
    connection: Option<EndpointConnection>,
    authentication: Option<Authentication>,
    next_number: u64,
}

#[derive(Clone)]
struct EndpointConnection {
    number: u64,
    channel: Channel,
    diagnostics: Arc<ConnectionDiagnostics>,
}

/// A token, or the attempt to get one. All calls that need a token wait for the same attempt. If the first of them
/// gives up, the attempt continues for the others. The result is `None` if authentication is switched off on the
/// server.
type TokenAttempt = Shared<BoxFuture<'static, Result<Option<HeaderValue>, CallError>>>;

struct Authentication {
    number: u64,
    attempt: TokenAttempt,
}

/// A connection with a token, for one call, one stream or one watch.
#[derive(Clone)]
pub(super) struct Session {
    connection: EndpointConnection,
    token: Option<HeaderValue>,
    /// The number of the authentication that the token is from.
    authentication: Option<u64>,
}

/// The state of a connection at one moment, to find out later whether it has been silent since.
pub(super) struct ConnectionActivity {
    number: u64,
    heard: u64,
}

impl Endpoint {
    /// Creates one for each configured endpoint, in the same order.
    pub(super) fn all(
        config: &EtcdConfig,
        credentials: &Credentials,
        connect_timeout: Duration,
        reports: Option<&mpsc::Sender<TaskReport>>,
    ) -> Result<Vec<Arc<Self>>, EtcdError> {
        let tls = credentials.tls()?;
        let endpoint = |(place, url): (usize, &String)| {
            let listener = reports.map(|to| ConnectionListener { endpoint: EndpointId(place), reports: to.clone() });
            Self::new(url, config, tls.clone(), connect_timeout, listener).map(Arc::new)
        };
        config.endpoints.iter().enumerate().map(endpoint).collect()
    }

    fn new(
        url: &str,
        config: &EtcdConfig,
        setup: Option<TlsSetup>,
        connect_timeout: Duration,
        listener: Option<ConnectionListener>,
    ) -> Result<Self, EtcdError> {
        let wrong = |reason: &str| EtcdError::Endpoint { endpoint: url.to_owned(), reason: reason.to_owned() };
        let origin: Uri = url.parse().map_err(|error: InvalidUri| wrong(&error.to_string()))?;
        let tls = match setup {
            Some(TlsSetup { config: rustls, client }) => {
                let host = origin.host().unwrap_or_default();
                let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
                let configured = config.tls.as_ref().and_then(|tls| tls.server_name.as_deref());
                let server_name = ServerName::try_from(configured.unwrap_or(host).to_owned())
                    .map_err(|error| wrong(&error.to_string()))?;
                Some(Tls { config: rustls, client, server_name })
            }
            None => None,
        };
        let address = without_tls(&origin).ok_or_else(|| wrong("it has no host"))?;
        let dial = TonicEndpoint::from(address.clone())
            .origin(origin)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(false);
        Ok(Self {
            url: url.to_owned(),
            dialler: Dialler { dial, address, tls, connect_timeout, listener },
            auth: config.auth.clone(),
            state: Mutex::default(),
            was_asked_for_version: AtomicBool::new(false),
        })
    }

    /// The URL as it is configured.
    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// A session with a connection and, if authentication is configured, a token. Waits for the token, but not for the
    /// connection.
    pub(super) async fn session(&self) -> Result<Session, CallError> {
        self.session_after(None).await
    }

    /// Makes one call. The timeout includes the time to connect and to authenticate. If etcd refuses the token, it has
    /// not applied the call, which is then made once more. That is common: etcd forgets a token that is not used.
    pub(super) async fn call<T, Answer>(
        &self,
        timeout: Duration,
        call: impl Fn(Session) -> Answer,
    ) -> Result<T, CallError>
    where
        Answer: Future<Output = Result<T, CallError>>,
    {
        let before = self.activity();
        let attempts = async {
            let session = self.session().await?;
            match call(session.clone()).await.map_err(|error| session.explain(error)) {
                Err(error) if self.wants_new_token(error.kind) => {
                    let session = self.renewed_session(&session).await?;
                    call(session.clone()).await.map_err(|error| session.explain(error))
                }
                result => result,
            }
        };
        tokio::time::timeout(timeout, attempts).await.unwrap_or_else(|_elapsed| {
            self.drop_connection_if_silent(&before);
            Err(call_error(CallErrorKind::Timeout, format!("no answer within {}", HumanDuration(timeout))))
        })
    }

    /// A session with a newer token, after the server has refused the token of the session `refused`.
    pub(super) async fn renewed_session(&self, refused: &Session) -> Result<Session, CallError> {
        self.session_after(refused.authentication).await
    }

    async fn session_after(&self, refused: Option<u64>) -> Result<Session, CallError> {
        let (connection, authentication) = {
            let mut state = self.state();
            let connection = state.connect(&self.dialler);
            let authentication = self.auth.as_ref().map(|auth| state.authenticate(&connection, auth, refused));
            (connection, authentication)
        };
        match authentication {
            None => Ok(Session { connection, token: None, authentication: None }),
            Some((number, attempt)) => Ok(Session { connection, token: attempt.await?, authentication: Some(number) }),
        }
    }

    /// Reads one of the pages that etcd serves over HTTP. `None` if that fails.
    pub(super) async fn page(&self, path: &str) -> Option<(StatusCode, Vec<u8>)> {
        self.dialler.page(path).await
    }

    /// It is true only for the first caller.
    pub(super) fn take_turn_to_ask_version(&self) -> bool {
        !self.was_asked_for_version.swap(true, Ordering::Relaxed)
    }

    pub(super) fn return_turn_to_ask_version(&self) {
        self.was_asked_for_version.store(false, Ordering::Relaxed);
    }

    /// Whether a new token may fix this failure.
    pub(super) fn wants_new_token(&self, kind: CallErrorKind) -> bool {
        self.auth.is_some() && kind == CallErrorKind::Unauthenticated
    }

    /// The current state of the connection.
    pub(super) fn activity(&self) -> ConnectionActivity {
        let connection = self.state().connect(&self.dialler);
        ConnectionActivity { number: connection.number, heard: connection.diagnostics.count() }
    }

    /// Gives up a connection that has been silent since `activity`. The next call makes a new one instead of waiting for
    /// TCP to retransmit. Streams on the old connection stay until the core closes them.
    pub(super) fn drop_connection_if_silent(&self, activity: &ConnectionActivity) {
        let mut state = self.state();
        let silent = state
            .connection
            .as_ref()
            .is_some_and(|it| it.number == activity.number && it.diagnostics.count() == activity.heard);
        if silent {
            state.connection = None;
            state.authentication.take_if(|it| it.attempt.peek().is_none());
        }
    }

    /// Gives up the connection, and the token that its server has issued. Streams on the connection stay until the core
    /// closes them.
    pub(super) fn drop_connection(&self) {
        let mut state = self.state();
        state.connection = None;
        state.authentication = None;
    }

    fn state(&self) -> MutexGuard<'_, ConnectionState> {
        // Every change under the lock is a single assignment, so a panic leaves no partial change.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The address with `http` instead of `https`: for `https`, tonic would insist on its own TLS. Requests still contain
/// the real origin.
fn without_tls(origin: &Uri) -> Option<Uri> {
    let default_port = if origin.scheme_str() == Some("https") { 443 } else { 80 };
    let authority = format!("{}:{}", origin.host()?, origin.port_u16().unwrap_or(default_port));
    Uri::builder().scheme("http").authority(authority).path_and_query("/").build().ok()
}

impl Dialler {
    /// Makes no connection before the first call.
    fn connection(&self, number: u64) -> EndpointConnection {
        let diagnostics = Arc::<ConnectionDiagnostics>::default();
        let connector =
            EtcdConnector::new(self.tls.clone(), self.connect_timeout, Arc::clone(&diagnostics), self.listener.clone());
        EndpointConnection { number, channel: self.dial.connect_with_connector_lazy(connector), diagnostics }
    }

    /// Reads one page over a connection of its own: without TLS, the connection for gRPC can serve nothing else.
    async fn page(&self, path: &str) -> Option<(StatusCode, Vec<u8>)> {
        let connector = EtcdConnector::new(self.tls.clone(), self.connect_timeout, Arc::default(), None);
        let stream = connector.dial(self.address.clone(), Protocol::Http1).await.ok()?;
        let request = http_client::request(Method::GET, self.address.authority()?.as_str(), path).ok()?;
        let response = http_client::exchange(stream, request, PAGE_BYTES_MAX).await.ok()?;
        response.is_complete.then_some((response.status, response.body))
    }
}

impl ConnectionState {
    fn connect(&mut self, dialler: &Dialler) -> EndpointConnection {
        let number = self.next_number;
        self.next_number += 1;
        self.connection.get_or_insert_with(|| dialler.connection(number)).clone()
    }

    /// The current token, or the attempt to get it. Starts a new attempt if the last one failed or if the server has
    /// refused its token.
    fn authenticate(
        &mut self,
        connection: &EndpointConnection,
        auth: &AuthConfig,
        refused: Option<u64>,
    ) -> (u64, TokenAttempt) {
        let usable = |it: &Authentication| refused != Some(it.number) && !matches!(it.attempt.peek(), Some(Err(_)));
        if let Some(authentication) = self.authentication.as_ref().filter(|it| usable(it)) {
            return (authentication.number, authentication.attempt.clone());
        }
        let number = self.next_number;
        self.next_number += 1;
        let attempt = authenticate(connection.clone(), auth.clone()).boxed().shared();
        self.authentication = Some(Authentication { number, attempt: attempt.clone() });
        (number, attempt)
    }
}

async fn authenticate(connection: EndpointConnection, auth: AuthConfig) -> Result<Option<HeaderValue>, CallError> {
    let password = current_password(auth.password).await?;
    let session = Session { connection, token: None, authentication: None };
    let mut client = session.client().await?.auth_client();
    let answer = tokio::time::timeout(AUTHENTICATION_TIMEOUT, client.authenticate(auth.user, password)).await;
    match answer {
        Ok(Ok(response)) => {
            let mut token = HeaderValue::from_str(response.token())
                .map_err(|_invalid| call_error(CallErrorKind::Other, "etcd sent an invalid token"))?;
            token.set_sensitive(true);
            Ok(Some(token))
        }
        Ok(Err(error)) if is_auth_disabled(&error) => Ok(None),
        Ok(Err(error)) => Err(session.explain(from_client_error(&error))),
        Err(_elapsed) => Err(call_error(
            CallErrorKind::Timeout,
            format!("no answer to the authentication within {AUTHENTICATION_TIMEOUT:?}"),
        )),
    }
}

impl Session {
    /// A client over this session.
    pub(super) async fn client(&self) -> Result<Client, CallError> {
        // This does no IO, because the options contain no user.
        let service = BoxCloneSyncService::new(self.service().map_err(BoxError::from));
        let channel = etcd_client::Channel::Custom(service);
        Client::from_channel(channel, None).await.map_err(|error| from_client_error(&error))
    }

    /// The session as a service of HTTP requests.
    pub(super) fn service(&self) -> Service {
        let EndpointConnection { channel, diagnostics, .. } = self.connection.clone();
        Service { channel, diagnostics, token: self.token.clone() }
    }

    /// Notes that the server can hold locks. A new connection may reach another server, and starts without this note.
    pub(super) fn note_can_hold_locks(&self) {
        self.connection.diagnostics.note_can_hold_locks();
    }

    pub(super) fn can_hold_locks(&self) -> bool {
        self.connection.diagnostics.can_hold_locks()
    }

    /// Notes that data has arrived over this connection.
    pub(super) fn note_data(&self) {
        self.connection.diagnostics.note_data();
    }

    /// Adds to an error what is known about this connection.
    pub(super) fn explain(&self, error: CallError) -> CallError {
        self.connection.diagnostics.explain(error)
    }
}

/// A connection that adds the headers `token` and `hasleader` to each request.
#[derive(Clone)]
pub(super) struct Service {
    channel: Channel,
    diagnostics: Arc<ConnectionDiagnostics>,
    token: Option<HeaderValue>,
}

impl tower::Service<Request<Body>> for Service {
    type Response = Response<Body>;
    type Error = tonic::transport::Error;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let headers = request.headers_mut();
        // With this header, a member that has lost its leader reports an error at once and ends its streams, instead of
        // staying silent.
        headers.insert("hasleader", HeaderValue::from_static("true"));
        if let Some(token) = &self.token {
            headers.insert("token", token.clone());
        }
        let (response, diagnostics) = (self.channel.call(request), Arc::clone(&self.diagnostics));
        Box::pin(response.inspect_ok(move |_| diagnostics.note_data()))
    }
}
