//! A store and its replicas. All work consists in appending to one file, so the test sees it without any tool.

use std::any::Any;
use std::fs::{self, File};
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use support::etcd::EtcdOptions;
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::{HttpClient, PATIENCE, Sidecar, SidecarOptions, Wait, wait_for};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// A command that works until it is stopped.
pub const WORK: &str = r#"while :; do echo >> "$WORK"; sleep 0.2; done"#;

pub struct Replica {
    pub options: SidecarOptions,
    pub http: SocketAddr,
    pub telemetry: SocketAddr,
    /// `None`: it has refused to start, or was killed.
    pub sidecar: Option<Sidecar>,
}

pub struct SetUp {
    pub replicas: Vec<Replica>,
    /// Servers and proxies of a row.
    kept: Vec<Box<dyn Any>>,
    pub store: LockStore,
    /// The flags with which the replicas and the tools reach the store.
    pub store_flags: Vec<String>,
    pub runtime: Runtime,
    folder: TempDir,
}

impl SetUp {
    pub fn new(lock: Lock) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let store =
            runtime.block_on(LockStore::start_with(lock, EtcdOptions { own_id: true, ..EtcdOptions::fast() }))?;
        let store_flags = store.arguments().into_iter().map(str::to_owned).collect();
        let folder = TempDir::new()?;
        File::create(folder.path().join("work"))?;
        Ok(Self { replicas: Vec::new(), kept: Vec::new(), store, store_flags, runtime, folder })
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn keep(&mut self, server: impl Any) {
        self.kept.push(Box::new(server));
    }

    /// Replaces or adds a flag of the store.
    pub fn set(&mut self, flag: &str, value: impl std::fmt::Display) {
        match self.store_flags.iter().position(|it| it == flag) {
            Some(at) => self.store_flags[at + 1] = value.to_string(),
            None => self.store_flags.extend([flag.to_owned(), value.to_string()]),
        }
    }

    /// The next replica, with `bellwether run`. In `flags`, `_` stands for a space.
    pub fn options(&self, flags: &str) -> SidecarOptions {
        let mut options = SidecarOptions::new(&format!("web-{}", self.replicas.len()), &[]);
        options.arguments.clone_from(&self.store_flags);
        options.arguments.extend(flags.split_whitespace().map(|word| word.replace('_', " ")));
        options.with_env("WORK", &self.path("work").display().to_string())
    }

    pub fn start(&mut self, options: SidecarOptions) -> Result<()> {
        self.start_at(options, free_loopback_address()?, free_loopback_address()?);
        Ok(())
    }

    pub fn start_at(&mut self, options: SidecarOptions, http: SocketAddr, telemetry: SocketAddr) {
        let sidecar = Sidecar::start_at(options.clone(), http, telemetry).ok();
        self.replicas.push(Replica { options, http, telemetry, sidecar });
    }

    /// Starts a replica with `bellwether exec` and this line for the shell.
    pub fn exec(&mut self, flags: &str, command: &str) -> Result<()> {
        self.start(self.options(flags).executing(&["sh", "-c", command]))
    }

    /// Starts two replicas whose command works.
    pub fn both(&mut self, flags: &str) -> Result<()> {
        self.exec(flags, WORK)?;
        self.exec(flags, WORK)
    }

    /// Starts a replica whose command works, and waits until it leads.
    pub fn leader(&mut self, flags: &str) -> Result<()> {
        self.exec(flags, WORK)?;
        self.last()?.wait_until_leading().map(drop)
    }

    pub fn last(&mut self) -> Result<&mut Sidecar> {
        self.replicas.last_mut().and_then(|it| it.sidecar.as_mut()).context("the last replica does not run")
    }

    /// Lets a leader write its lock, and removes that replica in order.
    pub fn lead_and_stop(&mut self, flags: &str) -> Result<()> {
        self.leader(flags)?;
        self.last()?.signal(nix::sys::signal::Signal::SIGTERM)?;
        self.last()?.wait_exit()?;
        self.replicas.pop();
        Ok(())
    }

    /// Gives the last replica an application that works while it gets 200. It ends with its sidecar.
    pub fn add_worker(&mut self) -> Result<()> {
        let mut client = HttpClient::new(self.last()?.http(), PATIENCE);
        let mut work = File::options().append(true).open(self.path("work"))?;
        thread::spawn(move || {
            let mut seen = String::new();
            while let Ok(response) = client.get(&format!("/leader?owner=worker&wait=200ms&seen={seen}")) {
                response.json()["version"].as_str().unwrap_or_default().clone_into(&mut seen);
                if response.status == 200 && writeln!(work).is_err() {
                    return;
                }
            }
        });
        Ok(())
    }

    /// Whether any work is done within the next second.
    pub fn sees_work(&self) -> Result<bool> {
        let done = || anyhow::Ok(fs::metadata(self.path("work"))?.len());
        let before = done()?;
        thread::sleep(Duration::from_secs(1));
        Ok(done()? > before)
    }

    /// Until a holder counts as silent, no tool can know of its end. Another program gets three minutes for that.
    pub fn wait_for_silence(&mut self) -> Result<()> {
        let (wait, sidecar) = (Wait::OFTEN.every(Duration::from_secs(2)).within(Duration::from_mins(5)), self.last()?);
        wait.until("the silence", || Ok(!sidecar.request("GET", "/status/store", &[])?.json()["wait"].is_null()))
    }

    pub fn wait_until_work_stops(&self) -> Result<()> {
        wait_for("the work stops", || Ok(!self.sees_work()? && !self.sees_work()?))
    }
}
