//! Where the leader port listens, and where it leads to.

use std::net::SocketAddr;

use bellwether_types::ids::{Address, Protocol};

/// The leader port of this sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderPortConfig {
    /// `--leader-port`
    pub listen: SocketAddr,
    /// `--forward-protocol`
    pub protocol: Protocol,
    /// `--forward`; `None`: this sidecar never leads.
    pub forward: Option<u16>,
    /// `--advertise`, with the port; `None`: this sidecar never leads.
    pub advertise: Option<Address>,
}

impl LeaderPortConfig {
    /// The address for the core, which looks up the leader's address only if it has one itself. An observer never stores
    /// its address, so any will do for it.
    #[must_use]
    pub fn address(&self) -> Address {
        self.advertise.clone().unwrap_or_else(|| Address::new(&self.listen.to_string(), self.protocol))
    }
}
