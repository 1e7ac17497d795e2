//! One `GET` request to the application, as the kubelet sends it: 2xx and 3xx are healthy, and no redirect is followed.

use bellwether_net::http_client;
use hyper::Method;
use tokio::io::{AsyncRead, AsyncWrite};

use super::probe_failure::ProbeFailure;

/// The kubelet reads as much. So an application with a short answer sees no connection reset.
const BODY_BYTES_MAX: usize = 10 * 1024;

/// Sends the request on this connection, and closes the connection.
///
/// # Errors
/// When there is no answer, or its status is not 2xx or 3xx.
pub(super) async fn get(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    host: &str,
    path: &str,
) -> Result<(), ProbeFailure> {
    let request = http_client::request(Method::GET, host, path)
        .map_err(|error| ProbeFailure::Unhealthy(format!("the path cannot be requested: {error}")))?;
    let response = http_client::exchange(stream, request, BODY_BYTES_MAX)
        .await
        .map_err(|error| ProbeFailure::Unhealthy(format!("did not answer in HTTP/1.1: {error}")))?;
    if response.status.is_success() || response.status.is_redirection() {
        Ok(())
    } else {
        Err(ProbeFailure::Unhealthy(format!("answered {}", response.status)))
    }
}
