//! Runs a test in a network of its own: the test program starts itself again in new namespaces.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{BufRead as _, BufReader, Read};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context as _, Result, ensure};
use nix::mount::{MsFlags, mount};
use tempfile::TempDir;

use crate::process::{spawn_bound, spawn_bound_in_same_group};
use crate::tools;

/// Set inside. It names the file that tells the outer process that the test has begun.
const INSIDE: &str = "BELLWETHER_INSIDE_LAB";

/// Whether this process is one that [`inside`] has started.
pub(super) fn is_inside() -> bool {
    env::var_os(INSIDE).is_some()
}

/// Runs the body of a test in a network, and with a `/run`, of its own. For this the program is started again in new
/// namespaces, where it runs only this test. The namespaces, and what the test has created in them, end
/// with that process.
///
/// Call it on the test's own thread, which has the name of the test. The body gets a runtime of one thread, as in
/// `#[tokio::test]`, and may also block.
///
/// # Errors
/// The error of the body. When the kernel allows no namespaces or a program is missing, the error says what to do.
pub fn inside<Body>(body: Body) -> Result<()>
where
    Body: AsyncFnOnce() -> Result<()>,
{
    let thread = std::thread::current();
    let test = thread.name().context("this is not the thread of a test")?;
    let Some(entered) = env::var_os(INSIDE) else { return start_inside(test) };
    // Names of network namespaces are files below /run.
    cover("/run")?;
    fs::write(entered, test)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(body())
}

/// Runs this program once more, with the same arguments, in a network, with a `/run` and with processes of its own.
/// There it runs the body, with one more variable. Every process and every temporary file that the body has left ends with
/// it.
///
/// # Errors
/// The error of the body, or when the kernel allows no namespaces.
pub fn program_inside((name, value): (&str, &str), body: impl FnOnce() -> Result<ExitCode>) -> Result<ExitCode> {
    if is_inside() {
        cover("/run")?;
        return body();
    }
    // Removed by this process, because what is mounted in it is gone only when the other one has ended.
    let files = TempDir::with_prefix("bellwether-")?;
    let mut command = namespaces()?;
    command.args(["--pid", "--fork", "--kill-child", "--mount-proc"]).arg(env::current_exe()?);
    command.args(env::args_os().skip(1)).env(INSIDE, "").env(name, value).env("TMPDIR", files.path());
    for (name, value) in program_variables()? {
        command.env(name, value);
    }
    let status = spawn_bound_in_same_group(command)?.wait()?;
    // A process that was killed has no exit code.
    Ok(ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1)))
}

/// A command for a program that must not count as inside the lab.
#[must_use]
pub fn outsider(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_remove(INSIDE);
    command
}

/// Covers a folder of this machine with an empty one, in this mount namespace only.
pub(crate) fn cover(folder: &str) -> Result<()> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("tmpfs"), folder, Some("tmpfs"), flags, None::<&str>)
        .with_context(|| format!("cannot mount a private {folder}"))
}

/// Whether this machine allows such a network.
///
/// # Errors
/// When it does not: why, and what to do.
pub fn possible() -> Result<()> {
    for name in ["ip", "nft", "nsenter"] {
        tools::program(name)?;
    }
    let mut probe = namespaces()?;
    probe.arg("true");
    tools::run_command(probe, "").map(drop).context("no network of its own for this test")
}

/// The command that starts a program in namespaces of its own, as their root.
fn namespaces() -> Result<Command> {
    let mut command = crate::namespaces::unshare()?;
    command.args(["--net", "--propagation", "private"]);
    Ok(command)
}

fn start_inside(test: &str) -> Result<()> {
    possible()?;
    let directory = TempDir::with_prefix("bellwether-lab-")?;
    let entered = directory.path().join("entered");
    let mut command = namespaces()?;
    command.arg(env::current_exe()?);
    command.args(["--exact", test, "--nocapture", "--include-ignored", "--test-threads", "1"]);
    command.env(INSIDE, &entered);
    for (name, value) in program_variables()? {
        command.env(name, value);
    }
    command.stdout(Stdio::piped());
    let mut child = spawn_bound(command)?;
    pass_on(child.stdout.take().context("stdout is not piped")?)?;
    let status = child.wait()?;
    ensure!(was_entered(&entered, test), "this program has no test {test}");
    ensure!(status.success(), "{test} failed inside its network, {status}: see above");
    Ok(())
}

/// Prints the output of the inner run, without the lines of its test harness: the outer harness prints and counts the
/// same.
fn pass_on(stdout: impl Read) -> Result<()> {
    for line in BufReader::new(stdout).lines() {
        let line = line?;
        if !line.is_empty() && !["test ", "running ", "failures:"].iter().any(|own| line.starts_with(own)) {
            println!("{line}");
        }
    }
    Ok(())
}

/// The paths of programs, so that the inner process need not search them with another `/run`.
fn program_variables() -> Result<Vec<(String, OsString)>> {
    let variable = |name: &str| Ok((format!("BELLWETHER_{}", name.to_uppercase()), tools::program(name)?.into()));
    ["ip", "nft", "nsenter"].into_iter().map(variable).collect()
}

fn was_entered(marker: &Path, test: &str) -> bool {
    fs::read_to_string(marker).is_ok_and(|name| name == test)
}
