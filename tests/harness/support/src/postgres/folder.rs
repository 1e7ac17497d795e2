//! The folder and the user of a server that refuses to run as root.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Result;
use tempfile::TempDir;

use crate::Process;

/// The user `nobody`.
const NOBODY: u32 = 65_534;

/// The user for servers, if it is not the user of the tests.
fn other_user() -> Option<u32> {
    nix::unistd::geteuid().is_root().then_some(NOBODY)
}

/// Keeps `PGHOST` and its kin from the command. They may name a database that a test must not touch.
pub fn forget_pg_variables(command: &mut Command) {
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"PG")) {
        command.env_remove(name);
    }
}

/// A temporary folder that only the server's user can enter.
#[derive(Debug)]
pub(super) struct ServerFolder(TempDir);

impl ServerFolder {
    pub(super) fn new() -> Result<Self> {
        // The tests on nodes have a TMPDIR that only root can enter.
        let usual = std::env::temp_dir();
        let is_open = |folder: &Path| folder.metadata().is_ok_and(|about| about.permissions().mode() & 0o001 != 0);
        let parent = if other_user().is_none() || usual.ancestors().all(is_open) { usual } else { "/tmp".into() };
        let private = fs::Permissions::from_mode(0o700);
        let folder = tempfile::Builder::new().prefix("postgres-").permissions(private).tempdir_in(parent)?;
        chown(folder.path(), other_user(), other_user())?;
        Ok(Self(folder))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Writes a file that only the server's user can read, as PostgreSQL demands for a key.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<()> {
        let path = self.path().join(name);
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path)?;
        file.write_all(text.as_bytes())?;
        Ok(chown(path, other_user(), other_user())?)
    }

    /// A command that runs in this folder, as the server's user.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        forget_pg_variables(&mut command);
        command.current_dir(self.path()).env("HOME", self.path()).env("LC_ALL", "C");
        if let Some(user) = other_user() {
            command.uid(user).gid(user);
        }
        command
    }

    /// Starts a server. Its output is appended to the log.
    pub(super) fn spawn(&self, mut command: Command) -> Result<Process> {
        let log = OpenOptions::new().append(true).create(true).open(self.path().join("log"))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Process::spawn(command)
    }

    pub(super) fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.path().join("log")).unwrap_or_default()).into_owned()
    }
}
