//! The result of one probe.

use std::io;
use std::time::Duration;

use bellwether_process::input::HumanDuration;
use thiserror::Error;
use tokio::task::JoinSet;

/// Why a probe did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(super) enum ProbeFailure {
    /// The application does not run: nothing listens, the socket or the file is missing, or the command did not exit
    /// with 0.
    #[error("{0}")]
    NotRunning(String),
    /// The application may run, but it is not healthy or cannot be probed.
    #[error("{0}")]
    Unhealthy(String),
    /// No answer in time.
    #[error("no answer within {}", HumanDuration(*.0))]
    TimedOut(Duration),
    /// The previous probe is still not over. It hangs in the kernel, and nothing can end it.
    #[error("the previous probe has not ended yet")]
    Hanging,
}

impl ProbeFailure {
    /// The failure of a file or a unix socket. The application does not run if the path does not exist, or if no
    /// process listens on the socket.
    pub(super) fn of_path(error: &io::Error, text: String) -> Self {
        use io::ErrorKind::{ConnectionRefused, NotADirectory, NotFound};
        let is_absent = matches!(error.kind(), NotFound | NotADirectory | ConnectionRefused);
        if is_absent { Self::NotRunning(text) } else { Self::Unhealthy(text) }
    }

    /// Whether it shows that the application does not run any more.
    pub(super) const fn is_not_running(&self) -> bool {
        match self {
            Self::NotRunning(_) => true,
            Self::Unhealthy(_) | Self::TimedOut(_) | Self::Hanging => false,
        }
    }
}

/// Fails if a task of an earlier probe has not ended. A cancelled probe cannot end a call that blocks.
pub(super) fn ensure_none_hangs<T: 'static>(tasks: &mut JoinSet<T>) -> Result<(), ProbeFailure> {
    while tasks.try_join_next().is_some() {}
    if tasks.is_empty() { Ok(()) } else { Err(ProbeFailure::Hanging) }
}
