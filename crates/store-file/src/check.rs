//! Tests a set-up with files. It creates no folder, and touches no file of an election.

use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

use bellwether_store::{CheckRequest, Findings, Topic};
use nix::errno::Errno;
use nix::libc::S_ISVTX;
use nix::unistd::{self, AccessFlags, geteuid};
use tokio::time::timeout;

use super::fault::{FolderFault, no_answer};
use super::folder::Folder;
use super::location::Location;
use super::names::draft_of;
use super::threads::Threads;

/// An observer needs to write too, because each sidecar creates a file that shows that it is alive.
pub(super) async fn access(location: &Arc<Location>, request: &CheckRequest) -> Findings {
    let of_thread = Arc::clone(location);
    let tries = move || {
        let mut found = Findings::default();
        try_folder(&of_thread, &mut found);
        if let Some(copies) = &of_thread.copies {
            try_copies(copies, &mut found);
        }
        found
    };
    timeout(request.timeout, Threads::new().run(tries)).await.unwrap_or_else(|_elapsed| {
        let mut found = Findings::default();
        found.fail(Topic::Write, no_answer(&location.path, request.timeout));
        found
    })
}

/// A fault is only a warning, because an election without jobs needs no copies.
fn try_copies(copies: &Location, found: &mut Findings) {
    let mut of_copies = Findings::default();
    try_folder(copies, &mut of_copies);
    if let Some(fault) = of_copies.first_failure() {
        found.warn(Topic::Write, format!("no scheduled job can start, because its record would have no copy: {fault}"));
    }
}

fn try_folder(location: &Location, found: &mut Findings) -> Option<()> {
    let (path, user, record) = (&location.path, geteuid(), location.names.record());
    let Some(folder) = found.require(Topic::Read, location.open_if_present())? else {
        let allowed = unistd::access(path.parent().unwrap_or(path), AccessFlags::W_OK | AccessFlags::X_OK);
        found.require(
            Topic::Write,
            allowed.map_err(|errno| FolderFault::of_system(path, "cannot be created", &errno.into())),
        )?;
        found.pass(Topic::Write, format!("user {user} may create {}, which does not exist yet", path.display()));
        return Some(());
    };
    found.require(Topic::Read, folder.read(&record))?;
    found.pass(Topic::Read, format!("user {user} may read {}, which is on a local file system", path.display()));
    found.require(Topic::Write, try_write(&folder, &record).map_err(|error| folder.not_writable(&error)))?;
    found.pass(Topic::Write, format!("user {user} may write files in {}", path.display()));
    Some(())
}

pub(super) fn try_write(folder: &Folder<'_>, record: &str) -> io::Result<()> {
    // No watch reacts to this name. It is removed before the write, which can hang or fail.
    let name = draft_of("check");
    let mut file = folder.create(&name)?;
    folder.remove(&name).map_err(io::Error::other)?;
    file.write_all(b"\n")?;
    file.sync_all()?;
    // Only replacing the record would show what the sticky bit forbids.
    let (about, user) = (folder.as_file().metadata()?, geteuid());
    let is_restricted = about.mode() & S_ISVTX != 0 && !user.is_root() && about.uid() != user.as_raw();
    let is_foreign = folder.path().join(record).metadata().is_ok_and(|record| record.uid() != user.as_raw());
    if is_restricted && is_foreign { Err(Errno::EPERM.into()) } else { Ok(()) }
}
