//! The start and the end of a process that runs one command: `bellwether once` and `bellwether lock`.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::time::Duration;

use bellwether_process::input::HumanDuration;
use bellwether_process::signals::{Signals, restore_default_sigchld};
use bellwether_supervisor::{Supervised, WorkError};
use ring::error::Unspecified;
use ring::rand::{SecureRandom as _, SystemRandom};
use signal_hook::consts::SIGINT;
use signal_hook::low_level::emulate_default_handler;
use thiserror::Error;

use super::exit::Exit;
use crate::telemetry::{logs, outlet};

/// Why this machine cannot ask whether to start.
#[derive(Debug, Error)]
pub(super) enum StartError {
    #[error("the clock is wrong by centuries; correct it")]
    Clock,
    #[error("the system gives no random numbers")]
    NoRandomness,
    #[error(transparent)]
    Signals(io::Error),
    #[error(transparent)]
    Work(WorkError),
}

pub(super) fn random() -> Result<u128, StartError> {
    let mut bytes = [0; 16];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|Unspecified| StartError::NoRandomness)?;
    Ok(u128::from_ne_bytes(bytes))
}

/// What others may know of a command. Arguments can contain secrets, and folders can differ between machines.
pub(super) fn name_of(program: &OsStr) -> Option<Cow<'_, str>> {
    Path::new(program).file_name().map(OsStr::to_string_lossy)
}

/// What follows "the command" when it has reached this `--max-run`.
pub(super) fn timed_out(max_run: Option<Duration>) -> String {
    format!("has reached --max-run {}, and is stopped", HumanDuration(max_run.unwrap_or_default()))
}

pub(super) fn prepare() -> Result<Signals, StartError> {
    logs::init_for_job();
    restore_default_sigchld().map_err(StartError::Signals)?;
    bellwether_supervisor::prepare().map_err(StartError::Work)?;
    Signals::listen(true).map_err(StartError::Signals)
}

/// Turns the result into an exit code. After Ctrl-C the process dies of that signal instead, because a shell stops its
/// script only then. The first process of a container cannot.
pub(super) fn finish<R>(ended: Supervised<R>, exit_of: impl FnOnce(R) -> Exit) -> Exit {
    let exit = exit_of(ended.result);
    if ended.is_interrupted && exit == Exit::of_signal(SIGINT) && std::process::id() != 1 {
        outlet::wait_for_readers();
        emulate_default_handler(SIGINT).ok();
    }
    exit
}
