//! One request to a sidecar, with a limit on its time and on the size of the answer.

use std::io;
use std::time::Duration;

use bellwether_net::http_client;
use bellwether_process::input::{HumanDuration, printable};
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

use crate::health::HostPort;
use crate::settings::ApiAddress;

/// The maximum size of an answer. `/status`, whose lists are bounded, needs a hundredth of this.
const BODY_BYTES_MAX: usize = 1024 * 1024;

/// A sidecar's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpAnswer {
    /// The status code.
    pub status: StatusCode,
    /// The body, as text.
    pub body: String,
}

impl HttpAnswer {
    /// The text of a field, for printing, if the body is JSON and has it.
    pub fn field(&self, name: &str) -> Option<String> {
        let body: serde_json::Value = serde_json::from_str(&self.body).ok()?;
        body[name].as_str().map(printable)
    }
}

/// Why there is no answer.
#[derive(Debug, Error)]
pub enum AskError {
    /// No connection.
    #[error("cannot connect to {address}: {error}; is a sidecar running there?")]
    Connect {
        /// The sidecar's address.
        address: ApiAddress,
        /// The error.
        error: io::Error,
    },
    /// There was no answer in time.
    #[error("{address} did not answer within {}; --timeout sets how long to wait", HumanDuration(*.timeout))]
    Timeout {
        /// The sidecar's address.
        address: ApiAddress,
        /// The time limit.
        timeout: Duration,
    },
    /// The answer is not HTTP, or is incomplete.
    #[error("{address} did not answer in HTTP/1.1: {error}")]
    Broken {
        /// The sidecar's address.
        address: ApiAddress,
        /// The error.
        error: hyper::Error,
    },
    /// The body is too large.
    #[error("{0} answered with more than {BODY_BYTES_MAX} bytes; is that a sidecar?")]
    TooLarge(ApiAddress),
    /// The path cannot be sent.
    #[error("{path:?} cannot be requested: {error}")]
    Path {
        /// Path and query.
        path: String,
        /// The error.
        error: hyper::http::Error,
    },
}

/// Sends one request and waits for the whole answer, for `timeout` at most.
///
/// # Errors
/// When there is no complete answer.
pub async fn ask(address: &ApiAddress, method: Method, path: &str, timeout: Duration) -> Result<HttpAnswer, AskError> {
    let request = http_client::request(method, &address.host_header(), path)
        .map_err(|error| AskError::Path { path: path.to_owned(), error })?;
    tokio::time::timeout(timeout, connect_and_send(address, request))
        .await
        .map_err(|_elapsed| AskError::Timeout { address: address.clone(), timeout })?
}

async fn connect_and_send(address: &ApiAddress, request: Request<Empty<Bytes>>) -> Result<HttpAnswer, AskError> {
    let refused = |error| AskError::Connect { address: address.clone(), error };
    match address {
        ApiAddress::Tcp(HostPort { host, port }) => {
            send(address, TcpStream::connect((host.as_str(), *port)).await.map_err(refused)?, request).await
        }
        ApiAddress::Unix(path) => send(address, UnixStream::connect(path).await.map_err(refused)?, request).await,
    }
}

async fn send(
    address: &ApiAddress,
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Empty<Bytes>>,
) -> Result<HttpAnswer, AskError> {
    let response = http_client::exchange(stream, request, BODY_BYTES_MAX)
        .await
        .map_err(|error| AskError::Broken { address: address.clone(), error })?;
    if !response.is_complete {
        return Err(AskError::TooLarge(address.clone()));
    }
    Ok(HttpAnswer { status: response.status, body: String::from_utf8_lossy(&response.body).into_owned() })
}
