//! A connection to the next hop, in the version of HTTP that the client speaks.

use std::cell::{Cell, RefCell};
use std::error::Error;
use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::header::{HeaderName, HeaderValue};
use hyper::rt::Executor as _;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::body::PassedBody;
use super::headers::{ELECTION, EPOCH, TERM};
use super::tasks::Tasks;
use super::upload::Upload;
use super::usage::Usage;
use super::{CHECK_INTERVAL, CONNECTION_WINDOW_BYTES, STREAM_WINDOW_BYTES, UPLOAD_TIMEOUT};
use crate::ids::Protocol;
use crate::leader_port::route::{Obstacle, Route};
use crate::leader_port::router::Router;
use crate::leader_port::slots::Slots;
use crate::leader_port::socket::{Socket, Traffic, end_writing, set_reset_on_close};

/// A connection that was idle for longer is not used again. A request would be lost if the application closed the
/// connection in that moment, and common servers do so after 2 s at the earliest.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(1);
/// The largest head of an answer. It is also hyper's buffer, which grows only as far as the socket's chunks.
pub(super) const ANSWER_HEAD_BYTES_MAX: u32 = 64 * 1024;

pub(super) struct Upstream {
    pub(super) route: Route,
    /// What each request gets for this next hop.
    pub(super) headers: Vec<(HeaderName, HeaderValue)>,
    pub(super) usage: Rc<Usage>,
    /// A sidecar of this election has answered on it.
    pub(super) is_verified: Cell<bool>,
    sender: RefCell<Sender>,
    state: Rc<Cell<State>>,
    stream: Weak<TcpStream>,
    traffic: Rc<Traffic>,
    /// Gets the socket when HTTP/1 has ended on it.
    socket: Cell<Option<oneshot::Receiver<Socket>>>,
    /// Only HTTP/1 keeps them here: see [`outlive`].
    _tasks: Option<Tasks>,
    _dropped: oneshot::Sender<()>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    /// Its server takes no more streams.
    Spent,
    HalfClosed,
    Cut,
}

enum Sender {
    Http1(http1::SendRequest<PassedBody>),
    Http2(http2::SendRequest<PassedBody>),
    Dropped,
}

/// Why a request has got no answer.
pub(super) struct SendError {
    pub(super) error: hyper::Error,
    /// The next hop cannot have seen it.
    pub(super) is_unsent: bool,
}

impl Upstream {
    pub(super) async fn open(router: &Rc<Router>, route: &Route, is_http_2: bool) -> Result<Rc<Self>, Obstacle> {
        let (usage, tasks) = (Usage::new(Rc::default()), Tasks::default());
        let state = Rc::new(Cell::new(State::Open));
        let (counting, used, noted) = (Rc::clone(router), Rc::clone(&usage), Rc::clone(&state));
        let note_cut = move || {
            noted.set(State::Cut);
            if used.idle_time().is_none() {
                counting.metrics.count_cut();
            }
        };
        let socket = router.connect(route, note_cut).await?;
        let headers = match route {
            Route::Application(lead) => vec![(TERM, lead.term.token.0.into()), (EPOCH, lead.term.epoch.0.into())],
            Route::Leader(peer) if peer.address.protocol == Protocol::Http => {
                // An orderly close would block a local port for a minute, and a busy sidecar would run out of them.
                set_reset_on_close(socket.stream(), true);
                let name = format!("{}/{}", router.election, peer.term.token);
                vec![(ELECTION, HeaderValue::try_from(name).expect("these names are plain text"))]
            }
            Route::Leader(_) | Route::Wait(_) => Vec::new(),
        };
        let (stream, traffic) = (Rc::downgrade(socket.stream()), Rc::clone(&socket.traffic));
        let (io, (ended, socket)) = (TokioIo::new(Patient(socket)), oneshot::channel());
        let sender = if is_http_2 { start_http_2(io, &tasks).await } else { start_http_1(io, &tasks, ended).await };
        let sender = sender.map_err(|error| router.failure_of(route, &error.to_string()))?;
        let (mut tasks, (dropped, is_dropped)) = (Some(tasks), oneshot::channel());
        if let Some(tasks) = tasks.take_if(|_| is_http_2) {
            let (usage, slots) = (Rc::clone(&usage), Rc::clone(&router.slots));
            router.tasks.spawner().execute(outlive(tasks, is_dropped, Weak::clone(&stream), usage, slots));
        }
        Ok(Rc::new(Self {
            route: route.clone(),
            headers,
            usage,
            is_verified: Cell::new(false),
            sender: RefCell::new(sender),
            state,
            stream,
            traffic,
            socket: Cell::new(Some(socket)),
            _tasks: tasks,
            _dropped: dropped,
        }))
    }

    pub(super) fn is_fresh(&self) -> bool {
        self.usage.idle_time() < Some(IDLE_MAX)
    }

    pub(super) fn takes_a_request(&self) -> bool {
        let is_ready = match &*self.sender.borrow() {
            Sender::Http1(sender) => sender.is_ready(),
            Sender::Http2(sender) => !sender.is_closed(),
            Sender::Dropped => false,
        };
        is_ready && self.state.get() == State::Open && self.is_fresh()
    }

    /// Waits until it takes a request. `false`: it is closed.
    pub(super) async fn is_ready(&self) -> bool {
        poll_fn(|context| match &mut *self.sender.borrow_mut() {
            Sender::Http1(sender) => sender.poll_ready(context).map(|ready| ready.is_ok()),
            Sender::Http2(sender) => Poll::Ready(!sender.is_closed()),
            Sender::Dropped => Poll::Ready(false),
        })
        .await
    }

    pub(super) fn is_cut(&self) -> bool {
        self.state.get() == State::Cut
    }

    pub(super) fn is_half_closed(&self) -> bool {
        self.state.get() == State::HalfClosed
    }

    pub(super) async fn send(&self, mut request: Request<PassedBody>) -> Result<Response<Incoming>, SendError> {
        self.traffic.has_written.set(false);
        let sent = match &mut *self.sender.borrow_mut() {
            Sender::Http1(sender) => {
                request.body_mut().destination = Some(Rc::clone(&self.traffic));
                sender.try_send_request(request).left_future()
            }
            Sender::Http2(sender) => sender.try_send_request(request).right_future(),
            Sender::Dropped => unreachable!("it is dropped after the last request"),
        };
        sent.await.map_err(|mut failed| {
            // In both cases a server says that it has not begun the stream.
            let reason = error_of_http_2(failed.error()).filter(|it| it.is_remote());
            let goes_away = reason.is_some_and(|it| it.is_go_away() && it.reason() == Some(h2::Reason::NO_ERROR));
            let is_refused = reason.is_some_and(|it| it.is_reset() && it.reason() == Some(h2::Reason::REFUSED_STREAM));
            if goes_away && self.state.get() == State::Open {
                self.state.set(State::Spent);
            }
            let is_unsent = goes_away || is_refused || failed.take_message().is_some();
            SendError { error: failed.into_error(), is_unsent }
        })
    }

    /// Whether the kernel has got all of the request with this body.
    pub(super) fn has_sent(&self, body: Option<&Upload>) -> bool {
        body.is_none_or(Upload::has_ended) && self.traffic.has_written.get() && !self.traffic.is_behind.get()
    }

    pub(super) fn half_close(&self) {
        if let (Some(stream), State::Open) = (self.stream.upgrade(), self.state.get()) {
            self.state.set(State::HalfClosed);
            end_writing(&stream);
        }
    }

    /// Lets HTTP/1 finish its last request. After the answer 101 the socket is still open.
    pub(super) async fn finish(&self) -> Option<Socket> {
        self.sender.replace(Sender::Dropped);
        self.socket.take()?.await.ok()
    }
}

/// HTTP/2 does not say when it has sent the end of an upload. So its tasks go on until they close the connection.
async fn outlive(
    _tasks: Tasks,
    is_dropped: oneshot::Receiver<()>,
    stream: Weak<TcpStream>,
    usage: Rc<Usage>,
    slots: Rc<Slots>,
) {
    is_dropped.await.ok();
    let mut slot = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let is_over = stream.strong_count() == 0 || usage.idle_time() >= Some(UPLOAD_TIMEOUT);
        slot = if is_over { None } else { slot.or_else(|| slots.take()) };
        if slot.is_none() {
            return;
        }
    }
}

pub(super) fn error_of_http_2(error: &dyn Error) -> Option<&h2::Error> {
    error.source()?.downcast_ref()
}

async fn start_http_1(io: TokioIo<Patient>, tasks: &Tasks, ended: oneshot::Sender<Socket>) -> hyper::Result<Sender> {
    let (sender, mut connection) =
        http1::Builder::new().max_buf_size(ANSWER_HEAD_BYTES_MAX as usize).handshake(io).await?;
    tasks.spawner().execute(async move {
        // A request reports the error.
        (&mut connection).await.ok()?;
        let http1::Parts { io, read_buf, .. } = connection.into_parts();
        let Patient(mut socket) = io.into_inner();
        socket.unread(&read_buf);
        ended.send(socket).ok()
    });
    Ok(Sender::Http1(sender))
}

async fn start_http_2(io: TokioIo<Patient>, tasks: &Tasks) -> hyper::Result<Sender> {
    let (sender, connection) = http2::Builder::new(tasks.spawner())
        // Some servers punish streams over their limit, which is not known until their settings arrive.
        .initial_max_send_streams(1)
        .max_header_list_size(ANSWER_HEAD_BYTES_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(1)
        .handshake(io)
        .await?;
    tasks.spawner().execute(connection);
    Ok(Sender::Http2(sender))
}

/// A socket whose writes do not fail when the other side has closed. An application that refuses an upload often closes
/// at once, and its answer must still be read.
struct Patient(Socket);

impl AsyncRead for Patient {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, into)
    }
}

impl AsyncWrite for Patient {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, parts).map(|written| match written {
            Err(error) if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => {
                Ok(parts.iter().map(|part| part.len()).sum())
            }
            written => written,
        })
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
