//! A single etcd member.

use anyhow::Result;

use super::{EtcdCluster, EtcdOptions};

/// A single etcd member.
pub struct EtcdServer(EtcdCluster);

impl EtcdServer {
    /// Starts one with default options.
    pub async fn start() -> Result<Self> {
        Self::start_with(EtcdOptions::default()).await
    }

    /// Starts one with these options.
    pub async fn start_with(options: EtcdOptions) -> Result<Self> {
        Ok(Self(EtcdCluster::start(EtcdOptions { members: 1, ..options }).await?))
    }

    pub fn endpoint(&self) -> String {
        self.0.endpoint(0)
    }

    /// SIGKILL. Returns when the process has ended.
    pub fn kill(&mut self) {
        self.0.kill(0);
    }

    /// Starts it again after [`kill`](Self::kill), with the same ports and data, and waits until it answers.
    pub async fn restart(&mut self) -> Result<()> {
        self.0.restart(0)?;
        self.0.wait_until_ready().await
    }

    /// SIGSTOP: the kernel still accepts connections, but nothing answers.
    pub fn freeze(&self) -> Result<()> {
        self.0.freeze(0)
    }

    pub fn thaw(&self) -> Result<()> {
        self.0.thaw(0)
    }
}

impl std::ops::Deref for EtcdServer {
    type Target = EtcdCluster;

    fn deref(&self) -> &EtcdCluster {
        &self.0
    }
}

impl std::ops::DerefMut for EtcdServer {
    fn deref_mut(&mut self) -> &mut EtcdCluster {
        &mut self.0
    }
}
