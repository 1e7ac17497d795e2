//! The real binary with `--lock postgres`.

use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use support::postgres::{PASSWORD, Postgres, forget_pg_variables};
use support::{Sidecar, SidecarOptions};

/// The program under test.
pub const BINARY: &str = env!("CARGO_BIN_EXE_bellwether");
/// A home folder without `.pgpass` and without certificates.
const NO_HOME: &str = "/nonexistent";

/// A sidecar of the election `test`, with neither a server nor a password.
pub fn bare_sidecar(identity: &str) -> SidecarOptions {
    SidecarOptions::new(BINARY, identity, &[]).with(&["--lock", "postgres"]).with_env("HOME", NO_HOME)
}

/// A sidecar of the election `test`, with the password of the ordinary user.
pub fn sidecar(identity: &str, url: &str) -> SidecarOptions {
    bare_sidecar(identity).with(&["--postgres-url", url]).with_env("PGPASSWORD", PASSWORD)
}

/// The program, without the settings of whoever runs the tests.
pub fn bellwether() -> Command {
    let mut command = Command::new(BINARY);
    forget_pg_variables(&mut command);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("BELLWETHER_")) {
        command.env_remove(name);
    }
    command.env("HOME", NO_HOME).stdin(Stdio::null());
    command
}

/// A start of the job `report`.
pub fn once(url: &str, identity: &str, more: &[&str]) -> Command {
    let mut command = bellwether();
    command.args(["once", "report", "--lock", "postgres", "--election", "test", "--postgres-url", url]);
    command.args(["--identity", identity]).args(more).env("PGPASSWORD", PASSWORD).stderr(Stdio::piped());
    command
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
