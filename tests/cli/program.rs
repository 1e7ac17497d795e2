//! Starts the real binary with only the environment that a test gives.

use std::process::{Command, Output, Stdio};

/// The exit code and output of a command that has ended.
#[derive(Debug, PartialEq, Eq)]
pub struct CommandOutput {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

/// Runs it to its end.
pub fn say(arguments: &[&str]) -> CommandOutput {
    run_with(arguments, &[])
}

/// Runs it to its end in this environment. Commands that send requests wait for a minute, because an answer on a busy
/// machine may take longer than their default.
pub fn run_with(arguments: &[&str], environment: &[(&str, &str)]) -> CommandOutput {
    let mut command = Command::new(support::program());
    command.args(arguments).env_clear().stdin(Stdio::null());
    if matches!(arguments, ["probe" | "resign" | "status", ..]) && !arguments.contains(&"--help") {
        command.env("BELLWETHER_TIMEOUT", "60s");
    }
    command.envs(environment.iter().copied());
    let Output { status, stdout, stderr } = command.output().expect("the binary that was just built starts");
    let text = |bytes| String::from_utf8(bytes).expect("the command line writes UTF-8");
    CommandOutput { code: status.code(), out: text(stdout), err: text(stderr) }
}
