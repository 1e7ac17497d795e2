//! A socket with the bytes that it has received and the bytes that it has to send, and the ways in which it ends.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bellwether_net::socket_options::set_reset_on_close;
use bellwether_process::clock;
use bellwether_proxy_framing::http_2::frames::Transport;
use bellwether_proxy_framing::queue::Queue;
use tokio::io::{AsyncReadExt as _, AsyncWrite};
use tokio::time::timeout;

use crate::socket::{Socket, acknowledged, end_writing};

/// How long a peer gets to take the last bytes, or to send more of what nobody reads.
pub(super) const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
/// Many clients read an answer only after their whole upload. nginx gives them as much time.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between the last bytes and a reset. Some systems discard what is unread when a reset arrives.
const RESET_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Wire {
    pub(super) socket: Socket,
    pub(super) input: Queue,
    pub(super) output: Queue,
    has_had_its_turn: bool,
}

impl Wire {
    pub(super) fn new(socket: Socket) -> Self {
        Self { socket, input: Queue::default(), output: Queue::default(), has_had_its_turn: false }
    }

    /// Reads one chunk into `input`, and returns its length. Other tasks run between two chunks.
    pub(super) fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if std::mem::take(&mut self.has_had_its_turn) && self.socket.poll_readable(context).is_ready() {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        if self.socket.poll_readable(context).is_ready() {
            let input = self.input.back();
            input.reserve_exact(self.socket.chunk());
            if let Poll::Ready(read) = pin!(self.socket.read_buf(input)).poll(context) {
                self.has_had_its_turn = true;
                self.input.consume(0);
                return Poll::Ready(read);
            }
        }
        self.socket.check_cut(context)?;
        self.input.shrink();
        Poll::Pending
    }

    pub(super) async fn fill(&mut self) -> io::Result<usize> {
        poll_fn(|context| self.poll_fill(context)).await
    }

    /// Whether it has not ended and has got no more bytes. The task is woken when that changes.
    pub(super) fn is_quiet(&mut self, context: &mut Context<'_>) -> bool {
        self.has_had_its_turn = false;
        self.input.is_empty() && self.poll_fill(context).is_pending()
    }

    /// Gives all of `output` to the kernel.
    pub(super) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.output.is_empty() {
            let written = Pin::new(&mut self.socket).poll_write(context, &self.output);
            if written.is_pending() {
                self.output.shrink();
            }
            self.output.consume(ready!(written)?);
        }
        self.output.consume(0);
        Poll::Ready(Ok(()))
    }

    pub(super) async fn flush(&mut self) -> io::Result<()> {
        poll_fn(|context| self.poll_flush(context)).await
    }

    /// Waits until the peer has all of `output`. A reset would discard the rest.
    pub(super) async fn deliver(&mut self) {
        if self.flush().await.is_ok() {
            acknowledged(self.socket.stream()).await;
        }
    }

    /// Ends in order. Its peer must have nothing more to send.
    pub(super) fn close(self) {
        set_reset_on_close(self.socket.stream(), false);
    }

    /// Ends in order, and reads what its peer still sends. Unread bytes would reset the connection, and the peer could
    /// lose the last answer.
    pub(super) async fn linger(mut self) {
        end_writing(self.socket.stream());
        timeout(DISCARD_TIMEOUT, self.discard()).await.ok();
    }

    /// Ends with a reset, after the peer has got what came before.
    pub(super) async fn reset(mut self) {
        set_reset_on_close(self.socket.stream(), true);
        timeout(LINGER_TIMEOUT, self.deliver()).await.ok();
        timeout(RESET_PAUSE, self.discard()).await.ok();
    }

    async fn discard(&mut self) {
        while matches!(timeout(LINGER_TIMEOUT, self.fill()).await, Ok(Ok(1..))) {
            self.input.clear();
        }
    }

    /// Its next reads return `input` first.
    pub(super) fn into_socket(mut self) -> Socket {
        self.socket.unread(&self.input);
        self.socket
    }
}

impl Transport for Wire {
    fn input(&mut self) -> &mut Queue {
        &mut self.input
    }

    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        Self::poll_fill(self, context)
    }

    fn writer(&mut self) -> Pin<&mut impl AsyncWrite> {
        Pin::new(&mut self.socket)
    }

    fn now(&self) -> Duration {
        Duration::from_nanos(clock::now().boot.nanos())
    }
}
