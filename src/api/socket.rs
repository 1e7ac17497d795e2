//! An accepted connection, and how much of the kernel's memory it may take.
//!
//! A container's memory limit counts the buffers of its sockets, and a client that sends requests without reading fills
//! them: by default with megabytes. So a socket receives only a few KiB ahead, and takes a write only when the earlier
//! ones have left. What a client has not read then waits in the process, where the limits of its connection apply.

use std::fmt;
use std::io;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use nix::sys::socket::{MsgFlags, send, setsockopt, sockopt};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

/// A request has a few hundred bytes, and so has a heartbeat. The kernel doubles the size.
pub(super) const RECEIVE_BUFFER_BYTES: usize = 4 << 10;
/// The size of a write to a TCP socket, and of a unix socket's send buffer. Nearly all responses fit into it.
const WRITE_BYTES_MAX: usize = 8 << 10;
/// The kernel appends up to 64 KiB to an unsent packet before it looks at any limit, so `MSG_EOR` ends a packet at this
/// size. Packets must not be much smaller: a client rounds its window up, so they would never fill it.
const PACKET_BYTES: usize = 4 << 10;

/// An accepted connection, over TCP or a unix socket.
pub(super) type Stream = Box<dyn Socket>;

/// What the server needs of a connection.
pub(super) trait Socket: AsyncRead + AsFd + fmt::Debug + Send + Sync + Unpin {
    /// Writes the beginning of `bytes` once the socket is nearly empty. So a response counts as unsent for as long as the
    /// kernel would hold much of it.
    fn poll_send(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>>;
}

/// A TCP connection whose listener has had `prepare_sending`.
#[derive(Debug)]
pub(super) struct Tcp {
    stream: TcpStream,
    /// How much was written since the last write that ended a packet.
    packet_bytes: usize,
}

impl Tcp {
    pub(super) const fn new(stream: TcpStream) -> Self {
        Self { stream, packet_bytes: 0 }
    }
}

impl Socket for Tcp {
    fn poll_send(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let bytes = &bytes[..bytes.len().min(WRITE_BYTES_MAX)];
        let ends_packet = self.packet_bytes + bytes.len() >= PACKET_BYTES;
        let flags = MsgFlags::MSG_NOSIGNAL | if ends_packet { MsgFlags::MSG_EOR } else { MsgFlags::empty() };
        loop {
            ready!(self.stream.poll_write_ready(cx))?;
            match self.stream.try_io(Interest::WRITABLE, || Ok(send(self.stream.as_raw_fd(), bytes, flags)?)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => {
                    self.packet_bytes = if ends_packet { 0 } else { self.packet_bytes + bytes.len() };
                    return Poll::Ready(written);
                }
            }
        }
    }
}

impl AsyncRead for Tcp {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsFd for Tcp {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

impl Socket for UnixStream {
    fn poll_send(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(self).poll_write(cx, bytes)
    }
}

/// A unix socket inherits no options from its listener. Its requests count as the client's memory.
pub(super) fn limit_send_buffer(stream: &UnixStream) {
    // It fails only on a broken socket, which the next read reports.
    setsockopt(stream, sockopt::SndBuf, &WRITE_BYTES_MAX).ok();
}
