//! Accepts connections up to a limit, and logs why some were closed.

use std::collections::HashMap;
use std::io;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use nix::sys::socket::{Backlog, listen};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinSet};
use tracing::warn;

use super::connection::Router;
use super::route::Obstacle;
use crate::clock;
use crate::election::Instant;
use crate::metrics::PortResult;

/// How long open connections may go on after the port has closed. A usual request ends in that time, and the sidecar
/// still stops well within a grace period.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait after the system has refused to accept, so that the loop does not spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The shortest time between two warnings with the same cause. The metrics count every connection.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Serves until the sender of `closed` is dropped, and then lets the open connections finish.
pub(super) async fn serve(
    listener: std::net::TcpListener,
    router: Arc<Router>,
    limit: usize,
    mut closed: oneshot::Receiver<()>,
) -> io::Result<()> {
    // All connections that have waited at the other sidecars arrive at a new leader together.
    listen(&listener, Backlog::MAXCONN)?;
    let listener = TcpListener::from_std(listener)?;
    let mut port = Port { router, limit, connections: JoinSet::new(), warned_at: HashMap::new() };
    loop {
        tokio::select! {
            biased;
            _ = &mut closed => break,
            Some(ended) = port.connections.join_next() => port.ended(ended),
            accepted = listener.accept() => match accepted {
                Ok((client, _)) => port.admit(client),
                Err(error) => {
                    if error.kind() != io::ErrorKind::ConnectionAborted && port.may_warn(None) {
                        warn!(%error, "the leader port cannot accept a connection");
                    }
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    // Closing the listener resets the connections that the kernel has completed already.
    let listener = listener.into_std()?;
    for client in listener.incoming().take(limit).map_while(Result::ok) {
        if let Ok(client) = client.set_nonblocking(true).and_then(|()| TcpStream::from_std(client)) {
            port.admit(client);
        }
    }
    drop(listener);
    port.finish().await;
    Ok(())
}

struct Port {
    router: Arc<Router>,
    limit: usize,
    connections: JoinSet<Result<(), Obstacle>>,
    /// By the cause of the warning. `None` stands for failures to accept.
    warned_at: HashMap<Option<Discriminant<Obstacle>>, Instant>,
}

impl Port {
    /// A connection over the limit is closed, and not left to wait. That also ends a connection that wrong addresses
    /// send round in a loop.
    fn admit(&mut self, client: TcpStream) {
        if self.connections.len() < self.limit {
            self.connections.spawn(Arc::clone(&self.router).pass(client));
            self.router.metrics.set_open(self.connections.len());
        } else {
            self.router.metrics.count(PortResult::OverLimit);
            self.warn(&Obstacle::Full(self.limit));
        }
    }

    fn ended(&mut self, ended: Result<Result<(), Obstacle>, JoinError>) {
        self.router.metrics.set_open(self.connections.len());
        if let Err(obstacle) = ended.expect("a panic ends the process, and no connection is aborted") {
            self.warn(&obstacle);
        }
    }

    async fn finish(mut self) {
        let all = async {
            while let Some(ended) = self.connections.join_next().await {
                self.ended(ended);
            }
        };
        if tokio::time::timeout(FINISH_TIMEOUT, all).await.is_err() {
            tracing::info!(connections = self.connections.len(), "the leader port closes its last connections");
        }
    }

    fn warn(&mut self, obstacle: &Obstacle) {
        if self.may_warn(Some(discriminant(obstacle))) {
            warn!("the leader port closed a connection that it could not pass on: {obstacle}");
        }
    }

    fn may_warn(&mut self, cause: Option<Discriminant<Obstacle>>) -> bool {
        let now = clock::now().boot;
        let is_due = self.warned_at.get(&cause).is_none_or(|at| now.since(*at) >= WARNING_INTERVAL);
        if is_due {
            self.warned_at.insert(cause, now);
        }
        is_due
    }
}
