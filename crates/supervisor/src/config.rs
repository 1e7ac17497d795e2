//! What runs only while this candidate leads.

use std::ffi::OsString;
use std::time::Duration;

/// The shell that runs the command of `exec:` and the hooks.
pub const SHELL: &str = "/bin/sh";

/// In a planned stop, the processes that the command waits for get SIGTERM this long before SIGKILL. It is the default
/// stop timeout. The stop timeout itself grows with the lease, and would soon leave a job no time.
pub const LAST_SIGTERM_LEAD: Duration = Duration::from_secs(2);

/// The work. At least one of command and hooks is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkConfig {
    /// Program and arguments of `bellwether exec`.
    pub command: Option<Vec<OsString>>,
    /// `--on-lead`: a command line for `/bin/sh`.
    pub on_lead: Option<String>,
    /// `--on-stand-down`: a command line for `/bin/sh`.
    pub on_stand_down: Option<String>,
    /// `--hook-timeout`
    pub hook_timeout: Duration,
    /// Whether `--command-health` is set.
    pub is_probed: bool,
    /// `--restart`
    pub restart: Restart,
    /// `--kill-mode`
    pub kill_mode: KillMode,
}

/// Which processes get a signal that is meant for the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KillMode {
    /// Its process group.
    Group,
    /// Only its own process. SIGKILL still goes to all.
    Mixed,
}

/// What happens when the command ends by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// Bellwether ends too.
    Never,
    /// It runs again, unless its exit code is 0.
    OnFailure,
    /// It always runs again.
    Always,
}
