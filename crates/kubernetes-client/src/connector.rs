//! Opens connections to the API server.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bellwether_net::resolver::{self, Stream};
use bellwether_process::mutex::Mutex;
use futures_util::FutureExt as _;
use hyper::Uri;
use hyper_util::rt::TokioIo;
use tokio::time::{sleep, timeout};
use tower::util::BoxCloneSyncService;
use tower::{Service, ServiceExt as _, service_fn};

/// When a new connection is overdue. Within a cluster it takes a millisecond. A lost first packet is sent again after
/// one second.
const CONNECT_INTERVAL: Duration = Duration::from_millis(1500);

/// Makes TCP connections, each to the next address of the server's name.
pub(super) fn tcp() -> BoxCloneSyncService<Uri, TokioIo<Stream>, io::Error> {
    let last_peer = Arc::new(Mutex::new(None::<SocketAddr>));
    BoxCloneSyncService::new(service_fn(move |uri: Uri| {
        let last_peer = Arc::clone(&last_peer);
        async move {
            let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 });
            let after = *last_peer.lock();
            let stream = resolver::connect(uri.host().unwrap_or_default(), port, after).await?;
            *last_peer.lock() = Some(stream.peer());
            Ok(TokioIo::new(stream))
        }
    }))
}

/// Waits for a connection however long it takes. A load balancer may have chosen a frozen server, so short tries run
/// beside it, until the request's own second try begins at the `attempt_timeout`.
pub(super) async fn connect<S>(connector: S, uri: Uri, attempt_timeout: Duration) -> Result<S::Response, S::Error>
where
    S: Service<Uri> + Clone,
{
    let first = connector.clone().oneshot(uri.clone());
    let others = async move {
        sleep(CONNECT_INTERVAL).await;
        for _ in 0..attempt_timeout.as_millis() / CONNECT_INTERVAL.as_millis() {
            let pause = sleep(CONNECT_INTERVAL);
            let other = connector.clone().oneshot(uri.clone()).map(Result::ok);
            if let Ok(Some(connection)) = timeout(CONNECT_INTERVAL, other).await {
                return connection;
            }
            pause.await;
        }
        pending().await
    };
    tokio::select! {
        biased;
        result = first => result,
        connection = others => Ok(connection),
    }
}
