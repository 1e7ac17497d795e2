//! One host of the test network.

use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread;

use anyhow::{Context as _, Result, anyhow};

use super::NetworkNamespace;
use crate::tools;

/// One host: a network namespace with an interface on the lab's bridge. Clones are the same host.
#[derive(Clone, Debug)]
pub struct Host(Arc<HostInner>);

#[derive(Debug)]
struct HostInner {
    name: String,
    address: Ipv4Addr,
    /// The file that names its network namespace.
    namespace: PathBuf,
    /// The end of its cable at the bridge.
    port: String,
    ip: PathBuf,
}

impl Host {
    pub(super) fn new(name: &str, address: Ipv4Addr, port: String, ip: PathBuf) -> Self {
        let namespace = Path::new("/run/netns").join(name);
        Self(Arc::new(HostInner { name: name.to_owned(), address, namespace, port, ip }))
    }

    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Its address in the lab.
    pub fn address(&self) -> Ipv4Addr {
        self.0.address
    }

    pub(super) fn port(&self) -> &str {
        &self.0.port
    }

    /// A command that runs on this host. `nsenter` is replaced by the program, so the process id stays the same.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Result<Command> {
        let mut command = Command::new(tools::program("nsenter")?);
        command.arg(format!("--net={}", self.0.namespace.display())).arg("--").arg(program);
        Ok(command)
    }

    pub fn network(&self) -> Result<NetworkNamespace> {
        NetworkNamespace::open(&self.0.namespace).with_context(|| format!("no host {}", self.name()))
    }

    /// Runs a function on the host, on a thread of its own.
    pub fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T> {
        thread::scope(|scope| {
            let work = move || {
                self.network()?.enter()?;
                Ok(work())
            };
            let worker = thread::Builder::new().name(format!("on {}", self.name())).spawn_scoped(scope, work)?;
            worker.join().map_err(|_panic| anyhow!("what ran on host {} panicked", self.name()))?
        })
    }

    /// Pulls the cable: the interface loses its carrier, and nothing comes or goes.
    pub fn unplug(&self) -> Result<()> {
        self.link("down")
    }

    /// Puts the cable back.
    pub fn plug_in(&self) -> Result<()> {
        self.link("up")
    }

    fn link(&self, state: &str) -> Result<()> {
        tools::run(&self.0.ip, &["link", "set", self.port(), state], "")?;
        Ok(())
    }

    /// Runs orders of `ip` on this host.
    pub(crate) fn batch(&self, orders: &str) -> Result<()> {
        let mut command = self.command(&self.0.ip)?;
        command.args(["-batch", "-"]);
        tools::run_command(command, orders)?;
        Ok(())
    }
}
