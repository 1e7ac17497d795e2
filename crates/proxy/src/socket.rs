//! A socket of the port: how it reads and writes, and how it ends.

use std::cell::Cell;
use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::AsRawFd as _;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bellwether_net::socket_options::set_reset_on_close;
use bellwether_process::clock;
use bellwether_types::time::Instant;
use bytes::{Buf as _, BufMut as _, Bytes};
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{MsgFlags, Shutdown, recv, send, sendmsg, shutdown};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::sleep;

use super::buffers::Buffer;

/// The kernel has no event for an acknowledgement.
const ACKNOWLEDGEMENT_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Ends the writing in order.
pub(super) fn end_writing(stream: &TcpStream) {
    // A reset would discard what the kernel has not sent yet.
    set_reset_on_close(stream, false);
    shutdown(stream.as_raw_fd(), Shutdown::Write).ok();
}

/// Completes when the peer's kernel has all that was written, or the connection has failed.
pub(super) async fn acknowledged(stream: &TcpStream) {
    let wait = async {
        let mut unacknowledged: libc::c_int = 0;
        // SAFETY: the kernel writes one int, which lives until the call returns.
        #[expect(unsafe_code, reason = "nix has no function for this")]
        while unsafe { libc::ioctl(stream.as_raw_fd(), libc::TIOCOUTQ, &raw mut unacknowledged) } == 0
            && unacknowledged > 0
        {
            sleep(ACKNOWLEDGEMENT_CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = wait => {}
        _ = stream.ready(Interest::ERROR) => {}
    }
}

/// What a socket's owner and its [`Cut`] tell each other.
#[derive(Default)]
pub(super) struct Traffic {
    /// This and the next count the calls that have succeeded.
    pub(super) reads: Cell<u64>,
    pub(super) writes: Cell<u64>,
    pub(super) first_read: Cell<Option<Instant>>,
    /// It is a connection of HTTP without a request.
    pub(super) is_idle: Cell<bool>,
    pub(super) is_cut: Cell<bool>,
}

/// What ends a socket from this side.
pub(super) enum Cut {
    /// It is a client's.
    Never,
    /// It leads to the next hop, until this completes.
    When(LocalBoxFuture<'static, ()>),
    Done,
}

impl Cut {
    /// Each call of a socket begins with this. So a process that continues after a pause checks its term before it
    /// passes any byte.
    pub(super) fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        if let Self::When(cut) = self
            && cut.poll_unpin(context).is_ready()
        {
            *self = Self::Done;
        }
        if matches!(self, Self::Done) { Err(ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Writing {
    Open,
    /// The kernel keeps the next write, and sends it in one packet with the end.
    EndsNext,
    Ended,
    /// A write has got the error of a reset, so a read would show an orderly end.
    Reset,
}

pub(super) struct Socket {
    stream: Rc<TcpStream>,
    buffer: Buffer,
    cut: Cut,
    writing: Writing,
    /// The last read has got all that the kernel had.
    was_emptied: bool,
    /// The next reads return this.
    pub(super) read_again: Bytes,
    pub(super) traffic: Rc<Traffic>,
}

impl Socket {
    pub(super) fn new(stream: TcpStream, buffer: Buffer) -> Self {
        Self {
            stream: Rc::new(stream),
            buffer,
            cut: Cut::Never,
            writing: Writing::Open,
            was_emptied: false,
            read_again: Bytes::new(),
            traffic: Rc::default(),
        }
    }

    /// All calls fail from the moment in which `cut` completes.
    pub(super) fn cut_when(self, cut: impl Future<Output = ()> + 'static) -> Self {
        Self { cut: Cut::When(cut.boxed_local()), ..self }
    }

    pub(super) const fn stream(&self) -> &Rc<TcpStream> {
        &self.stream
    }

    /// Makes the next reads return these bytes first.
    pub(super) fn unread(&mut self, bytes: &[u8]) {
        (self.read_again, self.was_emptied) = (Bytes::copy_from_slice(bytes), false);
    }

    pub(super) fn check_cut(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        self.cut.check(context)
    }

    /// The most that one read takes.
    pub(super) fn chunk(&self) -> usize {
        self.buffer.chunk()
    }

    /// Asks the kernel whether it has bytes or an end.
    pub(super) fn has_news(&self) -> bool {
        recv(self.stream.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK) != Err(Errno::EAGAIN)
    }

    /// The caller checks the cut from now on.
    pub(super) fn take_cut(&mut self) -> Cut {
        std::mem::replace(&mut self.cut, Cut::Never)
    }

    /// Whether the next read returns an orderly end.
    pub(super) fn is_at_end(&self, context: &mut Context<'_>) -> bool {
        let state = || self.stream.ready(Interest::READABLE | Interest::ERROR).now_or_never();
        self.was_emptied
            && self.writing != Writing::Reset
            && self.stream.poll_read_ready(context).is_ready()
            && matches!(state(), Some(Ok(state)) if state.is_read_closed() && !state.is_error())
    }

    /// Call this only if a shutdown follows the next write at once.
    pub(super) fn announce_end(&mut self) {
        if self.writing == Writing::Open {
            self.writing = Writing::EndsNext;
        }
    }

    pub(super) fn poll_readable(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let readable = self.stream.poll_read_ready(context);
        self.buffer.note_empty(readable.is_pending());
        readable
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<usize>> {
        let mut into = into.limit(self.buffer.chunk());
        loop {
            ready!(self.poll_readable(context))?;
            match self.stream.try_read_buf(&mut into) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => {
                    self.was_emptied = into.has_remaining_mut();
                    if self.was_emptied {
                        // This tells tokio so, and saves the system call that would show it.
                        self.stream.try_io(Interest::READABLE, || Err::<(), _>(ErrorKind::WouldBlock.into())).ok();
                    }
                    return Poll::Ready(result);
                }
            }
        }
    }

    fn poll_send(&mut self, context: &mut Context<'_>, parts: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        // Without the first flag, the kernel would append to an unsent packet until that has 64 KiB.
        let (fd, flags) = (self.stream.as_raw_fd(), MsgFlags::MSG_EOR | MsgFlags::MSG_NOSIGNAL);
        let flags =
            if self.writing == Writing::EndsNext { flags | MsgFlags::from_bits_retain(libc::MSG_MORE) } else { flags };
        let send_all = || match parts {
            [only] => Ok(send(fd, only, flags)?),
            _ => Ok(sendmsg::<()>(fd, parts, &[], flags, None)?),
        };
        loop {
            ready!(self.stream.poll_write_ready(context))?;
            self.buffer.before_write(&self.stream);
            match self.stream.try_io(Interest::WRITABLE, send_all) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.cut.check(context)?;
        if !this.read_again.is_empty() {
            let length = this.read_again.len().min(into.remaining());
            into.put_slice(&this.read_again[..length]);
            this.read_again.advance(length);
            if this.read_again.is_empty() {
                this.read_again = Bytes::new();
            }
            return Poll::Ready(Ok(()));
        }
        let length = ready!(this.poll_receive(context, into))?;
        if length == 0 && this.writing == Writing::Reset {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }
        this.traffic.reads.update(|reads| reads + 1);
        this.traffic.first_read.update(|first| first.or_else(|| Some(clock::now().boot)));
        this.buffer.note_read(&this.stream, length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.cut.check(context)?;
        let sent = ready!(this.poll_send(context, parts));
        match &sent {
            Ok(_) => this.traffic.writes.update(|writes| writes + 1),
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
            Err(_) => this.writing = Writing::Reset,
        }
        Poll::Ready(sent)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.get_mut().cut.check(context))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        if matches!(self.writing, Writing::Open | Writing::EndsNext) {
            self.writing = Writing::Ended;
            end_writing(&self.stream);
        }
        Poll::Ready(Ok(()))
    }
}
