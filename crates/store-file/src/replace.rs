//! Replaces a file only if it has not changed.
//!
//! No writer waits for another. A lock around each write would stop all elections when a process is frozen while it
//! holds that lock. Instead a writer does this:
//!
//! 1. It writes the new content to a *draft*, a file with a name of its own.
//! 2. It removes the drafts of all other writers.
//! 3. It checks that the file still has the old content.
//! 4. It renames its draft to the file. That fails if the draft was removed.
//!
//! Of any two writers, one has finished step 1 before the other begins step 2. So the other either removes that draft, or
//! sees in step 3 that it was renamed. This holds however long a process is frozen between two steps.
//!
//! To remove the file, the draft is a *bin*: an empty folder. Step 4 moves the file into it, which fails if it was removed.

use std::io::{ErrorKind, Write as _};
use std::time::Duration;

use super::fault::FolderFault;
use super::folder::Folder;
use super::names::{bin_of, draft_of, is_bin_of, is_draft_of};

/// Two writers can remove each other's drafts. That is rare, so a few tries are enough.
const TRIES_MAX: usize = 4;
/// The longest random pause before another try. It is much longer than the steps take.
const PAUSE_MICROS_MAX: u64 = 5_000;

/// What a write must survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Survives {
    /// The end of the process. After a power cut the file may be older, or empty.
    Crash,
    /// A power cut too. The write waits for the disk.
    PowerCut,
}

/// Gives the file the content `new`, if it has the content `old`, or is missing and `old` is `None`. Returns `false` if
/// another writer was faster. No two writes may have the same content.
pub(super) fn replace(
    folder: &Folder<'_>,
    file: &str,
    old: Option<&[u8]>,
    new: &[u8],
    survives: Survives,
) -> Result<bool, FolderFault> {
    for _ in 0..TRIES_MAX {
        let Some(draft) = Draft::write(folder, file, new, survives)? else { break };
        // The first check keeps a writer that has lost already from disturbing the next one.
        if !draft.replaces(old)? {
            break;
        }
        if draft.remove_others()? && draft.replaces(old)? && draft.rename()? {
            if survives == Survives::PowerCut {
                folder.sync()?;
                if old.is_none() {
                    folder.sync_parent();
                }
            }
            return Ok(true);
        }
        drop(draft);
        if folder.read(file)?.as_deref() != old {
            break;
        }
        pause();
    }
    Ok(false)
}

/// Removes the file if it has the content `old`. Returns `false` if another writer was faster.
pub(super) fn remove(folder: &Folder<'_>, file: &str, old: &[u8]) -> Result<bool, FolderFault> {
    for _ in 0..TRIES_MAX {
        let Some(bin) = Draft::bin(folder, file)? else { break };
        if bin.remove_others()? && bin.replaces(Some(old))? && bin.take_file()? {
            drop(bin);
            return folder.sync().map(|()| true);
        }
        drop(bin);
        if folder.read(file)?.as_deref() != Some(old) {
            break;
        }
        pause();
    }
    Ok(false)
}

fn pause() {
    std::thread::sleep(Duration::from_micros(bellwether_process::random::random() % PAUSE_MICROS_MAX));
}

/// Once this returns, the draft or bin `name` can change the file no more.
fn withdraw(folder: &Folder<'_>, name: &str, file: &str) -> Result<(), FolderFault> {
    // A bin takes the file only once, so a full one does no harm.
    if is_bin_of(name, file) { folder.remove_folder(name, file) } else { folder.remove(name).map(drop) }
}

/// The next content of a file, or a bin.
struct Draft<'a> {
    folder: &'a Folder<'a>,
    file: &'a str,
    name: String,
}

impl<'a> Draft<'a> {
    /// `None`: the folder was removed.
    fn write(
        folder: &'a Folder<'a>,
        file: &'a str,
        new: &[u8],
        survives: Survives,
    ) -> Result<Option<Self>, FolderFault> {
        let draft = Self { folder, file, name: draft_of(file) };
        let written = folder.create(&draft.name).and_then(|mut open| {
            open.write_all(new)?;
            if survives == Survives::PowerCut { open.sync_all() } else { Ok(()) }
        });
        match written {
            Ok(()) => Ok(Some(draft)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(folder.not_writable(&error)),
        }
    }

    /// `None`: the folder was removed.
    fn bin(folder: &'a Folder<'a>, file: &'a str) -> Result<Option<Self>, FolderFault> {
        let bin = Self { folder, file, name: bin_of(file) };
        Ok(folder.create_folder(&bin.name)?.then_some(bin))
    }

    /// `false`: this draft is gone, or the list is that of another folder.
    fn remove_others(&self) -> Result<bool, FolderFault> {
        let drafts = self.folder.list(|name| is_draft_of(name, self.file) || is_bin_of(name, self.file))?;
        if !drafts.contains(&self.name) {
            return Ok(false);
        }
        for other in drafts.iter().filter(|name| **name != self.name) {
            withdraw(self.folder, other, self.file)?;
        }
        Ok(true)
    }

    fn replaces(&self, old: Option<&[u8]>) -> Result<bool, FolderFault> {
        Ok(self.folder.read(self.file)?.as_deref() == old)
    }

    fn rename(&self) -> Result<bool, FolderFault> {
        self.folder.rename(&self.name, self.file)
    }

    fn take_file(&self) -> Result<bool, FolderFault> {
        self.folder.move_into(self.file, &self.name)
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        // If this fails, the next writer removes it.
        withdraw(self.folder, &self.name, self.file).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::path::Path;

    use super::*;

    fn open(path: &Path) -> Folder<'_> {
        Folder::new(path, File::open(path).expect("the folder exists"))
    }

    #[test]
    fn a_frozen_writer_delays_nobody_and_overwrites_nothing() -> Result<(), FolderFault> {
        let tmp = tempfile::tempdir().expect("a temporary folder");
        let folder = open(tmp.path());
        for old in [None, Some(&b"newer"[..])] {
            let frozen = Draft::write(&folder, "f", b"late", Survives::Crash)?.expect("the folder exists");
            assert!(frozen.remove_others()? && frozen.replaces(old)?);
            assert!(replace(&folder, "f", old, b"newer", Survives::Crash)?);
            assert!(!frozen.rename()?);
            assert_eq!(folder.read("f")?.as_deref(), Some(&b"newer"[..]));
        }
        let frozen = Draft::write(&folder, "f", b"late", Survives::Crash)?.expect("the folder exists");
        assert!(remove(&folder, "f", b"newer")? && !frozen.rename()?);
        Ok(())
    }

    #[test]
    fn a_frozen_remover_removes_no_later_content() -> Result<(), FolderFault> {
        let tmp = tempfile::tempdir().expect("a temporary folder");
        let folder = open(tmp.path());
        assert!(replace(&folder, "f", None, b"old", Survives::Crash)?);
        let frozen = Draft::bin(&folder, "f")?.expect("the folder exists");
        assert!(frozen.remove_others()? && frozen.replaces(Some(b"old"))?);
        assert!(replace(&folder, "f", Some(b"old"), b"new", Survives::Crash)?);
        assert!(!frozen.take_file()? && !remove(&folder, "f", b"old")?);

        let killed = Draft::bin(&folder, "f")?.expect("the folder exists");
        assert!(killed.take_file()?);
        assert!(replace(&folder, "f", None, b"next", Survives::Crash)?);
        assert_eq!(folder.list(|_| true)?, ["f"], "the next writer removes a full bin");

        let elsewhere = tempfile::tempdir().expect("a temporary folder");
        std::fs::write(elsewhere.path().join("f"), "").expect("the folder is writable");
        std::os::unix::fs::symlink(elsewhere.path(), tmp.path().join(bin_of("f"))).expect("the folder is writable");
        assert!(remove(&folder, "f", b"next")? && elsewhere.path().join("f").exists(), "no link is followed");
        Ok(())
    }

    #[test]
    fn racing_writers_lose_no_write_and_leave_no_draft() -> Result<(), FolderFault> {
        let tmp = tempfile::tempdir().expect("a temporary folder");
        let folder = open(tmp.path());
        let append = || {
            let old = folder.read("f")?;
            replace(&folder, "f", old.as_deref(), &[old.as_deref().unwrap_or_default(), b"x"].concat(), Survives::Crash)
        };
        std::thread::scope(|threads| {
            for _ in 0..8 {
                threads.spawn(|| (0..100).for_each(|_| while !append().expect("the folder is writable") {}));
            }
        });
        assert_eq!(folder.read("f")?.map(|content| content.len()), Some(800));
        assert_eq!(folder.list(|_| true)?, ["f"]);
        Ok(())
    }
}
