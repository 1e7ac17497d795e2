//! Records that are created, changed and deleted in one step each, so a frozen process blocks nobody and harms nobody.
//!
//! A record is a folder with one file, whose name is its version. A missing or empty folder is no record.
//!
//! - To create it, rename a *draft* to its name: a folder that has the file. That fails if a folder there is not empty.
//! - To change a version, rename the file. To delete a version, remove the file. Both fail if it has another name by now.
//!
//! Nothing waits for the disk, because a power cut ends all holders.

use std::fs::Permissions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};

use nix::errno::Errno;
use nix::fcntl::{AtFlags, renameat};
use nix::sys::stat::fstatat;
use nix::unistd::{UnlinkatFlags, unlinkat};

use crate::fault::FolderFault;
use crate::folder::Folder;
use crate::life::is_past_creation;
use crate::names::draft_of;

/// A try fails only if another process has made progress, and it takes microseconds.
pub(super) const TRIES_MAX: usize = 1000;

/// Why a record cannot be used.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The system has refused a step.
    System(FolderFault),
    /// Something else has the record's name. Lists leave it out.
    Foreign(FolderFault),
    /// Others have removed a folder, or changed the record again and again. A later try may succeed.
    Disturbed,
}

impl From<FolderFault> for Fault {
    fn from(fault: FolderFault) -> Self {
        Self::System(fault)
    }
}

/// The file of a record.
pub(super) struct Found {
    pub(super) file: String,
    pub(super) content: Vec<u8>,
}

/// A folder with records.
#[derive(Debug)]
pub(super) struct RecordFolders<'a>(pub(super) Folder<'a>);

impl RecordFolders<'_> {
    /// Opens the folder of a record.
    pub(super) fn open(&self, record: &str) -> Result<Option<Folder<'static>>, Fault> {
        match self.0.subfolder(record) {
            Ok(folder) => Ok(Some(folder)),
            Err(Errno::ENOENT) => Ok(None),
            Err(Errno::ENOTDIR | Errno::ELOOP) => Err(self.not_a_folder(record)),
            Err(errno) => {
                Err(FolderFault::of_system(&self.0.path().join(record), "cannot be read", &errno.into()).into())
            }
        }
    }

    fn not_a_folder(&self, record: &str) -> Fault {
        Fault::Foreign(self.0.fault(record, "is not a folder, so Bellwether did not write it; remove it"))
    }

    /// `false`: the record exists.
    pub(super) fn create(&self, record: &str, file: &str, content: &[u8]) -> Result<bool, Fault> {
        let draft = draft_of(record);
        let placed = self.prepare(&draft, file, content).and_then(|()| self.place(&draft, record));
        if placed != Ok(true) {
            self.0.remove_folder(&draft, file).ok();
        }
        placed
    }

    /// The draft gets the owner, the group and the mode of its parent, whatever the umask is.
    pub(super) fn prepare(&self, draft: &str, file: &str, content: &[u8]) -> Result<(), Fault> {
        self.0.create_folder(draft)?;
        let folder = self.open(draft)?.ok_or(Fault::Disturbed)?;
        let complete = || {
            let (parent, own) = (self.0.as_file().metadata()?, folder.as_file());
            // Only root can give a folder away, and only members can give it to a group.
            let group = Some(parent.gid());
            let has_group = fchown(own, Some(parent.uid()), group).or_else(|_| fchown(own, None, group)).is_ok();
            let mode = if has_group || parent.mode() & 0o002 != 0 { parent.mode() } else { parent.mode() & !0o020 };
            // This fails only on file systems without permissions.
            own.set_permissions(Permissions::from_mode(mode & 0o7777 | 0o700)).ok();
            folder.create(file)?.write_all(content)
        };
        complete().map_err(|error| {
            if error.kind() == ErrorKind::NotFound { Fault::Disturbed } else { self.0.not_writable(&error).into() }
        })
    }

    pub(super) fn place(&self, draft: &str, record: &str) -> Result<bool, Fault> {
        match renameat(self.0.as_file(), draft, self.0.as_file(), record) {
            Ok(()) => Ok(true),
            Err(Errno::ENOTEMPTY | Errno::EEXIST) => Ok(false),
            Err(Errno::ENOENT) => Err(Fault::Disturbed),
            Err(Errno::ENOTDIR) => Err(self.not_a_folder(record)),
            Err(errno) => Err(self.0.not_writable(&errno.into()).into()),
        }
    }

    /// `false`: the record does not have the file `from`.
    pub(super) fn change(&self, record: &str, from: &str, to: &str) -> Result<bool, Fault> {
        self.open(record)?.map_or(Ok(false), |folder| Ok(folder.rename(from, to)?))
    }

    /// `false`: the record does not have this file.
    pub(super) fn delete(&self, record: &str, file: &str) -> Result<bool, Fault> {
        let Some(folder) = self.open(record)? else { return Ok(false) };
        let is_deleted = folder.remove(file)?;
        if is_deleted {
            self.remove_if_empty(record);
        }
        Ok(is_deleted)
    }

    /// `false`: a folder with a file has this name.
    fn remove_if_empty(&self, record: &str) -> bool {
        !matches!(unlinkat(self.0.as_file(), record, UnlinkatFlags::RemoveDir), Err(Errno::ENOTEMPTY | Errno::EEXIST))
    }

    /// Reads the file whose name `is_ours` accepts. With `tidies`, it removes an empty folder. That also proves that the
    /// list has not missed a file that was being renamed.
    pub(super) fn read(&self, record: &str, is_ours: fn(&str) -> bool, tidies: bool) -> Result<Option<Found>, Fault> {
        for _ in 0..TRIES_MAX {
            let Some(folder) = self.open(record)? else { return Ok(None) };
            let files = folder.list(|_| true)?;
            if files.is_empty() && (!tidies || self.remove_if_empty(record)) {
                return Ok(None);
            }
            if let Some(other) = files.first().filter(|_| !files.iter().any(|file| is_ours(file))) {
                return Err(Fault::Foreign(folder.fault(
                    other,
                    "was not written by this version of Bellwether; remove it when nobody holds that lock",
                )));
            }
            for file in files.into_iter().filter(|file| is_ours(file)) {
                if let Some(content) = folder.read(&file)? {
                    return Ok(Some(Found { file, content }));
                }
            }
        }
        Err(Fault::Disturbed)
    }

    /// Removes `name` if it is a draft that a process has left behind. If that fails, the next list tries again.
    pub(super) fn sweep(&self, name: &str) {
        let is_old = || {
            fstatat(self.0.as_file(), name, AtFlags::AT_SYMLINK_NOFOLLOW).is_ok_and(|it| is_past_creation(it.st_mtime))
        };
        match name.rsplit_once('.') {
            // Its process may only be frozen. After this rename it cannot make the draft a record.
            Some((stem, "new")) if is_old() => {
                let bin = format!("{stem}.old");
                self.0.rename(name, &bin).ok();
                self.empty_bin(&bin);
            }
            Some((_, "old")) => self.empty_bin(name),
            Some(_) | None => {}
        }
    }

    fn empty_bin(&self, bin: &str) {
        if let Ok(Some(folder)) = self.open(bin) {
            for file in folder.list(|_| true).unwrap_or_default() {
                folder.remove(&file).ok();
            }
        }
        self.remove_if_empty(bin);
    }
}
