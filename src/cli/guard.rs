//! `bellwether guard`: the guardian of one run of a command. Bellwether starts it itself.

use std::ffi::OsString;
use std::os::fd::RawFd;

use bellwether_supervisor::{GuardianError, KillMode};
use clap::Args;

use super::exit::Exit;
use super::output::fail;
use super::run::sabotage;

/// What the guardian runs.
#[derive(Args, Clone, Debug)]
pub struct GuardFlags {
    /// File descriptors that the guardian keeps open while it runs. The command does not get them.
    #[arg(value_name = "NUMBER")]
    pub lock_descriptors: Vec<RawFd>,

    /// Runs a command with this file descriptor as its standard input.
    #[arg(long, value_name = "NUMBER")]
    pub standalone: Option<RawFd>,

    /// As `--kill-mode mixed`.
    #[arg(long)]
    pub mixed: bool,

    /// The program and its arguments.
    #[arg(last = true, required = true)]
    pub command: Vec<OsString>,
}

/// Runs the command until its run is over.
pub fn guard(flags: &GuardFlags) -> Exit {
    if let Err(fault) = sabotage() {
        return fail(Exit::Configuration, fault);
    }
    let kill_mode = if flags.mixed { KillMode::Mixed } else { KillMode::Group };
    match bellwether_supervisor::guard(&flags.command, &flags.lock_descriptors, flags.standalone, kill_mode) {
        Ok(()) => Exit::Done,
        Err(error @ GuardianError::NoSocket) => fail(Exit::Configuration, error),
        Err(error @ (GuardianError::System(_) | GuardianError::Order(_))) => fail(Exit::Internal, error),
    }
}
