//! The health of each replica's application, in a run with [`Load::Shards`]. It is a file.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;

use crate::SidecarOptions;
use crate::rig::{Load, Rig, Scenario};

/// A sidecar knows after three probes, so most faults outlast that.
const PROBES: [&str; 4] = ["--app-health-interval", "500ms", "--app-health-timeout", "500ms"];

impl<S: Scenario> Rig<S> {
    fn health_file(&self, name: &str) -> Option<PathBuf> {
        (self.plan.load == Some(Load::Shards)).then(|| self.folder.path().join(format!("{name}.healthy")))
    }

    /// Gives the sidecar a healthy application.
    pub(in crate::rig) fn with_health(&self, options: SidecarOptions) -> Result<SidecarOptions> {
        let Some(file) = self.health_file(&options.identity) else { return Ok(options) };
        fs::write(&file, "")?;
        Ok(options.with(&["--app-health", &format!("file:{}", file.display())]).with(&PROBES))
    }

    /// It must be the opposite now. In other runs, nothing happens.
    pub(in crate::rig) fn set_health(&self, place: usize, is_healthy: bool) -> Result<()> {
        let Some(file) = self.health_file(&self.candidates[place].name) else { return Ok(()) };
        Ok(if is_healthy { fs::write(file, "") } else { fs::remove_file(file) }?)
    }
}
