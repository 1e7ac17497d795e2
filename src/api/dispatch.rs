//! Passes each request to its handler, and does what all requests have in common before and after the handler.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::http::{HeaderValue, Method, Request, Response, header};
use axum::response::IntoResponse as _;
use hyper::body::Incoming;
use tower::Service as _;

use super::connection::{Connection, PendingResponse};
use super::limits::LIST_TIME_MAX;
use super::refusal::Refusal;
use super::routes::leader::LeaderRequest;
use super::sender::refuse_other_sites;
use super::shared::Shared;
use super::watched::CountedBody;
use crate::telemetry::metrics::RequestPath;

/// Dispatches the requests of one listener.
#[derive(Clone)]
pub(super) struct Dispatcher {
    pub(super) router: Router,
    pub(super) shared: Arc<Shared>,
    /// Whether its responses may say that this candidate leads. If not, a release of the lock does not wait for them.
    pub(super) is_local_api: bool,
}

/// Where the response to a request comes from.
enum Handler<Routed> {
    Refusal(Response<Body>),
    /// `GET /leader` bypasses the router, because routing costs as much as responding.
    Leader(LeaderRequest),
    List(Routed),
    Route(Routed),
}

impl Dispatcher {
    /// Parses `GET /leader` before it returns the future, so that hyper can use its read buffer again at once.
    pub(super) fn respond(
        &self,
        connection: &Arc<Connection>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<CountedBody>, Infallible>> + use<> {
        let (path, version) = (RequestPath::of(request.uri().path()), request.version());
        // A response about a job or a lock does not say who leads, so no release waits for it.
        let needs_guard = self.is_local_api && !path.waits_for_the_store();
        let pending = Arc::new(connection.begin(needs_guard));
        let handler = self.choose_handler(path, &pending, request);
        let shared = Arc::clone(&self.shared);
        async move {
            pending.wait_for_earlier_responses().await;
            let mut response = match handler {
                Handler::Refusal(response) => response,
                Handler::Leader(request) => request.respond(&shared, &pending).await,
                Handler::List(routed) => Box::pin(list(&shared, &pending, routed)).await,
                Handler::Route(routed) => routed.await.into_response(),
            };
            shared.metrics.count_request(path, response.status());
            response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
            if pending.must_close() {
                response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
                // Otherwise hyper would add `keep-alive` for a client of HTTP/1.0 that has asked for it.
                *response.version_mut() = version;
            }
            Ok(response.map(|body| CountedBody::new(body, pending)))
        }
    }

    fn choose_handler(
        &self,
        path: RequestPath,
        pending: &Arc<PendingResponse>,
        mut request: Request<Incoming>,
    ) -> Handler<impl Future<Output = Result<Response<Body>, Infallible>> + use<>> {
        if !request.body().is_end_stream() {
            return Handler::Refusal(Refusal::body_not_wanted());
        }
        if path.waits_for_the_store()
            && let Err(refusal) = refuse_other_sites(request.headers())
        {
            return Handler::Refusal(refusal.into_response());
        }
        if self.is_local_api && request.method() == Method::GET && path == RequestPath::Leader {
            return LeaderRequest::read(&self.shared, pending.peer(), &request)
                .map_or_else(|refusal| Handler::Refusal(refusal.into_response()), Handler::Leader);
        }
        let is_list = matches!(*request.method(), Method::GET | Method::HEAD)
            && path.waits_for_the_store()
            && path != RequestPath::StoredStatus;
        // The URI is a slice of hyper's read buffer. A handler that waits with a copy does not keep that buffer alive.
        if let Ok(copy) = request.uri().to_string().parse() {
            *request.uri_mut() = copy;
        }
        request.extensions_mut().insert(Arc::clone(pending));
        request.extensions_mut().insert(pending.peer());
        let routed = self.router.clone().call(request);
        if is_list { Handler::List(routed) } else { Handler::Route(routed) }
    }
}

/// Runs the handler of a list of jobs, locks or shards as soon as few enough other lists are in memory.
async fn list(
    shared: &Shared,
    pending: &PendingResponse,
    routed: impl Future<Output = Result<Response<Body>, Infallible>>,
) -> Response<Body> {
    let list = async {
        let permit = Arc::clone(&shared.lists).acquire_owned().await.expect("it is never closed");
        let Ok(response) = routed.await;
        pending.hold_until_sent(permit);
        response
    };
    tokio::time::timeout(LIST_TIME_MAX, list).await.unwrap_or_else(|_elapsed| {
        Refusal::unavailable("other lists are still waiting for the store; try again".into()).into_response()
    })
}
