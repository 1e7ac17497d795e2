//! What `bellwether once` and `bellwether lock` have in common: a command runs while this process has a right that it
//! must renew. Each of them is a [`CommandMachine`], and one loop in the program drives both.

use std::time::Duration;

use crate::time::{ClockReading, Instant, Until};

/// The exit code after `--max-run`, the same as that of timeout(1).
pub const TIMED_OUT: u8 = 124;
/// The time from SIGTERM to SIGKILL after `--max-run`, as with `docker stop`.
const TIME_OUT_GRACE: Duration = Duration::from_secs(10);

/// `--max-run` of a command that has started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxRun {
    /// The command may run for any time.
    Unlimited,
    /// The command is stopped at this instant.
    At(Instant),
    /// The command has run for too long, and is being stopped.
    Reached,
}

impl MaxRun {
    /// For a command that starts now, and may run for `most`.
    pub fn starting(now: Instant, most: Option<Duration>) -> Self {
        most.map_or(Self::Unlimited, |most| Self::At(now.after(most)))
    }

    /// The earlier of its own timeout and this one.
    pub fn timeout_or(self, other: Option<Instant>) -> Option<Instant> {
        match self {
            Self::At(at) => Some(other.map_or(at, |other| other.min(at))),
            Self::Unlimited | Self::Reached => other,
        }
    }

    /// The actions that stop the command and say so, if the limit is reached now.
    pub fn handle_timeout<Request, Grant, Notice, Result>(
        &mut self,
        now: Instant,
        notice: Notice,
    ) -> Vec<CommandAction<Request, Grant, Notice, Result>> {
        if !matches!(*self, Self::At(at) if at <= now) {
            return Vec::new();
        }
        *self = Self::Reached;
        vec![CommandAction::StopWithin(TIME_OUT_GRACE), CommandAction::Tell(notice)]
    }
}

/// When a command must be stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StopTimes {
    /// It gets SIGTERM then.
    pub until: Until,
    /// It is killed this much later.
    pub stop_time: Duration,
}

/// How a command has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandEnd {
    /// By itself, or it could not be started. The exit code is what a shell would report.
    Exited(u8),
    /// It was stopped. A renewal may still have succeeded since.
    CutShort,
    /// It was killed, because its guardian had ended.
    GuardianDied,
}

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CommandAction<Request, Grant, Notice, Result> {
    /// Send this request in place of the open one, and pass its reply to [`CommandMachine::handle_reply`].
    Ask(Request),
    /// Start the command.
    Start(Grant, StopTimes),
    /// Move its end.
    Extend(StopTimes),
    /// Pass a signal on to it.
    Signal(i32),
    /// Stop it, within its stop time.
    Stop,
    /// Stop it. The right lasts, so it has this long.
    StopWithin(Duration),
    /// Tell this to a person.
    Tell(Notice),
    /// End the process.
    Exit(Result),
}

/// The actions of one machine.
pub type ActionOf<M> = CommandAction<
    <M as CommandMachine>::Request,
    <M as CommandMachine>::Grant,
    <M as CommandMachine>::Notice,
    <M as CommandMachine>::Result,
>;

/// Gets a right, keeps it while the command runs, and gives it back. It has one open request at a time.
pub trait CommandMachine {
    /// What it asks a sidecar or the store.
    type Request;
    /// What it is told.
    type Reply;
    /// What the command learns about its right.
    type Grant;
    /// What it must know about the end of the command.
    type End;
    /// What it tells a person.
    type Notice;
    /// Why the process ends.
    type Result;

    /// The next thing to do, in order.
    fn poll_action(&mut self) -> Option<ActionOf<Self>>;

    /// When [`handle_timeout`](Self::handle_timeout) is due next.
    fn poll_timeout(&self) -> Option<Instant>;

    /// Does what is due now.
    fn handle_timeout(&mut self, now: ClockReading);

    /// Handles the reply to the last request.
    fn handle_reply(&mut self, now: ClockReading, reply: Self::Reply);

    /// Handles the end of the command.
    fn handle_end(&mut self, now: ClockReading, end: Self::End);

    /// Handles a signal that asks the process to end. The right is kept until the command has ended.
    fn handle_stop_signal(&mut self, now: ClockReading, number: i32);
}
