//! The sidecars of one trial, their store, and the ways to reach both.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, ensure};
use support::ports::free_loopback_address;
use support::sidecar::LockStore;
use support::{Proxy, Sidecar, SidecarOptions, released};
use tempfile::TempDir;

use crate::step::{Timing, Worker};
use crate::{BINARY, PATIENCE};

/// The trials of a test share one etcd, so each needs an election of its own.
static ELECTIONS: AtomicUsize = AtomicUsize::new(0);

/// Where a worker looks for its sidecar.
pub enum Address {
    Port,
    Socket,
    Unused,
}

struct Replica {
    sidecar: Sidecar,
    way_to_etcd: Option<Proxy>,
}

/// The public fields apply to what starts later.
pub struct Replicas {
    pub election: String,
    pub flags: Vec<String>,
    pub address: Address,
    binary: PathBuf,
    running: BTreeMap<&'static str, Replica>,
    /// Without it, the store is the file.
    etcd: Option<SocketAddr>,
    file: LockStore,
    sockets: TempDir,
    http_proxy: Option<TcpListener>,
}

impl Replicas {
    pub fn new(timing: Timing, etcd: Option<SocketAddr>) -> Result<Self> {
        let validity = format!("--answer-validity={}s", timing.validity().as_secs());
        let flags = match timing {
            Timing::Long => vec![validity, "--lease-ttl=20m".to_owned(), "--drain-timeout=10m".to_owned()],
            // The shortest lease that leaves about the whole validity just before a renewal.
            Timing::Short => vec![validity, "--lease-ttl=4s".to_owned()],
            Timing::Default => Vec::new(),
        };
        Ok(Self {
            election: format!("test-{}", ELECTIONS.fetch_add(1, Ordering::Relaxed)),
            flags,
            address: Address::Port,
            binary: BINARY.into(),
            running: BTreeMap::new(),
            etcd,
            file: LockStore::file()?,
            sockets: TempDir::new()?,
            http_proxy: None,
        })
    }

    pub fn use_the_release(&mut self) -> Result<()> {
        self.binary = released::program().context(released::MISSING)?;
        Ok(())
    }

    pub fn name_a_proxy(&mut self) -> Result<()> {
        let listener = self.http_proxy.insert(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
        Ok(listener.set_nonblocking(true)?)
    }

    pub fn check_that_the_proxy_is_unused(&self) -> Result<()> {
        ensure!(self.http_proxy.as_ref().is_none_or(|it| it.accept().is_err()), "a worker has used the proxy");
        Ok(())
    }

    /// The environment of a worker.
    pub fn variables(&mut self, worker: Worker) -> Result<Vec<(&'static str, String)>> {
        let api = match self.address {
            // Go uses no proxy for 127.0.0.1 and for `localhost` in lower case, whatever the package does.
            Address::Port if self.http_proxy.is_some() => {
                format!("http://LOCALHOST:{}", self.sidecar(worker)?.http().port())
            }
            Address::Port => format!("http://{}", self.sidecar(worker)?.http()),
            Address::Socket => self.sidecar(worker).map(drop).map(|()| self.socket(worker))?,
            Address::Unused => format!("http://{}", free_loopback_address()?),
        };
        let mut variables = vec![("BELLWETHER_API", api)];
        if let Some(proxy) = &self.http_proxy {
            let url = format!("http://{}", proxy.local_addr()?);
            variables.extend(["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"].map(|name| (name, url.clone())));
            variables.push(("NODE_USE_ENV_PROXY", "1".to_owned()));
        }
        Ok(variables)
    }

    pub fn sidecar(&mut self, worker: Worker) -> Result<&mut Sidecar> {
        Ok(&mut self.replica(worker)?.sidecar)
    }

    pub fn restart(&mut self, worker: Worker) -> Result<()> {
        let sidecar = self.sidecar(worker)?;
        ensure!(sidecar.wait_exit(PATIENCE)?.success(), "the sidecar has failed");
        sidecar.restart()
    }

    pub fn cut_off_store(&mut self, worker: Worker) -> Result<()> {
        self.replica(worker)?.way_to_etcd.as_ref().context("the store is a file")?.black_hole();
        Ok(())
    }

    pub fn logs(&self) -> String {
        let log = |(name, replica): (_, &Replica)| format!("--- sidecar {name}\n{}", replica.sidecar.log_tail());
        self.running.iter().map(log).collect::<Vec<_>>().join("\n")
    }

    fn socket(&self, worker: Worker) -> String {
        format!("unix:{}", self.sockets.path().join(worker.replica()).display())
    }

    fn replica(&mut self, worker: Worker) -> Result<&mut Replica> {
        let name = worker.replica();
        if !self.running.contains_key(name) {
            let way_to_etcd = self.etcd.map(Proxy::start).transpose()?;
            let mut options = match &way_to_etcd {
                Some(way) => SidecarOptions::new(&self.binary, name, &[format!("http://{}", way.address())]),
                None => self.file.sidecar(&self.binary, name),
            };
            options = options.with(&["--log-format=text", "--http", &self.socket(worker)]);
            options.election.clone_from(&self.election);
            options.arguments.extend_from_slice(&self.flags);
            self.running.insert(name, Replica { sidecar: Sidecar::start(&options)?, way_to_etcd });
        }
        self.running.get_mut(name).context("the sidecar has just been started")
    }
}
