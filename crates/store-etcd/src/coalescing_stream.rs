//! Sends a request in one packet.
//!
//! The HTTP/2 library passes the headers of a request to the connection before the body, and the connection sends them
//! at once. That makes two packets. Each wakes the server, which cannot do anything with the first one. So this stream
//! holds written data back until one turn of the runtime has passed without another write.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that may wait: a hundred times one of our requests. They are sent before more bytes are accepted.
const BUFFERED_BYTES_MAX: usize = 32 * 1024;

/// A stream that sends several writes together.
#[derive(Debug)]
pub(super) struct CoalescingStream<S> {
    stream: S,
    buffered: Vec<u8>,
    /// How many bytes of `buffered` the stream has accepted.
    taken: usize,
    /// The length of `buffered` when other tasks last got a turn to write more.
    len_at_last_flush: usize,
}

impl<S: AsyncWrite + Unpin> CoalescingStream<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, buffered: Vec::new(), taken: 0, len_at_last_flush: 0 }
    }

    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.taken < self.buffered.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.buffered[self.taken..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                taken => self.taken += taken,
            }
        }
        self.buffered.clear();
        self.taken = 0;
        self.len_at_last_flush = 0;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CoalescingStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.buffered.len() >= BUFFERED_BYTES_MAX {
            ready!(self.poll_drain(cx))?;
        }
        self.buffered.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.buffered.len() > self.len_at_last_flush {
            self.len_at_last_flush = self.buffered.len();
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CoalescingStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::task::noop_waker_ref;

    use super::*;

    /// Records each write separately, and accepts at most `write_max` bytes of it.
    struct Packets {
        left: Vec<Vec<u8>>,
        write_max: usize,
    }

    impl AsyncWrite for Packets {
        fn poll_write(mut self: Pin<&mut Self>, _cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            let taken = bytes.len().min(self.write_max);
            self.left.push(bytes[..taken].to_vec());
            Poll::Ready(Ok(taken))
        }

        fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    fn stream(write_max: usize) -> CoalescingStream<Packets> {
        CoalescingStream::new(Packets { left: Vec::new(), write_max })
    }

    fn write(stream: &mut CoalescingStream<Packets>, bytes: &[u8]) {
        let written = Pin::new(stream).poll_write(&mut Context::from_waker(noop_waker_ref()), bytes);
        assert!(matches!(written, Poll::Ready(Ok(taken)) if taken == bytes.len()));
    }

    /// Returns whether everything was sent.
    fn flush(stream: &mut CoalescingStream<Packets>) -> bool {
        let flushed = Pin::new(stream).poll_flush(&mut Context::from_waker(noop_waker_ref()));
        flushed.map(|result| result.expect("the stream accepts all bytes")).is_ready()
    }

    #[test]
    fn writes_of_consecutive_turns_are_sent_together() {
        let mut stream = stream(usize::MAX);
        for part in [&b"window, "[..], b"head, ", b"body"] {
            write(&mut stream, part);
            assert!(!flush(&mut stream), "the flush waits, because more data may be written");
        }
        assert!(stream.stream.left.is_empty());
        assert!(flush(&mut stream));
        assert_eq!(stream.stream.left, [b"window, head, body"]);
        assert!(flush(&mut stream), "there is nothing left to send");
        write(&mut stream, b"next");
        assert!(!flush(&mut stream) && flush(&mut stream));
        assert_eq!(stream.stream.left.len(), 2);
    }

    #[test]
    fn partial_writes_are_completed_in_order() {
        let mut stream = stream(3);
        write(&mut stream, b"0123456789");
        assert!(!flush(&mut stream) && flush(&mut stream));
        assert_eq!(stream.stream.left.concat(), b"0123456789");
    }

    #[test]
    fn a_full_buffer_is_sent_before_more_is_accepted() {
        let mut stream = stream(usize::MAX);
        write(&mut stream, &vec![0; BUFFERED_BYTES_MAX]);
        write(&mut stream, b"one more");
        assert_eq!(stream.stream.left.len(), 1, "the full buffer was sent without a flush");
    }
}
