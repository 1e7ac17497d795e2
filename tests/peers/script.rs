//! An application as a shell script, written as a document tells its users.

use std::fs::{self, File};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use support::process::stat_of;
use support::{Process, wait_for};
use tempfile::TempDir;

/// The line with which a script pauses itself until [`Script::resume`].
pub const PAUSE: &str = "kill -STOP $$";

/// A running script, in its own folder.
pub struct Script {
    process: Process,
    folder: TempDir,
}

/// How a script ended.
#[derive(Debug)]
pub struct ScriptResult {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

impl Script {
    pub fn start(text: &str, files: &[(&str, &str)], environment: &[(String, String)]) -> Result<Self> {
        let folder = TempDir::new()?;
        for (name, content) in files {
            let file = folder.path().join(name);
            fs::create_dir_all(file.parent().context("a file has a folder")?)?;
            fs::write(file, content)?;
        }
        fs::write(folder.path().join("script"), text)?;
        let mut command = Command::new("bash");
        support::postgres::forget_pg_variables(&mut command);
        command
            .args(["-u", "script"])
            .current_dir(folder.path())
            .envs(environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(File::create(folder.path().join("out"))?)
            .stderr(File::create(folder.path().join("err"))?);
        let process = Process::spawn(command).context("there is no bash")?;
        Ok(Self { process, folder })
    }

    /// Waits until it has paused itself.
    pub fn wait_until_paused(&mut self) -> Result<()> {
        let pid = Pid::from_raw(self.process.pid().cast_signed());
        wait_for("the script pauses", || {
            ensure!(self.process.exited()?.is_none(), "it has ended: {}{}", self.read("out")?, self.read("err")?);
            Ok(stat_of(pid).is_some_and(|(state, _)| state == 'T'))
        })
    }

    /// Ends the pause, and waits until the script has ended.
    pub fn resume(mut self) -> Result<ScriptResult> {
        self.process.signal(Signal::SIGCONT)?;
        self.wait()
    }

    pub fn wait(mut self) -> Result<ScriptResult> {
        let status = self.process.wait_exit()?;
        Ok(ScriptResult { code: status.code(), out: self.read("out")?, err: self.read("err")? })
    }

    fn read(&self, name: &str) -> Result<String> {
        Ok(fs::read_to_string(self.folder.path().join(name))?)
    }
}
