//! Sends an event stream (Server-Sent Events): the newest view first, then each change.
//!
//! **Only the newest view.** There is no queue. An event is written from the view of the moment when the socket takes
//! bytes, not when the view changes. A client that does not read misses the views of that time. When it reads again, it
//! gets the newest one.
//!
//! **No release waits for a stream.** An event that says "I lead" is an answer like a 200. So two conditions must hold
//! before the lock is released: every answer from a view that leads has been sent, and its promise has expired.
//!
//! The order guard → view → clock → promise is that of [`ValidResponses`](super::ValidResponses). One call of
//! [`Events::poll_write`] does all four steps and the write. The socket takes bytes in that call or it does not, and
//! the guard is given back before the call returns. So no guard is held while a client does not read, and
//! `all_expired()` never waits for a stream longer than one system call takes. After the call there are three cases:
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

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bellwether_types::protections::Sabotage;
use nix::sys::socket::{setsockopt, sockopt};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;

use super::event_source::{Events, Outgoing};
use super::watched::WatchedStream;

/// JSON logs show this name and users filter by it, so it does not follow the path of the module.
const LOG_TARGET: &str = "bellwether::api::events";
/// The size in bytes of the socket's send buffer. The kernel doubles it. It holds about ten events for a client that
/// does not read. With a larger buffer the client would get more outdated events, and the sidecar would notice later
/// that the client has stopped reading.
const SEND_BUFFER: usize = 8192;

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
            tracing::debug!(target: LOG_TARGET, %error, "cannot limit the send buffer; a client that stops reading is detected later");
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
        let guard = shared.valid_responses().guard();
        loop {
            let view = shared.view();
            let snapshot = shared.snapshot(&view).limited_to(self.asked);
            let Some(outgoing) = self.outgoing.take().or_else(|| self.compose(&snapshot)) else {
                return Poll::Ready(Ok(WriteOutcome::NothingToSend));
            };
            let Outgoing { bytes, sent, version, term } = outgoing;
            io.connection().set_leading_term(term.filter(|_| !Sabotage::StaleEvents.is_on()));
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
                    if sent > 0 || Sabotage::StaleEvents.is_on() {
                        self.outgoing = Some(Outgoing { bytes, sent, version, term });
                    }
                    return Poll::Pending;
                }
            };
            if let Some(leading) = snapshot.leading().filter(|leading| Some(leading.term) == term) {
                guard.record_expiry(leading.expiry);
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
