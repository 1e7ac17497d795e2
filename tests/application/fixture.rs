//! Sidecars with an application each, and a file as their lock.

use std::fs;

use anyhow::{Context as _, Result};
use support::group::{NEVER_EXPIRES, SidecarGroup};
use support::sidecar::LockStore;
use support::wait_for;

/// An application is unhealthy after two seconds of failures, which a pause of a busy machine does not cause.
pub const PROBES: [&str; 6] =
    ["--app-health-interval", "500ms", "--app-health-timeout", "500ms", "--app-health-failures", "4"];
/// Answers are valid for a short time, so that a release does not wait for them.
const SHORT_VALIDITY: [&str; 2] = ["--answer-validity", "100ms"];

/// Sidecars whose leases never expire: nothing happens because a lease has expired.
///
/// An application is a file that exists while it runs. The other kinds of probes are tested in `src/health/`.
pub struct HealthFixture {
    pub store: LockStore,
    pub group: SidecarGroup,
}

impl HealthFixture {
    pub fn new() -> Result<Self> {
        let store = LockStore::file()?;
        let group = SidecarGroup::new(&[], &[&store.arguments(), &NEVER_EXPIRES, &SHORT_VALIDITY]);
        Ok(Self { store, group })
    }

    pub fn start_application(&self, name: &str) -> Result<()> {
        Ok(fs::write(self.store.path(name), "")?)
    }

    pub fn end_application(&self, name: &str) -> Result<()> {
        Ok(fs::remove_file(self.store.path(name))?)
    }

    /// Starts a sidecar that checks the application of this name. `sabotage` is a protection to turn off. Does not wait
    /// for anything.
    pub fn join(&mut self, name: &str, more: &[&str], sabotage: Option<&str>) -> Result<()> {
        let target = format!("file:{}", self.store.path(name).display());
        let mut options = self.group.options(name).with(&["--app-health", &target]).with(&PROBES).with(more);
        if let Some(protection) = sabotage {
            options = options.with_env("BELLWETHER_SABOTAGE", protection);
        }
        self.group.join_as(name, &options)
    }

    /// Waits until the `/status` of this sidecar says why it does not lead.
    pub fn wait_for_reason(&mut self, name: &str, why: &str) -> Result<()> {
        let sidecar = self.group.sidecar(name)?;
        let says_it = || Ok(sidecar.status()?["not_leading"].as_str().is_some_and(|reason| reason.contains(why)));
        wait_for(why, says_it).with_context(|| format!("{:?}", sidecar.status()))
    }
}
