//! A candidate that is not a sidecar.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::{Moment, Process};
use tempfile::TempDir;

/// The programs. `etcdctl` is a Go program on etcd's own client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CandidateKind {
    /// `concurrency.Election`
    EtcdctlElect,
    /// `concurrency.Mutex`
    EtcdctlLock,
    /// A script that uses etcd's `v3election` service.
    Service,
}

impl CandidateKind {
    pub const ALL: [Self; 3] = [Self::EtcdctlElect, Self::EtcdctlLock, Self::Service];

    pub const fn name(self) -> &'static str {
        match self {
            Self::EtcdctlElect => "etcdctl-elect",
            Self::EtcdctlLock => "etcdctl-lock",
            Self::Service => "v3election",
        }
    }

    /// Whether it writes its name into its key. The key of a mutex has no value.
    pub const fn writes_its_name(self) -> bool {
        !matches!(self, Self::EtcdctlLock)
    }

    fn command(self, endpoint: &str, prefix: &str) -> Command {
        let mut command = Command::new(match self {
            Self::EtcdctlElect | Self::EtcdctlLock => "etcdctl",
            Self::Service => concat!(env!("CARGO_MANIFEST_DIR"), "/tests/peers/queue/v3election.sh"),
        });
        match self {
            Self::Service => command.args([endpoint, prefix, self.name()]),
            Self::EtcdctlElect => command.args(["--endpoints", endpoint, "elect", prefix, self.name()]),
            Self::EtcdctlLock => command.args(["--endpoints", endpoint, "lock", "--ttl", "5", prefix]),
        };
        command
    }
}

/// A running candidate. Its first output means that it leads.
pub struct Candidate {
    kind: CandidateKind,
    process: Process,
    folder: TempDir,
    led_since: Option<Moment>,
}

impl Candidate {
    pub fn start(kind: CandidateKind, endpoint: &str, prefix: &str) -> Result<Self> {
        let folder = TempDir::new()?;
        let mut command = kind.command(endpoint, prefix);
        command.stdin(Stdio::null());
        command.stdout(File::create(out(&folder))?).stderr(File::create(folder.path().join("err"))?);
        let process = Process::spawn(command)
            .context("cannot start the program: run this with `scripts/tools.sh with peers -- …`")?;
        Ok(Self { kind, process, folder, led_since: None })
    }

    pub const fn kind(&self) -> CandidateKind {
        self.kind
    }

    pub const fn name(&self) -> &'static str {
        self.kind.name()
    }

    /// Whether it has reported that it leads.
    pub fn leads(&mut self) -> bool {
        if self.led_since.is_none() && std::fs::metadata(out(&self.folder)).is_ok_and(|out| out.len() > 0) {
            self.led_since = Some(Moment::now());
        }
        self.led_since.is_some()
    }

    pub const fn has_led(&self) -> bool {
        self.led_since.is_some()
    }

    /// A moment after which it certainly led.
    pub fn led_since(&self) -> Moment {
        self.led_since.expect("the candidate leads")
    }

    /// Waits until it knows that its lease has expired. Then it ends, and this returns the moment.
    pub fn wait_for_loss(&mut self) -> Result<Moment> {
        self.process.wait_exit()?;
        Ok(Moment::now())
    }

    /// Lets it resign and end.
    pub fn stop(mut self) -> Result<()> {
        self.process.signal(Signal::SIGTERM)?;
        let status = self.process.wait_exit()?;
        let error = std::fs::read_to_string(self.folder.path().join("err"))?;
        ensure!(status.success() || self.kind == CandidateKind::EtcdctlLock, "{}: {status}: {error}", self.name());
        Ok(())
    }
}

fn out(folder: &TempDir) -> Box<Path> {
    folder.path().join("out").into()
}
