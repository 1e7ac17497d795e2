//! What the runner gets from its caller, and what it orders.

use std::time::Duration;

use bellwether_types::command::CommandAction;
use bellwether_types::ids::Identity;
use bellwether_types::time::WallTime;
use bellwether_types::timings::Timings;

use crate::{Ending, KeepAlive};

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
pub struct RunGrant {
    /// The replica that took it.
    pub by: Identity,
    /// Its scheduled time.
    pub slot: WallTime,
    /// How many starts that time has had.
    pub starts: u8,
}

/// Whether to start or to go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartReply {
    /// Start, or go on.
    Yours(RunGrant),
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
    /// It was stopped because its time was over.
    CutShort {
        /// Whether a second start in this process would get the same input.
        can_repeat: bool,
    },
    /// It was killed, because its guardian had ended.
    GuardianDied {
        /// As for [`Self::CutShort`].
        can_repeat: bool,
    },
}

/// What the runner asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RunnerRequest {
    /// Whether to start or to go on, with [`super::Runner::ask`].
    Start,
    /// Record how the run has ended.
    End(Ending),
}

/// The reply to a [`RunnerRequest`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunnerReply {
    /// Whether to start or to go on.
    Start(StartReply),
    /// Whether the end is recorded.
    End {
        /// `false` if it must be reported again.
        is_written: bool,
    },
}

/// What the caller must do.
pub type RunnerAction = CommandAction<RunnerRequest, (), RunnerWarning, OnceResult>;

/// What went wrong with the run of this start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RunnerWarning {
    /// The command was stopped, because its run could not be renewed in time.
    NotRenewed,
    /// The command was stopped, because the wall clock has gained this much time.
    ClockJumped(Duration),
    /// The command was stopped, because another start has the run.
    TakenOver,
    /// The command was stopped, although its run was valid.
    GuardianDied,
    /// The command is being stopped, because it has reached `--max-run`.
    TimedOut,
    /// The store does not know how the run ended.
    EndNotWritten,
}

/// The result of `bellwether once`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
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
