//! Event streams (Server-Sent Events): the newest view first, then each change.
//!
//! **Only the newest view.** There is no queue. An event is written from the view of the moment when the socket takes
//! bytes, not when the view changes. A client that does not read misses the views of that time. When it reads again, it
//! gets the newest one.
//!
//! **No release waits for a stream.** An event that says "I lead" is an answer like a 200. So two conditions must hold
//! before the lock is released: every answer from a view that leads has been sent, and its promise has expired.
//!
//! The order guard → view → clock → promise is that of [`Promises`](super::Promises). One call of
//! [`Events::poll_write`] does all four steps and the write. The socket takes bytes in that call or it does not, and
//! the guard is given back before the call returns. So no guard is held while a client does not read, and `settled()`
//! never waits for a stream longer than one system call takes. After the call there are three cases:
//! * The socket has the whole event. Its promise is recorded. It lasts as long as that of a 200 at the same moment.
//! * The socket has taken nothing. Nothing was promised. The event is dropped, and the next call writes a new one.
//! * The socket has a part of the event. The promise is recorded as well. Later calls write the rest. Each takes its
//!   own guard, and first checks that this candidate still leads the term. If it does not, the connection is closed:
//!   clients ignore an incomplete event, by the rules of the format.
//!
//! So an event that says "I lead" is sent only while that is true. A release waits for the earlier guards and for the
//! promises, and that includes the streams.
//!
//! **An event is valid for no time.** `valid_for_ms` of a 200 counts from the moment when the client sent its request.
//! An event has no request of its own. It can stay unread in the client's socket for an hour, and the client cannot
//! know that. So its `valid_for_ms` is 0, and the documentation says: an event is not a permission to act; request
//! `/leader` or `/check` first. The promise is recorded nevertheless, as for `/`, because some clients act on an event
//! at once.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use nix::sys::socket::{setsockopt, sockopt};
use serde::Serialize;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;

use super::Shared;
use super::answer::{LeaderBody, Leading, ViewSnapshot};
use super::connection::AnswerInProgress;
use super::detached::Detached;
use super::local_api::AnswerExtension;
use super::owners::refuse_owner;
use super::query::is_addressed_to;
use super::refusal::Refusal;
use super::sender::refuse_other_sites;
use super::validity::AskedValidity;
use super::version::AnswerVersion;
use super::watched::WatchedStream;
use crate::ids::Term;
use crate::protections::Protection;
use crate::telemetry::metrics::{PushKind, RequestPath};
use crate::timestamps::timestamp;

/// The size in bytes of the socket's send buffer. The kernel doubles it. It holds about ten events for a client that
/// does not read. With a larger buffer the client would get more outdated events, and the sidecar would notice later
/// that the client has stopped reading.
const SEND_BUFFER: usize = 8192;
/// A line that clients ignore. It shows the client that the sidecar is alive, and the sidecar whether the client is.
const HEARTBEAT: &[u8] = b":\n\n";
/// When a refused client may try again, in seconds. Streams end only when their clients close them, so an immediate
/// retry would rarely help.
const RETRY_AFTER: HeaderValue = HeaderValue::from_static("5");
const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("text/event-stream");

/// The content of one event.
#[derive(Debug)]
pub(super) struct EventContent {
    /// The type of the event. Only clients that listen for this type get it. `None` is the type `message`.
    event: Option<&'static str>,
    /// One line.
    data: Vec<u8>,
    /// The promise of the event. `None` if it does not say that this candidate leads.
    leading: Option<Leading>,
}

impl EventContent {
    /// An event with `body` as JSON, and with the promise `leading`.
    pub(super) fn json<T: Serialize>(event: Option<&'static str>, body: &T, leading: Option<Leading>) -> Self {
        let data = serde_json::to_vec(body).expect("our bodies have string keys, and a Vec takes every write");
        Self { event, data, leading }
    }
}

/// Writes the content of an event for one moment.
pub(super) type EventWriter = Box<dyn Fn(&ViewSnapshot<'_>) -> EventContent + Send + Sync>;

/// `/events`
pub(super) async fn events(
    State(shared): State<Arc<Shared>>,
    Extension(answer): AnswerExtension,
    asked: AskedValidity,
    request: Request<Body>,
) -> Result<Response<Body>, Refusal> {
    let (request, _no_body) = request.into_parts();
    refuse_owner(&request.uri)?;
    let is_addressed = is_addressed_to(&request.uri, shared.info.identity.as_str());
    let write_event = move |snapshot: &ViewSnapshot<'_>| {
        let leading = snapshot.leading().filter(|_| is_addressed);
        EventContent::json(Some("leader"), &LeaderBody::of(snapshot, is_addressed).into_event_body(), leading)
    };
    Ok(stream(&shared, &answer, &request, RequestPath::Events, HEARTBEAT, asked, Box::new(write_event)).await)
}

/// Answers with an event stream. `write_event` writes an event from the newest view, at first and after each change
/// of the version. Returns only for HEAD requests and refusals. Otherwise the stream takes the connection over.
pub(super) async fn stream(
    shared: &Arc<Shared>,
    answer: &Arc<AnswerInProgress>,
    request: &Parts,
    path: RequestPath,
    heartbeat: &'static [u8],
    asked: AskedValidity,
    write_event: EventWriter,
) -> Response<Body> {
    if request.method == Method::HEAD {
        return ([(header::CONTENT_TYPE, MEDIA_TYPE)], Body::empty()).into_response();
    }
    if let Err(refusal) = refuse_other_sites(&request.headers) {
        return refusal.into_response();
    }
    let Some(slot) = shared.push_slots.take(PushKind::Events) else {
        let refusal = Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "too many event streams are open; try again later");
        return refusal.with_header(header::RETRY_AFTER, RETRY_AFTER).into_response();
    };
    let present = shared.version();
    let seen = request.headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let sent_version = seen.filter(|seen| present.matches(seen)).map(|_| present);
    shared.metrics.count_request(path, StatusCode::OK);
    let events = Events {
        shared: Arc::clone(shared),
        write_event,
        asked,
        sent_version,
        heartbeat,
        heartbeat_due: true,
        head_sent: false,
        outgoing: None,
    };
    match answer.detach(Detached::Events(Box::new(events), slot)).await {}
}

/// An event stream: what it has sent, and the event that the socket has not taken completely.
pub(super) struct Events {
    shared: Arc<Shared>,
    write_event: EventWriter,
    /// It limits the promise of each event.
    asked: AskedValidity,
    /// The version that was sent last.
    sent_version: Option<AnswerVersion>,
    heartbeat: &'static [u8],
    /// Whether to send a heartbeat if there is no new version. It is true at first, so that the client gets the status
    /// line and the headers.
    heartbeat_due: bool,
    /// Whether the socket has taken the first bytes of the status line and the headers.
    head_sent: bool,
    outgoing: Option<Outgoing>,
}

/// An event that the socket has not taken completely.
#[derive(Debug)]
struct Outgoing {
    bytes: Vec<u8>,
    sent: usize,
    version: AnswerVersion,
    /// The term that this candidate leads, if the event says that it leads.
    term: Option<Term>,
}

/// Why a stream has ended.
#[derive(Debug, Error)]
pub(super) enum StreamEnd {
    /// The client has closed it.
    #[error("the client closed the connection")]
    Gone,
    /// The client has not read for too long.
    #[error("the client stopped reading")]
    Stalled,
    /// The socket has failed. Or the term has ended when only a part of its event was sent.
    #[error("{0}")]
    Failed(#[from] io::Error),
}

/// The result of one write.
enum WriteOutcome {
    /// The socket has taken the whole event.
    Wrote,
    /// There was nothing to send.
    NothingToSend,
}

impl Events {
    /// Sends events until the client has closed the connection or stopped reading.
    pub(super) async fn run(mut self, mut io: WatchedStream) -> StreamEnd {
        let limits = io.connection().limits();
        if let Err(error) = setsockopt(io.socket(), sockopt::SndBuf, &SEND_BUFFER) {
            tracing::debug!(%error, "cannot limit the send buffer; a client that stops reading is detected later");
        }
        let mut changes = self.shared.changes();
        loop {
            // This comes before the version is read, so that no later change is missed.
            changes.borrow_and_update();
            let telling = poll_fn(|cx| match poll_closed(&mut io, cx) {
                Poll::Ready(end) => Poll::Ready(Err(end)),
                Poll::Pending => self.poll_write(cx, &mut io).map_err(StreamEnd::Failed),
            });
            match timeout(limits.stall, telling).await {
                Ok(Ok(WriteOutcome::Wrote)) => continue,
                Ok(Ok(WriteOutcome::NothingToSend)) => {}
                Ok(Err(end)) => return end,
                Err(_elapsed) => return StreamEnd::Stalled,
            }
            tokio::select! {
                waited = timeout(limits.heartbeat, changes.changed()) => self.heartbeat_due |= waited.is_err(),
                end = poll_fn(|cx| poll_closed(&mut io, cx)) => return end,
            }
        }
    }

    /// Writes the newest event, or the rest of an event of which the socket has a part. The documentation of the module
    /// explains why the guard is taken and given back here.
    fn poll_write(&mut self, cx: &mut Context<'_>, io: &mut WatchedStream) -> Poll<io::Result<WriteOutcome>> {
        let shared = Arc::clone(&self.shared);
        let guard = shared.promises().guard();
        loop {
            let view = shared.view();
            let snapshot = shared.snapshot(&view).limited_to(self.asked);
            let Some(outgoing) = self.outgoing.take().or_else(|| self.compose(&snapshot)) else {
                return Poll::Ready(Ok(WriteOutcome::NothingToSend));
            };
            let Outgoing { bytes, sent, version, term } = outgoing;
            io.connection().set_leading_term(term.filter(|_| !Protection::StaleEvents.is_off()));
            let left = match Pin::new(&mut *io).poll_write(cx, &bytes[sent..]) {
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(left)) => left,
                // The term has ended since the view was read, and no byte was sent. So a newer event can be sent
                // instead.
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::TimedOut && sent == 0 && term.is_some() => {
                    continue;
                }
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => {
                    if sent > 0 || Protection::StaleEvents.is_off() {
                        self.outgoing = Some(Outgoing { bytes, sent, version, term });
                    }
                    return Poll::Pending;
                }
            };
            if let Some(leading) = snapshot.leading().filter(|leading| Some(leading.term) == term) {
                guard.promise(leading.promised);
            }
            self.head_sent = true;
            if sent + left == bytes.len() {
                io.connection().set_leading_term(None);
                (self.sent_version, self.heartbeat_due) = (Some(version), false);
                return Poll::Ready(Ok(WriteOutcome::Wrote));
            }
            self.outgoing = Some(Outgoing { bytes, sent: sent + left, version, term });
        }
    }

    /// The next event or heartbeat, if one is due.
    fn compose(&self, snapshot: &ViewSnapshot<'_>) -> Option<Outgoing> {
        let version = snapshot.version();
        let is_new = self.sent_version != Some(version);
        if !is_new && !self.heartbeat_due {
            return None;
        }
        let mut bytes = if self.head_sent { Vec::new() } else { head(snapshot) };
        if !is_new {
            bytes.extend_from_slice(self.heartbeat);
            return Some(Outgoing { bytes, sent: 0, version, term: None });
        }
        let content = (self.write_event)(snapshot);
        if let Some(event) = content.event {
            bytes.extend_from_slice(format!("event: {event}\n").as_bytes());
        }
        bytes.extend_from_slice(format!("id: {version}\ndata: ").as_bytes());
        bytes.extend_from_slice(&content.data);
        bytes.extend_from_slice(b"\n\n");
        Some(Outgoing { bytes, sent: 0, version, term: content.leading.map(|leading| leading.term) })
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events")
            .field("sent_version", &self.sent_version)
            .field("outgoing", &self.outgoing)
            .finish_non_exhaustive()
    }
}

/// Status line and headers. The body has no length: it ends with the connection.
fn head(snapshot: &ViewSnapshot<'_>) -> Vec<u8> {
    let date = timestamp(snapshot.wall()).strftime("%a, %d %b %Y %H:%M:%S GMT");
    format!(
        "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ncache-control: no-store\r\nconnection: close\r\n\
         date: {date}\r\n\r\n"
    )
    .into_bytes()
}

/// Reads from the client until it closes the connection. Clients of event streams send nothing, so the bytes are
/// dropped.
fn poll_closed(io: &mut WatchedStream, cx: &mut Context<'_>) -> Poll<StreamEnd> {
    let mut bytes = [0; 64];
    loop {
        let mut read = ReadBuf::new(&mut bytes);
        match Pin::new(&mut *io).poll_read(cx, &mut read) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Ok(())) if read.filled().is_empty() => return Poll::Ready(StreamEnd::Gone),
            Poll::Ready(Ok(())) => {}
            Poll::Ready(Err(error)) => return Poll::Ready(StreamEnd::Failed(error)),
        }
    }
}

#[cfg(test)]
mod tests;
