//! Which folder an election uses, and which folders are refused.

use std::fs::{self, DirBuilder, DirEntry, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use nix::libc;
use nix::sys::statfs::fstatfs;
use nix::unistd::{AccessFlags, access, geteuid};

use super::fault::{FolderFault, MOVE_ALL};
use super::folder::Folder;
use super::mounts::Mounts;
use super::names::Names;

/// `--lock-dir` of the packaged service.
const SERVICE_FOLDER: &str = "/var/lib/bellwether";
/// Every user can write there, and it outlasts a reboot. A home can be missing, read-only, or shared between machines.
const LASTING_TMP: &str = "/var/tmp";

/// The file systems that other machines can change, by their numbers in statfs(2). There a read may come from a cache,
/// and a `flock` may be invisible to others.
const NETWORK_FILE_SYSTEMS: [(u32, &str); 16] = [
    (0x0000_6969, "NFS"),
    (0x0000_517b, "SMB"),
    (0xff53_4d42, "SMB"),
    (0xfe53_4d42, "SMB"),
    (0x00c3_6400, "CephFS"),
    (0x0102_1997, "9p"),
    (0x5346_414f, "AFS"),
    (0x6b41_4653, "AFS"),
    (0x7375_7245, "Coda"),
    (0x0116_1970, "GFS2"),
    (0x7461_636f, "OCFS2"),
    (0x0bd0_0bd0, "Lustre"),
    (0x4750_4653, "GPFS"),
    (0x1983_0326, "BeeGFS"),
    (0x786f_4256, "vboxsf"),
    (0x6573_5546, "FUSE (such as sshfs, GlusterFS or virtiofs)"),
];

/// The folder of an election, and the names of its files.
#[derive(Debug)]
pub(super) struct Location {
    pub(super) path: PathBuf,
    pub(super) names: Names,
    origin: Origin,
    /// The folder with a copy of each job's record, if a reboot may empty this one.
    pub(super) copies: Option<Box<Self>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Given,
    Default,
    /// The default, in a service that has a `/tmp` of its own.
    PrivateTmp,
}

impl Location {
    pub(super) const fn given(path: PathBuf, names: Names) -> Self {
        Self { path, names, origin: Origin::Given, copies: None }
    }

    /// It follows neither `TMPDIR` nor `HOME`, because a shell and a cron job must agree on it.
    pub(super) fn default_for(names: &Names) -> Self {
        let mounts = Mounts::read();
        let origin = if mounts.have_private_tmp() { Origin::PrivateTmp } else { Origin::Default };
        let below = |parent: &str, copies| Self {
            path: format!("{parent}/bellwether-{}", geteuid()).into(),
            names: names.clone(),
            origin,
            copies,
        };
        // Many images have no such folder, or a read-only one. What outlasts a container is decided by its volumes.
        let has_copies = !mounts.are_of_a_container() || access(LASTING_TMP, AccessFlags::W_OK).is_ok();
        below("/tmp", has_copies.then(|| Box::new(below(LASTING_TMP, None))))
    }

    /// Opens the folder, and creates it if it is missing. Each call does this again, because the folder may have been
    /// removed or replaced.
    pub(super) fn open(&self) -> Result<Folder<'_>, FolderFault> {
        self.open_or(|| self.create())
    }

    /// The same, but a missing folder stays missing.
    pub(super) fn open_if_present(&self) -> Result<Option<Folder<'_>>, FolderFault> {
        let mut is_missing = false;
        let opened = self.open_or(|| {
            is_missing = true;
            Err(ErrorKind::NotFound.into())
        });
        if is_missing { Ok(None) } else { opened.map(Some) }
    }

    /// The folder of the copies, for a reader that can do without it. Whoever starts a job is told of its faults.
    pub(super) fn copies_if_usable(&self) -> Option<Folder<'_>> {
        self.copies.as_ref()?.open_if_present().ok()?
    }

    fn open_or(&self, if_missing: impl FnOnce() -> io::Result<()>) -> Result<Folder<'_>, FolderFault> {
        let is_default = self.origin != Origin::Given;
        if is_default {
            self.check_default()?;
        }
        let flags = if is_default { libc::O_DIRECTORY | libc::O_NOFOLLOW } else { libc::O_DIRECTORY };
        let open = || File::options().read(true).custom_flags(flags).open(&self.path);
        let opened = match open() {
            Err(error) if error.kind() == ErrorKind::NotFound => if_missing().and_then(|()| open()),
            opened => opened,
        };
        let failed = |error| FolderFault::of_system(&self.path, "cannot be used", &error);
        if is_default {
            let about = opened.as_ref().map_or_else(|_| self.path.symlink_metadata(), File::metadata);
            if let Some(why) = about.ok().and_then(|about| why_not_private(&about, geteuid().as_raw())) {
                return Err(self.refuse_default(&format!("{why}; {MOVE_ALL}")));
            }
        }
        let folder = opened.map_err(failed)?;
        let kind = fstatfs(&folder).map_err(|errno| failed(errno.into()))?.filesystem_type();
        if let Some(name) = network_file_system(i128::from(kind.0)) {
            let fix = "on several machines use --lock postgres or etcd; only if all replicas are on this one, give them \
                       a folder on a local disk or in memory";
            return Err(FolderFault::new(&self.path, &format!("is on {name}, where two replicas could lead; {fix}")));
        }
        Ok(Folder::new(&self.path, folder))
    }

    /// Parents are not created: with a typo in the path, a replica would lead in a folder of its own.
    fn create(&self) -> io::Result<()> {
        let mode = if self.origin == Origin::Given { 0o770 } else { 0o700 };
        match DirBuilder::new().mode(mode).create(&self.path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Refuses the default where the other replicas most likely use another folder.
    fn check_default(&self) -> Result<(), FolderFault> {
        if self.origin == Origin::PrivateTmp {
            let why = "is visible only to this service (PrivateTmp=); set --lock-dir to a folder that all replicas see";
            return Err(self.refuse_default(why));
        }
        if let Some(file) = self.file_of_service() {
            return Err(self.refuse_default(&format!(
                "would have a second leader, second runs of jobs and second holders of locks, because this election also has the record {}; set \
                 --lock-dir {SERVICE_FOLDER}, or remove the election's files there if nothing uses them",
                file.display()
            )));
        }
        Ok(())
    }

    /// The record of this election, of its named locks or of one of its jobs, in the folder of the packaged service.
    /// If that service starts after this sidecar, both lead until this one notices, for up to one lease TTL.
    fn file_of_service(&self) -> Option<PathBuf> {
        // This needs no right to list the folder.
        let records = [self.names.record(), self.names.locks()].map(|name| Path::new(SERVICE_FOLDER).join(name));
        if let Some(record) = records.into_iter().find(|record| record.exists()) {
            return Some(record);
        }
        let is_job = |file: &DirEntry| file.file_name().to_str().is_some_and(|name| self.names.job_in(name).is_some());
        fs::read_dir(SERVICE_FOLDER).ok()?.map_while(Result::ok).find(is_job).map(|file| file.path())
    }

    fn refuse_default(&self, why: &str) -> FolderFault {
        FolderFault::of_setting(&format!("is missing, and its default {} {why}", self.path.display()))
    }
}

/// Every user can create any name in `/tmp`, and could then decide who leads.
fn why_not_private(folder: &Metadata, me: u32) -> Option<String> {
    if folder.is_symlink() {
        Some("is a symbolic link".into())
    } else if folder.uid() != me {
        Some(format!("belongs to user {}", folder.uid()))
    } else {
        (folder.mode() & 0o022 != 0).then(|| "can be written by other users".into())
    }
}

/// The number has a sign on some systems.
fn network_file_system(number: i128) -> Option<&'static str> {
    NETWORK_FILE_SYSTEMS.iter().find(|(known, _)| i128::from(*known) == number & 0xffff_ffff).map(|(_, name)| *name)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;
    use crate::names::tests::names;

    #[test]
    fn a_default_folder_that_others_control_is_refused() {
        let tmp = tempfile::tempdir().expect("a temporary folder");
        let location = |name| Location {
            path: tmp.path().join(name),
            names: names("tests", "web"),
            origin: Origin::Default,
            copies: None,
        };
        let fault = |name| location(name).open().err().map_or_default(|fault| fault.to_string());
        assert_eq!(fault("own"), "");
        symlink("own", tmp.path().join("link")).expect("the folder is writable");
        assert!(fault("link").contains("is a symbolic link; stop all replicas"), "{}", fault("link"));
        let own = location("own").path;
        let about = own.metadata().expect("the folder was created");
        assert!(why_not_private(&about, about.uid() + 1).is_some_and(|why| why.starts_with("belongs to user")));
        fs::set_permissions(&own, fs::Permissions::from_mode(0o770)).expect("the folder is ours");
        assert!(fault("own").contains("can be written by other users"));
        assert!(Location { origin: Origin::Given, ..location("link") }.open().is_ok());
    }

    #[test]
    fn network_file_systems_are_known_by_name() {
        assert_eq!(network_file_system(libc::NFS_SUPER_MAGIC.into()), Some("NFS"));
        assert_eq!(network_file_system(0xff53_4d42_u32.cast_signed().into()), Some("SMB"));
        for local in [libc::EXT4_SUPER_MAGIC, libc::TMPFS_MAGIC, libc::OVERLAYFS_SUPER_MAGIC] {
            assert_eq!(network_file_system(local.into()), None);
        }
    }
}
