//! The folder: its lock file, and small files that are read, replaced and removed.
//!
//! All access goes through the descriptor of the folder and follows no symbolic link in it. Otherwise another user who
//! can write to the folder could make this process use a different file.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open, openat, renameat};
use nix::sys::stat::Mode;
use nix::unistd::{AccessFlags, UnlinkatFlags, access, geteuid, unlinkat};

use super::StateDirError;

/// The lock file. Its `flock` locks the folder.
pub const LOCK_FILE: &str = "lock";
/// The state that a process saves for the next one.
pub const STATE_FILE: &str = "state.json";
/// The largest file that is read. It is eight times as large as a state file with the longest names.
const STATE_FILE_MAX: u64 = 64 << 10;

/// Identifies a file. It stays the same when the folder is moved, but a copy of the file has another inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileId {
    /// The file system's device number.
    pub device: u64,
    /// The inode on it.
    pub inode: u64,
}

/// Finds out whether a sidecar could use or create this folder. It creates nothing.
///
/// # Errors
/// When it could not.
pub fn try_folder(path: &Path) -> Result<(), StateDirError> {
    let written = if path.exists() { path } else { path.parent().unwrap_or(path) };
    // Only a folder has the entry `.`.
    let tried = access(&written.join("."), AccessFlags::W_OK | AccessFlags::X_OK);
    tried.map_err(|errno| StateDirError::of_folder(path, errno.into()))
}

/// A folder that is open.
#[derive(Debug)]
pub struct OpenFolder {
    path: PathBuf,
    folder: OwnedFd,
}

impl OpenFolder {
    /// Opens the folder, and makes it if it is missing. Its parents are not made: with a typo in the path, each process
    /// would use a new, empty folder.
    ///
    /// # Errors
    /// When it is not a folder, or cannot be made or opened.
    pub fn open(path: &Path) -> Result<Self, StateDirError> {
        let fault = |error| StateDirError::of_folder(path, error);
        match DirBuilder::new().mode(0o700).create(path) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            // The folder exists, but the file system is read-only. The first access that needs to write reports this.
            Err(_) if path.is_dir() => {}
            Err(error) => return Err(fault(error)),
        }
        let flags = OFlag::O_DIRECTORY | OFlag::O_RDONLY | OFlag::O_CLOEXEC;
        let folder = open(path, flags, Mode::empty()).map_err(|errno| fault(errno.into()))?;
        Ok(Self { path: path.to_owned(), folder })
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the lock file, and makes it if it is missing. Nothing is ever written to it. If it were open for writing,
    /// its file system could not be made read-only while this process lives.
    ///
    /// # Errors
    /// When the folder cannot be written to.
    pub fn lock_file(&self) -> Result<LockFile, StateDirError> {
        let flags = OFlag::O_CREAT | OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
        let file = openat(&self.folder, LOCK_FILE, flags, mode());
        let file =
            file.map_err(|errno| StateDirError::NotWritable { folder: self.path.clone(), error: errno.into() })?;
        Ok(LockFile { file: File::from(file) })
    }

    /// Whether the folder still has this lock file, and not another one in its place.
    pub fn still_has(&self, lock: &LockFile) -> bool {
        let there =
            openat(&self.folder, LOCK_FILE, OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC, Mode::empty());
        match (there.map(|there| id_of(&File::from(there))), lock.id()) {
            (Ok(Ok(there)), Ok(id)) => there == id,
            (Ok(Ok(_) | Err(_)) | Err(_), _) => false,
        }
    }

    /// The content of a file; `None`: there is none.
    ///
    /// # Errors
    /// When the file cannot be read, or this program cannot have written it.
    pub fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
        let file = match openat(&self.folder, name, flags, Mode::empty()) {
            Ok(file) => File::from(file),
            Err(Errno::ENOENT) => return Ok(None),
            Err(Errno::ELOOP) => return Err(io::Error::other("it is a symbolic link")),
            Err(errno) => return Err(errno.into()),
        };
        let about = file.metadata()?;
        if !about.is_file() {
            return Err(io::Error::other("it is not a file"));
        }
        // The file decides which lock is released. So it must be from this user, also in a folder that others can write
        // to.
        if about.uid() != geteuid().as_raw() || about.mode() & 0o022 != 0 {
            return Err(io::Error::other("other users can have written it"));
        }
        let mut bytes = Vec::new();
        file.take(STATE_FILE_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > STATE_FILE_MAX {
            return Err(io::Error::other("it is too long"));
        }
        Ok(Some(bytes))
    }

    /// Replaces a file in one step. If the process dies half way, the old file stays.
    ///
    /// The data is not synced to the disk. A crash of the machine may lose it, but the next boot ignores it anyway.
    ///
    /// # Errors
    /// The error of the file system. The file is then unchanged.
    pub fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let new = &*format!("{name}.new");
        // An earlier process may have died half way and left this file. No other process writes it now, because the
        // folder is locked.
        match unlinkat(&self.folder, new, UnlinkatFlags::NoRemoveDir) {
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(errno) => return Err(errno.into()),
        }
        let flags = OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_WRONLY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let mut file = File::from(openat(&self.folder, new, flags, mode())?);
        // A full disk still has room for an empty file.
        file.write_all(bytes).inspect_err(|_| _ = unlinkat(&self.folder, new, UnlinkatFlags::NoRemoveDir))?;
        drop(file);
        Ok(renameat(&self.folder, new, &self.folder, name)?)
    }

    /// Removes the state file, if there is one.
    ///
    /// # Errors
    /// The error of the file system.
    pub fn remove(&self) -> io::Result<()> {
        match unlinkat(&self.folder, STATE_FILE, UnlinkatFlags::NoRemoveDir) {
            Ok(()) | Err(Errno::ENOENT) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }
}

/// The open lock file. Its `flock` belongs to the open file description. So it ends when the last descriptor is closed,
/// at the latest when every process that has one is dead.
#[derive(Debug)]
pub struct LockFile {
    file: File,
}

impl LockFile {
    /// Takes the lock; `false`: another process has it.
    ///
    /// # Errors
    /// When the file system does not support locks.
    pub fn try_take(&self) -> io::Result<bool> {
        match self.file.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// Identifies the file.
    ///
    /// # Errors
    /// The error of the file system.
    pub fn id(&self) -> io::Result<FileId> {
        id_of(&self.file)
    }
}

impl AsFd for LockFile {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

fn id_of(file: &File) -> io::Result<FileId> {
    let about: fs::Metadata = file.metadata()?;
    Ok(FileId { device: about.dev(), inode: about.ino() })
}

/// Only this user may read and write the file, whatever the umask allows.
const fn mode() -> Mode {
    Mode::from_bits_truncate(0o600)
}
