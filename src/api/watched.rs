//! The socket and the bodies that hyper works with. They report to the [`Connection`] what was read and written.

use std::io;
use std::os::fd::AsRawFd as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::connection::{Connection, PendingResponse};
use super::listener::Stream;
use super::stopped_write::StoppableWrite;

/// A body that ends its [`PendingResponse`] when hyper has taken all of it.
#[derive(Debug)]
pub(super) struct CountedBody {
    body: Body,
    _pending: Arc<PendingResponse>,
}

impl CountedBody {
    pub(super) fn new(body: Body, pending: Arc<PendingResponse>) -> Self {
        Self { body, _pending: pending }
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The socket that hyper works with. It reports to the connection what was read and written.
#[derive(Debug)]
pub(super) struct WatchedStream {
    stream: Stream,
    connection: Arc<Connection>,
    /// These bytes are read before those of the socket.
    read_first: Bytes,
}

impl WatchedStream {
    pub(super) fn new(stream: Stream, connection: Arc<Connection>) -> Self {
        Self { stream, connection, read_first: Bytes::new() }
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
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // hyper flushes the socket only when its own buffer is empty.
        let polled = Pin::new(&mut self.stream).poll_flush(cx);
        if let Poll::Ready(Ok(())) = polled {
            self.connection.flushed();
        }
        polled
    }

    /// Does nothing: after a shutdown the stream is dropped, and that closes the connection.
    fn poll_shutdown(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for WatchedStream {
    fn drop(&mut self) {
        // No more bytes will be written, so the guards can be given back.
        self.connection.flushed();
    }
}
