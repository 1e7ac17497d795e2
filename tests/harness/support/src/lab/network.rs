//! A network from which tests can send: that of a host or of a pod.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::process::{self, Command};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use nix::sched::{CloneFlags, setns};

use crate::tools;

/// A network namespace. It exists as long as this value, even if no process is in it.
#[derive(Clone, Debug)]
pub struct NetworkNamespace(Arc<File>);

impl NetworkNamespace {
    /// The namespace that a file names: below `/run/netns`, or `/proc/<pid>/ns/net`.
    pub fn open(file: &Path) -> Result<Self> {
        Ok(Self(Arc::new(File::open(file).with_context(|| format!("no network {}", file.display()))?)))
    }

    /// Whether both are the same network.
    pub(crate) fn is(&self, other: &Self) -> bool {
        use std::os::unix::fs::MetadataExt as _;

        let id = |network: &Self| network.0.metadata().map(|metadata| metadata.ino()).ok();
        id(self).is_some() && id(self) == id(other)
    }

    /// Moves this thread there for good. Sockets that it creates from now on belong to this network; existing ones do
    /// not.
    pub fn enter(&self) -> Result<()> {
        setns(&*self.0, CloneFlags::CLONE_NEWNET).context("cannot enter another network")
    }

    /// Runs `nft` orders in this network.
    pub fn nft(&self, orders: &str) -> Result<()> {
        let mut command = Command::new(tools::program("nsenter")?);
        command.arg(format!("--net=/proc/{}/fd/{}", process::id(), self.0.as_raw_fd())).arg("--");
        command.arg(tools::program("nft")?).args(["-f", "-"]);
        tools::run_command(command, orders).map(drop)
    }
}
