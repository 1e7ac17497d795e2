//! Probes the application with a command, whose exit code shows the health. The command runs in its own process group.
//! When the probe is over, nothing is left of this group, whether the command ended, was too slow, or this process
//! stops.
//!
//! The group is killed when the probe times out, but keeps running if the sidecar gets SIGKILL.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Arc;

use bellwether_process::input::redacted_program;
use bellwether_process::mutex::Mutex;
use bellwether_supervisor::SHELL;
use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use tokio::task::JoinSet;

use super::probe_failure::{ProbeFailure, ensure_none_hangs};
use crate::stores::child_environment;

/// The exit code of a shell for a missing command. No output shows a probe's command, so a typo needs this hint.
const NOT_FOUND: i32 = 127;

/// Runs one command at a time. If a command hangs in the kernel, so that it cannot even be killed, no other one is
/// started.
#[derive(Debug, Default)]
pub(super) struct CommandRunner {
    runs: JoinSet<io::Result<WaitStatus>>,
}

impl CommandRunner {
    /// As [`run_program`](Self::run_program), for a command line of the shell.
    pub(super) async fn run(&mut self, line: &str) -> Result<(), ProbeFailure> {
        self.run_program(SHELL, &["-c".to_owned(), line.to_owned()]).await
    }

    /// Whether the command exits with 0. Dropping the future kills it.
    ///
    /// # Errors
    /// [`ProbeFailure::NotRunning`] if it ended in any other way. The command is all that is known of the application, so
    /// nothing more can be said.
    pub(super) async fn run_program(&mut self, program: &str, arguments: &[String]) -> Result<(), ProbeFailure> {
        ensure_none_hangs(&mut self.runs)?;
        let name = redacted_program(program);
        let group = Arc::new(
            ProcessGroup::start(program, arguments)
                .map_err(|error| ProbeFailure::Unhealthy(format!("{name} cannot be started: {error}")))?,
        );
        let _kill_when_dropped = KillOnDrop(Arc::clone(&group));
        self.runs.spawn_blocking(move || group.wait());
        let ended = self.runs.join_next().await.expect("it was begun just now");
        match ended.map_err(io::Error::other).and_then(|ended| ended) {
            Ok(WaitStatus::Exited(_, 0)) => Ok(()),
            Ok(WaitStatus::Exited(_, NOT_FOUND)) => Err(ProbeFailure::NotRunning(format!(
                "the probe exited with {NOT_FOUND}, as for a command that is not found"
            ))),
            Ok(WaitStatus::Exited(_, code)) => Err(ProbeFailure::NotRunning(format!("the probe exited with {code}"))),
            Ok(other) => Err(ProbeFailure::NotRunning(format!("the probe ended: {other:?}"))),
            Err(error) => Err(ProbeFailure::Unhealthy(format!("the probe cannot be waited for: {error}"))),
        }
    }
}

/// A command and the processes that it has started, except those that have left its process group.
#[derive(Debug)]
struct ProcessGroup {
    leader: Pid,
    /// Whether all of it has been killed. After that, other processes may get the number of the group.
    over: Mutex<bool>,
}

impl ProcessGroup {
    fn start(program: &str, arguments: &[String]) -> io::Result<Self> {
        let child = child_environment()
            .apply(&mut Command::new(program))
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        let leader = i32::try_from(child.id()).map_err(io::Error::other)?;
        // `wait` reaps it, together with the rest of its group.
        Ok(Self { leader: Pid::from_raw(leader), over: Mutex::new(false) })
    }

    /// Waits for the end of the command, kills what it has left behind, and reaps those that are children of this
    /// process.
    fn wait(&self) -> io::Result<WaitStatus> {
        // Until the command is reaped, no other group gets its number. So the group can be killed by this number.
        let ended = retry(|| waitid(Id::Pid(self.leader), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT));
        let mut over = self.over.lock();
        if !*over {
            // The command itself is dead, but still in the group.
            killpg(self.leader, Signal::SIGKILL).ok();
        }
        *over = true;
        drop(over);
        // If this process is the first one of a container, it inherits the orphans and must reap them as well.
        // Otherwise another process reaps them.
        while retry(|| waitid(Id::PGid(self.leader), WaitPidFlag::WEXITED)).is_ok() {}
        Ok(ended?)
    }

    fn kill(&self) {
        let over = self.over.lock();
        if !*over {
            // This fails only if no process is left.
            killpg(self.leader, Signal::SIGKILL).ok();
        }
    }
}

fn retry<T>(call: impl Fn() -> nix::Result<T>) -> nix::Result<T> {
    loop {
        match call() {
            Err(Errno::EINTR) => {}
            other => return other,
        }
    }
}

struct KillOnDrop(Arc<ProcessGroup>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill();
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::time::Duration;

    use tempfile::TempDir;
    use tokio::time::{sleep, timeout};

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(20);

    /// The process id that a command wrote into this file. Waits until it is there.
    async fn written(file: &Path) -> i32 {
        let read = async {
            loop {
                if let Some(pid) = fs::read_to_string(file).ok().and_then(|text| text.trim().parse().ok()) {
                    return pid;
                }
                sleep(Duration::from_millis(2)).await;
            }
        };
        timeout(PATIENCE, read).await.expect("the command runs")
    }

    /// Waits until a process is dead. A zombie counts as dead, whichever process must reap it.
    async fn is_dead(pid: i32) {
        let dead = async {
            while fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z ")) {
                sleep(Duration::from_millis(2)).await;
            }
        };
        timeout(PATIENCE, dead).await.unwrap_or_else(|_elapsed| panic!("process {pid} is still running"));
    }

    #[tokio::test]
    async fn the_exit_code_decides_and_the_next_command_runs_after_it() {
        let mut commands = CommandRunner::default();
        assert_eq!(commands.run("true").await, Ok(()));
        let failed = commands.run("exit 3").await.expect_err("it exits with 3");
        assert_eq!(failed, ProbeFailure::NotRunning("the probe exited with 3".into()));
        assert!(commands.run("kill -9 $$").await.expect_err("it is killed").is_not_running());
        assert_eq!(commands.run("test 1 -lt 2 && true").await, Ok(()));
    }

    #[tokio::test]
    async fn what_a_command_leaves_behind_is_killed_and_reaped() {
        // Makes this process inherit orphans, as the first process of a container does. Orphans of other tests that are
        // still alive are reaped at the end of this process.
        nix::sys::prctl::set_child_subreaper(true).expect("the kernel supports subreapers");
        let folder = TempDir::new().expect("a temporary folder");
        let file = folder.path().join("pid");
        let mut commands = CommandRunner::default();
        let command = format!("sleep 60 & echo $! > {}", file.display());
        assert_eq!(timeout(PATIENCE, commands.run(&command)).await, Ok(Ok(())), "it does not wait for the orphan");
        let orphan = written(&file).await;
        assert!(!Path::new(&format!("/proc/{orphan}")).exists(), "the process was reaped, so it is not a zombie");
    }

    #[tokio::test]
    async fn a_cancelled_command_is_killed_with_its_children() {
        let folder = TempDir::new().expect("a temporary folder");
        let files = ["child", "itself"].map(|name| folder.path().join(name));
        let [child, itself] = files.each_ref().map(|file| file.display());
        let mut commands = CommandRunner::default();
        let command = format!("trap '' TERM; sleep 60 & echo $! > {child}; echo $$ > {itself}; wait");
        let pids = tokio::select! {
            ended = commands.run(&command) => panic!("{ended:?}"),
            pids = async { [written(&files[0]).await, written(&files[1]).await] } => pids,
        };
        for pid in pids {
            is_dead(pid).await;
        }
        let reaped = async { while commands.run("true").await == Err(ProbeFailure::Hanging) {} };
        timeout(PATIENCE, reaped).await.expect("the next command can run after the process is reaped");
        assert!(!Path::new(&format!("/proc/{}", pids[1])).exists(), "the process was reaped, so it is not a zombie");
    }
}
