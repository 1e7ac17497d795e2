//! The latest release and the oldest supported one, which scripts/tools.sh builds as `released` and `oldest-release`.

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

/// The same folder for 0.3.0, the oldest sidecar that the client libraries support. That version moves no leases.
#[must_use]
pub fn oldest_folder() -> Option<PathBuf> {
    env::var_os("BELLWETHER_OLDEST_RELEASE").map(PathBuf::from)
}

#[must_use]
pub fn oldest_program() -> Option<PathBuf> {
    Some(oldest_folder()?.join("bellwether"))
}
