//! The token for one endpoint. A login costs etcd 0.1 s of processor time, also if its client has gone. So it continues
//! while no call waits, and all connections of the process to that endpoint share it.
//!
//! Endpoints share no token. They may belong to different etcds, and a foreign token can make etcd hold a request back
//! instead of refusing it. That etcd would then count as down, and nobody would notice that there are two.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bellwether_core::response_time::ResponseTime;
use hyper::header::HeaderValue;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::AuthConfig;
use super::channel::Channel;
use super::connection::{Connection, wait_for_some};
use super::credentials::current_password;
use super::error::{call_error, from_client_error, is_auth_disabled, no_response};
use crate::clock;
use crate::election::etcd::{CallError, CallErrorKind};
use crate::time::Instant;

/// In this time, etcd checks three thousand passwords on one core.
pub(super) const LOGIN_LIMIT: Duration = Duration::from_secs(300);

/// An etcd that responds within this time has no long queue of logins, because a single one takes as long.
const PROMPT_RESPONSE: Duration = Duration::from_millis(100);

/// While etcd is slow, a token is kept for this many times as long as its login took. Logins then take only a small part
/// of the time, and a wiped etcd behind a slow network is still found.
const KEEP_FACTOR: u32 = 10;

/// `None` if authentication is switched off on the server.
type Token = Option<HeaderValue>;

pub(super) struct Login {
    auth: AuthConfig,
    /// The longest time for which a token counts as recent.
    keep_max: Duration,
    latest: Mutex<Option<Arc<LoginAttempt>>>,
}

pub(super) struct LoginAttempt {
    result: watch::Sender<Option<Outcome>>,
    made_on: Weak<Connection>,
    _task: JoinSet<()>,
}

#[derive(Clone)]
struct Outcome {
    token: Result<Token, CallError>,
    keep_until: Instant,
}

impl Login {
    /// With several endpoints, no token counts as recent, because a second etcd must be found without delay.
    pub(super) fn new(auth: AuthConfig, endpoints: usize) -> Self {
        let keep_max = if endpoints == 1 { LOGIN_LIMIT } else { Duration::ZERO };
        Self { auth, keep_max, latest: Mutex::default() }
    }

    /// The attempt that is running or has succeeded. If there is none, one begins on this connection.
    pub(super) fn attempt(
        &self,
        channel: &Arc<Channel>,
        connection: &Arc<Connection>,
        attempt_timeout: Duration,
    ) -> Arc<LoginAttempt> {
        let mut latest = self.latest();
        latest.take_if(|attempt| matches!(*attempt.result.borrow(), Some(Outcome { token: Err(_), .. })));
        Arc::clone(latest.get_or_insert_with(|| {
            let (result, mut task) = (watch::Sender::default(), JoinSet::new());
            let made_on = Arc::downgrade(connection);
            let (channel, connection) = (Arc::clone(channel), Arc::clone(connection));
            let (auth, keep_max, publisher) = (self.auth.clone(), self.keep_max, result.clone());
            task.spawn(async move {
                let login = channel.supervise(
                    &connection,
                    attempt_timeout,
                    Box::pin(authenticate(&channel, &connection, auth)),
                );
                let began = clock::now().boot;
                let token = tokio::time::timeout(LOGIN_LIMIT, login).await;
                let token = token.unwrap_or_else(|_elapsed| Err(no_response(LOGIN_LIMIT)));
                connection.set_logging_in(false);
                let now = clock::now().boot;
                let keep_until = now.after(now.since(began).saturating_mul(KEEP_FACTOR).min(keep_max));
                publisher.send_replace(Some(Outcome { token, keep_until }));
            });
            Arc::new(LoginAttempt { result, made_on, _task: task })
        }))
    }

    pub(super) fn is_pending(&self) -> bool {
        self.latest().as_ref().is_some_and(|attempt| attempt.result.borrow().is_none())
    }

    /// Forgets a token that etcd has refused, unless another call has replaced it.
    pub(super) fn on_refused(&self, refused: &Arc<LoginAttempt>) {
        self.latest().take_if(|latest| Arc::ptr_eq(latest, refused));
    }

    /// A request has timed out although etcd responds. If the token is from a connection that has ended, etcd may have
    /// been wiped or restored since, and holds back each request with that token.
    ///
    /// An etcd that is busy with logins lets requests time out too, and more logins would keep it busy. So a recent token
    /// is given up only if etcd responds promptly to other requests, such as the health check, which has no token.
    pub(super) fn on_held_back(&self, response_time: ResponseTime) {
        let is_prompt = response_time.is_known_below(PROMPT_RESPONSE);
        self.latest().take_if(|latest| latest.has_lost_connection() && (is_prompt || !latest.is_recent()));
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
        wait_for_some(&self.result).await.token
    }

    fn has_lost_connection(&self) -> bool {
        self.made_on.upgrade().is_none_or(|connection| connection.is_closed())
    }

    fn is_recent(&self) -> bool {
        self.result.borrow().as_ref().is_some_and(|outcome| clock::now().boot < outcome.keep_until)
    }
}

async fn authenticate(channel: &Channel, connection: &Arc<Connection>, auth: AuthConfig) -> Result<Token, CallError> {
    let password = current_password(auth.password).await?;
    let mut client = connection.anonymous_client().await?.auth_client();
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
