//! Replicas that elect a leader with a Lease object.

use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{ACCOUNT, Replicas};
use crate::group::SidecarGroup;
use crate::kubernetes::PodOptions;
use crate::{PollerOptions, wait_for_some};

/// A lease that lasts longer than any test: nothing happens because it has expired.
pub const LONG: [&str; 2] = ["--lease-ttl", "90s"];
/// The name of the Lease and of the election.
pub const LEASE: &str = "test";
/// The rights that a sidecar needs for the Lease `test`, and no others.
pub const RULES: &str = "[{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, update],
      resourceNames: [test]},
    {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}]";

impl Replicas {
    /// On the API server that all tests share. The sidecars are started with these arguments.
    pub fn on_a_lease(arguments: &[&str]) -> Result<Self> {
        Self::on_a_lease_polled_every(PollerOptions::default().interval, arguments)
    }

    /// The same with this pause between two requests to `/leader` of each sidecar.
    pub fn on_a_lease_polled_every(interval: Duration, arguments: &[&str]) -> Result<Self> {
        let arguments = [&["--lock", "lease", "--pod-label", "off"], arguments];
        let group = SidecarGroup::new(&[], &arguments);
        Self::shared(group.polled_every(interval), RULES)
    }

    /// Creates a pod, starts its sidecar, and waits until it has read the lock.
    pub fn join_in_pod(&mut self, name: &str, more: &[&str]) -> Result<()> {
        self.create(&PodOptions::new(name, ACCOUNT))?;
        let place = ["--kubeconfig", &self.kubeconfig(name)?, "--namespace", &self.namespace];
        let options = self.options(name).with(&place).with(more);
        self.join_as(name, &options)?;
        self.sidecar(name)?.wait_until_in_line()
    }

    /// Waits until a sidecar other than `before` leads, and returns its name.
    pub fn next_leader(&self, before: Option<&str>) -> Result<String> {
        let leads =
            |name: &String| self.poller(name).is_ok_and(|it| it.last().is_some_and(|it| it.leading().is_some()));
        let leader = || Ok(self.names().into_iter().filter(|name| Some(name.as_str()) != before).find(leads));
        wait_for_some("a sidecar leads", leader).with_context(|| self.describe_answers())
    }

    /// The Lease object as it is now.
    pub fn lease(&self) -> Result<Value> {
        self.admin().get(&self.lease_path())?.ok()
    }

    /// The names of the standbys that try first when the lock is free, as the Lease lists them.
    pub fn listed_standbys(&self) -> Result<Vec<String>> {
        let object = self.lease()?;
        let note = object["metadata"]["annotations"]["bellwether.dev/election"].as_str().unwrap_or("{}");
        let note: Value = serde_json::from_str(note)?;
        let standbys = note["standbys"].as_array().into_iter().flatten();
        Ok(standbys.filter_map(|standby| standby["identity"].as_str().map(str::to_owned)).collect())
    }

    pub fn lease_path(&self) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases/{LEASE}", self.namespace)
    }
}
