//! The sign of life: a file on which a process and its guardians hold a `flock`. The kernel frees that when the last of
//! them has ended, so the others need not wait for the lease.
//!
//! The file contains its own device and inode. A copy has other ones, and nobody holds its `flock`: it proves nothing.
//!
//! After somebody has emptied the folder, the death of a running sidecar no longer shows. Standbys then wait for its
//! lease, until the sidecars have been restarted.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;

use bellwether_election::Holder;
use bellwether_process::clock;

use super::fault::FolderFault;
use super::folder::Folder;
use super::names::Names;
use super::record;

/// A process locks its file right after it has created it. So a file that is older than this and unlocked has no process.
const CREATION_SECONDS_MAX: i64 = 60;

/// Creates the sign of life of this process. It is open for writing, because inotify then reports when it is closed.
pub(super) fn show(folder: &Folder<'_>, name: &str) -> Result<File, FolderFault> {
    let fill = |mut file: File| -> io::Result<File> {
        // The content comes last. Without it, nobody tries the lock.
        file.try_lock()?;
        file.write_all(content_of(&file)?.as_bytes())?;
        Ok(file)
    };
    // A full disk still has room for an empty file, and a service manager repeats the start without end.
    let fill_or_remove = |file| fill(file).inspect_err(|_| _ = folder.remove(name));
    folder.create(name).and_then(fill_or_remove).map_err(|error| folder.not_writable(&error))
}

fn content_of(file: &File) -> io::Result<String> {
    let about = file.metadata()?;
    Ok(format!("bellwether 1 {} {}\n", about.dev(), about.ino()))
}

fn is_original(file: &File, content: &[u8]) -> bool {
    content_of(file).is_ok_and(|own| own.as_bytes() == content)
}

/// A shared lock, so that two who ask at the same time both get it.
fn is_unlocked(file: &File) -> bool {
    file.try_lock_shared().is_ok()
}

/// Whether it is certain that this holder and its work have ended.
pub(super) fn has_gone(folder: &Folder<'_>, names: &Names, holder: &Holder) -> bool {
    names.sign_of_life(holder).is_some_and(|name| proves_end(folder, &name))
}

/// Whether this sign of life proves that its process and all guardians have ended.
pub(super) fn proves_end(folder: &Folder<'_>, name: &str) -> bool {
    let sign = folder.open(name).ok().flatten();
    sign.is_some_and(|(file, content)| is_original(&file, &content) && is_unlocked(&file))
}

/// Whether no process uses this sign of life. It may be a copy, or incomplete.
pub(super) fn is_dead(folder: &Folder<'_>, name: &str) -> bool {
    let is_old = |file: &File| file.metadata().is_ok_and(|about| is_past_creation(about.mtime()));
    let sign = folder.open(name).ok().flatten();
    sign.is_some_and(|(file, content)| (is_original(&file, &content) || is_old(&file)) && is_unlocked(&file))
}

/// Whether a process that runs has finished what it began in this second of Unix time.
pub(super) fn is_past_creation(second: i64) -> bool {
    (clock::now().wall.unix_nanos() / 1_000_000_000).saturating_sub(second) > CREATION_SECONDS_MAX
}

/// Removes the files of processes that have ended. That of the holder stays, because the others still need it.
pub(super) fn remove_dead(folder: &Folder<'_>, names: &Names) -> Result<(), FolderFault> {
    let mut dead = folder.list(|name| names.is_sign_of_life(name))?;
    dead.retain(|name| is_dead(folder, name));
    // The record is read last: none of these processes can become its holder any more.
    let holder = folder.read(&names.record())?.and_then(|content| record::parse(&content).ok()?.holder().cloned());
    let needed = holder.and_then(|holder| names.sign_of_life(&holder));
    dead.iter().filter(|name| Some(*name) != needed.as_ref()).try_for_each(|name| folder.remove(name).map(drop))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::names::tests::names;

    #[test]
    fn only_the_original_file_without_its_lock_proves_a_death() -> Result<(), Box<dyn std::error::Error>> {
        let tmp = tempfile::tempdir()?;
        let (folder, names) = (Folder::new(tmp.path(), File::open(tmp.path())?), names("default", "web"));
        let holder = Holder::new("one_00000000deadbeef");
        let name = names.sign_of_life(&holder).expect("a sidecar wrote the holder");
        let (path, aside) = (tmp.path().join(&name), tmp.path().join("aside"));
        let sign = show(&folder, &name)?;
        remove_dead(&folder, &names)?;
        assert!(!has_gone(&folder, &names, &holder), "it is alive");
        fs::rename(&path, &aside)?;
        assert!(!has_gone(&folder, &names, &holder), "its file is missing");
        fs::copy(&aside, &path)?;
        assert!(!has_gone(&folder, &names, &holder), "its file is a copy");
        fs::rename(&aside, &path)?;
        sign.unlock()?;
        assert!(has_gone(&folder, &names, &holder));
        remove_dead(&folder, &names)?;
        assert!(!path.exists());
        Ok(())
    }
}
