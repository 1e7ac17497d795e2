//! The real binary with `--lock postgres`.

use std::process::{Command, Stdio};
use std::time::Duration;

use support::SidecarOptions;
use support::postgres::{PASSWORD, forget_pg_variables};

/// The program under test.
pub const BINARY: &str = env!("CARGO_BIN_EXE_bellwether");
/// Long enough for a loaded machine; only failing tests take it.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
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
