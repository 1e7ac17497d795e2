//! One HTTP request over an open connection.

use std::pin::pin;

use http_body_util::{BodyExt as _, Empty};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{ACCEPT, CONNECTION, HOST, USER_AGENT};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// The limit for status line and headers: hyper's smallest buffer. The servers that are called here send less.
const HEAD_BYTES_MAX: usize = 8 * 1024;

/// A server's answer.
pub struct Response {
    /// From the status line.
    pub status: StatusCode,
    /// The body, or its beginning.
    pub body: Vec<u8>,
    /// Whether `body` is the whole body.
    pub is_complete: bool,
}

/// A request without a body. It asks the server to close the connection after the answer.
///
/// # Errors
/// When `host` or `path` has characters that a request cannot have.
pub fn request(method: Method, host: &str, path: &str) -> Result<Request<Empty<Bytes>>, hyper::http::Error> {
    Request::builder()
        .method(method)
        .uri(path)
        .header(HOST, host)
        .header(USER_AGENT, concat!("bellwether/", env!("CARGO_PKG_VERSION")))
        .header(ACCEPT, "*/*")
        .header(CONNECTION, "close")
        .body(Empty::new())
}

/// Sends the request. Reads at most `body_most` bytes of the answer's body, which may be endless.
///
/// # Errors
/// When the server does not speak HTTP/1.1, or the connection is cut.
pub async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Empty<Bytes>>,
    body_most: usize,
) -> Result<Response, hyper::Error> {
    let mut dialect = http1::Builder::new();
    dialect.max_buf_size(HEAD_BYTES_MAX);
    let (mut sender, connection) = dialect.handshake(TokioIo::new(stream)).await?;
    let exchange = async {
        let response = sender.send_request(request).await?;
        let status = response.status();
        let (mut incoming, mut body) = (response.into_body(), Vec::new());
        while let Some(frame) = incoming.frame().await {
            body.extend_from_slice(frame?.data_ref().map_or(&[], |data| data));
            if body.len() > body_most {
                body.truncate(body_most);
                return Ok(Response { status, body, is_complete: false });
            }
        }
        Ok(Response { status, body, is_complete: true })
    };
    let (mut exchange, mut connection) = (pin!(exchange), pin!(connection));
    tokio::select! {
        answer = &mut exchange => answer,
        // The server may close the connection first. The exchange already has all data from it then.
        _ended = &mut connection => exchange.await,
    }
}
