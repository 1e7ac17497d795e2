//! Which etcd to start, and with which options.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::lab::Host;

/// Whether clients use TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientTls {
    /// Plain HTTP.
    #[default]
    Off,
    /// The server has a certificate.
    Server,
    /// The client needs a certificate too.
    Mutual,
}

/// The kind of token that a login gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tokens {
    /// etcd's default. A token expires when it is not used.
    #[default]
    Simple,
    /// A token expires at a fixed time, and with each change of a user or a role.
    Jwt,
}

/// The addresses of a member that the other members reach through a proxy.
#[derive(Clone, Copy, Debug)]
pub struct ProxiedPeer {
    pub listens: SocketAddr,
    pub advertised: SocketAddr,
}

/// How to start etcd.
#[derive(Clone, Debug)]
pub struct EtcdOptions {
    /// Members of the cluster: 1 or 3.
    pub members: usize,
    /// `--heartbeat-interval`; etcd's own default is 100 ms.
    pub heartbeat_interval: Duration,
    /// `--election-timeout`; etcd's own default is 1 s.
    pub election_timeout: Duration,
    /// TLS for clients. Members do not use TLS among themselves.
    pub tls: ClientTls,
    pub tokens: Tokens,
    /// How long a token lasts, in whole seconds.
    pub auth_token_ttl: Option<Duration>,
    /// `--quota-backend-bytes`
    pub quota_bytes: Option<u64>,
    /// Whether the cluster has an id of its own. All clusters that are started with etcd's default flags have the same
    /// id. Members on hosts of a lab, and clusters of several members, have their own id in any case.
    pub own_id: bool,
    pub arguments: Vec<String>,
    /// The program; `None` takes [`etcd_binary`].
    pub binary: Option<PathBuf>,
    /// The folder for its data; `None`: the system's folder for temporary files.
    pub folder: Option<PathBuf>,
    /// Hosts of a lab, one for each member in order. Without hosts, members run on loopback.
    pub hosts: Vec<Host>,
    /// One for each member in order, or none.
    pub proxied_peers: Vec<ProxiedPeer>,
}

impl Default for EtcdOptions {
    fn default() -> Self {
        Self {
            members: 1,
            heartbeat_interval: Duration::from_millis(100),
            election_timeout: Duration::from_secs(1),
            tls: ClientTls::Off,
            tokens: Tokens::Simple,
            auth_token_ttl: None,
            quota_bytes: None,
            own_id: false,
            arguments: Vec::new(),
            binary: None,
            folder: None,
            hosts: Vec::new(),
            proxied_peers: Vec::new(),
        }
    }
}

impl EtcdOptions {
    /// One member that elects itself within half a second, and does not wait for its disk.
    #[must_use]
    pub fn fast() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(20),
            election_timeout: Duration::from_millis(200),
            // The tests kill processes, not the machine. What etcd has written survives that without a sync to disk.
            arguments: vec!["--unsafe-no-fsync".to_owned()],
            ..Self::default()
        }
    }

    /// On a busy machine three members would lose their leader again and again with the times of [`fast`](Self::fast).
    #[must_use]
    pub fn three_members() -> Self {
        Self {
            members: 3,
            heartbeat_interval: Duration::from_millis(50),
            election_timeout: Duration::from_millis(500),
            ..Self::fast()
        }
    }
}

/// Which etcd to start: `BELLWETHER_ETCD`, else `etcd` on the PATH.
pub fn etcd_binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("BELLWETHER_ETCD") {
        return Ok(path.into());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .map(|directory| directory.join("etcd"))
        .find(|candidate| candidate.is_file())
        .context("no etcd: install etcd-server, or set BELLWETHER_ETCD to the program")
}
