//! Accepts connections. Those over the limit wait in the backlog.

use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use bellwether_net::socket_options::{prepare_sending, set_reset_on_close};
use bellwether_types::ids::Protocol;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::info;

use super::buffers::{Buffer, Side};
use super::route::Obstacle;
use super::router::{Phase, Router};
use super::slots::{Demand, Slot};
use super::socket::Socket;
use super::{http, tcp};
use crate::metrics::PortResult;

/// How long the port stays open after the candidate has stopped. A Service of Kubernetes sends to a stopping pod for up
/// to 2 s.
pub(super) const STAY_OPEN_TIME: Duration = Duration::from_secs(3);
/// How long open connections may go on after the port has closed. A usual request ends in that time, and the sidecar
/// still stops well within a grace period.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the requests that are cut then have for their 502. After a silent close, their clients would repeat them.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_millis(250);
/// How long to wait after the system has refused to accept, so that the loop does not spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Serves until some seconds after the sender of `stopped` is dropped, and then lets the open connections finish.
pub(super) async fn serve(
    listener: std::net::TcpListener,
    router: Rc<Router>,
    stopped: oneshot::Receiver<()>,
) -> io::Result<()> {
    router.buffers.prepare(&listener, Side::Network)?;
    prepare_sending(&listener)?;
    set_reset_on_close(&listener, true);
    let listener = TcpListener::from_std(listener)?;
    let mut port = Port { router: Rc::clone(&router), connections: JoinSet::new(), jam: None };
    let stay_open = async {
        stopped.await.ok();
        router.enter(Phase::Stopping);
        sleep(STAY_OPEN_TIME).await;
        router.enter(Phase::Closed);
    };
    tokio::select! {
        () = stay_open => {}
        () = router.acceptances.expire() => {}
        () = port.accept_all(&listener) => {}
    }
    // Closing the listener resets the connections that the kernel has completed already.
    let listener = listener.into_std()?;
    while let Some((slot, (client, address))) = router.slots.take().zip(listener.accept().ok()) {
        if let Ok(client) = client.set_nonblocking(true).and_then(|()| TcpStream::from_std(client)) {
            port.admit(client, address.ip(), slot);
        }
    }
    drop(listener);
    if timeout(FINISH_TIMEOUT, async { while port.next_end().await {} }).await.is_err() {
        info!(connections = port.connections.len(), "the leader port closes its last connections");
        router.enter(Phase::Ended);
        timeout(LAST_ANSWERS_TIMEOUT, async { while port.next_end().await {} }).await.ok();
    }
    Ok(())
}

struct Port {
    router: Rc<Router>,
    connections: JoinSet<()>,
    /// The last connection has waited in vain for a slot.
    jam: Option<Demand>,
}

impl Port {
    /// It never completes.
    async fn accept_all(&mut self, listener: &TcpListener) {
        loop {
            let accepted = tokio::select! {
                biased;
                true = self.next_end() => continue,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((client, address)) => {
                    if let Some(slot) = self.slot().await {
                        self.admit(client, address.ip(), slot);
                    } else {
                        self.router.metrics.count(PortResult::OverLimit);
                        self.router.warn_of(&Obstacle::Full(self.router.slots.limit));
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    self.router.warn("cannot accept a connection", &error);
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// If no slot becomes free for a while, connections are refused at once until one does. That also ends a connection
    /// that wrong addresses send round in a loop.
    async fn slot(&mut self) -> Option<Slot> {
        let slots = &self.router.slots;
        let slot = if self.jam.is_some() { slots.take() } else { slots.wait().await };
        self.jam = slot.is_none().then(|| slots.demand());
        slot
    }

    fn admit(&mut self, client: TcpStream, address: IpAddr, slot: Slot) {
        let (router, client) = (Rc::clone(&self.router), Socket::new(client, Buffer::accepted(&self.router.buffers)));
        match router.config.protocol {
            Protocol::Tcp => self.connections.spawn_local(tcp::pass(router, client, slot)),
            Protocol::Http => self.connections.spawn_local(http::serve(router, client, address, slot)),
        };
    }

    /// Waits until a connection has ended. `false`: there is none. Cancel-safe.
    async fn next_end(&mut self) -> bool {
        let Some(ended) = self.connections.join_next().await else { return false };
        ended.expect("a panic ends the process, and no connection is aborted");
        true
    }
}
