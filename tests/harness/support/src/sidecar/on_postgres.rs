//! The program under test as a client of PostgreSQL, without the settings of whoever runs the tests.

use std::process::{Command, Stdio};

use super::SidecarOptions;
use crate::postgres::PASSWORD;

/// A home folder without `.pgpass` and without certificates.
const NO_HOME: &str = "/nonexistent";

/// A sidecar of the election `test`, with neither a server nor a password.
pub fn bare_sidecar(identity: &str) -> SidecarOptions {
    SidecarOptions::new(identity, &[]).with(&["--lock", "postgres"]).with_env("HOME", NO_HOME)
}

/// A sidecar of the election `test`, with the password of the ordinary user.
pub fn sidecar(identity: &str, url: &str) -> SidecarOptions {
    bare_sidecar(identity).with(&["--postgres-url", url]).with_env("PGPASSWORD", PASSWORD)
}

pub fn bellwether() -> Command {
    let mut command = crate::bellwether();
    command.env("HOME", NO_HOME);
    command
}

/// A start of the job `report`.
pub fn once(url: &str, identity: &str, more: &[&str]) -> Command {
    let mut command = bellwether();
    command.args(["once", "report", "--lock", "postgres", "--election", "test", "--postgres-url", url]);
    command.args(["--identity", identity]).args(more).env("PGPASSWORD", PASSWORD).stderr(Stdio::piped());
    command
}
