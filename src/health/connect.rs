//! Connects to the application, and tells "no process listens" from all other failures.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::Path;

use tokio::net::{TcpStream, UnixStream};
use tokio::task::JoinSet;

use super::HostPort;
use super::probe_failure::{ProbeFailure, ensure_none_hangs};

/// Looks up host names, one at a time. A name server that does not answer blocks a thread for longer than a probe
/// lasts.
#[derive(Debug, Default)]
pub(super) struct NameResolver {
    lookups: JoinSet<io::Result<Vec<SocketAddr>>>,
}

impl NameResolver {
    async fn look_up(&mut self, host: &HostPort) -> Result<Vec<SocketAddr>, ProbeFailure> {
        ensure_none_hangs(&mut self.lookups)?;
        let HostPort { host, port } = host.clone();
        self.lookups.spawn(async move { Ok(tokio::net::lookup_host((host, port)).await?.collect()) });
        let looked_up = self.lookups.join_next().await.expect("it was begun just now");
        let addresses =
            looked_up.map_err(|error| ProbeFailure::Unhealthy(format!("the name lookup failed: {error}")))?;
        addresses.map_err(|error| ProbeFailure::Unhealthy(format!("the name cannot be looked up: {error}")))
    }

    /// Connects to the first address that accepts.
    ///
    /// # Errors
    /// [`ProbeFailure::NotRunning`] only if no process listens at any of them.
    pub(super) async fn connect(&mut self, host: &HostPort) -> Result<TcpStream, ProbeFailure> {
        let mut refused = None;
        let mut failed = None;
        for address in self.look_up(host).await? {
            match TcpStream::connect(address).await {
                Ok(stream) => return Ok(stream),
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => refused = Some(error),
                // `localhost` can have an IPv6 address even if the machine has none. Nothing can listen there.
                Err(error) if address.ip() == Ipv6Addr::LOCALHOST && is_missing(&error) => {}
                Err(error) => failed = Some(error),
            }
        }
        Err(match (failed, refused) {
            (Some(error), _) => ProbeFailure::Unhealthy(format!("cannot connect to {host}: {error}")),
            (None, Some(error)) => ProbeFailure::NotRunning(format!("cannot connect to {host}: {error}")),
            (None, None) => ProbeFailure::Unhealthy(format!("{host} has no address")),
        })
    }
}

/// Whether the error says that the machine does not have the address.
fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::AddrNotAvailable | io::ErrorKind::NetworkUnreachable)
}

/// Connects to a unix socket.
///
/// # Errors
/// [`ProbeFailure::NotRunning`] only if there is no socket, or no process listens on it.
pub(super) async fn connect_unix(socket: &Path) -> Result<UnixStream, ProbeFailure> {
    let failure = |error| ProbeFailure::of_path(&error, format!("cannot connect to {}: {error}", socket.display()));
    UnixStream::connect(socket).await.map_err(failure)
}
