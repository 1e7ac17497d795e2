//! The socket and the bodies that hyper works with. They report to the [`Connection`] what was read and written.

use std::io;
use std::os::fd::AsRawFd as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::connection::{Connection, PendingResponse};
use super::limits::{LIST_STALL_MAX, REQUEST_HEAD_BYTES_MAX};
use super::socket::{Stream, set_reset_on_close};
use super::stopped_write::StoppableWrite;

/// As much as hyper's buffer has anyway.
const PIECE_BYTES_MAX: usize = REQUEST_HEAD_BYTES_MAX;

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
    /// These bytes are read before those of the socket.
    read_first: Bytes,
    /// Runs while the socket takes no bytes.
    stall: Option<Pin<Box<Sleep>>>,
}

impl WatchedStream {
    pub(super) fn new(stream: Stream, connection: Arc<Connection>) -> Self {
        Self { stream, connection, read_first: Bytes::new(), stall: None }
    }

    /// These bytes are read before any others.
    pub(super) fn read_first(&mut self, mut bytes: Vec<u8>) {
        bytes.extend_from_slice(&self.read_first);
        self.read_first = bytes.into();
    }

    /// Whether there is something to read. False if the connection has ended.
    pub(super) fn poll_has_bytes(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        // Most requests fit, and then need no second read.
        let mut bytes = [0; 512];
        let mut read = ReadBuf::new(&mut bytes);
        let is_open = ready!(Pin::new(&mut *self).poll_read(cx, &mut read)).is_ok() && !read.filled().is_empty();
        self.read_first(read.filled().to_vec());
        Poll::Ready(is_open)
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    pub(super) fn socket(&self) -> &Stream {
        &self.stream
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
            // For the client, a connection that closes without an answer means "not leader", as a refused connection
            // does.
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the answer expired before it was written"));
        }
        Ok(())
    }
}

impl AsyncRead for WatchedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.read_first.is_empty() {
            let length = buf.remaining().min(self.read_first.len());
            buf.put_slice(&self.read_first.split_to(length));
            return Poll::Ready(Ok(()));
        }
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        if buf.filled().len() > before {
            self.connection.bytes_arrived();
        }
        polled
    }
}

impl AsyncWrite for WatchedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let _stoppable = StoppableWrite::to(self.stream.as_fd().as_raw_fd());
        self.check_before_write()?;
        let written = self.stream.poll_send(cx, buf);
        if written.is_pending() {
            self.connection.blocked();
            return self.poll_stall(cx).map(Err);
        }
        self.stall = None;
        written
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // hyper flushes the socket only when its own buffer is empty.
        self.connection.flushed();
        Poll::Ready(Ok(()))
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
        // No more bytes will be written, so the guards can be given back.
        self.connection.flushed();
    }
}
