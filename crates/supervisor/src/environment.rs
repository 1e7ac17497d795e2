//! What commands, hooks and probes inherit from bellwether: the signals that its caller ignores, and none of its
//! passwords.

use std::fmt;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use bellwether_process::signals::caller_ignores_sighup;
use nix::sys::signal::{SigHandler, Signal, signal};

/// How the variables of a child differ from those of this process.
#[derive(Clone)]
pub struct Environment(Vec<(String, Option<String>)>);

/// Shows only the names, because a value can be the address of a store.
impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}

impl Environment {
    /// `secrets` are the variables that a child must not inherit as they are. One without a value is removed.
    pub const fn without(secrets: Vec<(String, Option<String>)>) -> Self {
        Self(secrets)
    }

    /// Also sets these variables.
    #[must_use]
    pub fn with(mut self, variables: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        self.0.extend(variables.into_iter().map(|(name, value)| (name.to_owned(), Some(value))));
        self
    }

    /// Call this for each child of bellwether.
    pub fn apply<'a>(&self, child: &'a mut Command) -> &'a mut Command {
        for (variable, value) in &self.0 {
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
}
