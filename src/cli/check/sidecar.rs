//! Asks the running sidecar of this replica. Only it knows whether its work fails, or what it has seen of the store before.

use std::time::Duration;

use bellwether_election::workers::{Worker, WorkerLoss};
use bellwether_election::{LeaderEvidence, PodFault, WorkStatus};
use bellwether_store::{Findings, Topic, Verdict};
use hyper::Method;
use serde::Deserialize;

use crate::api::DeputyBody;
use crate::cli::ask::ask;
use crate::settings::ApiAddress;
use crate::sidecar::Config;

/// A sidecar responds from memory. Another program on its address may never respond.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The fields of `/status` that are used here. `StatusBody` would also fail for fields that this check does not need.
#[derive(Deserialize)]
pub(super) struct SidecarAtAddress {
    election: String,
    identity: String,
    /// Of the leader.
    name: String,
    not_leading: Option<String>,
    worker: Option<String>,
    pod_fault: Option<String>,
    blocked: Option<String>,
    deputy: Option<DeputyBody>,
    pub(super) why_no_deputy: Option<String>,
}

impl SidecarAtAddress {
    /// `None`: no sidecar responds at the first address of `--http`.
    pub(super) async fn ask(config: &Config) -> Option<Self> {
        let address = ApiAddress::of_http(config.http.listen.first()?);
        // Nothing acts on this response, so a release need not wait for it.
        let response = ask(&address, Method::GET, "/status?valid_for=0s", TIMEOUT).await.ok()?;
        serde_json::from_str(&response.body).ok()
    }

    /// Whether it has the election and the identity of these settings.
    pub(super) fn is_of(&self, config: &Config) -> bool {
        let me = &config.election;
        self.election == me.lock().election.to_string() && self.identity == me.identity.as_str()
    }

    /// Why it leads without a deputy, although it wants one.
    pub(super) fn lack_of_deputy(&self, config: &Config) -> Option<&'static str> {
        self.deputy.as_ref().filter(|_| self.is_of(config) && config.heartbeat.is_some())?.why_missing()
    }

    /// Unless the checked flags are `its_own`, they may be the fix for its fault.
    pub(super) fn report(&self, its_own: bool, found: &mut Findings) {
        let verdict = if its_own { Verdict::Failed } else { Verdict::Warning };
        let worker = Worker::named(self.worker.as_deref());
        let own_work = WorkStatus::of(LeaderEvidence::Itself(worker, self.pod_fault.as_deref().map(PodFault::named)));
        match (&self.blocked, &self.not_leading, own_work.reason()) {
            // Its reason would repeat the failure.
            _ if found.has_failed() => {}
            (Some(why), _, _) => found.add(verdict, Topic::Election, format!("the running sidecar cannot lead: {why}")),
            // A replica whose hook keeps failing does not lead for most of the time.
            (None, not_leading, Some(why)) if not_leading.is_none() || self.name.is_empty() => {
                found.add(verdict, Topic::Election, why);
            }
            (None, Some(why), _) if self.name.is_empty() => {
                found.warn(Topic::Election, format!("the running sidecar knows no leader, and does not lead: {why}"));
            }
            (None, _, _) if worker == Worker::Lost(WorkerLoss::HookFailing) => {
                found.warn(Topic::Election, "the on-lead hook of the running sidecar has failed in its last term");
            }
            (None, _, _) => {}
        }
    }
}
