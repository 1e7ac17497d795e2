//! A connection with a token, for one call, one stream or one watch.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use etcd_client::Client;
use futures_util::{FutureExt as _, TryFutureExt as _};
use hyper::header::HeaderValue;
use hyper::{Request, Response, StatusCode};
use tonic::body::Body;
use tower::service_fn;

use super::channel::Channel;
use super::connection::{Access, Connection, PING_ATTEMPT_TIMEOUT, Service, client_of};
use super::error::{TransportFailure, call_error};
use super::login::TokenTask;
use super::members::MemberReports;
use super::second_tries::SecondTries;

#[derive(Clone)]
pub(super) struct Session {
    pub(super) channel: Arc<Channel>,
    pub(super) connection: Arc<Connection>,
    pub(super) members: Arc<MemberReports>,
    pub(super) token: Option<HeaderValue>,
    /// Where the token is from.
    pub(super) login: Option<Arc<TokenTask>>,
    pub(super) attempt_timeout: Duration,
    /// `None` if the caller decides when to give up.
    pub(super) second_tries: Option<Arc<SecondTries>>,
}

impl Session {
    pub(super) async fn client(&self) -> Result<Client, CallError> {
        client_of(self.service()).await
    }

    pub(super) fn service(&self) -> Service {
        let session = Arc::new(self.clone());
        Service::new(service_fn(move |request| Arc::clone(&session).send(request).boxed().map_err(TransportFailure)))
    }

    async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, CallError> {
        let (uri, response) = (request.uri().clone(), self.connection.send(request, self.token.clone()));
        match &self.second_tries {
            Some(tries) => tries.wait_for_response(self.attempt_timeout, uri.path(), response).await,
            None => response.await,
        }
    }

    /// Makes the next session get another token. Returns `false` if there is no user to log in as.
    pub(super) fn on_token_refused(&self, error: &CallError) -> bool {
        self.login.as_ref().inspect(|login| login.on_refused(Access::after_refusal(error))).is_some()
    }

    /// See [`Channel::on_failure`]. A refused token says nothing about the connection.
    pub(super) fn on_failure(&self, mut error: CallError) -> CallError {
        // etcd gives the same error for a user that does not exist.
        let has_only_certificate = self.login.is_none() && self.channel.dialler.has_client_certificate();
        if error.kind == CallErrorKind::PermissionDenied && has_only_certificate {
            error.message.push_str(" (the user is the common name of --etcd-cert-file, and must exist in etcd)");
        }
        if error.kind == CallErrorKind::Unauthenticated && self.on_token_refused(&error) {
            return error;
        }
        self.channel.on_failure(&self.connection, error)
    }

    /// See [`Channel::supervise`].
    pub(super) fn supervise<T>(
        &self,
        response: impl Future<Output = Result<T, CallError>>,
    ) -> impl Future<Output = Result<T, CallError>> {
        // Boxed, because each future around this one would have another copy of it.
        self.channel.supervise(&self.connection, self.attempt_timeout, Box::pin(response))
    }

    /// Waits until streams must end. After its GOAWAY, etcd 3.6 serves nobody, and waits up to 7 s for open streams.
    pub(super) async fn end_of_streams(&self) -> CallError {
        tokio::select! {
            () = self.connection.closed() => call_error(CallErrorKind::Unavailable, "connection closed"),
            error = self.connection.abandoned() => error,
        }
    }

    /// Waits until watches must end. Only a ping shows that a watch may be missing events, and a new watch costs little.
    pub(super) async fn end_of_watches(&self) -> CallError {
        tokio::select! {
            error = self.end_of_streams() => error,
            () = self.connection.ping_overdue() => {
                self.channel.replace_if_silent(&self.connection, PING_ATTEMPT_TIMEOUT);
                call_error(CallErrorKind::Timeout, "no answer to a ping in time")
            }
        }
    }

    /// Reads one of the pages that etcd serves over HTTP. `None` if that fails.
    pub(super) async fn page(&self, path: &str) -> Option<(StatusCode, Vec<u8>)> {
        Box::pin(self.channel.dialler.page(self.connection.peer()?, path)).await
    }
}
