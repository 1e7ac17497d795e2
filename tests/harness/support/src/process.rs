//! Child processes that cannot outlive the tests.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::{Pid, getppid};

use crate::{PATIENCE, Wait};

/// How often a process is checked for its exit: often enough to measure with, and cheap.
const EXIT_POLL: Duration = Duration::from_millis(1);

/// A command, and where to send the result of its start.
type SpawnRequest = (Command, SyncSender<io::Result<Child>>);

/// Starts a process that the kernel kills when this one dies, for whatever reason.
///
/// For the kernel, the parent is the *thread* that has started the process, and a test's thread ends with the test. So
/// one thread starts all processes, and lives as long as this process.
pub fn spawn_bound(mut command: Command) -> io::Result<Child> {
    // Ctrl-C on a terminal must only reach this process, which ends its children in its own order.
    command.process_group(0);
    spawn_bound_in_same_group(command)
}

/// Like [`spawn_bound`], but keys like Ctrl-C on a terminal reach the process as they reach this one.
pub fn spawn_bound_in_same_group(mut command: Command) -> io::Result<Child> {
    static SPAWNER: OnceLock<Mutex<SyncSender<SpawnRequest>>> = OnceLock::new();
    let parent = nix::unistd::getpid();
    let die_with_parent = move || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        // The parent may have died before the line above. Then the signal will never come.
        if getppid() == parent { Ok(()) } else { Err(Errno::ESRCH.into()) }
    };
    #[expect(unsafe_code, reason = "a child can be tied to its parent only between fork and exec")]
    // SAFETY: the closure calls prctl and getppid only, which are async-signal-safe, and allocates nothing.
    unsafe {
        command.pre_exec(die_with_parent);
    }
    #[expect(unsafe_code, reason = "a child's signal actions can be set only between fork and exec")]
    // SAFETY: the closure calls signal only, which is async-signal-safe. The default action runs no code.
    unsafe {
        // The tests may run below nohup or in the background of a script, where these are ignored.
        let ignored = [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT];
        command.pre_exec(move || Ok(ignored.iter().try_for_each(|it| signal(*it, SigHandler::SigDfl).map(drop))?));
    }
    let spawner = SPAWNER.get_or_init(|| Mutex::new(start_spawner()));
    let gone = || io::Error::other("the thread that starts processes has ended");
    let (answer, started) = sync_channel(1);
    spawner.lock().unwrap_or_else(PoisonError::into_inner).send((command, answer)).map_err(|_gone| gone())?;
    started.recv().map_err(|_gone| gone())?
}

fn start_spawner() -> SyncSender<SpawnRequest> {
    let (orders, inbox) = sync_channel::<SpawnRequest>(1);
    let serve = move || {
        while let Ok((mut command, answer)) = inbox.recv() {
            // This fails if the caller is gone. Then the child is not needed, and is killed.
            if let Err(unsent) = answer.send(command.spawn())
                && let Ok(mut child) = unsent.0
            {
                child.kill().ok();
                child.wait().ok();
            }
        }
    };
    // If no thread can be started, `serve` is dropped with its inbox, and each caller gets an error.
    thread::Builder::new().name("starts processes".to_owned()).spawn(serve).ok();
    orders
}

/// Writes a program that can be started at once.
///
/// A process of its own opens the file for writing. If this process did it, a child that another thread starts at that
/// moment would keep the file open until its own `exec`, and the kernel starts no file that is open for writing
/// (`ETXTBSY`).
pub fn write_program(file: &Path, text: &str) -> Result<()> {
    let mut install = Command::new("install");
    install.args(["-m", "755", "/dev/stdin"]).arg(file).stdin(Stdio::piped());
    let mut writer = install.spawn().context("cannot start install")?;
    writer.stdin.take().context("stdin is not piped")?.write_all(text.as_bytes())?;
    let status = writer.wait()?;
    ensure!(status.success(), "cannot write {}: install has ended with {status}", file.display());
    Ok(())
}

/// The command, with an empty input and with its output in a new file.
pub(crate) fn logged(mut command: Command, file: &Path) -> io::Result<Command> {
    let log = File::create(file)?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    Ok(command)
}

/// A running child. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    child: Child,
    exited: Option<ExitStatus>,
}

impl Process {
    /// Starts `command`. The child dies with this process, for whatever reason.
    pub fn spawn(command: Command) -> Result<Self> {
        let program = command.get_program().to_string_lossy().into_owned();
        let child = spawn_bound(command).with_context(|| format!("cannot start {program}"))?;
        Ok(Self { child, exited: None })
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The child, for example to read its pipes.
    pub fn child_mut(&mut self) -> &mut Child {
        &mut self.child
    }

    /// Sends a signal. A child that has been reaped gets none: its process id may belong to another process by now.
    ///
    /// # Errors
    /// When the child has exited, or the signal cannot be sent.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        if let Some(status) = self.exited()? {
            bail!("cannot send {signal}: process {} has exited with {status}", self.pid());
        }
        let pid = i32::try_from(self.pid()).context("the process id does not fit")?;
        kill(Pid::from_raw(pid), signal).with_context(|| format!("cannot send {signal} to process {pid}"))
    }

    /// Its exit status, if it has exited.
    pub fn exited(&mut self) -> Result<Option<ExitStatus>> {
        if self.exited.is_none() {
            self.exited = self.child.try_wait().context("cannot get the child's exit status")?;
        }
        Ok(self.exited)
    }

    /// Waits for the exit.
    pub fn wait_exit(&mut self) -> Result<ExitStatus> {
        self.wait_exit_within(PATIENCE)
    }

    /// The same with another time limit.
    pub fn wait_exit_within(&mut self, within: Duration) -> Result<ExitStatus> {
        let what = format!("process {} exits", self.pid());
        Wait::OFTEN.within(within).every(EXIT_POLL).some(&what, || self.exited())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.exited.is_none() {
            // Both fail only if the child has ended already.
            self.child.kill().ok();
            self.child.wait().ok();
        }
    }
}

/// The children of a process, without those that have ended.
pub fn children_of(parent: u32) -> impl Iterator<Item = Pid> {
    let is_its =
        move |pid: &Pid| stat_of(*pid).is_some_and(|(state, its_parent)| its_parent == parent && !"ZX".contains(state));
    let entries = fs::read_dir("/proc").into_iter().flatten().filter_map(Result::ok);
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw)).filter(is_its)
}

/// A process and all its descendants, parents first.
#[must_use]
pub fn tree_of(root: u32) -> Vec<Pid> {
    let mut tree = vec![Pid::from_raw(root.cast_signed())];
    let mut next = 0;
    while let Some(parent) = tree.get(next) {
        tree.extend(children_of(parent.as_raw().cast_unsigned()));
        next += 1;
    }
    tree
}

/// The state and the parent of a process, see proc(5); `None` if it does not exist.
#[must_use]
pub fn stat_of(pid: Pid) -> Option<(char, u32)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.chars().next()?, fields.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    fn sleeper() -> Process {
        let mut command = Command::new("sleep");
        command.arg("3600");
        Process::spawn(command).unwrap()
    }

    fn is_there(pid: u32) -> bool {
        PathBuf::from(format!("/proc/{pid}")).exists()
    }

    #[test]
    fn a_dropped_process_is_gone_and_reaped_even_when_it_was_frozen() {
        let mut process = sleeper();
        let pid = process.pid();
        process.signal(Signal::SIGSTOP).unwrap();
        assert!(is_there(pid));
        drop(process);
        assert!(!is_there(pid));
    }

    #[test]
    fn a_child_outlives_the_thread_that_asked_for_it() {
        let mut process = thread::scope(|scope| scope.spawn(sleeper).join().unwrap());
        process.wait_exit_within(Duration::from_millis(20)).unwrap_err();
    }

    #[test]
    fn a_process_that_has_exited_gets_no_signal() {
        let mut process = Process::spawn(Command::new("true")).unwrap();
        assert!(process.wait_exit_within(Duration::from_secs(10)).unwrap().success());
        process.signal(Signal::SIGTERM).unwrap_err();
    }

    #[test]
    fn a_program_just_written_can_be_started_while_others_are_written_and_started() {
        let folder = tempfile::TempDir::new().unwrap();
        let write_and_start = |lane: usize| {
            for turn in 0..50 {
                let program = folder.path().join(format!("{lane}-{turn}"));
                write_program(&program, "#!/bin/sh\nexit 7\n").unwrap();
                assert_eq!(Command::new(&program).status().unwrap().code(), Some(7));
            }
        };
        thread::scope(|scope| {
            for lane in 0..8 {
                scope.spawn(move || write_and_start(lane));
            }
        });
    }

    #[test]
    fn waiting_for_an_exit_ends_at_its_deadline() {
        sleeper().wait_exit_within(Duration::from_millis(20)).unwrap_err();
    }
}
