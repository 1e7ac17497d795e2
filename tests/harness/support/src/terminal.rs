//! What a command tells a person at a terminal.

use std::fs::File;
use std::io::Read as _;
use std::process::Command;

use anyhow::{Result, ensure};
use nix::pty::openpty;

use crate::Process;

/// Runs a command with a terminal as its standard error, and returns what it has written there.
///
/// # Errors
/// When the command fails.
pub fn stderr_of(mut command: Command) -> Result<String> {
    let terminal = openpty(None, None)?;
    command.stderr(terminal.slave);
    let status = Process::spawn(command)?.wait_exit()?;
    let mut written = Vec::new();
    // Linux reports the end of a terminal's output as an error.
    File::from(terminal.master).read_to_end(&mut written).ok();
    let written = String::from_utf8(written)?;
    ensure!(status.success(), "{status}: {written}");
    Ok(written)
}
