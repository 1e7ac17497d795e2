//! An election with an old leader, which a test freezes, and a new one, which takes over.

use anyhow::Result;
use support::etcd::EtcdServer;
use support::{Sidecar, SidecarOptions};

/// The lock key in these tests.
pub const LOCK: &str = "/bellwether/default/web";

pub struct LeaderAndStandby {
    pub etcd: EtcdServer,
    /// It leads.
    pub old: Sidecar,
    /// It stands by.
    pub new: Sidecar,
}

/// A sidecar of the election `default/web`, with the shortest lease that etcd grants by default.
fn options(identity: &str, etcd: &EtcdServer) -> SidecarOptions {
    let mut options = SidecarOptions::new(identity, &[etcd.endpoint()]);
    "web".clone_into(&mut options.election);
    options.with(&["--namespace", "default", "--lease-ttl", "2s"])
}

impl LeaderAndStandby {
    pub async fn start() -> Result<Self> {
        let etcd = EtcdServer::start().await?;
        let (old, _) = Sidecar::start_leader(&options("web-0", &etcd))?;
        let new = Sidecar::start_standby(&options("web-1", &etcd), "web-0")?;
        Ok(Self { etcd, old, new })
    }

    /// Freezes the pod of the old leader, and waits until the other sidecar leads.
    pub fn fail_over(&mut self) -> Result<()> {
        self.old.freeze()?;
        self.new.wait_until_leading()?;
        Ok(())
    }

    /// The variables that a script needs to reach a sidecar and etcd.
    pub fn environment(&self, sidecar: &Sidecar) -> Vec<(String, String)> {
        [
            ("BELLWETHER_API", format!("http://{}", sidecar.http())),
            ("ETCDCTL_ENDPOINTS", self.etcd.endpoint()),
            ("ETCDCTL_API", "3".to_owned()),
            ("LOCK", LOCK.to_owned()),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    }
}
