//! A running program, and what it prints. That goes to files, so that no thread has to wake for each line.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Result;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use support::{Process, Wait};
use tempfile::NamedTempFile;

/// Hundreds of programs are watched, and no test takes a time from when it reads a line.
pub const READ_INTERVAL: Duration = Duration::from_millis(50);
/// The waits for examples and recipes last for seconds.
pub const RARELY: Wait = Wait::OFTEN.every(Duration::from_millis(200));

/// The stdout of one program, or of several in the order of their writes.
pub struct Output {
    file: NamedTempFile,
    reader: BufReader<File>,
    unfinished: String,
}

impl Output {
    pub fn new() -> Result<Self> {
        let file = NamedTempFile::new()?;
        Ok(Self { reader: BufReader::new(file.reopen()?), file, unfinished: String::new() })
    }

    pub fn next_line(&mut self) -> Result<Option<String>> {
        self.reader.read_line(&mut self.unfinished)?;
        Ok(self.unfinished.ends_with('\n').then(|| std::mem::take(&mut self.unfinished).trim_end().to_owned()))
    }

    /// All whole lines so far.
    pub fn text(&self) -> String {
        let mut text = fs::read_to_string(self.file.path()).unwrap_or_default();
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        text
    }
}

/// Dropping it kills it and its children.
pub struct Program {
    pub process: Process,
    stderr: NamedTempFile,
}

impl Program {
    pub fn start(mut command: Command, stdout: &Output) -> Result<Self> {
        let (stdout, stderr) = (File::options().append(true).open(&stdout.file)?, NamedTempFile::new()?);
        command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr.reopen()?);
        Ok(Self { process: Process::spawn(command)?, stderr })
    }

    /// A program that has exited gets no signal. Its output shows why.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        if self.process.exited()?.is_some() { Ok(()) } else { self.process.signal(signal) }
    }

    pub fn stderr(&self) -> String {
        fs::read_to_string(self.stderr.path()).unwrap_or_default()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // The id of a process that has been reaped may belong to another by now.
        if matches!(self.process.exited(), Ok(None)) {
            killpg(Pid::from_raw(self.process.pid().cast_signed()), Signal::SIGKILL).ok();
        }
    }
}
