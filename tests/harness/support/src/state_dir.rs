//! The state that a sidecar has saved in its `--state-dir`.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

/// The content of the state file in this folder, if there is one.
#[must_use]
pub fn state(folder: &Path) -> Option<Value> {
    serde_json::from_slice(&fs::read(folder.join("state.json")).ok()?).ok()
}

/// Whether the next process would resume the term. For this, the process that wrote the file must have renewed its lock
/// for at least the TTL of a lease.
#[must_use]
pub fn is_resumable(folder: &Path) -> bool {
    let Some(state) = state(folder) else { return false };
    let number = |name: &str| state[name].as_u64().unwrap_or(0);
    state["sent_ns"].is_u64() && number("sent_ns").saturating_sub(number("began_ns")) >= number("lease_ttl_ns")
}

/// Changes the state of a process that has ended, as if it had begun one lease earlier. Then the next process may resume
/// its term, and a test with a long lease need not wait for it.
///
/// # Errors
/// When there is no state of a leader, or it cannot be written.
pub fn backdate(folder: &Path) -> Result<()> {
    let mut state = state(folder).context("there is no saved state")?;
    let number = |name: &str| state[name].as_u64().with_context(|| format!("the state has no {name}: {state}"));
    let began = number("sent_ns")?.checked_sub(number("lease_ttl_ns")?);
    state["began_ns"] = began.context("this machine was started less than one lease ago")?.into();
    Ok(fs::write(folder.join("state.json"), state.to_string())?)
}
