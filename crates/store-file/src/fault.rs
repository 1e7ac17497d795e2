//! What a failed use of the folder means, for the election, for jobs and for named locks.

use std::io;
use std::path::Path;
use std::time::Duration;

use bellwether_election::RecordError;
use bellwether_process::input::HumanDuration;
use bellwether_store::StoreError;
use nix::errno::Errno;
use nix::unistd::geteuid;
use thiserror::Error;

/// A replica that moves to another folder alone leads there, next to the leader of the others.
pub(super) const MOVE_ALL: &str = "stop all replicas, then give all of them the same new --lock-dir";

/// Why the folder cannot be used: a sentence with the setting, the cause and the fix.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}")]
pub(super) struct FolderFault {
    message: String,
    /// It can end without a person, as when another process frees some space.
    may_pass: bool,
}

/// The system lacks something for now, or its disk does not answer.
const PASSING: [Errno; 13] = [
    Errno::ENOSPC,
    Errno::EDQUOT,
    Errno::EMFILE,
    Errno::ENFILE,
    Errno::ENOMEM,
    Errno::ENOBUFS,
    Errno::ENOLCK,
    Errno::EAGAIN,
    Errno::EINTR,
    Errno::EBUSY,
    Errno::EIO,
    Errno::ETIMEDOUT,
    Errno::ESTALE,
];

impl FolderFault {
    pub(super) fn new(path: &Path, why: &str) -> Self {
        Self::of_setting(&format!("{} {why}", path.display()))
    }

    pub(super) fn of_setting(why: &str) -> Self {
        Self { message: format!("--lock-dir: {why}"), may_pass: false }
    }

    /// Another process has got in the way. A later try may succeed.
    pub(super) fn disturbed(folder: &Path) -> Self {
        Self { may_pass: true, ..Self::new(folder, "was changed or removed while it was in use") }
    }

    pub(super) fn of_system(path: &Path, what: &str, error: &io::Error) -> Self {
        let errno = error.raw_os_error().map(Errno::from_raw);
        let fix = match errno {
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
        let may_pass = errno.map_or(error.kind() == io::ErrorKind::WouldBlock, |errno| PASSING.contains(&errno));
        Self { may_pass, ..Self::new(path, &format!("{what}: {error}; {fix}")) }
    }
}

impl From<FolderFault> for StoreError {
    fn from(fault: FolderFault) -> Self {
        if fault.may_pass { Self::Unavailable(fault.message) } else { Self::Refused(fault.message) }
    }
}

/// A candidate never gives up, and shows a refusal as its reason.
impl From<FolderFault> for RecordError {
    fn from(fault: FolderFault) -> Self {
        StoreError::Refused(fault.message).into()
    }
}

/// The operation goes on in its thread, so a write may still be done.
pub(super) fn no_answer(folder: &Path, limit: Duration) -> StoreError {
    let why = format!("gave no answer within {}; check its disk", HumanDuration(limit));
    StoreError::Unavailable(FolderFault::new(folder, &why).message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_resources_is_not_final_and_a_wrong_folder_is() {
        let is_final = |errno: Errno| {
            matches!(FolderFault::of_system(Path::new("/locks"), "", &errno.into()).into(), StoreError::Refused(_))
        };
        assert!(![Errno::ENOSPC, Errno::EDQUOT, Errno::EMFILE, Errno::ENOMEM, Errno::EIO].into_iter().any(is_final));
        assert!([Errno::EACCES, Errno::EPERM, Errno::EROFS, Errno::ENOENT, Errno::ENOTDIR].into_iter().all(is_final));
    }

    #[test]
    fn no_advice_moves_one_replica_alone_or_weakens_a_folder_of_the_system() {
        for errno in [Errno::EPERM, Errno::EACCES, Errno::EROFS, Errno::ENOENT, Errno::ENOTDIR] {
            let said = FolderFault::of_system(Path::new("/run/lock"), "cannot be used", &errno.into()).message;
            assert!(said.contains("stop all replicas") && !said.contains("chmod"), "{said}");
        }
    }
}
