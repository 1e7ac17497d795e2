//! A store, sidecars, and machines that run `bellwether once`.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::etcd::EtcdOptions;
use support::process::Process;
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, wait_for};
use tempfile::TempDir;

pub const BINARY: &str = env!("CARGO_BIN_EXE_bellwether");
/// The pause between two checks of a condition.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// The shortest lease that a busy machine can renew in time.
pub const TTL: &str = "6s";
/// The ids of runs. A scheduler would create a new UUID for each.
pub const IDS: [&str; 3] = [
    "0b0b6f0e-1111-4111-8111-000000000001",
    "0b0b6f0e-1111-4111-8111-000000000002",
    "0b0b6f0e-1111-4111-8111-000000000003",
];

pub struct OnceFixture {
    pub store: LockStore,
    folder: TempDir,
}

impl OnceFixture {
    pub fn new() -> Result<Self> {
        Ok(Self { store: LockStore::file()?, folder: TempDir::new()? })
    }

    pub async fn on(lock: Lock) -> Result<Self> {
        Ok(Self { store: LockStore::start(lock, EtcdOptions::fast()).await?, folder: TempDir::new()? })
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A sidecar that leads or stands by.
    pub fn sidecar(&self, name: &str, more: &[&str]) -> Result<Sidecar> {
        Sidecar::start_in_line(&self.store.sidecar(BINARY, name).with(more))
    }

    /// `bellwether once JOB …` on a machine that sends its requests directly to the store.
    pub fn once(&self, machine: &str, arguments: &[&str]) -> Command {
        once(&[arguments, &["--election", "test", "--identity", machine], &self.store.arguments()].concat())
    }

    /// `bellwether once` on a machine. Its command is a shell with this script, which finds the path of the book in
    /// `$BOOK`.
    pub fn crontab(&self, machine: &str, arguments: &[&str], script: &str) -> Command {
        let mut command = self.once(machine, arguments);
        command.args(["--", "/bin/sh", "-c", script]).env("BOOK", self.path("book"));
        command
    }

    /// The lines that commands wrote to `$BOOK`.
    pub fn book(&self) -> Vec<String> {
        fs::read_to_string(self.path("book")).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    /// Waits until the book has this number of lines.
    pub fn wait_for_lines(&self, count: usize) -> Result<Vec<String>> {
        self.wait_for_book(&format!("there are no {count} lines"), |book| book.len() >= count)
    }

    /// Waits until `is_it` accepts the book.
    pub fn wait_for_book(&self, what_if_not: &str, is_it: impl Fn(&[String]) -> bool) -> Result<Vec<String>> {
        wait_for("the expected lines in the book", || Ok(is_it(&self.book())))
            .with_context(|| format!("{what_if_not}: {:?}", self.book()))?;
        Ok(self.book())
    }
}

/// `bellwether once JOB …` on a machine that sends its requests directly to etcd, at this address.
pub fn once_at(machine: &str, etcd: &str, arguments: &[&str]) -> Command {
    let mut command = once(arguments);
    command.args(["--election", "test", "--identity", machine, "--etcd-endpoints", etcd]);
    command
}

/// `bellwether once`, without the settings in the environment of this process.
pub fn once(arguments: &[&str]) -> Command {
    let mut command = Command::new(BINARY);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("BELLWETHER_")) {
        command.env_remove(name);
    }
    command.arg("once").args(arguments).stdin(Stdio::null());
    command
}

/// Runs a command to its end. Returns its exit code, stdout and stderr.
pub fn finish(mut command: Command) -> Result<(i32, String, String)> {
    let Output { status, stdout, stderr } = command.output()?;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    Ok((status.code().context("the process was ended by a signal")?, text(stdout), text(stderr)))
}

/// Runs a command to its end, and checks its exit code and a part of its stderr. An empty part: there is no message.
pub fn expect(command: Command, exit_code: i32, message: &str) -> Result<()> {
    let (code, _, stderr) = finish(command)?;
    let is_silent = stderr.is_empty();
    let is_right = code == exit_code && stderr.contains(message) && is_silent == message.is_empty();
    ensure!(is_right, "expected {exit_code} and {message:?}, got {code} and {stderr:?}");
    Ok(())
}

/// Starts a command in the background.
pub fn begin(mut command: Command) -> Result<Process> {
    command.stdout(Stdio::null()).stderr(Stdio::null());
    Process::spawn(command)
}
