//! What a failed use of the folder means, for the election, for jobs and for locks by name.

use std::io;
use std::path::Path;
use std::time::Duration;

use nix::errno::Errno;
use nix::unistd::geteuid;
use thiserror::Error;

use crate::contract::StoreError;
use crate::election::RecordError;
use crate::input::HumanDuration;

/// A replica that moves to another folder alone leads there, next to the leader of the others.
pub(super) const MOVE_ALL: &str = "stop all replicas, then give all of them the same new --lock-dir";

/// Why the folder cannot be used: a sentence with the setting, the cause and the fix.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub(super) struct FolderFault(pub(super) String);

impl FolderFault {
    pub(super) fn new(path: &Path, why: &str) -> Self {
        Self(format!("--lock-dir: {} {why}", path.display()))
    }

    pub(super) fn of_system(path: &Path, what: &str, error: &io::Error) -> Self {
        let fix = match error.raw_os_error().map(Errno::from_raw) {
            Some(Errno::EROFS) => {
                &format!("{MOVE_ALL}: a writable folder; in a container, a volume that all replicas mount")
            }
            Some(Errno::EACCES) => &format!(
                "if the folder is only for Bellwether, let user {} read and write it, for example through its group; \
                 otherwise {MOVE_ALL}",
                geteuid()
            ),
            Some(Errno::EPERM) => &format!(
                "users cannot replace each other's files in a folder with the sticky bit, such as /run/lock; \
                 {MOVE_ALL}: a folder of their common group (install -d -m 2770 -g GROUP DIR)"
            ),
            Some(Errno::ENOENT) => &format!(
                "its parent is missing: write the path as the other replicas have it, or {MOVE_ALL}; in a container, a \
                 volume that all replicas mount"
            ),
            Some(Errno::ENOTDIR | Errno::ENAMETOOLONG) => {
                &format!("write the path as the other replicas have it, or {MOVE_ALL}")
            }
            Some(Errno::ENOSPC | Errno::EDQUOT) => "free some space on its file system",
            Some(Errno::EMFILE) => "raise the limit of open files (ulimit -n)",
            Some(_) | None => "check it and its file system",
        };
        Self::new(path, &format!("{what}: {error}; {fix}"))
    }
}

impl From<FolderFault> for StoreError {
    fn from(fault: FolderFault) -> Self {
        Self::Refused(fault.0)
    }
}

impl From<FolderFault> for RecordError {
    fn from(fault: FolderFault) -> Self {
        StoreError::from(fault).into()
    }
}

/// The operation goes on in its thread, so a write may still be done.
pub(super) fn no_answer(folder: &Path, limit: Duration) -> StoreError {
    let why = format!("gave no answer within {}; check its disk", HumanDuration(limit));
    StoreError::Unavailable(FolderFault::new(folder, &why).0)
}

/// Another process has got in the way. A later try may succeed.
pub(super) fn disturbed(folder: &Path) -> StoreError {
    StoreError::Unavailable(FolderFault::new(folder, "was changed or removed while it was in use").0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_advice_moves_one_replica_alone_or_weakens_a_folder_of_the_system() {
        for errno in [Errno::EPERM, Errno::EACCES, Errno::EROFS, Errno::ENOENT, Errno::ENOTDIR] {
            let FolderFault(said) = FolderFault::of_system(Path::new("/run/lock"), "cannot be used", &errno.into());
            assert!(said.contains("stop all replicas") && !said.contains("chmod"), "{said}");
        }
    }
}
