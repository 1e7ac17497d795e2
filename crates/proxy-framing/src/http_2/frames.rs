//! The socket below h2. It keeps h2's queues short, in which the smallest frame takes some hundred bytes.
//!
//! h2 reads as long as there are frames, so it gets only a few in each turn. The streams then copy their data out. And
//! they add no frame while the socket is behind.

use std::cell::Cell;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;

use super::budget::Budget;
use crate::queue::Queue;

/// So many frames take about as much memory in h2's queue as the socket's buffer does.
pub const FRAMES_PER_TURN: u8 = 32;
const FRAME_HEAD_BYTES: usize = 9;
/// What a client sends before its first frame.
const PREFACE_BYTES: usize = 24;
/// h2 may add a frame for each that it reads. So it gets no more from a client that does not read.
pub const FRAMES_WHILE_BEHIND_MAX: usize = 1024;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const PADDED: u8 = 8;

/// The connection that carries the frames.
pub trait Transport: Unpin {
    /// Returns the bytes that have arrived and are not consumed yet.
    fn input(&mut self) -> &mut Queue;
    /// Reads more bytes into the input, and returns their number, which is 0 at the end of the connection.
    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>>;
    /// Returns the sending side of the connection.
    fn writer(&mut self) -> Pin<&mut impl AsyncWrite>;
    /// Returns the time of a clock that never goes back.
    fn now(&self) -> Duration;
}

/// What a connection shares with its streams.
#[derive(Default)]
pub struct Pace {
    frames_left: Cell<u8>,
    /// h2 has bytes that the kernel has not taken.
    is_behind: Cell<bool>,
    /// The peer's first frame has come, which has its limit of streams.
    has_settings: Cell<bool>,
    is_closed: Cell<bool>,
    /// The last head or trailers that needed several frames: their stream, and the size of these frames.
    large_block: Cell<(u32, usize)>,
    changed: Notify,
}

impl Pace {
    /// Call this each time the connection's task runs.
    pub fn begin_turn(&self) {
        self.frames_left.set(FRAMES_PER_TURN);
    }

    /// Whether h2 has bytes that the kernel has not taken yet.
    pub fn is_behind(&self) -> bool {
        self.is_behind.get() && !self.is_closed()
    }

    /// Whether the peer's first frame, which states its limit of streams, has arrived.
    pub fn has_settings(&self) -> bool {
        self.has_settings.get()
    }

    /// Whether h2 has dropped the connection.
    pub fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// The size of the frames of this stream's last head or trailers. It is 0 if they have fitted into one.
    pub fn large_block_of(&self, stream: u32) -> usize {
        Some(self.large_block.get()).filter(|(id, _)| *id == stream).map_or(0, |(_, bytes)| bytes)
    }

    /// Waits until the kernel has taken all that h2 has tried to write.
    pub async fn caught_up(&self) {
        while self.is_behind() {
            self.changed.notified().await;
        }
    }

    /// Waits until the kernel has the frames that the caller has added. h2 discards them when it resets their stream.
    pub async fn written(&self) {
        tokio::task::yield_now().await;
        self.caught_up().await;
    }

    /// Waits until the peer's settings have arrived or the connection has ended.
    pub async fn settings(&self) {
        while !self.has_settings() && !self.is_closed() {
            self.changed.notified().await;
        }
    }

    fn change(&self, flag: &Cell<bool>, to: bool) {
        if flag.replace(to) != to {
            self.changed.notify_waiters();
        }
    }
}

/// The stream of bytes that h2 reads and writes in place of the socket.
pub struct Frames<T> {
    wire: T,
    pace: Rc<Pace>,
    budget: Budget,
    /// The type of the current frame.
    kind: u8,
    /// The bytes before the next frame.
    rest: usize,
    /// The size of the last head or trailers so far.
    block_bytes: usize,
    /// The number of frames read since the last flush while writing was blocked. A connection to a server does not
    /// count them: if both sides stopped reading, they could wait for each other.
    read_while_behind: Option<usize>,
}

impl<T: Transport> Frames<T> {
    /// Wraps a connection from a client, which begins with the preface.
    pub const fn of_client(wire: T, pace: Rc<Pace>) -> Self {
        Self {
            wire,
            pace,
            budget: Budget::FULL,
            kind: DATA,
            rest: PREFACE_BYTES,
            block_bytes: 0,
            read_while_behind: Some(0),
        }
    }

    /// Wraps a connection to the next hop.
    pub const fn of_server(wire: T, pace: Rc<Pace>) -> Self {
        Self { wire, pace, budget: Budget::FULL, kind: DATA, rest: 0, block_bytes: 0, read_while_behind: None }
    }

    fn begin_frame(&mut self, [high, middle, low, kind, _, stream @ ..]: [u8; FRAME_HEAD_BYTES]) -> io::Result<()> {
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        if length == 0 {
            self.budget.spend(self.wire.now())?;
        } else if matches!(kind, DATA | HEADERS) {
            self.budget.refund();
        }
        (self.kind, self.rest) = (kind, FRAME_HEAD_BYTES + length);
        self.pace.frames_left.update(|frames| frames - 1);
        self.read_while_behind = self.read_while_behind.map(|frames| frames + usize::from(self.pace.is_behind()));
        // The first bit of a stream identifier is reserved.
        let stream = u32::from_be_bytes(stream) << 1 >> 1;
        if kind == HEADERS {
            self.block_bytes = length;
            self.pace.large_block.update(|last| if last.0 == stream { (stream, 0) } else { last });
        } else if kind == CONTINUATION {
            self.block_bytes += length;
            self.pace.large_block.set((stream, self.block_bytes));
        }
        Ok(())
    }
}

impl<T> Drop for Frames<T> {
    fn drop(&mut self) {
        self.pace.change(&self.pace.is_closed, true);
    }
}

impl<T: Transport> AsyncRead for Frames<T> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.rest == 0 || this.wire.input().is_empty() {
            match this.wire.input().first_chunk::<FRAME_HEAD_BYTES>().copied().filter(|_| this.rest == 0) {
                // This frame changes nothing, and h2 would end the connection after a hundred of its kind.
                Some([0, 0, 0, DATA, flags, ..]) if flags & (END_STREAM | PADDED) == 0 => {
                    this.budget.spend(this.wire.now())?;
                    this.wire.input().consume(FRAME_HEAD_BYTES);
                }
                Some(_) if this.read_while_behind >= Some(FRAMES_WHILE_BEHIND_MAX) => return Poll::Pending,
                Some(_) if this.pace.frames_left.get() == 0 => {
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
                Some(head) => this.begin_frame(head)?,
                // The streams run before h2 learns of an end. It would forget then which answers were complete.
                None if ready!(this.wire.poll_fill(context))? == 0 => return Poll::Ready(Ok(())),
                None => {}
            }
        }
        let Self { wire, pace, kind, rest, .. } = this;
        let length = into.remaining().min(*rest).min(wire.input().len());
        into.put_slice(&wire.input()[..length]);
        wire.input().consume(length);
        *rest -= length;
        if *rest == 0 {
            pace.change(&pace.has_settings, true);
            if *kind == CONTINUATION {
                // The frame's stream must see `large_block` before the next block replaces it.
                pace.frames_left.set(0);
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<T: Transport> AsyncWrite for Frames<T> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.wire.writer().poll_write_vectored(context, parts) {
            Poll::Pending => {
                self.pace.is_behind.set(true);
                Poll::Pending
            }
            // The peer's last frames must still be read. A read reports the end after them.
            Poll::Ready(Err(error)) if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => {
                Poll::Ready(Ok(parts.iter().map(|part| part.len()).sum()))
            }
            written @ Poll::Ready(_) => written,
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pace.change(&self.pace.is_behind, false);
        if self.read_while_behind.as_mut().map(std::mem::take) >= Some(FRAMES_WHILE_BEHIND_MAX) {
            context.waker().wake_by_ref();
        }
        self.wire.writer().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.wire.writer().poll_shutdown(context)
    }
}
