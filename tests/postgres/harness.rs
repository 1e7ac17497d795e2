//! The real binary with `--lock postgres`.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use support::postgres::{PASSWORD, Postgres};
use support::sidecar::on_postgres::bellwether;
use support::{Process, Sidecar, SidecarOptions, wait_for};
use tempfile::TempDir;

/// A shell script under the lock `migrate`, without a sidecar and without a limit of the wait.
pub(crate) fn lock(url: &str, script: &str) -> Command {
    let mut command = bellwether();
    command.args(["lock", "migrate", "--namespace", "default", "--election", "test", "--postgres-url", url]);
    command.args(["--", "sh", "-c", script]).env("PGPASSWORD", PASSWORD);
    command
}

/// A `bellwether lock` that runs in a folder of its own.
pub(crate) struct LockRun {
    process: Process,
    folder: TempDir,
}

impl LockRun {
    pub(crate) fn start(mut command: Command) -> Result<Self> {
        let folder = TempDir::new()?;
        command.current_dir(folder.path()).stderr(File::create(folder.path().join("said"))?);
        Ok(Self { process: Process::spawn(command)?, folder })
    }

    /// Returns when it has the lock. It keeps it until [`release`](Self::release).
    pub(crate) fn hold(url: &str) -> Result<Self> {
        let run = Self::start(lock(url, "touch holds; until test -e release; do sleep 0.1; done"))?;
        wait_for("it has the lock", || Ok(run.folder.path().join("holds").exists()))?;
        Ok(run)
    }

    /// It exists from the call of [`release`](Self::release) on.
    pub(crate) fn release_file(&self) -> PathBuf {
        self.folder.path().join("release")
    }

    pub(crate) fn release(&mut self) -> Result<Option<i32>> {
        fs::write(self.release_file(), "")?;
        Ok(self.process.wait_exit()?.code())
    }

    /// Its stderr so far.
    pub(crate) fn said(&self) -> Result<String> {
        Ok(fs::read_to_string(self.folder.path().join("said"))?)
    }

    /// Waits for its exit code, and returns it with its stderr.
    pub(crate) fn end(mut self) -> Result<(Option<i32>, String)> {
        Ok((self.process.wait_exit()?.code(), self.said()?))
    }
}

/// The sidecar is its own election, so it waits for no earlier one.
pub(crate) fn leading(options: SidecarOptions) -> Result<Sidecar> {
    let (sidecar, _) = Sidecar::start_leader(&SidecarOptions { election: options.identity.clone(), ..options })?;
    Ok(sidecar)
}

/// The sidecar logs this reason, and does not lead.
pub(crate) fn refused(options: &SidecarOptions, why: &str) -> Result<Sidecar> {
    let sidecar = Sidecar::start(options)?;
    sidecar.wait_for_log(why)?;
    assert_ne!(sidecar.leader()?.0, 200);
    Ok(sidecar)
}

/// Runs the SQL that the sidecar has logged after `before`.
pub(crate) fn run_logged_sql(server: &Postgres, sidecar: &Sidecar, before: &str) -> Result<()> {
    let line = sidecar.wait_for_log(before)?;
    let sql = line.split_once(before).and_then(|(_, rest)| rest.rsplit_once(';')).context("the line has no SQL")?.0;
    // The line is JSON.
    server.sql(&sql.replace("\\\"", "\"")).map(drop)
}
