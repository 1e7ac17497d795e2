//! The token for one endpoint. A login costs etcd 0.1 s of processor time, also if its client has gone. So it continues
//! while no call waits, and all connections of the process to that endpoint share it.
//!
//! Endpoints share no token. They may belong to different etcds, and a foreign token can make etcd hold a request back
//! instead of refusing it. That etcd would then count as down, and nobody would notice that there are two.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use hyper::header::HeaderValue;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::AuthConfig;
use super::channel::Channel;
use super::connection::{Connection, wait_for_some};
use super::credentials::current_password;
use super::error::{call_error, from_client_error, is_auth_disabled, no_response};
use crate::election::etcd::{CallError, CallErrorKind};

/// In this time, etcd checks three thousand passwords on one core.
pub(super) const LOGIN_LIMIT: Duration = Duration::from_secs(300);

/// `None` if authentication is switched off on the server.
type Token = Option<HeaderValue>;

pub(super) struct Login {
    auth: AuthConfig,
    latest: Mutex<Option<Arc<LoginAttempt>>>,
}

pub(super) struct LoginAttempt {
    result: watch::Sender<Option<Result<Issued, CallError>>>,
    _task: JoinSet<()>,
}

#[derive(Clone)]
struct Issued {
    token: Token,
    over: Weak<Connection>,
}

impl Login {
    pub(super) fn new(auth: AuthConfig) -> Self {
        Self { auth, latest: Mutex::default() }
    }

    /// The attempt that is running or has succeeded. If there is none, one begins on this connection.
    pub(super) fn attempt(
        &self,
        channel: &Arc<Channel>,
        connection: &Arc<Connection>,
        attempt_timeout: Duration,
    ) -> Arc<LoginAttempt> {
        let mut latest = self.latest();
        latest.take_if(|attempt| matches!(*attempt.result.borrow(), Some(Err(_))));
        Arc::clone(latest.get_or_insert_with(|| self.begin(channel, connection, attempt_timeout, None)))
    }

    /// Logs in, unless `doubted` turns out to be usable.
    fn begin(
        &self,
        channel: &Arc<Channel>,
        connection: &Arc<Connection>,
        attempt_timeout: Duration,
        doubted: Option<Issued>,
    ) -> Arc<LoginAttempt> {
        let (channel, connection, auth) = (Arc::clone(channel), Arc::clone(connection), self.auth.clone());
        let login = async move {
            if let Some(issued) = doubted {
                let check = async { Ok(needs_login(&connection, &issued.token).await) };
                if channel.supervise(&connection, attempt_timeout, Box::pin(check)).await != Ok(true) {
                    return Ok(issued);
                }
            }
            let login = Box::pin(authenticate(&channel, &connection, auth));
            let token = tokio::time::timeout(LOGIN_LIMIT, channel.supervise(&connection, attempt_timeout, login)).await;
            connection.set_logging_in(false);
            let token = token.unwrap_or_else(|_elapsed| Err(no_response(LOGIN_LIMIT)))?;
            Ok(Issued { token, over: Arc::downgrade(&connection) })
        };
        let (result, mut task) = (watch::Sender::default(), JoinSet::new());
        let publisher = result.clone();
        task.spawn(async move { drop(publisher.send_replace(Some(login.await))) });
        Arc::new(LoginAttempt { result, _task: task })
    }

    pub(super) fn is_pending(&self) -> bool {
        self.latest().as_ref().is_some_and(|attempt| attempt.result.borrow().is_none())
    }

    /// Forgets a token that etcd has refused, unless another call has replaced it.
    pub(super) fn on_refused(&self, refused: &Arc<LoginAttempt>) {
        self.latest().take_if(|latest| Arc::ptr_eq(latest, refused));
    }

    /// A request has timed out although etcd responds. If the token is from a connection that has ended, etcd may have
    /// been wiped or restored since, and holds back each request with that token. But requests also time out while
    /// etcd is busy with logins, and more logins would keep it busy. So the token is checked first.
    pub(super) fn on_timeout(&self, channel: &Arc<Channel>, connection: &Arc<Connection>, attempt_timeout: Duration) {
        let mut latest = self.latest();
        let issued = latest.as_ref().and_then(|attempt| attempt.result.borrow().clone()?.ok());
        if issued.as_ref().is_some_and(|issued| issued.over.upgrade().is_none_or(|old| old.is_closed())) {
            *latest = Some(self.begin(channel, connection, attempt_timeout, issued));
        }
    }

    pub(super) fn forget(&self) {
        *self.latest() = None;
    }

    fn latest(&self) -> MutexGuard<'_, Option<Arc<LoginAttempt>>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LoginAttempt {
    pub(super) async fn token(&self) -> Result<Token, CallError> {
        Ok(wait_for_some(&self.result).await?.token)
    }
}

/// Whether etcd refuses the token or holds it back. A busy etcd delays all requests alike, so the token counts as held
/// back only if two later reads without it overtake it. After the first one, a member that lagged has caught up.
async fn needs_login(connection: &Arc<Connection>, token: &Token) -> bool {
    let Some(token) = token else { return true };
    tokio::select! {
        biased;
        is_refused = connection.refuses(token) => is_refused,
        is_overtaken = async { connection.is_healthy().await && connection.is_healthy().await } => is_overtaken,
        () = tokio::time::sleep(LOGIN_LIMIT) => true,
    }
}

async fn authenticate(channel: &Channel, connection: &Arc<Connection>, auth: AuthConfig) -> Result<Token, CallError> {
    let password = current_password(auth.password).await?;
    let mut client = connection.client(None).await?.auth_client();
    connection.connected().await?;
    connection.set_logging_in(true);
    match client.authenticate(auth.user, password).await {
        Ok(response) => {
            let mut token = HeaderValue::from_str(response.token())
                .map_err(|_invalid| call_error(CallErrorKind::Other, "etcd sent an invalid token"))?;
            token.set_sensitive(true);
            Ok(Some(token))
        }
        Err(error) if is_auth_disabled(&error) => Ok(None),
        Err(error) => Err(channel.on_failure(connection, from_client_error(&error))),
    }
}
