//! What a process costs the machine, as the kernel counts it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

/// What a process has used since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CpuUse {
    /// CPU time of all threads together. It is exact to nanoseconds, unlike the ticks of `/proc/<pid>/stat`.
    pub cpu: Duration,
    /// How often a thread left a core, voluntarily or not.
    pub context_switches: u64,
}

impl CpuUse {
    /// What was used since `then`. The use of a thread is no longer counted when the thread has ended, so it can be
    /// less than before.
    pub const fn since(self, then: Self) -> Self {
        Self {
            cpu: self.cpu.saturating_sub(then.cpu),
            context_switches: self.context_switches.saturating_sub(then.context_switches),
        }
    }
}

/// What a process holds at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldResources {
    /// Bytes of memory, including memory that it shares with other processes.
    pub resident: u64,
    /// The part of this memory that only this process can write. The rest are pages of its program file.
    pub anonymous: u64,
    pub threads: usize,
    /// Established TCP connections. Listening sockets are not counted.
    pub connections: usize,
}

/// Adds up what all running threads have used.
///
/// # Errors
/// When the process has ended.
pub fn used(pid: u32) -> Result<CpuUse> {
    let mut used = CpuUse::default();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?.path();
        let of_thread = |name| fs::read_to_string(thread.join(name));
        // This thread has ended since the folder was listed.
        let (Ok(times), Ok(status)) = (of_thread("schedstat"), of_thread("status")) else { continue };
        let nanos = times.split_whitespace().next().context("an empty schedstat")?.parse()?;
        used.cpu += Duration::from_nanos(nanos);
        used.context_switches += field(&status, "voluntary_ctxt_switches:")?;
        used.context_switches += field(&status, "nonvoluntary_ctxt_switches:")?;
    }
    Ok(used)
}

/// What the process holds now.
///
/// # Errors
/// When the process has ended.
pub fn held(pid: u32) -> Result<HeldResources> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    Ok(HeldResources {
        resident: field(&status, "VmRSS:")? * 1024,
        anonymous: field(&status, "RssAnon:")? * 1024,
        threads: usize::try_from(field(&status, "Threads:")?)?,
        connections: established(pid, &sockets(pid)?),
    })
}

/// The number after this name in a file such as /proc/meminfo.
pub fn field(status: &str, name: &str) -> Result<u64> {
    let line = status.lines().find(|line| line.starts_with(name)).with_context(|| format!("no {name}"))?;
    Ok(line.split_whitespace().nth(1).with_context(|| format!("no number in {line}"))?.parse()?)
}

/// The inodes of its sockets.
fn sockets(pid: u32) -> Result<BTreeSet<u64>> {
    let mut sockets = BTreeSet::new();
    for descriptor in fs::read_dir(format!("/proc/{pid}/fd"))? {
        // This descriptor was closed since the folder was listed.
        let Ok(target) = fs::read_link(descriptor?.path()) else { continue };
        if let Some(inode) = inode(&target) {
            sockets.insert(inode);
        }
    }
    Ok(sockets)
}

/// How many of these sockets the kernel lists as established, in the network namespace of the process.
fn established(pid: u32, sockets: &BTreeSet<u64>) -> usize {
    let tables =
        ["tcp", "tcp6"].map(|table| fs::read_to_string(format!("/proc/{pid}/net/{table}")).unwrap_or_default());
    // A set, because a connection is listed twice if others are opened or closed while the table is read.
    let listed: BTreeSet<u64> = tables.iter().flat_map(|table| table.lines().filter_map(established_inode)).collect();
    listed.intersection(sockets).count()
}

fn inode(target: &Path) -> Option<u64> {
    target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
}

/// The inode in a line of `/proc/net/tcp`, if its connection is established. The fourth field is the state, the tenth
/// the inode.
fn established_inode(line: &str) -> Option<u64> {
    const ESTABLISHED: &str = "01";
    let fields: Vec<&str> = line.split_whitespace().collect();
    if *fields.get(3)? == ESTABLISHED { fields.get(9)?.parse().ok() } else { None }
}
