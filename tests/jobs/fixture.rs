//! Sidecars, and machines that run `bellwether once`.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Result;
use support::Sidecar;
use support::process::Process;
use support::sidecar::LockStore;

/// The pause between two checks of a condition.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// The shortest lease that a busy machine can renew in time.
pub const TTL: &str = "6s";
/// The ids of runs. A scheduler would create a new UUID for each.
pub const IDS: [&str; 3] = [
    "0b0b6f0e-1111-4111-8111-000000000001",
    "0b0b6f0e-1111-4111-8111-000000000002",
    "0b0b6f0e-1111-4111-8111-000000000003",
];

/// A sidecar that leads or stands by.
pub fn sidecar(store: &LockStore, name: &str, more: &[&str]) -> Result<Sidecar> {
    Sidecar::start_in_line(&store.sidecar(name).with(more))
}

/// `bellwether once JOB …` on a machine that sends its requests directly to etcd, at this address.
pub fn once_at(machine: &str, etcd: &str, arguments: &[&str]) -> Command {
    let mut command = once(arguments);
    command.args(["--election", "test", "--identity", machine, "--etcd-endpoints", etcd]);
    command
}

pub fn once(arguments: &[&str]) -> Command {
    let mut command = support::bellwether();
    command.arg("once").args(arguments);
    command
}

/// Starts a command in the background.
pub fn begin(mut command: Command) -> Result<Process> {
    command.stdout(Stdio::null()).stderr(Stdio::null());
    Process::spawn(command)
}
