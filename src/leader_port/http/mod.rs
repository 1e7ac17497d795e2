//! One connection with `--forward-protocol http`. Each of its requests is routed by itself (`exchange.rs`), so the
//! connection outlasts handovers.

mod acceptances;
mod answers;
mod body;
mod exchange;
mod headers;
mod tasks;
mod upload;
mod upstream;
mod usage;

use std::cell::RefCell;
use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::server::conn::{http1, http2};
use hyper::service::Service;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

pub(super) use self::acceptances::Acceptances;
use self::answers::{Flaw, refused};
use self::body::PassedBody;
use self::headers::HEAD_BYTES_MAX;
pub(super) use self::tasks::Tasks;
use self::upload::Upload;
use self::upstream::Upstream;
use self::usage::Usage;
use super::relay::relay;
use super::router::{Phase, Router};
use super::slots::Slot;
use super::socket::{Socket, Traffic, set_reset_on_close};

/// hyper's limit for a head. It has room for what a standby adds.
const READ_BYTES_MAX: u32 = HEAD_BYTES_MAX + 2048;
/// How long a head may take from its first byte, or from the start of its connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
const TOO_SLOW: &[u8] = b"HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
/// How far one stream of HTTP/2 may send ahead.
const STREAM_WINDOW_BYTES: u32 = 32 * 1024;
/// It has room for all streams, so that one that is stalled delays no other.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
/// How each connection of HTTP/2 begins. No method of HTTP/1 has this name.
const HTTP_2_START: &[u8] = b"PRI ";
/// How often a connection checks its time limits. A timer for each request would cost more.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// After this time an idle connection gives way to a new one that has no slot. No sidecar uses it again by then.
const GIVE_WAY_AFTER: Duration = upstream::IDLE_MAX.saturating_mul(2);
/// How long the rest of a request is read after the last answer. Unread bytes would reset the connection, and the client
/// could lose that answer.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the next hop may take for the end of an upload whose client has its answer. That is two buffers at most.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// What the requests of one connection share.
struct Connection {
    router: Rc<Router>,
    client: HeaderValue,
    usage: Rc<Usage>,
    /// Only with HTTP/1.
    traffic: Option<Rc<Traffic>>,
    /// One request or stream at a time shares it.
    slot: Rc<Slot>,
    /// No other client's requests use it: some applications authenticate a connection, not a request.
    upstream: Mutex<Option<Rc<Upstream>>>,
    passed_on: RefCell<Option<PassedOn>>,
    sequel: RefCell<Option<Sequel>>,
}

/// Where the last request of HTTP/1 went, and its body.
type PassedOn = (Weak<Upstream>, Option<Weak<Upload>>);

/// What goes on after the last answer of HTTP/1.
enum Sequel {
    Tunnel(Rc<Upstream>),
    /// The answer came before the end of its request.
    Upload(Rc<Upstream>),
}

enum Closing {
    ClientIsGone,
    HeadIsLate,
    Graceful,
}

pub(super) async fn serve(router: Rc<Router>, mut socket: Socket, client: IpAddr, slot: Slot) {
    let Ok(Ok(is_http_2)) = timeout(HEAD_TIMEOUT, is_http_2(&mut socket)).await else { return close(socket).await };
    // HTTP/2 also sends frames that begin no request, and limits each stream by itself.
    let traffic = (!is_http_2).then(|| Rc::clone(&socket.traffic));
    let connection = Rc::new(Connection {
        router,
        client: HeaderValue::try_from(client.to_canonical().to_string()).expect("an IP address is plain text"),
        usage: Usage::new(traffic.clone().unwrap_or_default()),
        traffic,
        slot: Rc::new(slot),
        upstream: Mutex::default(),
        passed_on: RefCell::default(),
        sequel: RefCell::default(),
    });
    if is_http_2 {
        Box::pin(serve_http_2(connection, socket)).await;
    } else {
        Box::pin(serve_http_1(connection, socket)).await;
    }
}

async fn is_http_2(socket: &mut Socket) -> std::io::Result<bool> {
    let mut start = Vec::with_capacity(1024);
    while start.len() < HTTP_2_START.len() && socket.read_buf(&mut start).await? > 0 {}
    let is_http_2 = start.starts_with(HTTP_2_START);
    socket.read_again = start.into();
    Ok(is_http_2)
}

async fn serve_http_1(connection: Rc<Connection>, socket: Socket) {
    let stream = Rc::clone(socket.stream());
    let mut server = http1::Builder::new()
        .auto_date_header(false)
        .half_close(true)
        .header_read_timeout(None)
        .max_buf_size(READ_BYTES_MAX as usize)
        .max_header_size(READ_BYTES_MAX as usize)
        .serve_connection(TokioIo::new(socket), Requests(Rc::clone(&connection)));
    let mut is_closing = false;
    let flaw = loop {
        tokio::select! {
            biased;
            result = &mut server => match result {
                Ok(()) => break None,
                Err(error) if error.is_parse_too_large() => break Some(Flaw::LargeHead),
                Err(error) if error.is_parse() => break Some(Flaw::Malformed),
                Err(_) => return,
            },
            closing = connection.closing(is_closing, Some(&stream)) => match closing {
                Closing::HeadIsLate => break Some(Flaw::SlowHead),
                Closing::Graceful if !is_closing => {
                    is_closing = true;
                    std::pin::Pin::new(&mut server).graceful_shutdown();
                }
                Closing::Graceful | Closing::ClientIsGone => return,
            },
        }
    };
    let http1::Parts { io, read_buf, .. } = server.into_parts();
    let mut socket = io.into_inner();
    connection.upstream.lock().await.take();
    // hyper does not wait for its last bytes if the client has offered an upgrade.
    if socket.traffic.is_behind.get() {
        return;
    }
    flaw.map(|flaw| refused(&connection.router, flaw));
    match connection.sequel.take() {
        Some(Sequel::Tunnel(upstream)) => {
            socket.unread(&read_buf);
            drop(read_buf);
            let _in_use = upstream.usage.begin();
            if let Some(server) = upstream.finish().await {
                relay(socket, server).await;
            }
        }
        Some(Sequel::Upload(upstream)) => _ = tokio::join!(timeout(UPLOAD_TIMEOUT, upstream.finish()), close(socket)),
        None => {
            if matches!(flaw, Some(Flaw::SlowHead)) {
                timeout(LINGER_TIMEOUT, socket.write_all(TOO_SLOW)).await.ok();
            }
            close(socket).await;
        }
    }
}

async fn serve_http_2(connection: Rc<Connection>, socket: Socket) {
    // Its frames show the client whether an answer is complete, and a reset could discard the last ones.
    set_reset_on_close(socket.stream(), false);
    let tasks = Tasks::default();
    let server = http2::Builder::new(tasks.spawner())
        .auto_date_header(false)
        .max_concurrent_streams(u32::try_from(connection.router.slots.limit).ok())
        // A client may cancel all its streams at once.
        .max_pending_accept_reset_streams(connection.router.slots.limit)
        .max_header_list_size(READ_BYTES_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(1)
        .serve_connection(TokioIo::new(socket), Requests(Rc::clone(&connection)));
    let mut server = pin!(server);
    for is_closing in [false, true] {
        tokio::select! {
            biased;
            _ = &mut server => return,
            _ = connection.closing(is_closing, None) => server.as_mut().graceful_shutdown(),
        }
    }
}

async fn close(mut socket: Socket) {
    socket.shutdown().await.ok();
    let mut ignored = Vec::with_capacity(1024);
    let read_rest = async {
        while socket.read_buf(&mut ignored).await.is_ok_and(|length| length > 0) {
            ignored.clear();
        }
    };
    timeout(LINGER_TIMEOUT, read_rest).await.ok();
}

impl Connection {
    /// Completes when the connection must end. Meanwhile it closes an upstream that is idle.
    /// `is_closing`: its end has begun already. `unwatched`: HTTP/1 does not read its socket while a request is open.
    async fn closing(&self, is_closing: bool, unwatched: Option<&TcpStream>) -> Closing {
        // For how long a head has been seen to arrive, and how many requests had come before it.
        let (mut head_time, mut requests) = (Duration::ZERO, 0);
        loop {
            sleep(CHECK_INTERVAL).await;
            if let Ok(mut upstream) = self.upstream.try_lock() {
                upstream.take_if(|upstream| !upstream.is_fresh());
            }
            let idle_time = self.usage.idle_time();
            // The first interest includes the end of reading, but no data.
            let end = unwatched.and_then(|it| it.ready(Interest::PRIORITY | Interest::ERROR).now_or_never()?.ok());
            match end {
                Some(end) if end.is_error() => return Closing::ClientIsGone,
                Some(_) if idle_time.is_none() => self.pass_on_half_close(),
                _ => {}
            }
            let has_begun = idle_time.is_some() && self.usage.has_read_since_use();
            let is_same_head = std::mem::replace(&mut requests, self.usage.total()) == requests;
            head_time = if has_begun && is_same_head { head_time + CHECK_INTERVAL } else { Duration::ZERO };
            if head_time >= HEAD_TIMEOUT {
                return Closing::HeadIsLate;
            }
            let gives_way = self.router.is_crowded.get() && idle_time >= Some(GIVE_WAY_AFTER);
            if gives_way || (self.router.phase.get() == Phase::Closed && !is_closing) {
                return Closing::Graceful;
            }
        }
    }

    /// The client has either gone, or waits for its answer. The application decides, as it would without the port.
    fn pass_on_half_close(&self) {
        if let Some((upstream, body)) = &*self.passed_on.borrow()
            && let Some(upstream) = upstream.upgrade()
            && upstream.has_sent(body.as_ref().and_then(Weak::upgrade).as_deref())
        {
            upstream.half_close();
        }
    }
}

struct Requests(Rc<Connection>);

impl Service<Request<Incoming>> for Requests {
    type Response = Response<PassedBody>;
    type Error = Infallible;
    type Future = LocalBoxFuture<'static, Result<Self::Response, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        exchange::answer(Rc::clone(&self.0), request).map(Ok).boxed_local()
    }
}
