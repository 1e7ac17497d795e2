//! The sidecars of one trial, their store, and the ways to reach both.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use support::group::{Member, SidecarGroup};
use support::ports::free_loopback_address;
use support::sidecar::LockStore;
use support::{Proxy, Sidecar, SidecarOptions, released};
use tempfile::TempDir;

use crate::step::{Timing, Worker};

/// The trials of a test share one etcd, so each needs an election of its own.
static ELECTIONS: AtomicUsize = AtomicUsize::new(0);

/// Where a worker looks for its sidecar.
pub enum Address {
    Port,
    Socket,
    Unused,
}

/// The public fields apply to what starts later.
pub struct Replicas {
    pub election: String,
    pub flags: Vec<String>,
    pub address: Address,
    binary: PathBuf,
    group: SidecarGroup,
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
            binary: support::program().into(),
            group: SidecarGroup::new(&[], &[&["--log-format=text"]]).polled(None),
            etcd,
            file: LockStore::file()?,
            sockets: TempDir::new()?,
            http_proxy: None,
        })
    }

    pub fn use_release(&mut self, program: Option<PathBuf>) -> Result<()> {
        self.binary = program.context(released::MISSING)?;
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
        self.wait_exit(worker)?;
        self.replica(worker)?.restart()
    }

    pub fn wait_exit(&mut self, worker: Worker) -> Result<()> {
        ensure!(self.sidecar(worker)?.wait_exit()?.success(), "the sidecar has failed");
        Ok(())
    }

    /// A start is late if it comes a twentieth of the interval after the run was taken.
    pub fn backdate_the_run(&self) -> Result<()> {
        let folder = self.file.arguments().pop().context("the last argument is the folder")?;
        let path = Path::new(folder).join(format!("default.{}@report.json", self.election));
        let mut record: Value = serde_json::from_slice(&fs::read(&path)?)?;
        let taken_at: Timestamp = record["taken_at"].as_str().context("the record has no time")?.parse()?;
        record["taken_at"] = taken_at.checked_sub(SignedDuration::from_mins(5))?.to_string().into();
        Ok(fs::write(path, record.to_string())?)
    }

    pub fn cut_off_store(&mut self, worker: Worker) -> Result<()> {
        self.replica(worker)?.proxies.first().context("the store is a file")?.black_hole();
        Ok(())
    }

    pub fn logs(&self) -> String {
        self.group.logs()
    }

    fn socket(&self, worker: Worker) -> String {
        format!("unix:{}", self.sockets.path().join(worker.replica()).display())
    }

    fn replica(&mut self, worker: Worker) -> Result<&mut Member> {
        let name = worker.replica();
        if self.group.member(name).is_err() {
            let (binary, election) = (self.binary.clone(), self.election.clone());
            let mut options = SidecarOptions { binary, election, ..self.group.options(name) };
            let way_to_etcd = self.etcd.map(Proxy::start).transpose()?;
            match &way_to_etcd {
                Some(way) => options.etcd_endpoints.push(format!("http://{}", way.address())),
                None => options = options.with(&self.file.arguments()),
            }
            options = options.with(&["--http", &self.socket(worker)]);
            options.arguments.extend_from_slice(&self.flags);
            self.group.join_behind(name, &options, way_to_etcd.into_iter().collect())?;
        }
        self.group.member_mut(name)
    }
}
