//! Runs the wait of a detached request, and then returns its connection to HTTP.
//!
//! A poll that has waited is not answered here. HTTP reads its request again, as if it had just arrived. So the poll
//! takes guard, view and clock anew, and has the same limits as any other request.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use axum::http::{Method, Response};
use tokio::io::{AsyncRead, ReadBuf};

use super::connection::OrdinaryConnections;
use super::detached::{Resumed, WaitingPoll, WaitingTake};
use super::limits::REQUEST_HEAD_BYTES_MAX;
use super::watched::WatchedStream;

/// A request whose wait is over.
#[derive(Debug)]
pub(super) struct FinishedWait {
    resumed: Resumed,
    path: &'static str,
    method: Method,
    keeps_alive: bool,
    /// What the client has sent after its request.
    later: Vec<u8>,
}

impl WaitingPoll {
    /// Waits until the version changes or the time is over. Returns `None` when the client has closed the connection.
    /// `later` has the bytes after the request that have already been read.
    pub(super) async fn run(self, io: &mut WatchedStream, mut later: Vec<u8>) -> Option<FinishedWait> {
        let Self { shared, seen, max_wait, method, keeps_alive, waited } = self;
        let (mut changes, mut owner_changes) = (shared.changes(), shared.valid_responses().owner_changes());
        let owner = waited.of_owner.as_ref().map(|request| &request.owner);
        let _open = owner.map(|owner| shared.workers().open_poll(owner));
        let mut over = std::pin::pin!(tokio::time::sleep(max_wait));
        // The version is compared only after the subscriptions above: an earlier change sends no notification.
        while let (version, refused_for) = shared.version_for(owner)
            && version == seen
        {
            tokio::select! {
                _ = changes.changed() => {}
                _ = owner_changes.changed(), if owner.is_some() => {}
                () = tokio::time::sleep(refused_for.unwrap_or_default()), if refused_for.is_some() => {}
                () = &mut over => break,
                reading = poll_fn(|cx| poll_read_ahead(io, cx, &mut later)) => match reading {
                    ReadEnd::Gone => return None,
                    // This poll is answered at once: a client that sends so much does not wait.
                    ReadEnd::Full => break,
                },
            }
        }
        Some(FinishedWait { resumed: Resumed::Poll(waited), path: "/leader", method, keeps_alive, later })
    }
}

impl WaitingTake {
    /// As [`WaitingPoll::run`]. A client that sends too much meanwhile counts as gone, because its end could no longer
    /// be seen.
    pub(super) async fn run(mut self, io: &mut WatchedStream, mut later: Vec<u8>) -> Option<FinishedWait> {
        let response = self.response_while_reading(io, &mut later).await.ok()?;
        Some(self.finish(response, later))
    }

    /// The same for a short wait, during which a client may pipeline any number of requests.
    pub(super) async fn run_briefly(mut self, io: &mut WatchedStream, mut later: Vec<u8>) -> Option<FinishedWait> {
        let response = match self.response_while_reading(io, &mut later).await {
            Ok(response) => response,
            Err(ReadEnd::Gone) if later.is_empty() => return None,
            // As in hyper, a client that closes its side after several requests still gets their responses.
            Err(ReadEnd::Full | ReadEnd::Gone) => (&mut self.response).await,
        };
        Some(self.finish(response, later))
    }

    async fn response_while_reading(
        &mut self,
        io: &mut WatchedStream,
        later: &mut Vec<u8>,
    ) -> Result<Response<Body>, ReadEnd> {
        tokio::select! {
            biased;
            end = poll_fn(|cx| poll_read_ahead(io, cx, later)) => Err(end),
            response = &mut self.response => Ok(response),
        }
    }

    fn finish(self, response: Response<Body>, later: Vec<u8>) -> FinishedWait {
        let Self { path, keeps_alive, .. } = self;
        FinishedWait { resumed: Resumed::Take(Box::new(response)), path, method: Method::POST, keeps_alive, later }
    }
}

impl FinishedWait {
    /// Gives HTTP a request to read, and then what the client has sent after its own. The connection closes after the
    /// answer if the client said so, or if it cannot become an ordinary one again.
    pub(super) fn resume(self, io: &mut WatchedStream, ordinary_connections: &OrdinaryConnections) {
        let has_room = io.connection().resume(self.resumed, ordinary_connections);
        let connection = if self.keeps_alive && has_room { "" } else { "connection: close\r\n" };
        let mut bytes = format!("{} {} HTTP/1.1\r\n{connection}\r\n", self.method, self.path).into_bytes();
        bytes.extend_from_slice(&self.later);
        io.read_first(bytes);
    }
}

/// Why a poll stops reading while it waits.
enum ReadEnd {
    Gone,
    Full,
}

/// Reads what a client sends before it has its answer. Without this read, the sidecar would not notice that the client
/// has closed the connection.
fn poll_read_ahead(io: &mut WatchedStream, cx: &mut Context<'_>, later: &mut Vec<u8>) -> Poll<ReadEnd> {
    let mut bytes = [0; 512];
    loop {
        let mut read = ReadBuf::new(&mut bytes);
        match Pin::new(&mut *io).poll_read(cx, &mut read) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Ok(())) if !read.filled().is_empty() => later.extend_from_slice(read.filled()),
            Poll::Ready(Ok(()) | Err(_)) => return Poll::Ready(ReadEnd::Gone),
        }
        if later.len() > REQUEST_HEAD_BYTES_MAX {
            return Poll::Ready(ReadEnd::Full);
        }
    }
}
