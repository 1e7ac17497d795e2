//! Where the local API listens, and how it answers.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The local API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// `--http`: the addresses to listen on. An `[::1]` from the default or from `localhost` is skipped if the machine
    /// lacks it.
    pub listen: Vec<HttpListen>,
    /// `--allow-remote-resign`: accept `POST /resign`, and changes below `/once/`, also from addresses other than
    /// loopback.
    pub allow_remote_resign: bool,
}

/// One address of the local API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HttpListen {
    /// If the sidecar cannot listen here, the start fails.
    Tcp(SocketAddr),
    /// Skipped if the machine does not have this address, for example because IPv6 is off.
    TcpIfAvailable(SocketAddr),
    /// `unix:<path>`. A stale socket file is replaced. If another process listens on it, the start fails.
    Unix(PathBuf),
}

impl fmt::Display for HttpListen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) | Self::TcpIfAvailable(address) => address.fmt(f),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

impl HttpListen {
    /// The TCP address, if it is one.
    #[must_use]
    pub fn tcp(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(address) | Self::TcpIfAvailable(address) => Some(*address),
            Self::Unix(_) => None,
        }
    }

    /// Whether only processes in the same network namespace can connect. Other pods may share the folder of a unix
    /// socket.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.tcp().is_some_and(|address| address.ip().to_canonical().is_loopback())
    }

    /// Whether the kernel refuses to let both listen at the same time.
    #[must_use]
    pub fn collides_with(&self, other: &Self) -> bool {
        match self.tcp().zip(other.tcp()) {
            Some((one, two)) => tcp_collide(one, two),
            None => self == other,
        }
    }
}

/// Port 0 never collides: each use gets another free port. `[::]` includes all IPv4 addresses, `0.0.0.0` only these.
fn tcp_collide(one: SocketAddr, two: SocketAddr) -> bool {
    let covers = |wide: IpAddr, narrow: IpAddr| match wide {
        IpAddr::V4(wide) => wide.is_unspecified() && narrow.is_ipv4(),
        IpAddr::V6(wide) => wide.is_unspecified(),
    };
    let (ip_one, ip_two) = (one.ip().to_canonical(), two.ip().to_canonical());
    one.port() == two.port()
        && one.port() != 0
        && (ip_one == ip_two || covers(ip_one, ip_two) || covers(ip_two, ip_one))
}

/// The sidecar that this one replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compat {
    /// `leader-elector` of kubernetes/contrib and its forks: `{"name":…}` on every path.
    LeaderElector,
    /// instana's fork: the same, and `/health`.
    Instana,
    /// nais' elector: the same with `last_update`, plus `/sse`, `/healthz` and the variables `ELECTOR_…`.
    Nais,
}
