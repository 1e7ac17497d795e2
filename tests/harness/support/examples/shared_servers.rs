//! Runs a command next to the servers that its tests share: `shared_servers COMMAND ARGUMENT…`.
//!
//! `scripts/test.sh` runs the test runner with it. The servers end with the command, and also when this program is
//! killed.

use std::env;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result};
use support::kubernetes::SharedServers;

fn main() -> Result<ExitCode> {
    let mut words = env::args_os().skip(1);
    let program = words.next().context("usage: shared_servers COMMAND ARGUMENT…")?;
    let servers = SharedServers::start()?;
    let (name, value) = servers.variable();
    let status = Command::new(&program)
        .args(words)
        .env(name, value)
        .status()
        .with_context(|| format!("cannot start {}", program.display()))?;
    // A command that was killed has no exit code.
    Ok(ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1)))
}
