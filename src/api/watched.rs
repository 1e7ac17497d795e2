//! The socket and the bodies that hyper works with. They report to the [`Connection`] what was read and written.

use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use bellwether_net::socket_options::set_reset_on_close;
use hyper::body::{Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::connection::{Connection, PendingResponse};
use super::limits::{LIST_STALL_MAX, REQUEST_HEAD_BYTES_MAX};
use super::socket::Stream;
use super::stopped_write::StoppableWrite;

/// hyper's write buffer has this size anyway.
const PIECE_BYTES_MAX: usize = REQUEST_HEAD_BYTES_MAX;
/// A client may send this much while its request waits, which is enough for any next request.
const READ_AHEAD_BYTES_MAX: usize = REQUEST_HEAD_BYTES_MAX;

/// A body that ends its [`PendingResponse`] when hyper has taken all of it. hyper gets it in pieces, because its buffer
/// grows to the size of a piece and never shrinks.
#[derive(Debug)]
pub(super) struct CountedBody {
    body: Body,
    /// What hyper has not taken of the body's last frame.
    rest: Bytes,
    _pending: Arc<PendingResponse>,
}

impl CountedBody {
    pub(super) fn new(body: Body, pending: Arc<PendingResponse>) -> Self {
        Self { body, rest: Bytes::new(), _pending: pending }
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        if self.rest.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(cx)).transpose()?.map(Frame::into_data) {
                Some(Ok(data)) => self.rest = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        let piece = self.rest.len().min(PIECE_BYTES_MAX);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(piece)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint() + SizeHint::with_exact(self.rest.len() as u64)
    }
}

/// The socket that hyper works with. It reports to the connection what was read and written.
#[derive(Debug)]
pub(super) struct WatchedStream {
    stream: Stream,
    connection: Arc<Connection>,
    /// The bytes that were read from the socket during a wait, and that hyper has not read yet.
    read_ahead: VecDeque<u8>,
    /// Runs while the socket takes no bytes.
    stall: Option<Pin<Box<Sleep>>>,
}

impl WatchedStream {
    pub(super) fn new(stream: Stream, connection: Arc<Connection>) -> Self {
        Self { stream, connection, read_ahead: VecDeque::new(), stall: None }
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    pub(super) fn socket(&self) -> &Stream {
        &self.stream
    }

    fn poll_read_socket(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        if buf.filled().len() > before {
            self.connection.bytes_arrived(buf.filled().len() - before);
        }
        polled
    }

    /// Fails if the client hangs up while its request waits. hyper stops reading as soon as it has one byte of the next
    /// request, so it would miss that, and a lock could go to a client that has gone.
    fn watch_for_hang_up(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        while let Some(received) = self.connection.received_during_wait() {
            // Bytes can be left over from an earlier wait.
            if received.max(self.read_ahead.len()) > READ_AHEAD_BYTES_MAX {
                return self.connection.interrupt_wait();
            }
            let mut bytes = [0; 512];
            let mut read = ReadBuf::new(&mut bytes);
            match self.poll_read_socket(cx, &mut read)? {
                Poll::Pending => break,
                Poll::Ready(()) if read.filled().is_empty() => return Err(io::ErrorKind::UnexpectedEof.into()),
                Poll::Ready(()) => self.read_ahead.extend(read.filled()),
            }
        }
        Ok(())
    }

    /// Completes when the client has stopped reading a list, and others would have to wait for it.
    fn poll_stall(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            ready!(self.stall.get_or_insert_with(|| Box::pin(sleep(LIST_STALL_MAX))).as_mut().poll(cx));
            if self.connection.delays_other_lists() {
                return Poll::Ready(io::Error::other("the client does not read its list"));
            }
            self.stall = None;
        }
    }

    fn check_before_write(&self) -> io::Result<()> {
        if self.connection.is_too_late_to_write() {
            // For the client, a connection that closes without a response means "not leader", as a refused connection
            // does.
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the response expired before it was written"));
        }
        Ok(())
    }
}

impl AsyncRead for WatchedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.read_ahead.is_empty() {
            return self.poll_read_socket(cx, buf);
        }
        let count = self.read_ahead.read(buf.initialize_unfilled())?;
        buf.advance(count);
        self.read_ahead.shrink_to_fit();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let _stoppable = StoppableWrite::to(self.stream.as_fd().as_raw_fd());
        self.check_before_write()?;
        let written = self.stream.poll_send(cx, buf);
        if written.is_pending() {
            return self.poll_stall(cx).map(Err);
        }
        self.stall = None;
        written
    }

    /// hyper calls this whenever it is polled and its write buffer is empty, also while a handler waits.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection.flushed();
        Poll::Ready(self.watch_for_hang_up(cx))
    }

    /// Does nothing: after a shutdown the stream is dropped, and that closes the connection.
    fn poll_shutdown(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for WatchedStream {
    fn drop(&mut self) {
        if self.stall.is_some() {
            // The kernel would keep the unsent bytes for minutes, and no limit counts a closed connection.
            set_reset_on_close(&self.stream, true);
        }
        // No more bytes will be written, so the guards can be dropped.
        self.connection.flushed();
    }
}
