//! Whether the command of `bellwether exec` does its work: what its probe has found, and what the election learns of it.

use bellwether_election::CommandState;

use super::protocol::ProcessExit;
use super::sequence::RunEnd;

/// How a command counts that has failed its probe, because its own exit code may be 0: `EX_UNAVAILABLE` of sysexits.h.
const UNHEALTHY: RunEnd = RunEnd::Exited(ProcessExit::Code(69));

/// A judgement of `--command-health`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandHealth {
    /// The command has passed its probe.
    Healthy,
    /// It must be stopped, for this cause.
    Unhealthy(String),
}

/// The state of one run of the command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Service {
    #[default]
    NotStarted,
    Started,
    /// It has failed its probe, and is being stopped.
    Unhealthy,
}

impl Service {
    /// How the end of this run counts.
    pub(super) fn judge(self, outcome: RunEnd) -> RunEnd {
        if self == Self::Unhealthy && outcome != RunEnd::GuardianDied { UNHEALTHY } else { outcome }
    }
}

/// The command is not to blame for a late renewal or a dead guardian.
pub(super) const fn state_after(outcome: RunEnd) -> CommandState {
    match outcome {
        RunEnd::Exited(ProcessExit::Code(0)) => CommandState::Succeeded,
        RunEnd::Exited(_) | RunEnd::Refused(_) => CommandState::Failed,
        RunEnd::CutShort | RunEnd::GuardianDied => CommandState::Starting,
    }
}
