//! Creates clients for the API server.

use std::sync::Arc;

use bellwether_process::files::FileFault;
use futures_util::FutureExt as _;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body, Bytes};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER};
use hyper::{Request, Response, StatusCode, Uri};
use hyper_util::client::legacy;
use hyper_util::rt::TokioExecutor;
use kube::client::ConfigExt as _;
use kube::config::InClusterError;
use kube::{Client, Config};
use serde_json::json;
use tokio::sync::watch;
use tower::{BoxError, ServiceBuilder, service_fn};

use super::connector;
use super::kubeconfig::KubeconfigFile;
use super::server_clock::ServerClock;
use super::token::Token;
use super::transport::{AttemptTimeout, Pool, Probes, Transport};

/// The name of this program in the API server's audit log.
/// An audit policy with `level: None` for the sidecar's account and `leases` hides the renewals, but also the changes of leader.
const USER_AGENT: &str = concat!("bellwether/", env!("CARGO_PKG_VERSION"));

/// How to reach the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiServerAccess {
    /// With the address and the token that Kubernetes gives to every container.
    InCluster,
    /// `--kubeconfig`
    Kubeconfig(KubeconfigFile),
}

/// An object that the user of the clients may read, to test a new connection. The read needs the cluster's etcd, so it
/// does not overtake a request that only waits for a slow etcd.
#[derive(Clone, Debug)]
pub enum OwnObject {
    /// The Lease that is the lock.
    Lease {
        /// The namespace of the election.
        namespace: String,
        /// The name of the Lease.
        name: String,
    },
    /// This sidecar's pod.
    Pod {
        /// `None`: the default namespace.
        namespace: Option<String>,
        /// The name of the pod.
        name: String,
    },
}

impl OwnObject {
    fn probes(&self, config: &Config) -> Probes {
        let (group, namespace, kind, name) = match self {
            Self::Lease { namespace, name } => ("apis/coordination.k8s.io", namespace, "leases", name),
            Self::Pod { namespace, name } => {
                ("api", namespace.as_ref().unwrap_or(&config.default_namespace), "pods", name)
            }
        };
        let server = config.cluster_url.to_string();
        let all = format!("{}/{group}/v1/namespaces/{namespace}/{kind}", server.trim_end_matches('/'));
        // A namespace that fits into no URL fails the first request, which reports it.
        let parse = |url: String| url.parse().unwrap_or_else(|_why| config.cluster_url.clone());
        Probes {
            get: parse(format!("{all}/{name}")),
            list: parse(format!("{all}?fieldSelector=metadata.name%3D{name}")),
        }
    }
}

/// Clients for the API server.
#[derive(Clone)]
pub struct Clients {
    /// For calls that are answered at once. Its connection stays open between calls, because a list uses it at least
    /// once a minute. So a patch does not wait for a new connection. That matters when a leader stands down, because it
    /// waits for the answer.
    pub calls: Client,
    /// For watches. With the client above, each watch would occupy the connection of the call before it.
    pub watches: Client,
    /// The address of the API server.
    pub url: Uri,
    /// The default namespace.
    pub namespace: String,
    /// The API server's clock, as the answers to `calls` show it.
    pub clock: ServerClock,
    /// The connections of `calls`.
    pub(super) transport: Arc<Transport>,
}

/// Creates clients from the current files, and the token that they send. Reading files can block: do not call this on
/// the thread that answers requests.
pub(super) fn make_clients(
    api_server: &ApiServerAccess,
    own: &OwnObject,
    attempt_timeout: &AttemptTimeout,
) -> Result<(Clients, Token), String> {
    let (mut config, token) = match api_server {
        ApiServerAccess::InCluster => in_cluster().map_err(|fault| fault.to_string())?,
        ApiServerAccess::Kubeconfig(file) => file.log_in()?,
    };
    config.headers.push((HeaderName::from_static("user-agent"), HeaderValue::from_static(USER_AGENT)));
    let make = |clock| {
        let transport = make_transport(&config, own, attempt_timeout)?;
        Ok((make_client(&config, Arc::clone(&transport), token.header(), clock)?, transport))
    };
    let clock = ServerClock::default();
    let (calls, transport) = make(clock.clone()).map_err(|error| of_client(&error).to_string())?;
    let (watches, _) = make(ServerClock::default()).map_err(|error| of_client(&error).to_string())?;
    Ok((
        Clients { calls, watches, url: config.cluster_url, namespace: config.default_namespace, clock, transport },
        token,
    ))
}

fn in_cluster() -> Result<(Config, Token), FileFault> {
    let mut config = Config::incluster().map_err(|error| of_service_account(&error))?;
    Token::take_from(&mut config.auth_info, None).map(|token| (config, token))
}

fn make_transport(config: &Config, own: &OwnObject, attempt_timeout: &AttemptTimeout) -> kube::Result<Arc<Transport>> {
    let (https, timeout) = (config.rustls_https_connector_with_connector(connector::tcp())?, attempt_timeout.clone());
    let connector = service_fn(move |uri| connector::connect(https.clone(), uri, timeout.get()).boxed());
    let new_pool = move || -> Pool {
        let client = legacy::Client::builder(TokioExecutor::new()).build(connector.clone());
        Arc::new(move |request| client.request(request))
    };
    Ok(Transport::new(new_pool, own.probes(config), attempt_timeout.clone()))
}

/// Unlike the library's own client, this one never repeats a request: the callers do, because they know what is still
/// needed.
fn make_client(
    config: &Config,
    transport: Arc<Transport>,
    token: watch::Receiver<Option<HeaderValue>>,
    clock: ServerClock,
) -> kube::Result<Client> {
    let authorize = move |mut request: Request<kube::client::Body>| {
        request.headers_mut().extend(token.borrow().clone().map(|value| (AUTHORIZATION, value)));
        request
    };
    let service = ServiceBuilder::new()
        .map_response(delay_in_body)
        .map_response(move |response| clock.note(response))
        .map_request(authorize)
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .service_fn(move |request| Arc::clone(&transport).send(request).boxed());
    Ok(Client::new(service, config.default_namespace.clone()))
}

/// Copies the delay of a 429 answer from the header `Retry-After` into the body. The API server's priority and fairness
/// sends it only in the header, and the library drops the headers of a failed call. Other 429 answers already have the
/// delay in the body.
fn delay_in_body<B>(response: Response<B>) -> Response<UnsyncBoxBody<Bytes, BoxError>>
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u32>().ok());
    let is_status =
        response.headers().get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/json"));
    match seconds {
        Some(seconds) if response.status() == StatusCode::TOO_MANY_REQUESTS && !is_status => {
            let status = json!({
                "kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "TooManyRequests", "code": 429,
                "message": "too many requests", "details": {"retryAfterSeconds": seconds},
            });
            response.map(|_text| Full::from(status.to_string()).map_err(Into::into).boxed_unsync())
        }
        Some(_) | None => response.map(|body| body.map_err(Into::into).boxed_unsync()),
    }
}

fn of_service_account(error: &InClusterError) -> FileFault {
    FileFault::whole(match error {
        InClusterError::ReadDefaultNamespace(_) => "has a namespace file that cannot be read",
        InClusterError::ReadEnvironmentVariable(_)
        | InClusterError::ParseClusterPort(_)
        | InClusterError::ParseClusterUrl(_) => {
            "needs the address of the API server in KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT"
        }
        InClusterError::ReadCertificateBundle(_) | InClusterError::ParseCertificates(_) => {
            "has a ca.crt that cannot be read, or is not PEM"
        }
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enum, which grows")]
fn of_client(error: &kube::Error) -> FileFault {
    FileFault::whole(match error {
        kube::Error::RustlsTls(_) => {
            "has settings for TLS that cannot be used; check the certificate authority, tls-server-name, and that a \
             client certificate is the first of its chain"
        }
        _ => "has settings with which no client for the API server can be created",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn passed_on(content_type: &str, body: &'static str) -> String {
        let response = Response::builder().status(429).header(RETRY_AFTER, "7").header(CONTENT_TYPE, content_type);
        let response = delay_in_body(response.body(Full::new(Bytes::from_static(body.as_bytes()))).unwrap());
        String::from_utf8(response.into_body().collect().await.unwrap().to_bytes().to_vec()).unwrap()
    }

    #[tokio::test]
    async fn the_delay_of_a_header_is_in_the_body() {
        let body = passed_on("text/plain; charset=utf-8", "Too many requests, please try again later.\n").await;
        let status: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!(status["details"]["retryAfterSeconds"], 7);
        assert_eq!(status["code"], 429);
    }

    #[tokio::test]
    async fn a_status_stays_as_it_is() {
        assert_eq!(passed_on("application/json", "{}").await, "{}");
    }
}
