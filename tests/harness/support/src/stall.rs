//! A disk that stalls: every flush of a process takes longer by a given time.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use nix::sys::signal::Signal;

use crate::process::Process;
use crate::{tools, wait_for};

/// A stall of one process's disk: `strace` delays each `fsync` and `fdatasync`. Dropping it lets the process continue
/// at once, also with flushes that are being delayed.
#[derive(Debug)]
pub struct DiskStall {
    strace: Process,
    process: u32,
}

impl DiskStall {
    /// Stalls the disk for all threads of this process: each flush begins this much later. Returns when this is in
    /// force.
    ///
    /// # Errors
    /// When there is no `strace`, or it may not attach: the process is not a child, and Yama forbids it.
    pub fn begin(process: u32, delay: Duration) -> Result<Self> {
        let mut command = Command::new(tools::program("strace")?);
        command.args(["-f", "-qqq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync"]);
        command.args(["-e", &format!("inject=fsync,fdatasync:delay_enter={}", delay.as_micros())]);
        command.args(["-p", &process.to_string()]);
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let mut stall = Self { strace: Process::spawn(command)?, process };
        wait_for(&format!("strace attaches to process {process}"), || {
            if let Some(status) = stall.strace.exited()? {
                bail!("strace cannot stall process {process}: {status}");
            }
            stall.holds_every_thread()
        })?;
        Ok(stall)
    }

    /// Ends the stall, and the process continues. Returns when strace has detached.
    pub fn end(mut self) -> Result<()> {
        if self.strace.exited()?.is_none() {
            self.strace.signal(Signal::SIGTERM)?;
            self.strace.wait_exit()?;
        }
        Ok(())
    }

    fn holds_every_thread(&self) -> Result<bool> {
        let tracer = format!("TracerPid:\t{}\n", self.strace.pid());
        let threads = fs::read_dir(format!("/proc/{}/task", self.process))
            .with_context(|| format!("there is no process {}", self.process))?;
        for thread in threads {
            // A thread may have ended in between.
            let status = fs::read_to_string(thread?.path().join("status")).unwrap_or_else(|_gone| tracer.clone());
            if !status.contains(&tracer) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
