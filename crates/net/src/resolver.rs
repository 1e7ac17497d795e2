//! Resolves names and opens TCP connections, for all stores.
//!
//! A look-up takes 5 s if the first name server is silent, so it outlives its caller, and the whole process remembers
//! the answer. But an old address may be that of a former primary. So each new connection asks again, uses an old
//! address only while the look-up is slow or fails, and is closed if the answer omits that address.

use std::collections::BTreeMap;
use std::future::pending;
use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_types::time::Instant;
use futures_util::future::{BoxFuture, Fuse, FusedFuture as _};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long a look-up may take before old addresses serve. A healthy name server needs milliseconds.
const OLD_ADDRESSES_DELAY: Duration = Duration::from_millis(250);
/// How long an address is tried alone. RFC 8305 recommends this value.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);
/// How long callers join a running look-up, and the pause before a failed one is repeated. The C library repeats a lost
/// query only after 5 s.
const LOOK_UP_INTERVAL: Duration = Duration::from_secs(2);
/// How many look-ups of one name run at a time. With two silent name servers, each takes 20 s.
const LOOK_UPS_MAX: usize = 10;
/// How many addresses of one name are tried. An etcd cluster has up to seven members.
const ADDRESSES_MAX: usize = 8;
/// How glibc and musl say that a name has no address, which is an answer and no failure. Rust hides the error's code.
const NO_ADDRESS_TEXTS: [&str; 4] =
    ["Name or service not known", "No address associated", "Name does not resolve", "Name has no usable address"];

/// All names come from the settings, so there are few.
static NAMES: Mutex<BTreeMap<String, watch::Sender<Name>>> = Mutex::new(BTreeMap::new());

/// What the process knows about a name. Its look-ups are numbered from 1.
#[derive(Debug, Default)]
struct Name {
    /// The newest answer, without ports.
    addresses: Vec<SocketAddr>,
    /// The number of the look-up that gave this answer.
    answered: u64,
    /// The number of the newest look-up, and until when callers join it.
    newest: u64,
    join_until: Option<Instant>,
    running: usize,
    /// Whether a thread waits to repeat a failed look-up.
    is_retry_due: bool,
    last_error: String,
}

impl Name {
    /// The number of a new look-up, or `None` if the caller must join a running one.
    fn begin(&mut self, now: Instant) -> Option<u64> {
        if self.running >= LOOK_UPS_MAX || self.join_until.is_some_and(|until| now < until) {
            return None;
        }
        self.running += 1;
        self.newest += 1;
        self.join_until = Some(now.after(LOOK_UP_INTERVAL));
        Some(self.newest)
    }

    fn finish(&mut self, number: u64, result: io::Result<Vec<SocketAddr>>) {
        self.running -= 1;
        self.join_until.take_if(|_| number == self.newest);
        let answer = result.map_err(|error| self.last_error = error.to_string()).ok();
        let answer = answer.or_else(|| NO_ADDRESS_TEXTS.iter().any(|it| self.last_error.contains(it)).then(Vec::new));
        if let Some(addresses) = answer.filter(|_| number > self.answered) {
            (self.addresses, self.answered) = (addresses, number);
        }
    }
}

fn name_of(host: &str) -> watch::Sender<Name> {
    NAMES.lock().entry(host.to_owned()).or_default().clone()
}

/// Changes a name without waking those who wait for the end of a look-up.
fn update<T: Default>(name: &watch::Sender<Name>, change: impl FnOnce(&mut Name) -> T) -> T {
    let mut result = T::default();
    name.send_if_modified(|name| {
        result = change(name);
        false
    });
    result
}

fn begin_look_up(host: &str) {
    let name = name_of(host);
    let Some(number) = update(&name, |name| name.begin(clock::now().boot)) else { return };
    let host = host.to_owned();
    // Nobody joins the thread, because a look-up cannot be cancelled and must not delay the process's exit.
    if let Err(error) = thread::Builder::new().name("resolver".to_owned()).spawn(move || look_up(&host, number)) {
        name.send_modify(|name| name.finish(number, Err(error)));
    }
}

/// Blocks. After a failure it asks again, as long as a connection to an old address waits for the answer.
fn look_up(host: &str, number: u64) {
    let (name, result) = (name_of(host), (host, 0).to_socket_addrs().map(Iterator::collect));
    name.send_modify(|name| name.finish(number, result));
    if update(&name, |name| name.answered < number && !std::mem::replace(&mut name.is_retry_due, true)) {
        thread::sleep(LOOK_UP_INTERVAL);
        update(&name, |name| name.is_retry_due = false);
        if name.receiver_count() > 0 {
            begin_look_up(host);
        }
    }
}

/// Whether connections to `host` wait for a name server. The message of a timeout should then say so.
pub fn is_resolving(host: &str) -> bool {
    let name = name_of(host);
    let name = name.borrow();
    name.running > 0 && name.addresses.is_empty()
}

/// At least one address of `host`, which is a name or an IP address.
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<Address>> {
    resolve_with_delay(host, port, OLD_ADDRESSES_DELAY).await
}

/// Like [`resolve`], but the look-up may take `delay` before old addresses serve.
pub async fn resolve_with_delay(host: &str, port: u16, delay: Duration) -> io::Result<Vec<Address>> {
    if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(vec![Address { socket: (ip, port).into(), old: None }]);
    }
    let mut changes = name_of(host).subscribe();
    let (answered, limit) = {
        let name = changes.borrow_and_update();
        (name.answered, if name.addresses.is_empty() { Duration::MAX } else { delay })
    };
    begin_look_up(host);
    timeout(limit, changes.wait_for(|name| name.answered > answered || name.join_until.is_none())).await.ok();
    let name = changes.borrow();
    if name.addresses.is_empty() {
        return Err(io::Error::other(name.last_error.clone()));
    }
    let address = |mut socket: SocketAddr| {
        socket.set_port(port);
        Address { socket, old: (name.answered == answered).then(|| (changes.clone(), answered)) }
    };
    Ok(name.addresses.iter().copied().take(ADDRESSES_MAX).map(address).collect())
}

/// Connects to any address of `host`. A caller that passes the peer of its last connection as `after` goes through all
/// addresses, in whatever order the name server lists them.
pub async fn connect(host: &str, port: u16, after: Option<SocketAddr>) -> io::Result<Stream> {
    let mut addresses = resolve(host, port).await?;
    if let Some(after) = after {
        addresses.sort_by_key(|address| (address.socket <= after, address.socket));
    }
    let connected =
        first_success(addresses, NEXT_ADDRESS_DELAY, |address| async move { address.connect().await }).await;
    // An address of a family that this machine lacks fails first, and its error says least.
    connected.map_err(|mut errors| errors.pop().expect("a resolved name has an address"))
}

/// Begins an attempt for each address in turn, until one succeeds. A silent address holds up the next only for
/// `head_start`, and a slow one can still win.
pub async fn first_success<T, E, Attempt: Future<Output = Result<T, E>>>(
    addresses: Vec<Address>,
    head_start: Duration,
    mut attempt: impl FnMut(Address) -> Attempt,
) -> Result<T, Vec<E>> {
    let (mut untried, mut attempts, mut errors) = (addresses.into_iter(), FuturesUnordered::new(), Vec::new());
    loop {
        attempts.extend(untried.next().map(&mut attempt));
        tokio::select! {
            biased;
            result = attempts.next() => match result {
                Some(Ok(success)) => return Ok(success),
                Some(Err(error)) => errors.push(error),
                None => return Err(errors),
            },
            () = sleep(head_start), if untried.len() > 0 => {}
        }
    }
}

/// One address of a host.
#[derive(Clone, Debug)]
pub struct Address {
    socket: SocketAddr,
    /// If the address is from an old answer: its name, and the number of that answer.
    old: Option<(watch::Receiver<Name>, u64)>,
}

impl From<SocketAddr> for Address {
    fn from(socket: SocketAddr) -> Self {
        Self { socket, old: None }
    }
}

impl Address {
    /// The IP address and the port.
    pub const fn socket(&self) -> SocketAddr {
        self.socket
    }

    /// Opens a connection, which fails if the name stops resolving to this old address.
    pub async fn connect(&self) -> io::Result<Stream> {
        let mut omitted = self.clone().omitted().boxed().fuse();
        let tcp = tokio::select! {
            biased;
            () = &mut omitted => return Err(moved_from(self.socket)),
            tcp = TcpStream::connect(self.socket) => tcp?,
        };
        // Otherwise a request in two writes would wait 40 ms for an acknowledgement.
        tcp.set_nodelay(true)?;
        Ok(Stream { tcp, peer: self.socket, omitted })
    }

    /// Ends only if this is an old address, and the next answer omits it.
    async fn omitted(self) {
        if let Some((mut changes, answered)) = self.old {
            let next = changes.wait_for(|name| name.answered > answered).await;
            if next.is_ok_and(|name| name.addresses.iter().all(|address| address.ip() != self.socket.ip())) {
                return;
            }
        }
        pending::<()>().await;
    }
}

fn moved_from(address: SocketAddr) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, format!("the host name no longer resolves to {}", address.ip()))
}

/// A TCP connection. If it was made to an old address that the next answer omits, all reads and writes fail.
pub struct Stream {
    tcp: TcpStream,
    peer: SocketAddr,
    omitted: Fuse<BoxFuture<'static, ()>>,
}

impl Stream {
    /// The server's address.
    pub const fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// This end's address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }

    fn usable(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut TcpStream>> {
        if self.omitted.is_terminated() || self.omitted.poll_unpin(context).is_ready() {
            return Err(moved_from(self.peer));
        }
        Ok(Pin::new(&mut self.tcp))
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl AsyncRead for Stream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.usable(context)?.poll_read(context, into)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.usable(context)?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.usable(context)?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    fn loopback(last: u8) -> SocketAddr {
        ([127, 0, 0, last], 0).into()
    }

    /// A name with an old answer. All callers join its look-up number 2, which only the test ends.
    fn slow_name(host: &str, addresses: Vec<SocketAddr>) -> watch::Sender<Name> {
        let (name, join_until) = (name_of(host), Some(Instant::from_nanos(u64::MAX)));
        name.send_replace(Name { addresses, answered: 1, newest: 2, join_until, running: 1, ..Name::default() });
        name
    }

    #[tokio::test]
    async fn only_an_answer_that_omits_an_old_address_closes_its_connection() {
        let listener = TcpListener::bind(loopback(1)).await.unwrap();
        for (result, stays) in [
            (Ok(vec![loopback(2), loopback(1)]), true),
            (Err(io::Error::other("Temporary failure in name resolution")), true),
            (Ok(vec![loopback(2)]), false),
            // The C library knows without a name server that this name has no address.
            (("a..b", 0).to_socket_addrs().map(Iterator::collect), false),
        ] {
            let name = slow_name("moves.test", vec![loopback(1)]);
            let mut stream = connect("moves.test", listener.local_addr().unwrap().port(), None).await.unwrap();
            name.send_modify(|name| name.finish(2, result));
            assert_eq!(stream.write_u8(0).await.is_ok(), stays, "{name:?}");
            assert_eq!(stream.read_u8().now_or_never().is_none(), stays, "{name:?}");
        }
    }

    #[test]
    fn a_hanging_look_up_neither_blocks_nor_undoes_a_newer_one() {
        let (mut name, start) = (Name::default(), Instant::from_nanos(0));
        assert_eq!([start, start, start.after(LOOK_UP_INTERVAL)].map(|now| name.begin(now)), [Some(1), None, Some(2)]);
        name.finish(2, Ok(vec![loopback(2)]));
        name.finish(1, Ok(vec![loopback(1)]));
        assert_eq!(name.addresses, [loopback(2)]);
    }

    #[tokio::test]
    async fn a_silent_address_does_not_hold_up_the_next() {
        slow_name("silent.test", vec![loopback(1), loopback(2)]);
        let attempt = |Address { socket, .. }| async move {
            if socket == loopback(1) { pending().await } else { Ok::<_, ()>(socket) }
        };
        assert_eq!(
            first_success(resolve("silent.test", 0).await.unwrap(), NEXT_ADDRESS_DELAY, attempt).await,
            Ok(loopback(2))
        );
    }
}
