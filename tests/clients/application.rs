//! A copy of a folder of `examples/`, with the packages as a user has them, on two replicas.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Result, anyhow};
use tempfile::TempDir;

use crate::program::{Output, Program};
use crate::replicas::Replicas;
use crate::runner::in_repository;
use crate::step::{Timing, Worker};

pub struct Application {
    // Before the sidecars, so that the programs end first.
    pub programs: Vec<Program>,
    pub replicas: Replicas,
    /// Of all programs.
    pub stdout: Output,
    folder: TempDir,
}

impl Application {
    /// The error of a test gets all output.
    pub fn test<T>(example: &str, timing: Timing, test: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (replicas, stdout, folder) = (Replicas::new(timing, None)?, Output::new()?, TempDir::new()?);
        let mut this = Self { programs: Vec::new(), replicas, stdout, folder };
        this.install(example)?;
        test(&mut this).map_err(|error| {
            let stderr = this.programs.iter().map(Program::stderr).collect::<Vec<_>>().join("--- stderr\n");
            let (stdout, logs) = (this.stdout.text(), this.replicas.logs());
            anyhow!("{example}: {error:#}\n--- stdout\n{stdout}--- stderr\n{stderr}{logs}")
        })
    }

    fn install(&self, example: &str) -> Result<()> {
        for entry in fs::read_dir(in_repository("examples").join(example))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                fs::copy(entry.path(), self.folder.path().join(entry.file_name()))?;
            }
        }
        let modules = self.path("node_modules");
        fs::create_dir(&modules)?;
        symlink(in_repository("clients/node"), modules.join("bellwether-client"))?;
        if let Some(libraries) = env::var_os("BELLWETHER_RECIPES_NODE") {
            symlink(Path::new(&libraries).join("node-cron"), modules.join("node-cron"))?;
        }
        Ok(())
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Starts a program on this worker's replica.
    pub fn start(&mut self, worker: Worker, mut command: Command) -> Result<&mut Program> {
        command.current_dir(&self.folder).envs(self.replicas.variables(worker)?);
        Ok(self.programs.push_mut(Program::start(command, &self.stdout)?))
    }
}
