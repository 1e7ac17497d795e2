//! Clients of etcd that run next to a sidecar, and reach the members in the same way.

use std::time::Duration;

use anyhow::Result;
use etcd_client::ConnectOptions;
use tokio::time::timeout;

use crate::sidecar::Lock;
use crate::{Background, Host};

/// How long a request may take before its outcome counts as unknown. Shorter than a failover.
pub const REQUEST_TIMEOUT: Duration = Duration::from_millis(800);
/// A connection that is silent for this long is checked with a ping. etcd allows a ping every 5 s at most.
const PING_INTERVAL: Duration = Duration::from_secs(6);
/// If the ping is not answered within this time, the connection is closed.
const PING_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct Client {
    pub host: Host,
    pub lock: Lock,
    pub endpoints: Vec<String>,
    pub options: ConnectOptions,
}

impl Client {
    pub async fn connect(&self) -> Result<etcd_client::Client> {
        let options = self.options.clone().with_connect_timeout(REQUEST_TIMEOUT);
        let options = options.with_keep_alive(PING_INTERVAL, PING_TIMEOUT).with_keep_alive_while_idle(true);
        Ok(timeout(REQUEST_TIMEOUT, etcd_client::Client::connect(&self.endpoints, Some(options))).await??)
    }

    /// Runs this work on the host.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> Result<Background> {
        let background = self.host.within(|| Background::start("client of etcd"))??;
        background.spawn(work);
        Ok(background)
    }
}
