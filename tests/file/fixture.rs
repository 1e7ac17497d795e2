//! An election in a temporary folder.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use support::SidecarOptions;
use tempfile::TempDir;

/// A lease that no test waits for.
pub const LONG_LEASE: [&str; 2] = ["--lease-ttl", "1h"];

pub struct Election(TempDir);

impl Election {
    pub fn new() -> Result<Self> {
        Ok(Self(TempDir::new()?))
    }

    /// A path beside the folder of the lock, which is `locks`.
    pub fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_string_lossy().into_owned()
    }

    pub fn record(&self) -> PathBuf {
        self.0.path().join("locks/default.test.json")
    }

    pub fn candidate(&self, identity: &str) -> SidecarOptions {
        sidecar(support::program(), identity).with(&["--lock-dir", &self.path("locks")])
    }

    /// The names of the files in the folder of the lock.
    pub fn files(&self) -> Result<Vec<String>> {
        std::fs::read_dir(self.path("locks"))?.map(|file| Ok(file?.file_name().to_string_lossy().into())).collect()
    }
}

/// The namespace is given, because the tests may run in a pod.
pub fn sidecar(program: impl AsRef<Path>, identity: &str) -> SidecarOptions {
    SidecarOptions::of(program, identity, &[]).with(&["--lock", "file", "--namespace", "default"])
}

/// Runs a command with an empty environment, as cron does. Returns its exit code and all its output.
pub fn run(program: impl AsRef<Path>, arguments: &[&str]) -> Result<(Option<i32>, String)> {
    let output = Command::new(program.as_ref()).args(arguments).env_clear().output()?;
    Ok((output.status.code(), String::from_utf8([output.stdout, output.stderr].concat())?))
}
