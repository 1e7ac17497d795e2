//! One command that does not depend on the leadership: the command of `bellwether once` or `bellwether lock`. It has a
//! guardian that ends it in time.

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::time::Duration;

use bellwether_process::clock;
use bellwether_types::command::{CommandEnd, StopTimes};
use signal_hook::consts::SIGTERM;

use super::environment::Environment;
use super::protocol::Deadline;
use super::run::{Run, RunEvent, RunKind};
use super::sequence::RunEnd;

/// A command that runs, with all processes that it has started.
#[derive(Debug)]
pub struct StandaloneCommand {
    run: Run,
    stop_time: Duration,
}

impl StandaloneCommand {
    /// Starts the command with the standard input of this process. It is stopped at `until`, and what is left
    /// `stop_time` later is killed. A jump of the wall clock counts as time that has passed. Call
    /// [`super::prepare`] first.
    ///
    /// # Errors
    /// When the system refuses to start another process.
    pub fn start(
        command: &[OsString],
        environment: &Environment,
        sign_of_life: Option<BorrowedFd<'_>>,
        &StopTimes { until, stop_time }: &StopTimes,
    ) -> io::Result<Self> {
        let input = io::stdin().as_fd().try_clone_to_owned()?;
        let kind = RunKind::Standalone { input: input.as_fd(), sign_of_life };
        let run = Run::start(command, environment, kind, Deadline::counting_jumps(&until, stop_time))?;
        Ok(Self { run, stop_time })
    }

    /// Moves the end.
    pub fn extend(&mut self, times: &StopTimes) {
        self.stop_time = times.stop_time;
        self.run.extend(Deadline::counting_jumps(&times.until, times.stop_time));
    }

    /// Sends a signal to the command's process group.
    pub fn signal(&mut self, number: i32) {
        self.run.signal(number);
    }

    /// Stops it: SIGTERM, then SIGKILL.
    pub fn stop(&mut self) {
        self.run.stop(SIGTERM, clock::now().boot.after(self.stop_time));
    }

    /// Stops it: SIGTERM now, SIGKILL after `grace`. The kill comes earlier if the end is not moved in time, or after
    /// [`Self::stop`].
    pub fn stop_within(&mut self, grace: Duration) {
        self.run.stop_with_grace(clock::now().boot.after(grace));
    }

    /// Completes when none of its processes are left. `say` gets what a person must know meanwhile. Cancel-safe.
    pub async fn ended(&mut self, say: impl Fn(&str)) -> CommandEnd {
        loop {
            match self.run.next().await {
                RunEvent::Started(_) => {}
                RunEvent::Left(report) => say(&report.words()),
                RunEvent::Ended(RunEnd::Exited(ending)) => return CommandEnd::Exited(ending.exit_code()),
                RunEvent::Ended(RunEnd::Refused(code)) => return CommandEnd::Exited(code),
                RunEvent::Ended(RunEnd::CutShort) => return CommandEnd::CutShort,
                RunEvent::Ended(RunEnd::GuardianDied) => return CommandEnd::GuardianDied,
            }
        }
    }
}
