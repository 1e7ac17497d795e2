//! The files of an open folder. No symbolic link in it is followed, because several users may share it.

use std::borrow::Cow;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, renameat};
use nix::sys::stat::{Mode, mkdirat};
use nix::unistd::{UnlinkatFlags, fsync, unlinkat};

use super::fault::FolderFault;

/// The largest file that is read. A record with the longest names has a tenth of this size.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// Whatever the umask is, the folder's permissions alone decide who takes part. No file is changed in place, so others
/// only need to read it.
const FILE_MODE: u32 = 0o644;

/// A folder that is open.
#[derive(Debug)]
pub(super) struct Folder<'a> {
    path: Cow<'a, Path>,
    folder: File,
}

impl<'a> Folder<'a> {
    pub(super) const fn new(path: &'a Path, folder: File) -> Self {
        Self { path: Cow::Borrowed(path), folder }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) const fn as_file(&self) -> &File {
        &self.folder
    }

    pub(super) fn subfolder(&self, name: &str) -> nix::Result<Folder<'static>> {
        Ok(Folder { folder: self.open_folder(name)?.into(), path: self.path.join(name).into() })
    }

    pub(super) fn into_file(self) -> File {
        self.folder
    }

    /// A fault in the content of a file.
    pub(super) fn fault(&self, name: &str, why: &str) -> FolderFault {
        FolderFault::new(&self.path.join(name), why)
    }

    pub(super) fn not_writable(&self, error: &io::Error) -> FolderFault {
        // The folder is open, so its path was right.
        if error.kind() == io::ErrorKind::NotFound {
            return FolderFault::disturbed(&self.path);
        }
        FolderFault::of_system(&self.path, "cannot be written to", error)
    }

    /// The file and its content. `None`: it is missing.
    pub(super) fn open(&self, name: &str) -> Result<Option<(File, Vec<u8>)>, FolderFault> {
        let failed = |error| FolderFault::of_system(&self.path.join(name), "cannot be read", &error);
        let foreign = |what| self.fault(name, &format!("is {what}, so Bellwether did not write it; remove it"));
        // Opening a pipe must not wait for a writer.
        let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
        let file = match openat(&self.folder, name, flags, Mode::empty()) {
            Ok(file) => File::from(file),
            Err(Errno::ENOENT) => return Ok(None),
            Err(Errno::ELOOP) => return Err(foreign("a symbolic link")),
            Err(errno) => return Err(failed(errno.into())),
        };
        let about = file.metadata().map_err(failed)?;
        if !about.is_file() {
            return Err(foreign("not a regular file"));
        }
        // Without room, a small file takes five reads.
        let mut content = Vec::with_capacity(usize::try_from(about.len().min(FILE_BYTES_MAX) + 1).unwrap_or_default());
        (&file).take(FILE_BYTES_MAX + 1).read_to_end(&mut content).map_err(failed)?;
        if content.len() as u64 > FILE_BYTES_MAX {
            return Err(foreign("larger than 64 KiB"));
        }
        Ok(Some((file, content)))
    }

    pub(super) fn read(&self, name: &str) -> Result<Option<Vec<u8>>, FolderFault> {
        Ok(self.open(name)?.map(|(_, content)| content))
    }

    /// Creates a file that does not exist yet.
    pub(super) fn create(&self, name: &str) -> io::Result<File> {
        let flags = OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_WRONLY | OFlag::O_CLOEXEC;
        let file = File::from(openat(&self.folder, name, flags, Mode::from_bits_truncate(FILE_MODE))?);
        // This fails only on file systems without permissions.
        file.set_permissions(Permissions::from_mode(FILE_MODE)).ok();
        Ok(file)
    }

    /// `false`: there is no file `from`.
    pub(super) fn rename(&self, from: &str, to: &str) -> Result<bool, FolderFault> {
        self.was_found(renameat(&self.folder, from, &self.folder, to))
    }

    /// `false`: there is no such file.
    pub(super) fn remove(&self, name: &str) -> Result<bool, FolderFault> {
        self.was_found(unlinkat(&self.folder, name, UnlinkatFlags::NoRemoveDir))
    }

    /// Creates an empty folder that does not exist yet. `false`: this folder was removed.
    pub(super) fn create_folder(&self, name: &str) -> Result<bool, FolderFault> {
        self.was_found(mkdirat(&self.folder, name, Mode::S_IRWXU))
    }

    fn open_folder(&self, name: &str) -> nix::Result<OwnedFd> {
        openat(&self.folder, name, OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC, Mode::empty())
    }

    /// `false`: the file or the folder is missing.
    pub(super) fn move_into(&self, file: &str, folder: &str) -> Result<bool, FolderFault> {
        self.was_found(self.open_folder(folder).and_then(|folder| renameat(&self.folder, file, folder, file)))
    }

    /// Removes a folder with its one file. If it is another user's and is not empty, it stays.
    pub(super) fn remove_folder(&self, name: &str, file: &str) -> Result<(), FolderFault> {
        self.open_folder(name).and_then(|folder| unlinkat(folder, file, UnlinkatFlags::NoRemoveDir)).ok();
        match unlinkat(&self.folder, name, UnlinkatFlags::RemoveDir) {
            Err(Errno::ENOTEMPTY | Errno::EEXIST) => Ok(()),
            Err(Errno::ENOTDIR) => self.remove(name).map(drop),
            removed => self.was_found(removed).map(drop),
        }
    }

    fn was_found(&self, result: nix::Result<()>) -> Result<bool, FolderFault> {
        match result {
            Ok(()) => Ok(true),
            Err(Errno::ENOENT) => Ok(false),
            Err(errno) => Err(self.not_writable(&errno.into())),
        }
    }

    /// The names that `is_wanted` accepts, in the folder that has this path now.
    pub(super) fn list(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<String>, FolderFault> {
        let list = || -> io::Result<Vec<String>> {
            let mut names = Vec::new();
            for entry in fs::read_dir(&self.path)? {
                names.extend(entry?.file_name().into_string().ok().filter(|name| is_wanted(name)));
            }
            Ok(names)
        };
        match list() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map_err(|error| FolderFault::of_system(&self.path, "cannot be listed", &error)),
        }
    }

    /// Waits until the disk has the folder's list of files.
    pub(super) fn sync(&self) -> Result<(), FolderFault> {
        self.folder.sync_all().map_err(|error| self.not_writable(&error))
    }

    /// The same for its parent, because the folder may be new. If this user may not read the parent, another one has
    /// created the folder.
    pub(super) fn sync_parent(&self) {
        let parent = openat(&self.folder, "..", OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty());
        parent.and_then(fsync).ok();
    }
}
