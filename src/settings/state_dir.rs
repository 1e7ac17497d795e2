//! `--state-dir`: the folder in which a sidecar saves its term for the next process.

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bellwether_process::input::{Faults, Flag, Takes, flags};
use bellwether_store::StoreDescription;

use super::related::RelatedFlags;

/// The most symbolic links that Linux follows in one path.
const LINKS_MAX: usize = 40;

flags! {
    pub struct StateFlags under "Restart without a failover" {
        /// The directory in which the sidecar saves its leadership state. A leader that crashes and restarts before a
        /// standby has taken over then continues in the same term. Each sidecar needs its own local directory, such
        /// as an emptyDir or a directory in /run [default: none]
        state_dir: Flag<PathBuf> = Takes::path("DIR"),
    }
}

/// The folder; `None`: not set, of no use, or wrong.
pub(super) fn parse_state_dir(
    flags: &StateFlags,
    related: &RelatedFlags<'_>,
    lock: Option<&StoreDescription>,
    faults: &mut Faults,
) -> Option<PathBuf> {
    let flag = &flags.state_dir;
    let path = flag.path()?;
    if let Some(lock) = related.queue() {
        let queue = "--lock queue, which cannot store which process leads";
        // The packaged service sets the variable for every store.
        match flag.origin() {
            Some(variable) => faults.warn(format!("{variable}: has no effect with {queue}; set it to an empty value")),
            None => faults.refuse(&[flag, lock], &format!("cannot be used with {queue}; leave it out")),
        }
        return None;
    }
    if path.is_relative() {
        let why = "is relative, and the next process may start in another folder; write for example /run/bellwether";
        faults.refuse_value(flag, &path.to_string_lossy(), why);
        return None;
    }
    let lock_dir = lock.and_then(StoreDescription::folder);
    if lock_dir.and_then(location).is_some_and(|lock_dir| Some(lock_dir) == location(&path)) {
        let why =
            "is the folder of the lock (--lock-dir), which all replicas share; give this sidecar a folder of its own";
        faults.refuse(&[flag, &related.lock.stores.file.lock_dir], why);
        return None;
    }
    Some(path)
}

/// What a path leads to, through links and mounts: a device and an inode. For a folder that is not created yet, those of
/// its parent, and its name.
fn location(path: &Path) -> Option<(u64, u64, Option<OsString>)> {
    if let Ok(about) = path.metadata() {
        return Some((about.dev(), about.ino(), None));
    }
    let follow = |link: &PathBuf| Some(link.parent()?.join(link.read_link().ok()?));
    let missing = std::iter::successors(Some(path.to_owned()), follow).take(LINKS_MAX).last()?;
    let parent = missing.parent()?.metadata().ok()?;
    Some((parent.dev(), parent.ino(), Some(missing.file_name()?.to_owned())))
}

#[cfg(test)]
mod tests {
    use crate::settings::testing::{config, fault};

    #[test]
    fn the_folder_of_the_lock_is_refused_by_any_of_its_names() -> std::io::Result<()> {
        let tmp = tempfile::tempdir()?;
        std::os::unix::fs::symlink("locks", tmp.path().join("link"))?;
        let flags =
            |lock, state| format!("--lock file --lock-dir {0}/{lock} --state-dir {0}/{state}", tmp.path().display());
        for _missing_then_present in 0..2 {
            for (lock, state) in [("locks", "locks/"), ("locks", "link"), ("link", "./locks")] {
                assert!(fault(&flags(lock, state)).contains("is the folder of the lock"), "{lock} {state}");
            }
            assert!(config(&flags("locks", "state")).state_dir.is_some());
            std::fs::create_dir_all(tmp.path().join("locks"))?;
        }
        Ok(())
    }
}
