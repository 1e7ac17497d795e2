//! Opens the heartbeat port. The default deputy gives way if the port is another program's.

use bellwether_election::{HeartbeatKey, Peer};
use bellwether_kubernetes_pod::container_with_port;
use tokio::net::TcpListener;

use super::random::random_bytes;
use super::state_dir::BOOT_ID;
use super::{Config, SidecarError};
use crate::api::{HttpError, listen_on};

/// `None`: `config` has no deputy, or has none any more.
pub(super) async fn open_heartbeat_port(config: &mut Config) -> Result<Option<(Peer, TcpListener)>, SidecarError> {
    config.yield_to_declared_port().await;
    let Some(port) = &config.heartbeat else { return Ok(None) };
    let listener = match listen_on(port.listen, "--heartbeat-port").await {
        Err(HttpError::Bind { source, .. }) if config.default_heartbeat().is_some() => {
            config.drop_deputy(format!("--heartbeat-port {} cannot be opened: {source}", port.listen));
            return Ok(None);
        }
        bound => bound?,
    };
    let boot_id = || std::fs::read_to_string(BOOT_ID).map_err(SidecarError::NoBootId);
    // Each process has a key of its own, so a standby that means an earlier one is refused.
    let peer = port.peer(HeartbeatKey(random_bytes()?), &port.machine.clone().map_or_else(boot_id, Ok)?);
    Ok(Some((peer, listener)))
}

impl Config {
    /// Drops the default deputy if another container of the pod declares its port.
    pub async fn yield_to_declared_port(&mut self) {
        if let Some(port) = self.default_heartbeat().map(|heartbeat| heartbeat.listen.port())
            && let Some(pod) = self.readable_pod()
            && let Some(container) = container_with_port(pod, port).await
        {
            self.drop_deputy(format!("the container {container} declares port {port}, which is the --heartbeat-port"));
        }
    }
}
