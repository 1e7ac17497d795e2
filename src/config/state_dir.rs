//! `--state-dir`: the folder in which a sidecar saves its term for the next process.

use std::path::PathBuf;

use super::fault::Faults;
use super::lock::is_queue;
use crate::cli::flags::RunFlags;

/// The folder; `None`: not set, of no use, or wrong.
pub(super) fn parse_state_dir(flags: &RunFlags, faults: &mut Faults) -> Option<PathBuf> {
    const FLAG: &str = "--state-dir";
    let path = faults.path(FLAG, flags.state.state_dir.as_ref())?;
    if is_queue(&flags.kind, faults) {
        let queue = "--lock queue, which cannot store which process leads";
        // The packaged service sets the variable for every kind of lock.
        match faults.variable_of(FLAG) {
            Some(variable) => faults.warn(format!("{variable}: has no effect with {queue}; set it to an empty value")),
            None => faults.push(&[FLAG, "--lock"], format!("{FLAG}: cannot be used with {queue}; leave it out")),
        }
        return None;
    }
    if path.is_relative() {
        let why = "is relative, and the next process may start in another folder; write for example /run/bellwether";
        faults.refuse(FLAG, &path.to_string_lossy(), why);
        return None;
    }
    Some(path)
}
