//! The bytes of a connection, with or without TLS.

use std::convert::Infallible;
use std::future::{self, Ready};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Semaphore;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

/// `ReadyForQuery` outside a transaction. No other response has these bytes, because no text has a zero byte.
const IDLE: &[u8] = b"Z\0\0\0\x05I";

pub(super) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// Any kind of connection as one type, so that the program contains the library only once.
pub(super) struct Wire {
    stream: Box<dyn ByteStream>,
    binding: Option<Vec<u8>>,
    /// The local port, if it is TCP.
    pub(super) port: Option<u16>,
    /// Gets a permit when the server reports that it is idle. The library hides that report, and returns an error before it.
    pub(super) idle: Arc<Semaphore>,
    /// The last eight bytes, as a number because every byte of a response passes through it.
    last_read: u64,
}

impl Wire {
    pub(super) fn new(stream: impl ByteStream + 'static, binding: Option<Vec<u8>>, port: Option<u16>) -> Self {
        Self { stream: Box::new(stream), binding, port, idle: Arc::new(Semaphore::new(0)), last_read: 0 }
    }
}

/// Tells the library that the connection needs no further handshake.
pub(super) struct Established;

impl TlsConnect<Wire> for Established {
    type Stream = Wire;
    type Error = Infallible;
    type Future = Ready<Result<Wire, Infallible>>;

    fn connect(self, wire: Wire) -> Self::Future {
        future::ready(Ok(wire))
    }
}

impl TlsStream for Wire {
    fn channel_binding(&self) -> ChannelBinding {
        self.binding.clone().map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl AsyncRead for Wire {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, into))?;
        self.last_read = into.filled()[before..].iter().fold(self.last_read, |earlier, byte| {
            let last = earlier << 8 | u64::from(*byte);
            if last.to_be_bytes().ends_with(IDLE) && self.idle.available_permits() == 0 {
                self.idle.add_permits(1);
            }
            last
        });
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
