//! What commands, hooks and probes inherit from bellwether: the signals that its caller ignores, and none of its
//! passwords.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::sys::signal::{SigHandler, Signal, signal};

use crate::signals::caller_ignores_sighup;
use crate::stores::settings::variables_for_children;

/// Call this for each child of bellwether.
pub(crate) fn prepare_child(child: &mut Command) -> &mut Command {
    for (variable, value) in variables_for_children() {
        match value {
            Some(value) => child.env(variable, value),
            None => child.env_remove(variable),
        };
    }
    // The kernel passes on the other ignored signals, for which bellwether has no handler.
    if caller_ignores_sighup() {
        // SAFETY: the closure makes one system call, which is async-signal-safe. Ignoring a signal runs no code.
        #[expect(unsafe_code, reason = "a child's signal action can be set only between fork and exec")]
        unsafe {
            child.pre_exec(|| Ok(signal(Signal::SIGHUP, SigHandler::SigIgn).map(drop)?));
        }
    }
    child
}
