//! Replicas that elect a leader with a Lease object.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
pub use support::figure;
use support::kubernetes::PodOptions;
pub use support::kubernetes::WAIT_TIMEOUT;
use support::replicas::{ACCOUNT, Replicas};
pub use support::rig::stores::lease::RULES;
use support::{Audit, PollerOptions, Sidecar, SidecarOptions, wait_for};

/// A lease that lasts longer than any test: nothing happens because it has expired.
pub const LONG: [&str; 2] = ["--lease-ttl", "60s"];
/// The name of the Lease and of the election.
pub const LEASE: &str = "test";

/// The sidecars of one election.
pub struct Election {
    replicas: Replicas,
    arguments: Vec<String>,
    /// The pause between two requests to `/leader` of each sidecar.
    pub ask_every: Duration,
}

impl Deref for Election {
    type Target = Replicas;

    fn deref(&self) -> &Replicas {
        &self.replicas
    }
}

impl DerefMut for Election {
    fn deref_mut(&mut self) -> &mut Replicas {
        &mut self.replicas
    }
}

impl Election {
    /// On the API server that all tests share. The sidecars are started with these arguments.
    pub fn shared(arguments: &[&str]) -> Result<Self> {
        let arguments = arguments.iter().map(ToString::to_string).collect();
        Ok(Self { replicas: Replicas::shared(RULES)?, arguments, ask_every: PollerOptions::default().interval })
    }

    /// Starts a sidecar and waits until it has read the lock.
    pub fn join(&mut self, name: &str, more: &[&str]) -> Result<()> {
        self.create(&PodOptions::new(name, ACCOUNT))?;
        let mut options = SidecarOptions::new(env!("CARGO_BIN_EXE_bellwether"), name, &[])
            .with(&["--lock", "lease", "--pod-label", "off"])
            .with(&["--kubeconfig", &self.kubeconfig(name)?, "--namespace", &self.namespace])
            .with(more);
        options.arguments.extend(self.arguments.iter().cloned());
        self.run(&options)?;
        self.wait_for(name, |_, body| body["state"] != "starting")?;
        self.replicas.poll_with(name, PollerOptions { interval: self.ask_every, ..PollerOptions::default() })
    }

    /// Waits until a sidecar other than `before` leads, and returns its name.
    pub fn next_leader(&self, before: Option<&str>) -> Result<String> {
        let leads = |name: &&str| self.poller(name).is_ok_and(|it| it.last().is_some_and(|it| it.leading().is_some()));
        let mut leader = None;
        let waited = wait_for("a sidecar leads", WAIT_TIMEOUT, || {
            leader = self.sidecars().map(Sidecar::identity).filter(|name| Some(*name) != before).find(leads);
            Ok(leader.is_some())
        });
        waited.with_context(|| self.describe_answers())?;
        leader.map(str::to_owned).context("the leader was found before")
    }

    /// The Lease object as it is now.
    pub fn object(&self) -> Result<Value> {
        self.admin().get(&self.path())?.ok()
    }

    /// The names of the standbys that try first when the lock is free, as the Lease lists them.
    pub fn listed_standbys(&self) -> Result<Vec<String>> {
        let object = self.object()?;
        let note = object["metadata"]["annotations"]["bellwether.dev/election"].as_str().unwrap_or("{}");
        let note: Value = serde_json::from_str(note)?;
        let standbys = note["standbys"].as_array().into_iter().flatten();
        Ok(standbys.filter_map(|standby| standby["identity"].as_str().map(str::to_owned)).collect())
    }

    pub fn path(&self) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases/{LEASE}", self.namespace)
    }

    /// Checks what was seen since the last call: at most one sidecar answered 200 at any instant, its answers stayed
    /// true while they were valid, and terms only grew.
    pub fn judge(&self) -> Result<Audit> {
        let audit = self.audit();
        ensure!(audit.one_leader_at_a_time(), "two sidecars led at once: {audit:#?}");
        ensure!(audit.keeps_the_promise(), "an answer became false while it was valid: {audit:#?}");
        Ok(audit)
    }
}
