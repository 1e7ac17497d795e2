//! Proxies between the members of etcd that can hold bytes back, but never change or reorder them.

use std::collections::BTreeSet;
use std::io;
use std::net::{self, SocketAddr};

use anyhow::Result;
use support::Background;
use support::etcd::ProxiedPeer;
use support::ports::free_loopback_address;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The types of raft's messages.
#[derive(Clone, Copy)]
pub enum Message {
    HeartbeatResponse = 9,
    ReadIndex = 15,
}

/// From one member to another. A member is named by the address of its proxy.
pub type Link = (SocketAddr, SocketAddr);

#[derive(Default)]
struct State {
    held: BTreeSet<Link>,
    flows: Vec<Flow>,
}

/// One direction of a connection.
struct Flow {
    link: Link,
    bytes: Vec<u8>,
    /// How many of the bytes may pass.
    released: usize,
}

impl Flow {
    /// On a stream, a message follows its length in eight bytes, and begins with its type.
    fn end_of_next(&self, message: Message) -> Option<usize> {
        self.bytes.windows(10).enumerate().find_map(|(at, window)| {
            let [0, 0, 0, 0, 0, 0, 0, length, 8, kind] = *window else { return None };
            Some(at + 8 + usize::from(length)).filter(|end| kind == message as u8 && *end > self.released)
        })
    }
}

pub struct PeerLinks {
    _background: Background,
    state: watch::Sender<State>,
    pub peers: Vec<ProxiedPeer>,
}

impl PeerLinks {
    pub fn start(members: usize) -> Result<Self> {
        let (background, state) = (Background::start("peer links")?, watch::Sender::default());
        let mut peers = Vec::new();
        for _ in 0..members {
            let listener = net::TcpListener::bind("127.0.0.1:0")?;
            listener.set_nonblocking(true)?;
            let peer = ProxiedPeer { listens: free_loopback_address()?, advertised: listener.local_addr()? };
            background.spawn(serve(background.create(|| TcpListener::from_std(listener))?, peer, state.clone()));
            peers.push(peer);
        }
        Ok(Self { _background: background, state, peers })
    }

    pub fn link(&self, from: usize, to: usize) -> Link {
        (self.peers[from].advertised, self.peers[to].advertised)
    }

    pub fn hold(&self, links: &[Link]) {
        self.state.send_modify(|state| state.held.extend(links));
    }

    pub fn release(&self, links: &[Link]) {
        for link in links {
            self.state.send_modify(|state| _ = state.held.remove(link));
            self.deliver(*link, |flow| Some(flow.bytes.len()));
        }
    }

    /// etcd closes a connection on which nothing has arrived for 5 s.
    pub fn deliver_one_byte(&self, links: &[Link]) {
        for link in links {
            self.deliver(*link, |flow| Some(flow.released + 1));
        }
    }

    pub fn deliver_up_to(&self, link: Link, message: Message) {
        self.deliver(link, |flow| flow.end_of_next(message));
    }

    fn deliver(&self, link: Link, end: impl Fn(&Flow) -> Option<usize>) {
        self.state.send_modify(|state| {
            for flow in state.flows.iter_mut().filter(|flow| flow.link == link) {
                flow.released = end(flow).unwrap_or(flow.released).min(flow.bytes.len());
            }
        });
    }
}

async fn serve(listener: TcpListener, peer: ProxiedPeer, state: watch::Sender<State>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        connections.spawn(forward(client, peer, state.clone()));
    }
}

/// A member names itself in the head of each request that carries raft's messages. Other requests are never held.
async fn forward(mut client: TcpStream, peer: ProxiedPeer, state: watch::Sender<State>) -> io::Result<()> {
    let mut server = TcpStream::connect(peer.listens).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    let (mut from_client, mut head) = (BufReader::new(from_client), String::new());
    while from_client.read_line(&mut head).await? > "\r\n".len() {}
    let named = head.lines().find_map(|line| line.strip_prefix("X-Peerurls: http://")?.parse().ok());
    let (client, server) = (named.unwrap_or(peer.advertised), peer.advertised);
    tokio::select! {
        ended = pump(head.as_bytes().chain(from_client), to_server, (client, server), &state) => ended,
        ended = pump(from_server, to_client, (server, client), &state) => ended,
    }
}

async fn pump(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    link: Link,
    state: &watch::Sender<State>,
) -> io::Result<()> {
    let (mut changes, mut number, mut sent) = (state.subscribe(), 0, 0);
    state.send_modify(|state| {
        number = state.flows.len();
        state.flows.push(Flow { link, bytes: Vec::new(), released: 0 });
    });
    let (mut buffer, mut has_ended) = (vec![0; 4096], false);
    // The end of the connection is held back too.
    while !has_ended || sent < changes.borrow().flows[number].bytes.len() || changes.borrow().held.contains(&link) {
        tokio::select! {
            _ = changes.changed() => {}
            length = from.read(&mut buffer), if !has_ended => {
                let read = &buffer[..length.unwrap_or(0)];
                has_ended = read.is_empty();
                state.send_modify(|State { held, flows }| {
                    flows[number].bytes.extend(read);
                    if !held.contains(&link) {
                        flows[number].released = flows[number].bytes.len();
                    }
                });
            }
        }
        let due = {
            let flow = &changes.borrow().flows[number];
            flow.bytes[sent..flow.released].to_vec()
        };
        to.write_all(&due).await?;
        sent += due.len();
    }
    Ok(())
}
