//! The exit codes.

use std::process::ExitCode;

/// How a subcommand ends. The codes 64, 70 and 75 are those of sysexits.h. `AFTER_HELP` of `run` explains them to
/// users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// `run` has stood down in order. For the other subcommands: yes, or done.
    Done,
    /// The answer is no: not alive, not ready, not leading.
    No,
    /// There was no answer, or none that can be understood.
    NoAnswer,
    /// The command line or the environment is wrong. Starting again does not help.
    Configuration,
    /// Bellwether has a bug. It stopped at once, and the lock stays until its lease expires.
    Internal,
    /// The system refused something at the start, such as a listen address that is taken or a file that is missing.
    /// Starting again may help.
    CannotStart,
    /// The exit code of the user's command, or that of a shell when a command cannot be run.
    Command(u8),
}

impl Exit {
    /// What a shell reports for a process that this signal has ended.
    pub(super) fn of_signal(number: i32) -> Self {
        Self::Command(u8::try_from(number).unwrap_or(0).saturating_add(128))
    }

    /// The number the parent process sees.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::No => 1,
            Self::NoAnswer => 2,
            Self::Configuration => 64,
            Self::Internal => 70,
            Self::CannotStart => 75,
            Self::Command(code) => code,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}
