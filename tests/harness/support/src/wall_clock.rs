//! The wall clock of one process, set forward and back while it runs. The machine's own clock never changes.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use crate::sidecar::SidecarOptions;
use crate::tools;

/// The library that shifts the clock inside the process.
const SHIM: &str = include_str!("wall_clock.c");

/// The wall clock of the processes that are started with it. It works for dynamically linked programs: statically
/// linked ones ignore `LD_PRELOAD`.
#[derive(Debug)]
pub struct WallClock {
    offset: File,
    directory: TempDir,
}

impl WallClock {
    /// A clock without an offset. This compiles the library.
    ///
    /// # Errors
    /// When there is no C compiler.
    pub fn new() -> Result<Self> {
        let directory = TempDir::with_prefix("bellwether-wall-clock-")?;
        let source = directory.path().join("wall_clock.c");
        fs::write(&source, SHIM)?;
        let arguments = ["-std=gnu23", "-O1", "-Wall", "-Werror", "-shared", "-fPIC", "-o"].map(Into::into);
        let library = directory.path().join("wall_clock.so");
        let last = [library.into_os_string(), source.into_os_string(), "-ldl".into()];
        tools::run(&tools::program("cc")?, &[arguments.as_slice(), last.as_slice()].concat(), "")?;
        let path = directory.path().join("offset");
        fs::write(&path, 0_i64.to_ne_bytes())?;
        let offset = OpenOptions::new().write(true).open(path)?;
        Ok(Self { offset, directory })
    }

    /// Sets the wall clock of the processes ahead of the machine's by this many milliseconds, or behind it if negative.
    /// This takes effect at once.
    ///
    /// # Errors
    /// When the number is out of range or the file cannot be written.
    pub fn set_ahead_by(&self, milliseconds: i64) -> Result<()> {
        let nanoseconds = milliseconds.checked_mul(1_000_000).context("the offset is too large for a clock")?;
        // Eight bytes, aligned, in one write: a process that maps them sees either the old or the new number.
        Ok(self.offset.write_all_at(&nanoseconds.to_ne_bytes(), 0)?)
    }

    /// The environment variables for a process with this clock.
    #[must_use]
    pub fn environment(&self) -> [(&'static str, PathBuf); 2] {
        let file = |name: &str| self.directory.path().join(name);
        [("LD_PRELOAD", file("wall_clock.so")), ("WALL_CLOCK_OFFSET", file("offset"))]
    }

    /// The options for a sidecar with this clock.
    #[must_use]
    pub fn give_to(&self, options: SidecarOptions) -> SidecarOptions {
        let variables = self.environment();
        variables.iter().fold(options, |options, (name, value)| options.with_env(name, &value.display().to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_process_without_its_offset_does_not_start() {
        let clock = WallClock::new().unwrap();
        let [preload, _offset] = clock.environment();
        let mut command = Command::new("true");
        command.env(preload.0, preload.1);
        tools::run_command(command, "").unwrap_err();
    }
}
