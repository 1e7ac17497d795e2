//! What `bellwether once` and `bellwether lock` must do alike. Each scenario is played with both.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus, Stdio};

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal::{self, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1};
use support::process::Process;
use support::sidecar::LockStore;
use support::wait_for;
use tempfile::TempDir;

/// With these flags each of them waits while another process runs the command.
const COMMANDS: [&[&str]; 2] = [&["lock", "name"], &["once", "name", "--every", "24h", "--take-over"]];
const RUNS: &str = "touch started; exec sleep 1000";
const CLEANS_UP: &str =
    "trap 'sleep 0.1; exit 0' TERM INT QUIT; trap 'exit 7' HUP USR1; touch started; while :; do sleep 0.01; done";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Code(i32),
    /// A shell stops its script after Ctrl-C only if its child ends like this.
    DiesOf(i32),
}

use End::{Code, DiesOf};

impl From<ExitStatus> for End {
    fn from(status: ExitStatus) -> Self {
        status.code().map_or_else(|| DiesOf(status.signal().unwrap_or_default()), Code)
    }
}

/// The command's script, the signals for bellwether once it has started, and how bellwether ends.
const WHILE_IT_RUNS: [(&str, &[Signal], End); 9] = [
    ("touch started; exit 3", &[], Code(3)),
    ("touch started; kill -INT $$", &[], Code(130)),
    (RUNS, &[SIGINT], DiesOf(SIGINT as i32)),
    (RUNS, &[SIGTERM], Code(143)),
    (CLEANS_UP, &[SIGINT], Code(0)),
    (CLEANS_UP, &[SIGTERM], Code(0)),
    (CLEANS_UP, &[SIGQUIT], Code(0)),
    (CLEANS_UP, &[SIGHUP], Code(7)),
    (CLEANS_UP, &[SIGUSR1], Code(7)),
];

/// What the caller does first, the signals for a bellwether that waits, and how it ends.
const WHILE_IT_WAITS: [(&str, &[Signal], End); 6] = [
    (":", &[SIGINT], DiesOf(SIGINT as i32)),
    (":", &[SIGTERM], Code(143)),
    (":", &[SIGQUIT], Code(131)),
    (":", &[SIGHUP], Code(129)),
    (":", &[SIGUSR1, SIGTERM], Code(143)),
    ("trap '' HUP", &[SIGHUP, SIGTERM], Code(143)),
];

struct Scene {
    command: &'static [&'static str],
    store: LockStore,
    folder: TempDir,
}

impl Scene {
    fn start(&self, caller: &str, script: &str) -> Result<Process> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &format!(r#"{caller}; exec "$@""#), "sh", env!("CARGO_BIN_EXE_bellwether")]);
        shell.args(self.command).args(["--election", "test", "--lease-ttl", "10m"]).args(self.store.arguments());
        shell.args(["--", "/bin/sh", "-c", script]).current_dir(&self.folder).stdin(Stdio::null());
        shell.env_clear().env("PATH", "/usr/bin:/bin");
        Process::spawn(shell)
    }

    fn run(&self, script: &str) -> Result<Process> {
        let process = self.start(":", script)?;
        wait_for("the command", || Ok(self.folder.path().join("started").exists()))?;
        Ok(process)
    }
}

/// SIGUSR1 gets its handler after the signals that stop bellwether.
fn handles_signals(process: &Process) -> Result<bool> {
    let status = fs::read_to_string(format!("/proc/{}/status", process.pid()))?;
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:\t")).context("no SigCgt")?;
    Ok(u64::from_str_radix(caught, 16)? & (1 << (SIGUSR1 as i32 - 1)) != 0)
}

fn play(table: &[(&str, &[Signal], End)], begin: impl Fn(&Scene, &str) -> Result<Vec<Process>>) -> Result<()> {
    let mut wrong = Vec::new();
    for command in COMMANDS {
        for (script, signals, expected) in table {
            let scene = Scene { command, store: LockStore::file()?, folder: TempDir::new()? };
            let mut processes = begin(&scene, script)?;
            signals.iter().try_for_each(|signal| processes[0].signal(*signal))?;
            let end = End::from(processes[0].wait_exit().with_context(|| format!("{command:?}, {signals:?}"))?);
            if end != *expected || scene.folder.path().join("second").exists() {
                wrong.push(format!("{}, {script:?}, {signals:?}: {end:?} instead of {expected:?}", command[0]));
            }
        }
    }
    ensure!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}

#[test]
fn a_command_that_runs_gets_the_signals_and_decides_the_end() -> Result<()> {
    play(&WHILE_IT_RUNS, |scene, script| Ok(vec![scene.run(script)?]))
}

#[test]
fn a_stop_or_a_hangup_ends_the_wait_and_the_command_never_starts() -> Result<()> {
    play(&WHILE_IT_WAITS, |scene, caller| {
        let holder = scene.run(RUNS)?;
        let waiter = scene.start(caller, "touch second")?;
        wait_for("its handlers", || handles_signals(&waiter))?;
        Ok(vec![waiter, holder])
    })
}
