//! The memory of connections and streams that stall.

mod peer;
mod streams;

use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{setsockopt, sockopt};
use support::sidecar::LockStore;
use support::sidecar::memory::Memory;
use support::{Moment, figure, skip, wait_for};

use crate::fixture::{HTTP, Replica, TCP};
use crate::script::{Application, End};

const PLACES: u16 = 1024;
/// What the charts give a sidecar with `http`.
const HTTP_LIMIT_BYTES: u64 = 384 << 20;
/// What the kernel needs for a socket besides its buffers, and what the static program needs without its connections.
const SOCKET_BYTES: u64 = 4 << 10;
const PROGRAM_BYTES: u64 = 10 << 20;

/// What a container's limit counts more than `before`.
fn growth(now: Memory, before: Memory) -> u64 {
    now.sockets * SOCKET_BYTES + now.buffers + now.heap.saturating_sub(before.heap)
}

/// What this machine lacks for these tests. It also raises the limit of open files.
fn lacks() -> Result<Option<&'static str>> {
    let (_, files) = getrlimit(Resource::RLIMIT_NOFILE)?;
    if files < 4096 {
        return Ok(Some("too few open files are allowed: it needs 4,096"));
    }
    setrlimit(Resource::RLIMIT_NOFILE, files, files)?;
    Ok(Command::new("ss").arg("-V").output().is_err().then_some("not installed: ss"))
}

fn stalled_connections_fit(protocol: [&str; 2], chart_limit: u64) -> Result<()> {
    if let Some(reason) = lacks()? {
        return skip(reason);
    }
    let store = LockStore::file()?;
    let (leader, standby) = Replica::bare_pair(|name| store.sidecar(name).with(&protocol))?;
    let (application, mut ends, before) = (Application::of(&leader)?, Vec::new(), Memory::of(&leader.sidecar)?);
    for _ in 0..PLACES {
        let client = End::sending(standby.port, "PUT / HTTP/1.1\r\nhost: web\r\ncontent-length: 999999999\r\n\r\n")?;
        let (mut end, _) = application.request()?;
        end.send("HTTP/1.1 200 OK\r\n\r\n")?;
        for end in [client, end].map(|end| end.0.into_inner()) {
            setsockopt(&end, sockopt::SndBuf, &32_768)?;
            end.set_nonblocking(true)?;
            ends.push(end);
        }
    }
    // Both sides write, and neither reads.
    let mut last_write = Moment::now();
    wait_for("all buffers are full", || {
        if ends.iter_mut().filter_map(|end| end.write(&[0; 16_000]).ok()).count() > 0 {
            last_write = Moment::now();
        }
        Ok(last_write.after(Duration::from_secs(1)).passed())
    })?;
    for replica in [&leader, &standby] {
        replica.wait_for_metric("open_connections", PLACES)?;
        let now = Memory::of(&replica.sidecar)?;
        let (all, buffers) = (growth(now, before) + PROGRAM_BYTES, now.buffers);
        figure(
            &format!("{protocol:?}, {}", replica.sidecar.identity()),
            format!("{} MiB, {} in buffers", all >> 20, buffers >> 20),
        );
        ensure!(buffers > 0 && all <= chart_limit, "{all} bytes, {buffers} of them in buffers");
    }
    Ok(())
}

mod soak {
    use super::*;

    #[test]
    fn all_connections_of_tcp_fit_into_the_charts_memory_limit_when_they_stall() -> Result<()> {
        stalled_connections_fit(TCP, 64 << 20)
    }

    #[test]
    fn all_connections_of_http_fit_into_the_charts_memory_limit_when_they_stall() -> Result<()> {
        stalled_connections_fit(HTTP, HTTP_LIMIT_BYTES)
    }
}
