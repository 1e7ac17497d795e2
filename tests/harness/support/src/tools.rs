//! Finds and runs the programs of the system that tests need.

use std::env;
use std::ffi::OsStr;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

/// The folders with administrators' programs, which are not on an ordinary user's PATH.
const ADMINISTRATORS_FOLDERS: [&str; 2] = ["/usr/sbin", "/sbin"];

/// Finds a program by its name: in the variable `BELLWETHER_<NAME>`, on the PATH, or in the administrators' folders.
pub fn program(name: &str) -> Result<PathBuf> {
    let variable = format!("BELLWETHER_{}", name.to_uppercase());
    if let Some(path) = env::var_os(&variable).filter(|path| !path.is_empty()) {
        return Ok(path.into());
    }
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path)
        .chain(ADMINISTRATORS_FOLDERS.map(PathBuf::from))
        .map(|folder| folder.join(name))
        .find(|candidate| candidate.is_file())
        .with_context(|| {
            format!("there is no {name}: run this with `scripts/tools.sh with faults peers -- …`, or set {variable}")
        })
}

/// Runs a program to its end, with `input` as its stdin, and returns its stdout.
pub fn run<S: AsRef<OsStr>>(program: &Path, arguments: &[S], input: &str) -> Result<String> {
    let mut command = Command::new(program);
    command.args(arguments);
    run_command(command, input)
}

/// Like [`run`], with a prepared command.
pub fn run_command(mut command: Command, input: &str) -> Result<String> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
    let mut stdin = child.stdin.take().context("stdin is not piped")?;
    // If the program ends without reading its input, its exit status says why.
    stdin.write_all(input.as_bytes()).ok();
    drop(stdin);
    let output = child.wait_with_output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} ended with {}: {stderr}{input}", output.status);
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
