//! The heartbeat between a leader and its deputy, through a proxy that a test can disturb.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Result;

use crate::ports::free_loopback_address;
use crate::{Host, Proxy, Sidecar, SidecarOptions};

/// The others reach a sidecar at the port on which it listens. So its proxy needs another address.
const OTHER_LOOPBACK: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Gives a sidecar a heartbeat port. All standbys that call it pass the proxy: pings go to the client, and promises to the
/// server.
pub fn behind_proxy(options: SidecarOptions) -> Result<(SidecarOptions, Proxy)> {
    let (port, host) = (free_loopback_address()?, options.host.as_ref().map_or(OTHER_LOOPBACK, Host::address));
    let proxy = options.within(|| Proxy::start_on(SocketAddr::from((host, port.port())), port))??;
    Ok((options.with(&["--heartbeat-port", &port.to_string(), "--advertise", &host.to_string()]), proxy))
}

/// The same for the default deputy. Each sidecar is on a node of its own.
pub fn as_in_a_pod(options: SidecarOptions) -> Result<(SidecarOptions, Proxy)> {
    let port = free_loopback_address()?;
    let proxy = Proxy::start_on(SocketAddr::from((OTHER_LOOPBACK, port.port())), port)?;
    let options = options.with(&["--heartbeat-port", &port.to_string()]);
    let options = options.with_env("BELLWETHER_POD_IP", &OTHER_LOOPBACK.to_string());
    Ok((options.with_env("BELLWETHER_NODE_IP", &format!("2001:db8::{:x}", port.port())), proxy))
}

/// The deputy of this sidecar, if it leads and has one.
pub fn deputy_of(leader: &Sidecar) -> Result<Option<String>> {
    let status = leader.request("GET", "/status?valid_for=0s", &[])?.json();
    Ok(status["deputy"]["identity"].as_str().filter(|_| status["leading"] == true).map(str::to_owned))
}
