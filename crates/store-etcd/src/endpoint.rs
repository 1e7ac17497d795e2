//! The calls to one endpoint. They share its connection and its login, which both outlive a call that gives up.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_net::adaptive_timeout::AdaptiveTimeout;
use bellwether_types::response_time::{ResponseTime, response_limit};
use tokio::time::timeout;

use super::channel::Channel;
use super::error::{call_error, login_pending, no_response};
use super::login::EndpointLogin;
use super::members::MemberReports;
use super::second_tries::{SecondTries, is_out_of_order};
use super::session::Session;

/// The longest call opens the session of named locks: it connects, logs in and needs four round trips. The limit for a
/// whole call matters only if a response stops halfway.
const STEPS_MAX: u32 = 6;

/// One endpoint with one generation of certificates.
pub(super) struct Endpoint {
    url: String,
    channel: Arc<Channel>,
    login: Option<EndpointLogin>,
    members: Arc<MemberReports>,
    second_tries: Arc<SecondTries>,
    was_asked_for_version: AtomicBool,
    /// It has not responded in the last comparison of the endpoints.
    pub(super) seemed_down: AtomicBool,
}

impl Endpoint {
    pub(super) fn new(
        url: &str,
        channel: &Arc<Channel>,
        all: &[Arc<Channel>],
        login: Option<EndpointLogin>,
        members: &Arc<MemberReports>,
    ) -> Self {
        Self {
            url: url.to_owned(),
            channel: Arc::clone(channel),
            login,
            members: Arc::clone(members),
            second_tries: Arc::new(SecondTries::new(channel, all)),
            was_asked_for_version: AtomicBool::new(false),
            seemed_down: AtomicBool::new(false),
        }
    }

    /// The URL as it is configured.
    pub(super) fn url(&self) -> &str {
        &self.url
    }

    pub(super) fn is_source_of(&self, session: &Session) -> bool {
        Arc::ptr_eq(&self.channel, &session.channel)
    }

    /// Makes one call, and gives up as [`SecondTries`] decides.
    pub(super) async fn call<T, Answer>(
        &self,
        attempt_timeout: Duration,
        call: impl Fn(Session) -> Answer,
    ) -> Result<T, CallError>
    where
        Answer: Future<Output = Result<T, CallError>>,
    {
        let limit = response_limit(attempt_timeout).saturating_mul(STEPS_MAX);
        self.run(attempt_timeout, limit, Some(&self.second_tries), call).await
    }

    /// Makes one call for a caller that tries other endpoints itself. `limit` includes connecting and logging in.
    pub(super) async fn call_within<T, Answer>(
        &self,
        attempt_timeout: Duration,
        limit: Duration,
        call: impl Fn(Session) -> Answer,
    ) -> Result<T, CallError>
    where
        Answer: Future<Output = Result<T, CallError>>,
    {
        self.run(attempt_timeout, limit, None, call).await
    }

    /// If etcd refuses the token, it has not applied the call, which is then made once more. That is common, because
    /// tokens expire.
    async fn run<T, Answer>(
        &self,
        attempt_timeout: Duration,
        limit: Duration,
        second_tries: Option<&Arc<SecondTries>>,
        call: impl Fn(Session) -> Answer,
    ) -> Result<T, CallError>
    where
        Answer: Future<Output = Result<T, CallError>>,
    {
        let attempts = async {
            let mut may_repeat = true;
            loop {
                let session = Session { second_tries: second_tries.cloned(), ..self.begin_session(attempt_timeout) };
                let session = Box::pin(self.complete(session)).await?;
                match session.supervise(call(session.clone())).await {
                    Err(error)
                        if may_repeat
                            && error.kind == CallErrorKind::Unauthenticated
                            && session.on_token_refused(&error) => {}
                    Err(error) => return Err(session.on_failure(error)),
                    Ok(answer) => {
                        self.channel.on_success();
                        return Ok(answer);
                    }
                }
                may_repeat = false;
            }
        };
        let result = timeout(limit, attempts).await;
        result.unwrap_or_else(|_elapsed| Err(self.explain_timeout(no_response(limit), attempt_timeout)))
    }

    /// A session for a stream or a watch.
    pub(super) async fn session(&self, attempt_timeout: Duration) -> Result<Session, CallError> {
        Box::pin(self.complete(self.begin_session(attempt_timeout))).await
    }

    /// Connects and logs in in the background, for a call that will follow.
    pub(super) fn prepare(&self, attempt_timeout: Duration) {
        self.begin_session(attempt_timeout);
    }

    fn begin_session(&self, attempt_timeout: Duration) -> Session {
        let (channel, connection) = (Arc::clone(&self.channel), self.channel.connection());
        let login = self.login.as_ref().map(|login| login.task_for(&channel, &connection, attempt_timeout));
        let members = Arc::clone(&self.members);
        Session { channel, connection, members, token: None, login, attempt_timeout, second_tries: None }
    }

    /// Waits for the connection and the token.
    async fn complete(&self, session: Session) -> Result<Session, CallError> {
        self.wait_for_step(&session, session.connection.connected()).await?;
        let Some(login) = &session.login else { return Ok(session) };
        let token = self.wait_for_step(&session, login.token()).await?;
        Ok(Session { token, ..session })
    }

    async fn wait_for_step<T>(
        &self,
        session: &Session,
        step: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let (step, attempt_timeout) = (session.supervise(step), session.attempt_timeout);
        let Some(tries) = &session.second_tries else { return step.await };
        let second_try = || tries.is_other_better(&session.connection, attempt_timeout);
        let waited = AdaptiveTimeout::default().wait(attempt_timeout, step, second_try).await;
        waited.map_err(|none| {
            self.explain_timeout(call_error(CallErrorKind::Timeout, none.to_string()), attempt_timeout)
        })?
    }

    /// Names the step that takes so long.
    fn explain_timeout(&self, error: CallError, attempt_timeout: Duration) -> CallError {
        let Some(connection) = self.channel.in_use() else { return error };
        if self.login.as_ref().is_some_and(EndpointLogin::is_pending) && !is_out_of_order(&connection, attempt_timeout)
        {
            return login_pending();
        }
        connection.unfinished_step().unwrap_or(error)
    }

    /// Whether the member serves a read without a token. One that has long been silent is not waited for.
    pub(super) async fn is_healthy(&self, attempt_timeout: Duration) -> bool {
        let connection = self.channel.in_use().filter(|connection| !is_out_of_order(connection, attempt_timeout));
        let Some(connection) = connection else { return false };
        timeout(response_limit(attempt_timeout), connection.is_healthy()).await == Ok(true)
    }

    pub(super) fn response_time(&self) -> ResponseTime {
        self.channel.in_use().map_or_default(|connection| connection.response_time())
    }

    /// It is true only for the first caller.
    pub(super) fn take_turn_to_ask_version(&self) -> bool {
        !self.was_asked_for_version.swap(true, Ordering::Relaxed)
    }

    pub(super) fn return_turn_to_ask_version(&self) {
        self.was_asked_for_version.store(false, Ordering::Relaxed);
    }

    /// Makes the next call open a new connection. Streams on the old one stay until the core closes them.
    pub(super) fn drop_connection(&self) {
        self.channel.redial();
    }
}
