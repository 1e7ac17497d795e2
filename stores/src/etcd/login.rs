//! The token for one endpoint. A login costs etcd 0.1 s of processor time, also if its client has gone. So it continues
//! while no call waits, and all connections of the process to that endpoint share it.
//!
//! Endpoints share no token. They may belong to different etcds, and a foreign token can make etcd hold a request back
//! instead of refusing it. That etcd would then count as down, and nobody would notice that there are two.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use etcd_client::GetOptions;
use hyper::header::HeaderValue;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::AuthConfig;
use super::channel::Channel;
use super::connection::{Access, Connection, wait_for_some};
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
    result: watch::Sender<Option<Result<Token, CallError>>>,
    made_on: Weak<Connection>,
    /// An earlier token. It is checked first, and the password is sent only if that token is not usable.
    doubted: Token,
    _task: JoinSet<()>,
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
        let failed = latest.take_if(|attempt| matches!(*attempt.result.borrow(), Some(Err(_))));
        let doubted = failed.and_then(|failed| failed.doubted.clone());
        Arc::clone(latest.get_or_insert_with(|| self.begin(channel, connection, attempt_timeout, doubted)))
    }

    fn begin(
        &self,
        channel: &Arc<Channel>,
        connection: &Arc<Connection>,
        attempt_timeout: Duration,
        doubted: Token,
    ) -> Arc<LoginAttempt> {
        let (result, mut task) = (watch::Sender::default(), JoinSet::new());
        let made_on = Arc::downgrade(connection);
        let (channel, connection) = (Arc::clone(channel), Arc::clone(connection));
        let (auth, old_token, publisher) = (self.auth.clone(), doubted.clone(), result.clone());
        task.spawn(async move {
            let login = Box::pin(async {
                if old_token.is_some() && is_usable(&connection, old_token.clone()).await? {
                    return Ok(old_token);
                }
                authenticate(&channel, &connection, auth).await
            });
            let token = tokio::time::timeout(LOGIN_LIMIT, channel.supervise(&connection, attempt_timeout, login)).await;
            connection.set_logging_in(false);
            publisher.send_replace(Some(token.unwrap_or_else(|_elapsed| Err(no_response(LOGIN_LIMIT)))));
        });
        Arc::new(LoginAttempt { result, made_on, doubted, _task: task })
    }

    pub(super) fn is_pending(&self) -> bool {
        self.latest().as_ref().is_some_and(|attempt| attempt.result.borrow().is_none())
    }

    pub(super) fn has_doubted(&self) -> bool {
        self.latest().as_ref().is_some_and(|attempt| attempt.doubted.is_some())
    }

    /// Forgets a token that etcd has refused, unless another call has replaced it.
    pub(super) fn on_refused(&self, refused: &Arc<LoginAttempt>) {
        self.latest().take_if(|latest| Arc::ptr_eq(latest, refused));
    }

    /// A request has timed out although etcd responds. If the token is from a connection that has ended, etcd may have
    /// been wiped or restored since, and holds back each request with that token. But requests also time out while
    /// etcd is busy with logins, and more logins would keep it busy. So the token is only doubted.
    pub(super) fn on_timeout(&self, channel: &Arc<Channel>, connection: &Arc<Connection>, attempt_timeout: Duration) {
        let mut latest = self.latest();
        if let Some(old) = latest.take_if(|latest| latest.made_on.upgrade().is_none_or(|it| it.is_closed())) {
            let doubted = old.result.borrow().clone().and_then(Result::ok).unwrap_or_else(|| old.doubted.clone());
            *latest = Some(self.begin(channel, connection, attempt_timeout, doubted));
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
        wait_for_some(&self.result).await
    }
}

/// The token counts as held back if two reads without it, one after the other, overtake a read with it. A member that
/// lags has caught up after the first one. The read with the token is serializable, so it waits for no other member.
async fn is_usable(connection: &Arc<Connection>, token: Token) -> Result<bool, CallError> {
    let is_accepted = async {
        let read = |token| connection.read_with(token, GetOptions::new().with_serializable());
        let (with_token, without) = tokio::try_join!(read(token), read(None))?;
        // While authentication is switched off, etcd may accept a token that it will hold back later.
        Ok(with_token != Access::Unauthenticated && without != Access::Granted)
    };
    let overtaken = async {
        connection.read_with(None, GetOptions::new()).await?;
        connection.read_with(None, GetOptions::new()).await
    };
    tokio::select! {
        biased;
        is_accepted = is_accepted => is_accepted,
        overtaken = overtaken => overtaken.map(|_| false),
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
