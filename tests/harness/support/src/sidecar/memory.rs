//! The memory of a sidecar, as a container's limit counts it.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};

use super::Sidecar;

/// A sample reads the open files of all processes. The heap seldom shrinks, so the last sample also shows a short peak.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// In bytes, and without the pages of the program, which are far more in a debug build.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// The number of TCP sockets.
    pub sockets: u64,
    /// The buffers of these sockets.
    pub buffers: u64,
    /// The anonymous pages that are resident.
    pub heap: u64,
}

impl Memory {
    pub fn of(sidecar: &Sidecar) -> Result<Self> {
        let pid = sidecar.pid();
        let sockets = Command::new("ss").arg("-tmpHO").output().context("install ss, of iproute2")?;
        let sockets = String::from_utf8(sockets.stdout)?;
        let own = sockets.lines().filter(|line| line.contains(&format!("pid={pid},")));
        let fields =
            own.clone().filter_map(|line| line.split_once("skmem:(")).flat_map(|(_, fields)| fields.split(','));
        let buffers = fields.filter_map(|field| field.strip_prefix(['r', 'w', 'f'])?.parse::<u64>().ok()).sum();
        Ok(Self { sockets: own.count().try_into()?, buffers, heap: status_bytes(sidecar, "RssAnon")? })
    }

    /// The largest sample during `load` and after it.
    pub fn peak<T: Send>(sidecar: &Sidecar, load: impl FnOnce() -> Result<T> + Send) -> Result<(Self, T)> {
        thread::scope(|scope| {
            let (load, mut peak) = (scope.spawn(load), Self::of(sidecar)?);
            loop {
                let is_last = load.is_finished();
                peak = std::cmp::max_by_key(peak, Self::of(sidecar)?, |it| it.bytes());
                if is_last {
                    return Ok((peak, load.join().map_err(|_panic| anyhow!("the load has panicked"))??));
                }
                thread::sleep(SAMPLE_INTERVAL);
            }
        })
    }

    #[must_use]
    pub const fn bytes(self) -> u64 {
        self.heap + self.buffers
    }
}

/// A size in the kernel's status of the process, such as `VmHWM`.
pub fn status_bytes(sidecar: &Sidecar, name: &str) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", sidecar.pid()))?;
    let size = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    Ok(size.with_context(|| format!("there is no {name}"))?.trim_end_matches("kB").trim().parse::<u64>()? << 10)
}
