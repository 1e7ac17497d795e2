//! Listeners on TCP addresses and unix sockets.

use std::fmt;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_net::socket_options::prepare_sending;
use bellwether_process::clock;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{self, SetUsize};
use nix::unistd::{AccessFlags, access};
use nix::{libc, setsockopt_impl};
use tokio::net::{TcpListener, TcpSocket, UnixListener, UnixStream};

use super::config::HttpListen;
use super::error::HttpError;
use super::socket::{RECEIVE_BUFFER_BYTES, Stream, Tcp, limit_send_buffer};

/// Every user who can reach the socket's directory may send requests, as every process in the pod may on loopback: the
/// application's container often runs as another user. To restrict the socket, restrict the directory.
const SOCKET_MODE: u32 = 0o666;
/// How long the kernel holds back a connection that has sent nothing. After that it hands the connection over, and our
/// own time limit closes it. 1 s is the minimum in tcp(7).
const DEFER_ACCEPT_SECONDS: usize = 1;

/// How long to wait for an address that is in use. When a process is killed, its lock on the state folder can end a
/// moment before its listeners close.
const ADDRESS_IN_USE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time between two attempts to bind the address.
const BIND_RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// How many connections may wait to be accepted: as many as `net.core.somaxconn` allows, as on a unix socket. A further
/// one is delayed by a second, which a client takes for "not the leader". They pile up while the process waits for a core,
/// and all that have waited at other sidecars arrive at a new leader's port together.
const BACKLOG: u32 = i32::MAX.cast_unsigned();

/// A listener that is bound.
#[derive(Debug)]
pub(super) enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener, SocketFile),
}

impl Listener {
    /// Binds one address of the local API. `None` if the address is optional and this machine does not have it.
    pub(super) async fn bind(listen: &HttpListen) -> Result<Option<Self>, HttpError> {
        match listen {
            HttpListen::Tcp(address) => Self::tcp(*address, "--http").await.map(Some),
            HttpListen::TcpIfAvailable(address) => match Self::tcp(*address, "--http").await {
                Ok(listener) => Ok(Some(listener)),
                Err(HttpError::Bind { source, .. }) if is_missing_address(&source) => {
                    tracing::info!(%address, "this machine does not have this address; it is not used");
                    Ok(None)
                }
                Err(error) => Err(error),
            },
            HttpListen::Unix(path) => Self::unix(path).map(Some),
        }
    }

    /// Binds a TCP address, with the socket options for HTTP.
    pub(super) async fn tcp(address: SocketAddr, flag: &'static str) -> Result<Self, HttpError> {
        let listener = listen_on(address, flag).await?;
        if let Err(error) = set_listener_options(&listener) {
            tracing::debug!(%address, %error, "cannot set the socket options; connections may be slower or take more memory");
        }
        Ok(Self::Tcp(listener))
    }

    fn unix(path: &Path) -> Result<Self, HttpError> {
        remove_stale(path)?;
        let failed = |source| unix_bind_error(path, source);
        let listener = UnixListener::bind(path).map_err(failed)?;
        let file = SocketFile::created(path).map_err(failed)?;
        fs::set_permissions(path, fs::Permissions::from_mode(SOCKET_MODE)).map_err(failed)?;
        Ok(Self::Unix(listener, file))
    }

    /// The address, if this listener uses TCP.
    pub(super) fn local_addr(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr().ok(),
            Self::Unix(..) => None,
        }
    }

    pub(super) async fn accept(&self) -> io::Result<(Stream, Peer)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                Ok((Box::new(Tcp::new(stream)), Peer::Tcp(address)))
            }
            Self::Unix(listener, _) => {
                let (stream, _) = listener.accept().await?;
                limit_send_buffer(&stream);
                Ok((Box::new(stream), Peer::Unix))
            }
        }
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(listener) => match listener.local_addr() {
                Ok(address) => address.fmt(f),
                Err(error) => write!(f, "an address that cannot be read ({error})"),
            },
            Self::Unix(_, file) => write!(f, "unix:{}", file.path.display()),
        }
    }
}

/// Binds a TCP address.
///
/// # Errors
/// When it cannot be bound. The message names `flag`, which set the address.
pub async fn listen_on(address: SocketAddr, flag: &'static str) -> Result<TcpListener, HttpError> {
    bind_when_free(address).await.map_err(|source| bind_error(flag, address, source))
}

/// Finds out whether a sidecar could listen on this address. It creates and removes no socket file.
///
/// # Errors
/// When it could not. The message names `flag`, which set the address.
pub async fn try_address(listen: &HttpListen, flag: &'static str) -> Result<(), HttpError> {
    let tried = match listen {
        HttpListen::Tcp(address) => bind_tcp(*address, TcpSocket::new_v6).map(drop),
        HttpListen::TcpIfAvailable(address) => match bind_tcp(*address, TcpSocket::new_v6) {
            Err(error) if !is_missing_address(&error) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        },
        HttpListen::Unix(path) if fs::symlink_metadata(path).is_ok_and(|file| !file.file_type().is_socket()) => {
            return Err(HttpError::NotASocket(path.clone()));
        }
        HttpListen::Unix(path) if UnixStream::connect(path).await.is_ok() => Err(io::ErrorKind::AddrInUse.into()),
        HttpListen::Unix(path) => {
            let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
            access(folder, AccessFlags::W_OK | AccessFlags::X_OK).map_err(Into::into)
        }
    };
    tried.map_err(|source| bind_error(flag, listen, source))
}

fn bind_error(flag: &'static str, address: impl fmt::Display, source: io::Error) -> HttpError {
    HttpError::Bind { flag, address: address.to_string(), remedy: remedy(&source), source }
}

async fn bind_when_free(address: SocketAddr) -> io::Result<TcpListener> {
    let deadline = clock::now().boot.after(ADDRESS_IN_USE_TIMEOUT);
    loop {
        match bind_tcp(address, TcpSocket::new_v6) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && clock::now().boot < deadline => {
                tokio::time::sleep(BIND_RETRY_INTERVAL).await;
            }
            bound => return bound,
        }
    }
}

/// `[::]` stands for all addresses of the machine, so that one setting works in every cluster. It includes IPv4
/// whatever `net.ipv6.bindv6only` says, and becomes `0.0.0.0` if the kernel has no IPv6.
fn bind_tcp(address: SocketAddr, ipv6_socket: fn() -> io::Result<TcpSocket>) -> io::Result<TcpListener> {
    let listen = |address: SocketAddr| {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { ipv6_socket() }?;
        if address.ip() == Ipv6Addr::UNSPECIFIED {
            setsockopt(&socket, sockopt::Ipv6V6Only, &false)?;
        }
        socket.set_reuseaddr(true)?;
        // The handshake promises a window, so it would be too late for an accepted socket.
        setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BUFFER_BYTES)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    match listen(address) {
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && is_missing_address(&error) => {
            listen((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        bound => bound,
    }
}

/// `TCP_DEFER_ACCEPT`, in seconds.
#[derive(Clone, Copy, Debug)]
struct DeferAccept;

setsockopt_impl!(DeferAccept, libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT, usize, SetUsize);

/// Many polling clients open a connection for each request. Accepted connections inherit the options of the listener,
/// so none has to be set for each connection. The kernel hands over a connection together with its request: that is one
/// wake-up instead of two.
fn set_listener_options(listener: &TcpListener) -> io::Result<()> {
    let sending = prepare_sending(listener);
    setsockopt(listener, DeferAccept, &DEFER_ACCEPT_SECONDS)?;
    sending
}

/// The socket file of this process, removed when it is dropped, unless another process has replaced it.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    device: u64,
    inode: u64,
}

impl SocketFile {
    fn created(path: &Path) -> io::Result<Self> {
        let file = fs::symlink_metadata(path)?;
        Ok(Self { path: path.to_owned(), device: file.dev(), inode: file.ino() })
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        let own =
            fs::symlink_metadata(&self.path).is_ok_and(|file| file.dev() == self.device && file.ino() == self.inode);
        if own {
            // The next start replaces a file that stays behind.
            if let Err(error) = fs::remove_file(&self.path) {
                tracing::debug!(path = %self.path.display(), %error, "cannot remove the socket file");
            }
        }
    }
}

/// Removes a socket file if no process listens on it. Never removes anything else.
fn remove_stale(path: &Path) -> Result<(), HttpError> {
    let failed = |source| unix_bind_error(path, source);
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
        Ok(file) if !file.file_type().is_socket() => return Err(HttpError::NotASocket(path.to_owned())),
        Ok(_) => {}
    }
    match std::os::unix::net::UnixStream::connect(path) {
        Ok(_) => Err(HttpError::SocketInUse(path.to_owned())),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            tracing::info!(path = %path.display(), "replacing a socket file on which no process listens");
            fs::remove_file(path).map_err(failed)
        }
        Err(error) => Err(failed(error)),
    }
}

fn unix_bind_error(path: &Path, source: io::Error) -> HttpError {
    bind_error("--http", format_args!("unix:{}", path.display()), source)
}

fn is_missing_address(error: &io::Error) -> bool {
    // EAFNOSUPPORT means that the kernel has no IPv6 at all. `ErrorKind` has no value for it.
    error.kind() == io::ErrorKind::AddrNotAvailable
        || error.raw_os_error() == Some(nix::errno::Errno::EAFNOSUPPORT as i32)
}

/// What an operator can do about a failure to bind.
const REMEDIES: [(io::ErrorKind, &str); 4] = [
    (
        io::ErrorKind::AddrInUse,
        "another process listens there (with host networking it may be the sidecar of another pod): stop it or choose \
         another address",
    ),
    (io::ErrorKind::AddrNotAvailable, "this machine does not have that address: choose one that it has"),
    (
        io::ErrorKind::PermissionDenied,
        "this user lacks the permission: choose a port above 1023, or a directory this user may write to",
    ),
    (io::ErrorKind::NotFound, "create the directory, or choose another path"),
];

fn remedy(error: &io::Error) -> &'static str {
    let known = REMEDIES.iter().find(|(kind, _)| *kind == error.kind());
    known.map_or("choose another address", |(_, remedy)| remedy)
}

/// The client's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    Tcp(SocketAddr),
    Unix,
}

impl Peer {
    /// Whether the client is on this machine (for a pod: in this pod).
    pub(super) fn is_local(self) -> bool {
        match self {
            Self::Tcp(address) => address.ip().to_canonical().is_loopback(),
            Self::Unix => true,
        }
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix => f.write_str("unix"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use nix::sys::socket::getsockopt;
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn all_addresses_include_ipv4_on_every_kernel() {
        let with_bindv6only = || {
            let socket = TcpSocket::new_v6()?;
            setsockopt(&socket, sockopt::Ipv6V6Only, &true)?;
            Ok(socket)
        };
        let without_ipv6 = || Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT));
        let kernels: [fn() -> io::Result<TcpSocket>; 2] = [with_bindv6only, without_ipv6];
        for ipv6_socket in kernels {
            let listener = bind_tcp((Ipv6Addr::UNSPECIFIED, 0).into(), ipv6_socket).expect("a free port");
            let address = listener.local_addr().expect("it is bound");
            assert_eq!(address.is_ipv6(), ipv6_socket().is_ok());
            TcpStream::connect((Ipv4Addr::LOCALHOST, address.port())).await.expect("the listener accepts IPv4");
        }
    }

    #[tokio::test]
    async fn an_address_is_waited_for_while_the_process_that_has_it_ends() {
        let former = TcpListener::bind(("127.0.0.1", 0)).await.expect("a free port");
        let address = former.local_addr().expect("it is bound");
        let end = async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            drop(former);
        };
        let (bound, ()) = tokio::join!(Listener::tcp(address, "--http"), end);
        assert!(bound.is_ok(), "{bound:?}");
    }

    #[tokio::test]
    async fn an_address_that_stays_in_use_is_an_error() {
        let neighbour = TcpListener::bind(("127.0.0.1", 0)).await.expect("a free port");
        let address = neighbour.local_addr().expect("it is bound");
        let error = Listener::tcp(address, "--http").await.expect_err("the port is in use");
        assert!(error.to_string().contains("another process listens there"), "{error}");
    }

    #[tokio::test]
    async fn a_connection_comes_with_its_first_bytes_and_the_options_of_its_listener() {
        let listener = Listener::tcp(([127, 0, 0, 1], 0).into(), "--http").await.expect("a free port");
        let address = listener.local_addr().expect("a TCP listener has an address");
        let connected = clock::now().boot;
        let mut client = std::net::TcpStream::connect(address).expect("the listener is bound");
        let accepted = match tokio::time::timeout(Duration::from_millis(100), listener.accept()).await {
            Ok(silent) => {
                let waited = clock::now().boot.since(connected);
                assert!(
                    waited >= Duration::from_secs(1),
                    "a connection without data was accepted after only {waited:?}"
                );
                silent
            }
            Err(_elapsed) => {
                client.write_all(b"G").expect("a new connection accepts a byte");
                listener.accept().await
            }
        };
        let (stream, _) = accepted.expect("the connection was accepted");
        assert_eq!(getsockopt(&stream, sockopt::TcpNoDelay), Ok(true), "without TCP_NODELAY, answers are delayed");
    }
}
