//! A TCP proxy that can delay, silence or cut connections while they are open.
//!
//! A userland proxy is not a network. It always accepts a connection, because the kernel does, and it acknowledges
//! bytes that it then holds back. These bytes arrive when the silence ends, as after a partition.

use std::net::{self, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::background::Background;

mod connections;

use connections::serve;

/// The direction of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the proxy's client to the server.
    ToServer,
    /// From the server to the proxy's client.
    ToClient,
}

/// What happens to bytes in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// They arrive at once.
    Forward,
    /// They arrive this much later.
    Delay(Duration),
    /// They do not arrive until the flow changes, and there is no error.
    Silent,
}

#[derive(Clone, Copy, Debug)]
struct ProxyState {
    /// The server for new connections.
    server: SocketAddr,
    to_server: Flow,
    to_client: Flow,
    /// New connections are reset.
    refusing: bool,
    /// Connections accepted in an earlier generation are reset.
    generation: u64,
}

impl ProxyState {
    const fn flow(&self, direction: Direction) -> Flow {
        match direction {
            Direction::ToServer => self.to_server,
            Direction::ToClient => self.to_client,
        }
    }
}

/// A running proxy. Dropping it ends its connections and frees its port.
#[derive(Debug)]
pub struct Proxy {
    /// First, so that the connections end before their state does.
    _server: Background,
    address: SocketAddr,
    state: watch::Sender<ProxyState>,
    accepted: Arc<AtomicUsize>,
}

impl Proxy {
    /// Listens on a free loopback port and forwards to `server`.
    pub fn start(server: SocketAddr) -> Result<Self> {
        Self::start_on((Ipv4Addr::LOCALHOST, 0).into(), server)
    }

    /// Listens on this address (port 0: a free one) and forwards to `server`.
    pub fn start_on(address: SocketAddr, server: SocketAddr) -> Result<Self> {
        // This bind is not async, so the caller may be inside a runtime of its own.
        let listener =
            net::TcpListener::bind(address).with_context(|| format!("the proxy cannot listen on {address}"))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let background = Background::start(&format!("proxy {address}"))?;
        let listener = background.create(|| TcpListener::from_std(listener))?;
        let initial =
            ProxyState { server, to_server: Flow::Forward, to_client: Flow::Forward, refusing: false, generation: 0 };
        let (state, watched) = watch::channel(initial);
        let accepted = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&accepted);
        background.spawn(async move { serve(listener, &watched, &counter).await });
        Ok(Self { _server: background, address, state, accepted })
    }

    /// The address on which it listens.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The server for new connections.
    pub fn server(&self) -> SocketAddr {
        self.state.borrow().server
    }

    /// How many connections it has accepted, refused ones included.
    pub fn accepted(&self) -> usize {
        self.accepted.load(Ordering::Relaxed)
    }

    /// Switches one direction, for open connections and for later ones.
    pub fn set(&self, direction: Direction, flow: Flow) {
        self.state.send_modify(|state| match direction {
            Direction::ToServer => state.to_server = flow,
            Direction::ToClient => state.to_client = flow,
        });
    }

    /// Forwards everything again: silence ends, and new connections are accepted.
    pub fn heal(&self) {
        self.state.send_modify(|state| {
            (state.to_server, state.to_client, state.refusing) = (Flow::Forward, Flow::Forward, false);
        });
    }

    /// Silences both directions. Connections stay open.
    pub fn black_hole(&self) {
        self.set(Direction::ToServer, Flow::Silent);
        self.set(Direction::ToClient, Flow::Silent);
    }

    /// Resets every open connection, and forwards new ones to another server, as if the address had a new owner.
    pub fn retarget(&self, server: SocketAddr) {
        self.state.send_modify(|state| {
            state.generation += 1;
            state.server = server;
        });
    }

    /// Forwards new connections to another server, like a load balancer. Open connections keep their server.
    pub fn balance_to(&self, server: SocketAddr) {
        self.state.send_modify(|state| state.server = server);
    }

    /// Resets every open connection (RST). New ones are accepted.
    pub fn cut(&self) {
        self.state.send_modify(|state| state.generation += 1);
    }

    /// Resets every open connection, and new ones until [`heal`](Self::heal).
    pub fn cut_and_refuse(&self) {
        self.state.send_modify(|state| {
            state.generation += 1;
            state.refusing = true;
        });
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Read as _, Write as _};
    use std::thread;

    use super::*;
    use crate::PATIENCE;
    use crate::moment::Moment;

    /// How long nothing may come through a silent direction. A shorter time could only make the test pass wrongly.
    const SILENCE: Duration = Duration::from_millis(100);

    /// A server that sends back what it receives, on any number of connections.
    fn echo() -> SocketAddr {
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let serve = |mut stream: net::TcpStream| {
            let mut buffer = [0; 1024];
            while let Ok(length @ 1..) = stream.read(&mut buffer) {
                if stream.write_all(&buffer[..length]).is_err() {
                    return;
                }
            }
        };
        thread::Builder::new()
            .spawn(move || {
                for stream in listener.incoming() {
                    let stream = stream.unwrap();
                    thread::Builder::new().spawn(move || serve(stream)).unwrap();
                }
            })
            .unwrap();
        address
    }

    fn connect(proxy: &Proxy) -> net::TcpStream {
        let stream = net::TcpStream::connect(proxy.address()).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }

    fn round_trip(stream: &mut net::TcpStream, text: &str) -> io::Result<String> {
        stream.write_all(text.as_bytes())?;
        receive(stream, text.len())
    }

    fn receive(stream: &mut net::TcpStream, length: usize) -> io::Result<String> {
        let mut back = vec![0; length];
        stream.read_exact(&mut back)?;
        Ok(String::from_utf8(back).unwrap())
    }

    #[test]
    fn silence_holds_back_either_way_and_delivers_when_it_ends() {
        for direction in [Direction::ToServer, Direction::ToClient] {
            let proxy = Proxy::start(echo()).unwrap();
            let mut stream = connect(&proxy);
            assert_eq!(round_trip(&mut stream, "before").unwrap(), "before");
            proxy.set(direction, Flow::Silent);
            stream.set_read_timeout(Some(SILENCE)).unwrap();
            let error = round_trip(&mut stream, "during").unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::WouldBlock, "{direction:?}");
            stream.set_read_timeout(Some(PATIENCE)).unwrap();
            proxy.heal();
            assert_eq!(receive(&mut stream, 6).unwrap(), "during");
            assert_eq!(round_trip(&mut stream, "after").unwrap(), "after");
        }
    }

    #[test]
    fn a_cut_resets_open_connections_and_takes_new_ones() {
        let proxy = Proxy::start(echo()).unwrap();
        let mut stream = connect(&proxy);
        round_trip(&mut stream, "x").unwrap();
        proxy.cut();
        assert_eq!(stream.read(&mut [0; 1]).unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        assert_eq!(round_trip(&mut connect(&proxy), "again").unwrap(), "again");
    }

    #[test]
    fn refusing_resets_new_connections_until_healed() {
        let proxy = Proxy::start(echo()).unwrap();
        proxy.cut_and_refuse();
        assert!(round_trip(&mut connect(&proxy), "x").is_err());
        proxy.heal();
        assert_eq!(round_trip(&mut connect(&proxy), "again").unwrap(), "again");
    }

    #[test]
    fn a_delay_delays_each_way() {
        let proxy = Proxy::start(echo()).unwrap();
        let by = Duration::from_millis(50);
        proxy.set(Direction::ToServer, Flow::Delay(by));
        proxy.set(Direction::ToClient, Flow::Delay(by));
        let begin = Moment::now();
        round_trip(&mut connect(&proxy), "x").unwrap();
        assert!(Moment::now().since(begin) >= 2 * by);
    }
}
