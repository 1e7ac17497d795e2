//! Whether this machine can run a cluster.

use anyhow::{Context as _, Result, ensure};
use nix::unistd::geteuid;

use super::Cgroups;
use crate::lab;

/// Tries what a cluster needs: root, networks of its own, control groups.
///
/// # Errors
/// What is missing.
pub fn possible() -> Result<()> {
    ensure!(geteuid().is_root(), "a kubelet needs root");
    lab::possible()?;
    Cgroups::new().map(drop).context("a kubelet needs writable control groups")
}
