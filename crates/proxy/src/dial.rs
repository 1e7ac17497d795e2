//! Connects to the next hop: the application, or the leader port of the leader.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::rc::Rc;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_types::backoff::Backoff;
use bellwether_types::time::Instant;
use nix::errno::Errno;
use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrStorage};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::buffers::{Buffers, Side, lock_buffer};
use super::route::{Obstacle, Peer};

/// How long one address may take to accept. After that time the kernel would send its first packet again, too.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// On loopback a connection is made at once, unless the listener's backlog is full. The kernel would then try again only
/// after a second, so the sidecar does it sooner. The time doubles, for an application that accepts nothing.
const BACKLOG_WAITS: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(250));
/// After a failure, a name is looked up again at most this often. A new container's name appears within a second.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(500);
/// Lookups at a time. One that hangs blocks a thread, and must not delay the lookup of the next leader.
const LOOKUPS_MAX: usize = 4;

/// Connects to leaders. It looks a name up once in each term, and again after a failure.
pub(super) struct Dialer {
    /// `--leader-port`
    listen: SocketAddr,
    buffers: Rc<Buffers>,
    lookups: Mutex<Lookups>,
    /// While the application's backlog is full, connections to it are made one after another.
    turn: Mutex<()>,
}

#[derive(Default)]
struct Lookups {
    running: JoinSet<Lookup>,
    /// Whom the newest running lookup is for.
    awaited: Option<Peer>,
    last: Option<Lookup>,
}

struct Lookup {
    peer: Peer,
    addresses: Result<Vec<SocketAddr>, Obstacle>,
    at: Instant,
    /// Whether a connection to these addresses has failed.
    has_failed: bool,
}

impl Dialer {
    pub(super) fn new(listen: SocketAddr, buffers: Rc<Buffers>) -> Self {
        Self { listen, buffers, lookups: Mutex::default(), turn: Mutex::default() }
    }

    pub(super) async fn dial(&self, peer: &Peer) -> Result<TcpStream, Obstacle> {
        let connected = connect(&self.addresses_of(peer).await?, &self.buffers, Side::Network, CONNECT_TIMEOUT).await;
        if connected.is_err()
            && let Some(last) = self.lookups.lock().await.last.as_mut().filter(|last| last.peer == *peer)
        {
            last.has_failed = true;
        }
        connected.map_err(|error| Obstacle::Unreachable(peer.clone(), error.to_string()))
    }

    /// Waits while the application's backlog is full. After a handover all waiting connections arrive together, and
    /// many servers have a backlog of less than ten.
    pub(super) async fn dial_application(&self, port: u16, side: Side) -> Result<TcpStream, Obstacle> {
        let loopbacks = [(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()];
        let (mut turn, mut waits) = (None, BACKLOG_WAITS);
        let mut is_full = self.turn.try_lock().is_err();
        loop {
            if is_full && turn.is_none() {
                turn = Some(self.turn.lock().await);
            }
            match connect(&loopbacks, &self.buffers, side, waits.next_wait()).await {
                Err(error) if error.kind() == io::ErrorKind::TimedOut => is_full = true,
                connected => return connected.map_err(|error| Obstacle::NoApplication(port, error.to_string())),
            }
        }
    }

    /// Cancel-safe: the next caller gets the result of a lookup that is running.
    async fn addresses_of(&self, peer: &Peer) -> Result<Vec<SocketAddr>, Obstacle> {
        let mut lookups = self.lookups.lock().await;
        loop {
            if let Some(last) = lookups.last.as_ref().filter(|last| last.peer == *peer)
                && (!last.has_failed || clock::now().boot.since(last.at) < LOOKUP_INTERVAL)
            {
                return last.addresses.clone();
            }
            if lookups.awaited.as_ref() != Some(peer) && lookups.running.len() < LOOKUPS_MAX {
                lookups.awaited = Some(peer.clone());
                let (peer, listen) = (peer.clone(), self.listen);
                lookups.running.spawn_blocking(move || look_up(peer, listen));
            }
            let done = lookups.running.join_next().await.expect("a lookup is running");
            let done = done.expect("a panic ends the process, and no lookup is aborted");
            lookups.awaited.take_if(|awaited| *awaited == done.peer);
            lookups.last = Some(done);
        }
    }
}

fn look_up(peer: Peer, listen: SocketAddr) -> Lookup {
    let addresses = match peer.address.as_str().to_socket_addrs() {
        Ok(found) => {
            let others: Vec<_> = found.filter(|address| !is_own(*address, listen)).collect();
            if others.is_empty() { Err(Obstacle::OwnAddress(peer.clone())) } else { Ok(others) }
        }
        Err(error) => Err(Obstacle::Unreachable(peer.clone(), error.to_string())),
    };
    Lookup { peer, has_failed: addresses.is_err(), addresses, at: clock::now().boot }
}

/// Whether a connection to `target` would arrive at the listener on `listen`.
fn is_own(target: SocketAddr, listen: SocketAddr) -> bool {
    let ip = target.ip().to_canonical();
    if target.port() != listen.port() {
        return false;
    }
    if !listen.ip().is_unspecified() {
        return ip == listen.ip().to_canonical();
    }
    (ip.is_ipv4() || listen.is_ipv6()) && (ip.is_loopback() || source_for(target).is_ok_and(|source| source == ip))
}

/// The address from which this machine would send to `target`. To connect a UDP socket sends nothing. The list of
/// interfaces is no alternative: the packaged service may not read it.
fn source_for(target: SocketAddr) -> io::Result<IpAddr> {
    let any = if target.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(target)?;
    Ok(socket.local_addr()?.ip().to_canonical())
}

/// Connects to the first address that accepts. The error is a timeout if there was one, or else that of the first address.
async fn connect(addresses: &[SocketAddr], buffers: &Buffers, side: Side, timeout: Duration) -> io::Result<TcpStream> {
    let mut first = None;
    for address in addresses {
        let error = match connect_one(*address, buffers, side, timeout).await {
            // If nothing listens on a local port, the kernel can choose it as the source, and connect it to itself.
            Ok(stream) if stream.local_addr().is_ok_and(|source| source == *address) => {
                stream.set_zero_linger().ok();
                io::ErrorKind::ConnectionRefused.into()
            }
            Ok(stream) => return Ok(stream),
            Err(error) => error,
        };
        if first.is_none() || error.kind() == io::ErrorKind::TimedOut {
            first = Some(error);
        }
    }
    Err(first.expect("there is at least one address"))
}

async fn connect_one(address: SocketAddr, buffers: &Buffers, side: Side, timeout: Duration) -> io::Result<TcpStream> {
    let family = if address.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
    let fd = socket::socket(family, SockType::Stream, SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC, None)?;
    let side = if side == Side::Network && address.ip().is_loopback() { Side::Loopback } else { side };
    buffers.prepare(&fd, side)?;
    match socket::connect(fd.as_raw_fd(), &SockaddrStorage::from(address)) {
        Ok(()) | Err(Errno::EINPROGRESS) => {}
        Err(error) => return Err(error.into()),
    }
    if side == Side::Loopback {
        lock_buffer(&fd);
    }
    let stream = TcpStream::from_std(fd.into())?;
    // On loopback it is connected already. tokio's own `connect` would wait, and the timer costs a system call.
    if stream.peer_addr().is_ok() {
        return Ok(stream);
    }
    tokio::time::timeout(timeout, stream.writable()).await??;
    stream.take_error()?.map_or(Ok(stream), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn more_connections_than_the_backlog_holds_all_reach_the_application() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let (address, listener) = (socket.local_addr().unwrap(), socket.listen(1).unwrap());
        let (dialer, count) = (Dialer::new(address, Buffers::of(bellwether_types::ids::Protocol::Tcp)), 20);
        let dial_all = futures_util::future::try_join_all(
            (0..count).map(|_| dialer.dial_application(address.port(), Side::Loopback)),
        );
        let accept_all = async {
            for _ in 0..count {
                tokio::time::sleep(Duration::from_millis(10)).await;
                listener.accept().await.unwrap();
            }
            Ok(())
        };
        assert_eq!(tokio::try_join!(dial_all, accept_all).map(|(connected, ())| connected.len()), Ok(count));
    }

    #[test]
    fn an_address_is_the_own_one_if_the_listener_would_accept_it() {
        for (target, listen, own) in [
            ("127.0.0.1:1", "127.0.0.1:1", true),
            ("127.0.0.2:1", "0.0.0.0:1", true),
            ("127.0.0.1:1", "[::]:1", true),
            ("[::1]:1", "[::]:1", true),
            ("127.0.0.1:2", "0.0.0.0:1", false),
            ("127.0.0.2:1", "127.0.0.1:1", false),
            ("[::1]:1", "0.0.0.0:1", false),
        ] {
            assert_eq!(is_own(target.parse().unwrap(), listen.parse().unwrap()), own, "{target} {listen}");
        }
    }
}
