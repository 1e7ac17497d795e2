//! What the runner gets from its caller, and what it orders.

use std::time::Duration;

use crate::election::{Identity, Timings, Until, WallTime};
use crate::once::{Ending, KeepAlive};

/// The time limits of one start.
#[derive(Clone, Copy, Debug)]
pub struct RunLimits {
    /// `--lease-ttl` and `--take-over`
    pub keep_alive: KeepAlive,
    /// How often the run is renewed, and how long a command may need to stop.
    pub timings: Timings,
    /// `--wait`
    pub wait: Duration,
    /// `--max-run`
    pub max_run: Option<Duration>,
}

/// The run that a start has got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The replica that took it.
    pub by: Identity,
    /// Its scheduled time.
    pub slot: WallTime,
    /// How many starts that time has had.
    pub starts: u8,
}

/// The reply to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Start, or go on.
    Yours(Grant),
    /// Do not start, or stop.
    NotYours {
        /// When to ask again; `None`: never.
        look_again_in: Option<Duration>,
    },
    /// Do not start, and ask again.
    Unknown {
        /// When to ask again.
        ask_again_in: Duration,
        /// Why, in one sentence.
        why: String,
        /// The TTL of the last run, if the question is whether that run is still alive.
        watched_ttl: Option<Duration>,
    },
    /// The request is wrong or not allowed here; why, in one sentence.
    Refused(String),
}

/// How the command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandOutcome {
    /// It ended by itself, or could not be started. The exit code is what a shell would report.
    Exited(u8),
    /// It was stopped because its time was over, or because its guardian died.
    CutShort {
        /// Whether a second start in this process would get the same input.
        can_repeat: bool,
    },
}

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunnerAction {
    /// Send the request, and pass the reply to [`super::Runner::answered`].
    SendRequest,
    /// Start the command. At this time, its stop must begin.
    Start(Until),
    /// The stop of the command must begin at this time instead.
    Extend(Until),
    /// Pass a signal on to the command.
    Signal(i32),
    /// Stop the command.
    Stop,
    /// Stop the command, because it has reached `--max-run`. The run stays valid, so the command may take its time.
    TimeOut,
    /// Tell this to a person.
    Warn(RunnerWarning),
    /// Report how the run ended, and pass the result to [`super::Runner::end_written`].
    End(Ending),
    /// End the process, with this result.
    Exit(OnceResult),
}

/// What went wrong with the run of this start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunnerWarning {
    /// The command was stopped, because its run could not be renewed in time.
    NotRenewed,
    /// The command was stopped, because the wall clock has gained this much time.
    ClockJumped(Duration),
    /// The command was stopped, because another start has the run.
    TakenOver,
    /// The command was stopped, although its run was valid.
    GuardianDied,
    /// The store does not know how the run ended.
    EndNotWritten,
}

/// The result of `bellwether once`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OnceResult {
    /// Another start has the run.
    Elsewhere,
    /// The command has ended, with this exit code.
    Ended(u8),
    /// The command was stopped before its end. A warning has said why.
    CutShort,
    /// It was not known in time whether to start; why, in one sentence.
    Unknown(String),
    /// The request was refused; why, in one sentence.
    Refused(String),
    /// This signal came before the command was started.
    Signal(i32),
}
