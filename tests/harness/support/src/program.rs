//! The program under test, and commands that run to their end.

use std::env;
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;

use anyhow::{Context as _, Result, ensure};

/// The path of the program that Cargo has built for the tests. `BELLWETHER_BIN` names another build, to compare figures.
pub fn program() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let path = env::var("BELLWETHER_BIN").or_else(|_unset| env::var("CARGO_BIN_EXE_bellwether"));
        path.expect("Cargo runs the test, or BELLWETHER_BIN names the program")
    });
    &PATH
}

/// The program, without input and with no variable but `PATH`. So it gets no setting of whoever runs the tests.
pub fn bellwether() -> Command {
    let mut command = Command::new(program());
    command.env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path))).stdin(Stdio::null());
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
    let is_right = code == exit_code && stderr.contains(message) && stderr.is_empty() == message.is_empty();
    ensure!(is_right, "expected {exit_code} and {message:?}, got {code} and {stderr:?}");
    Ok(())
}
