//! One script below `bellwether lock`, `once` or `exec`, in a folder of its own.

use std::fmt::Debug;
use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus, Stdio};

use anyhow::{Context as _, Result, ensure};
use support::process::Process;
use support::sidecar::LockStore;
use support::{wait_for, wait_for_some};

/// With these flags each of them waits while another process runs the command.
pub const LOCK: &[&str] = &["lock", "name"];
pub const ONCE: &[&str] = &["once", "name", "--every", "24h", "--take-over"];
pub const EXEC: &[&str] = &["exec", "--http", "127.0.0.1:0", "--telemetry", "127.0.0.1:0"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Code(i32),
    /// A shell stops its script after Ctrl-C only if its child ends like this.
    DiesOf(i32),
}

impl From<ExitStatus> for End {
    fn from(status: ExitStatus) -> Self {
        status.code().map_or_else(|| Self::DiesOf(status.signal().unwrap_or_default()), Self::Code)
    }
}

pub struct Scene {
    command: &'static [&'static str],
    pub store: LockStore,
}

impl Scene {
    pub fn new(command: &'static [&'static str]) -> Result<Self> {
        Ok(Self { command, store: LockStore::file()? })
    }

    /// A shell runs `caller` and then becomes bellwether, whose standard error is the file `said`.
    pub fn command(&self, caller: &str, script: &str) -> Result<Command> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &format!(r#"{caller}; exec "$@""#), "sh", support::program()]);
        shell.args(self.command).args(["--election", "test", "--lease-ttl", "10m"]).args(self.store.arguments());
        shell.args(["--", "/bin/sh", "-c", script]).current_dir(self.store.folder()).stdin(Stdio::null());
        shell.env_clear().env("PATH", "/usr/bin:/bin").env("BELLWETHER_STOP_TIMEOUT", "3m");
        shell.stderr(File::options().create(true).append(true).open(self.store.path("said"))?);
        Ok(shell)
    }

    pub fn start(&self, caller: &str, script: &str) -> Result<Process> {
        Process::spawn(self.command(caller, script)?)
    }

    /// Waits until the script has created the file `started`.
    pub fn run(&self, script: &str) -> Result<Process> {
        let process = self.start(":", script)?;
        wait_for("the command", || Ok(self.store.path("started").exists()))?;
        Ok(process)
    }

    pub fn wait_for_book(&self, lines: &[&str]) -> Result<()> {
        wait_for("the book", || Ok(self.store.book().len() >= lines.len())).ok();
        ensure!(self.store.book() == lines, "{:?} instead of {lines:?}", self.store.book());
        Ok(())
    }

    pub fn wait_until_said(&self, words: &str) -> Result<()> {
        wait_for(words, || Ok(self.store.read("said").contains(words))).with_context(|| self.store.read("said"))
    }

    /// Waits until the process in the file `pid` has become the program `sleep`.
    pub fn wait_for_sleep(&self) -> Result<u32> {
        let is_sleep = |pid: &u32| fs::read(format!("/proc/{pid}/comm")).is_ok_and(|name| name == b"sleep\n");
        wait_for_some("sleep", || Ok(self.store.read("pid").trim().parse().ok().filter(is_sleep)))
    }

    pub fn expect_end(&self, process: &mut Process, expected: End) -> Result<()> {
        let end = End::from(process.wait_exit()?);
        ensure!(end == expected, "{end:?} instead of {expected:?}: {}", self.store.read("said"));
        Ok(())
    }
}
