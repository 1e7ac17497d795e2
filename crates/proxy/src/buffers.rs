//! How much memory the port's sockets may take.
//!
//! A container's memory limit counts the kernel's buffers, and a peer that stops reading fills them. So a socket receives
//! only a few chunks ahead, and takes no more to send while anything is unsent. That is slow over a distance, so the few
//! sockets that receive the most get a large buffer.
//!
//! At a round trip of 100 ms, a socket with a large buffer carries about 2 MiB/s, an HTTP/2 stream 320 KiB/s, and
//! others far less. Before Linux 5.14, more than 16 large transfers at once can stall.

use std::cell::{Cell, RefCell};
use std::io;
use std::os::fd::{AsFd, AsRawFd as _};
use std::rc::{Rc, Weak};
use std::time::Duration;

use bellwether_net::socket_options::prepare_sending;
use bellwether_process::clock;
use bellwether_types::ids::Protocol;
use bellwether_types::time::Instant;
use nix::libc;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::TcpStream;

pub(super) const LARGE_CHUNK_BYTES: usize = 64 * 1024;
/// The most that Linux allows by default. The kernel doubles it.
const LARGE_BUFFER_BYTES: usize = 208 * 1024;
/// With two chunks that wait to be sent, all take 9 MiB.
const LARGE_BUFFERS_MAX: usize = 16;
/// An application that refuses an upload of HTTP/1 often closes at once. Its kernel then discards what has not fitted.
const HTTP_1_APPLICATION_BUFFER_BYTES: usize = 64 * 1024;
/// A read of this size may have been a full packet.
const PACKET_BYTES: usize = 1200;
/// A large buffer goes to another socket if it has received less than a chunk in this time.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);
/// The kernel asks a silent peer after 30 s, then three times every 10 s. So a machine that has vanished frees its
/// connections in a minute.
const KEEPALIVE_IDLE_SECONDS: u32 = 30;
const KEEPALIVE_INTERVAL_SECONDS: u32 = 10;
const KEEPALIVE_PROBES: u32 = 3;
/// A value of `SO_BUF_LOCK`.
const SOCK_RCVBUF_LOCK: usize = 2;

/// Whom a socket talks to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Http1Application,
    /// Any other application, or another sidecar on this machine.
    Loopback,
    Network,
}

/// What all sockets share.
pub(super) struct Buffers {
    small_chunk: usize,
    large: RefCell<Vec<Weak<Large>>>,
    reviewed_at: Cell<Instant>,
}

/// The buffers of one socket.
pub(super) struct Buffer {
    all: Rc<Buffers>,
    side: Side,
    /// How much it has read. `None`: its size is fixed.
    bytes_read: Option<usize>,
    writes: u8,
    large: Option<Rc<Large>>,
}

struct Large {
    stream: Rc<TcpStream>,
    side: Side,
    /// Since the last review.
    bytes_read: Cell<usize>,
    /// Its socket has passed on all that it has received.
    is_empty: Cell<bool>,
    is_taken_back: Cell<bool>,
}

impl Buffers {
    /// The charts give a sidecar 96 MiB, and more with HTTP.
    pub(super) fn of(protocol: Protocol) -> Rc<Self> {
        let small_chunk = match protocol {
            Protocol::Tcp => 4 * 1024,
            Protocol::Http => 8 * 1024,
        };
        Rc::new(Self { small_chunk, large: RefCell::default(), reviewed_at: Cell::new(clock::now().boot) })
    }

    /// The size of a buffer that is not large. The kernel doubles it.
    fn usual_bytes(&self, side: Side) -> usize {
        if side == Side::Http1Application { HTTP_1_APPLICATION_BUFFER_BYTES } else { self.small_chunk }
    }

    /// Call this before a socket connects or listens. Accepted sockets have the options of their listener.
    pub(super) fn prepare(&self, socket: &impl AsFd, side: Side) -> io::Result<()> {
        setsockopt(socket, sockopt::RcvBuf, &self.usual_bytes(side))?;
        if side == Side::Http1Application {
            return Ok(());
        }
        // With a fixed small buffer the handshake would limit the window to 64 KiB. Linux rounds such a window down to
        // whole packets, so on loopback it can stay 0 after a large buffer was taken back. Linux 5.14 has the option.
        set_option(socket, libc::SOL_SOCKET, libc::SO_BUF_LOCK, 0).ok();
        // After a large window, a peer waits 200 ms at each one that is smaller than a packet, which on loopback
        // has 64 KiB. So packets must fit into the buffer that is left when a large one is taken back.
        set_option(socket, libc::IPPROTO_TCP, libc::TCP_MAXSEG, self.small_chunk).ok();
        if side == Side::Network {
            setsockopt(socket, sockopt::TcpKeepIdle, &KEEPALIVE_IDLE_SECONDS)?;
            setsockopt(socket, sockopt::TcpKeepInterval, &KEEPALIVE_INTERVAL_SECONDS)?;
            setsockopt(socket, sockopt::TcpKeepCount, &KEEPALIVE_PROBES)?;
            setsockopt(socket, sockopt::KeepAlive, &true)?;
        }
        Ok(())
    }

    fn enlarge(&self, stream: &Rc<TcpStream>, side: Side, now: Instant) -> Option<Rc<Large>> {
        let mut all = self.large.borrow_mut();
        all.retain(|large| large.strong_count() > 0);
        if all.len() == LARGE_BUFFERS_MAX && now.since(self.reviewed_at.get()) >= REVIEW_INTERVAL {
            self.reviewed_at.set(now);
            let is_unused = |large: &Large| large.bytes_read.take() < LARGE_CHUNK_BYTES && large.is_empty.get();
            let unused = all.iter().enumerate().filter(|(_, it)| it.upgrade().is_some_and(|it| is_unused(&it)));
            // Only one, because the kernel may drop the first packets that its peer sends into the smaller buffer.
            if let Some(large) = unused.map(|(at, _)| at).min().and_then(|at| all.remove(at).upgrade()) {
                large.is_taken_back.set(true);
                resize(&large.stream, self.usual_bytes(large.side));
            }
        }
        (all.len() < LARGE_BUFFERS_MAX).then(|| {
            resize(stream, LARGE_BUFFER_BYTES);
            let (stream, bytes_read) = (Rc::clone(stream), LARGE_CHUNK_BYTES.into());
            let large =
                Rc::new(Large { stream, side, bytes_read, is_empty: false.into(), is_taken_back: false.into() });
            all.push(Rc::downgrade(&large));
            large
        })
    }
}

impl Buffer {
    pub(super) fn dialed(all: &Rc<Buffers>, side: Side) -> Self {
        Self { all: Rc::clone(all), side, bytes_read: (side == Side::Network).then_some(0), writes: 0, large: None }
    }

    /// It has the options for sending from its listener.
    pub(super) fn accepted(all: &Rc<Buffers>) -> Self {
        Self { writes: 2, ..Self::dialed(all, Side::Network) }
    }

    /// The options for sending have no effect on the first write, and many sockets have no other.
    pub(super) fn before_write(&mut self, stream: &TcpStream) {
        if self.writes == 1 {
            prepare_sending(stream).ok();
        }
        self.writes = self.writes.saturating_add(1);
    }

    fn large(&self) -> Option<&Large> {
        self.large.as_deref().filter(|large| !large.is_taken_back.get())
    }

    /// The most that one read may take.
    pub(super) fn chunk(&self) -> usize {
        self.large().map_or(self.all.small_chunk, |_| LARGE_CHUNK_BYTES)
    }

    pub(super) fn note_empty(&self, is_empty: bool) {
        self.large().inspect(|large| large.is_empty.set(is_empty));
    }

    pub(super) fn note_read(&mut self, stream: &Rc<TcpStream>, length: usize) {
        if let Some(large) = self.large() {
            return large.bytes_read.update(|bytes| bytes.saturating_add(length));
        }
        if let Some(earlier) = self.bytes_read {
            // From now on the kernel would enlarge it by itself.
            self.bytes_read = Some(earlier + length).filter(|all| earlier == 0 || *all < PACKET_BYTES);
            if self.bytes_read.is_none() {
                resize(stream, self.all.small_chunk);
            }
        }
        if length >= PACKET_BYTES {
            self.large = self.all.enlarge(stream, self.side, clock::now().boot);
        }
    }
}

/// Call this when a socket on loopback has begun its handshake. The kernel must not enlarge its buffer by itself.
pub(super) fn lock_buffer(socket: &impl AsFd) {
    set_option(socket, libc::SOL_SOCKET, libc::SO_BUF_LOCK, SOCK_RCVBUF_LOCK).ok();
}

fn resize(stream: &TcpStream, bytes: usize) {
    // They fail only on a broken socket, which the next read reports.
    setsockopt(stream, sockopt::RcvBuf, &bytes).ok();
    set_option(stream, libc::IPPROTO_TCP, libc::TCP_WINDOW_CLAMP, 2 * bytes).ok();
}

fn set_option(socket: &impl AsFd, level: libc::c_int, option: libc::c_int, value: usize) -> io::Result<()> {
    let (fd, value) = (socket.as_fd().as_raw_fd(), libc::c_int::try_from(value).expect("the value is small"));
    let size = libc::socklen_t::try_from(size_of_val(&value)).expect("an int has few bytes");
    // SAFETY: the kernel reads `size` bytes of `value`, which lives until the call returns.
    #[expect(unsafe_code, reason = "nix does not know these options")]
    let result = unsafe { libc::setsockopt(fd, level, option, (&raw const value).cast(), size) };
    Ok(nix::errno::Errno::result(result).map(drop)?)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn the_packets_of_a_peer_on_loopback_fit_into_a_small_buffer() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (all, socket) = (Buffers::of(Protocol::Http), tokio::net::TcpSocket::new_v4().unwrap());
        all.prepare(&socket, Side::Loopback).unwrap();
        let _stream = socket.connect(listener.local_addr().unwrap()).await.unwrap();
        let peer = listener.accept().await.unwrap().0;
        let packet = nix::sys::socket::getsockopt(&peer, sockopt::TcpMaxSeg).unwrap();
        assert!(usize::try_from(packet).unwrap() <= all.small_chunk, "{packet}");
    }

    #[tokio::test]
    async fn a_large_buffer_goes_from_an_idle_socket_to_another_but_not_from_a_busy_or_stalled_one() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = Rc::new(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
        let all = Buffers::of(Protocol::Tcp);
        let start = all.reviewed_at.get();
        let enlarge = |reviews| all.enlarge(&stream, Side::Loopback, start.after(REVIEW_INTERVAL * reviews));
        let large: Vec<_> = (0..LARGE_BUFFERS_MAX).map(|_| enlarge(0).unwrap()).collect();
        let [stalled, busy, idle, ..] = &large[..] else { panic!("there are more") };
        busy.is_empty.set(true);
        idle.is_empty.set(true);
        assert!(enlarge(1).is_none(), "all are new");
        busy.bytes_read.set(LARGE_CHUNK_BYTES);
        assert!(enlarge(2).is_some());
        assert_eq!([stalled, busy, idle].map(|large| large.is_taken_back.get()), [false, false, true]);
    }
}
