//! The latest release, which scripts/tools.sh builds as `released`.

use std::env;
use std::path::PathBuf;

/// Why a test that needs the release is skipped.
pub const MISSING: &str = "an earlier release could not be built; a clone needs the whole history for that";

/// The folder with the latest release's program, its charts and manifests, and its client packages with their actors.
#[must_use]
pub fn folder() -> Option<PathBuf> {
    env::var_os("BELLWETHER_RELEASED").map(PathBuf::from)
}

#[must_use]
pub fn program() -> Option<PathBuf> {
    Some(folder()?.join("bellwether"))
}
