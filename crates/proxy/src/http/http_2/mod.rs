//! A client's connection of HTTP/2. Each of its streams has a task.

mod exchange;
mod flow;
mod link;
mod stream;

use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bellwether_net::socket_options::set_reset_on_close;
use bellwether_proxy_framing::headers::RELAYED_HEAD_BYTES_MAX;
use bellwether_proxy_framing::http_2::budget::is_flood;
use bellwether_proxy_framing::http_2::frames::{Frames, Pace};
use bellwether_proxy_framing::http_2::heads::limit_for_h2;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use h2::Reason;
use tokio::sync::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

use self::link::{Link, Seat};
use super::answers::report_flood;
use super::wire::{LINGER_TIMEOUT, Wire};
use super::{GIVE_WAY_AFTER, HEAD_TIMEOUT, UPLOAD_TIMEOUT, give_way};
use crate::route::{Obstacle, Route};
use crate::router::Router;
use crate::slots::Slot;
use crate::socket::acknowledged;

/// How far one stream may send ahead.
const STREAM_WINDOW_BYTES: u32 = 32 * 1024;
/// It has room for all streams, so that one that is stalled delays no other.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
/// How much of one stream h2 may hold to send: the largest frame that all peers take.
const SEND_BUFFER_BYTES: usize = 16 * 1024;
/// How often a connection checks its time limits. A timer for each request would cost more.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// What the streams of one connection share.
struct Connection {
    router: Rc<Router>,
    client: String,
    pace: Rc<Pace>,
    slot: Slot,
    /// One stream at a time shares the connection's slot.
    turn: Mutex<()>,
    /// It has several if the next hop allows fewer streams on one.
    links: Mutex<Vec<Rc<Link>>>,
}

#[expect(dead_code, reason = "they act when they are dropped")]
enum Place<'a> {
    Shared(MutexGuard<'a, ()>),
    Own(Slot),
}

impl Connection {
    /// `None`: none has become free in time.
    async fn place(&self) -> Option<Place<'_>> {
        if let Ok(turn) = self.turn.try_lock() {
            return Some(Place::Shared(turn));
        }
        tokio::select! {
            biased;
            slot = self.router.slots.wait_in_line() => slot.map(Place::Own),
            turn = self.turn.lock() => Some(Place::Shared(turn)),
        }
    }

    async fn seat(&self, route: &Route) -> Result<Seat, Obstacle> {
        if route.relays_bytes() {
            return Ok(Box::pin(Link::open(&self.router, route)).await?.seat());
        }
        let mut links = self.links.lock().await;
        links.retain(|link| link.is_usable() && link.route.is_same(route));
        if let Some(link) = links.iter().find(|link| link.has_room()) {
            return Ok(link.seat());
        }
        let link = Box::pin(Link::open(&self.router, route)).await?;
        links.push(Rc::clone(&link));
        Ok(link.seat())
    }
}

struct Server {
    h2: h2::server::Connection<Frames<Wire>, Bytes>,
    connection: Rc<Connection>,
    streams: JoinSet<()>,
    checks: Interval,
    /// Only while it has no stream.
    gives_way: Option<LocalBoxFuture<'static, ()>>,
}

pub(super) async fn serve(router: Rc<Router>, client: Wire, address: &str, slot: Slot) {
    let (stream, pace, limit) = (Rc::clone(client.socket.stream()), Rc::<Pace>::default(), router.slots.limit);
    // Its frames show the client whether an answer is complete, and a reset could discard the last ones.
    set_reset_on_close(&stream, false);
    let handshake = h2::server::Builder::new()
        .max_concurrent_streams(u32::try_from(limit).expect("the limit is small"))
        // A client may cancel all its streams at once, and so may the application.
        .max_pending_accept_reset_streams(limit)
        .max_concurrent_reset_streams(limit)
        // h2 soon forgets a stream that it has reset. Late data is no fault of the client, and must not end the others.
        .max_local_error_reset_streams(None)
        .max_header_list_size(limit_for_h2(RELAYED_HEAD_BYTES_MAX))
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .handshake(Frames::of_client(client, Rc::clone(&pace)));
    let Ok(Ok(h2)) = timeout(HEAD_TIMEOUT, handshake).await else { return };
    let (turn, links, mut checks) = (Mutex::default(), Mutex::default(), interval(CHECK_INTERVAL));
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let connection = Rc::new(Connection { router, client: address.into(), pace, slot, turn, links });
    let mut server = Server { h2, connection, streams: JoinSet::new(), checks, gives_way: None };
    let goaway = poll_fn(|context| server.poll(context)).await;
    let Server { mut h2, mut streams, connection, .. } = server;
    if let Some(reason) = goaway {
        // The client learns which streams it has begun too late, and sends them again.
        h2.abrupt_shutdown(reason);
        timeout(LINGER_TIMEOUT, poll_fn(|context| h2.poll_closed(context))).await.ok();
    }
    // A connection that gives way has no streams, and another connection waits for its slot.
    if goaway != Some(Reason::NO_ERROR) {
        drop(h2);
        // Streams pass on how they have ended, or the end of their upload.
        timeout(UPLOAD_TIMEOUT, async { while streams.join_next().await.is_some() {} }).await.ok();
        connection.links.try_lock().map(|mut links| links.clear()).ok();
        timeout(LINGER_TIMEOUT, acknowledged(&stream)).await.ok();
    }
}

impl Server {
    /// Completes with the code for a GOAWAY frame if the port ends the connection, and with `None` if it has ended.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Reason>> {
        let connection = &self.connection;
        while self.checks.poll_tick(context).is_ready() {
            if let Ok(mut links) = connection.links.try_lock() {
                links.retain(|link| link.is_usable());
            }
            if connection.router.is_closed() {
                self.h2.graceful_shutdown();
            }
        }
        connection.pace.begin_turn();
        while let Poll::Ready(accepted) = self.h2.poll_accept(context) {
            let (request, respond) = match accepted {
                Some(Ok(stream)) => stream,
                Some(Err(error)) if is_flood(&error) => {
                    report_flood(&connection.router, &connection.client, &error);
                    return Poll::Ready(Some(Reason::ENHANCE_YOUR_CALM));
                }
                Some(Err(_)) | None => return Poll::Ready(None),
            };
            self.streams.spawn_local(stream::begin(Rc::clone(connection), request, respond));
            self.gives_way = None;
        }
        while let Poll::Ready(Some(ended)) = self.streams.poll_join_next(context) {
            ended.expect("a panic ends the process, and no stream is aborted");
        }
        if !self.streams.is_empty() {
            return Poll::Pending;
        }
        let gives_way = self.gives_way.get_or_insert_with(|| {
            let connection = Rc::clone(connection);
            async move { give_way(&connection.slot, GIVE_WAY_AFTER).await }.boxed_local()
        });
        gives_way.poll_unpin(context).map(|()| Some(Reason::NO_ERROR))
    }
}
