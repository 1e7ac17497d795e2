//! Keeps a new pod unready while it cannot use its store, or is blocked, and an older pod does the work. Kubernetes then stops the
//! rollout, instead of replacing the last pod that can lead.
//!
//! The gate opens when a harmless test of the store succeeds, or when there is nothing to protect. It never closes
//! again, so an outage of the store makes no running pod unready. It has no effect on the election.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Config;
use super::state_dir::{ReadyMark, StateDir};
use crate::api::Shared;
use crate::backoff::Backoff;
use crate::clock;
use crate::election::{NotLeading, StoreContact};
use crate::input::HumanDuration;
use crate::pod::{LabelConfig, OtherRevisions, PodLabelConfig, TemplateRevision};
use crate::stores::contract::{CheckRequest, Store};
use crate::stores::kubernetes::ApiCode;
use crate::time::Instant;

/// The list of pods comes first, so that only a rollout costs the store a test. This is the most that a slow API server
/// delays the test.
const LIST_HEAD_START: Duration = Duration::from_millis(500);
/// A pod must not stay out of service only because it cannot reach the API server.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// Only the few pods of a stopped rollout keep listing.
const LIST_INTERVAL: Duration = Duration::from_secs(2);
/// No pod has the leader's label during a failover, which takes up to 20 s with the default lease.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(30);
/// Long enough for a slow name server, because a store that is only slow must not stop a rollout.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);
/// Each test logs in, which costs etcd a tenth of a second.
const TEST_PAUSES: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));
/// The network of a new pod can take a moment to allow connections, which deserves no warning.
const WARNING_DELAY: Duration = Duration::from_secs(5);
const STATEFUL_SET_ADVICE: &str = "after you have corrected the StatefulSet or rolled it back, delete this pod: with the \
                                   policy OrderedReady, Kubernetes does not replace an unready pod";

pub(super) struct RolloutGate {
    shared: Arc<Shared>,
    store: Arc<dyn Store>,
    request: CheckRequest,
    label: PodLabelConfig,
    mark: Option<ReadyMark>,
}

impl RolloutGate {
    /// `None`: an earlier process of this pod has opened the gate.
    pub(super) fn new(config: &Config, shared: Arc<Shared>, state_dir: Option<&StateDir>) -> Option<Self> {
        let me = &config.election;
        let mark = state_dir.map(|folder| folder.ready_mark(me));
        if mark.as_ref().is_some_and(ReadyMark::is_set) {
            shared.rollout_probe().pass();
            return None;
        }
        let request = me.check_request(STORE_TIMEOUT);
        Some(Self { shared, store: Arc::clone(&me.store), request, label: config.pod_label.clone(), mark })
    }

    /// Never returns. `record_event` gets the warnings.
    pub(super) async fn run<Never>(self, record_event: impl Fn(String)) -> Never {
        self.shared.rollout_probe().requested().await;
        match &self.label {
            PodLabelConfig::On(label) => Box::pin(self.opens(label, record_event)).await,
            PodLabelConfig::Off(_) => warn!("/readyz?gate=rollout passes at once, because the gate needs --pod-label"),
        }
        if let Some(mark) = self.mark {
            mark.set().await;
        }
        self.shared.rollout_probe().pass();
        std::future::pending().await
    }

    async fn opens(&self, label: &LabelConfig, record_event: impl Fn(String)) {
        let mut pods = OtherRevisions::new(label);
        let report = |warning: String| {
            warn!("{warning}");
            record_event(warning);
        };
        let own_revision = OnceLock::<TemplateRevision>::new();
        let mut store_works = pin!(self.store_works(|cause| {
            report(format!("this pod stays unready, which stops its rollout, until it can use its store: {cause}"));
            if own_revision.get().is_some_and(|it| it.is_of_stateful_set) {
                report(STATEFUL_SET_ADVICE.to_owned());
            }
        }));
        let mut first_list = Box::pin(self.find_rollout(&mut pods));
        let rollout = match timeout(LIST_HEAD_START, &mut first_list).await {
            Ok(rollout) => rollout,
            Err(_elapsed) => tokio::select! {
                rollout = &mut first_list => rollout,
                () = &mut store_works => return,
            },
        };
        drop(first_list);
        let Some(revision) = rollout else { return };
        tokio::select! {
            () = store_works => {}
            () = stay_without_leader(&mut pods, own_revision.get_or_init(|| revision)) => report(format!(
                "the rollout continues although this sidecar cannot use its store, because no older pod has led for {}",
                HumanDuration(LEADERLESS_TIMEOUT)
            )),
        }
    }

    /// `None`: there is nothing to protect, or the pods cannot be listed.
    async fn find_rollout(&self, pods: &mut OtherRevisions) -> Option<TemplateRevision> {
        let mut began = clock::now().boot;
        loop {
            match pods.find_rollout().await {
                Ok(rollout) => return rollout,
                // A wrong service account loses the Lease, the list and the events together. That is no outage, and only
                // the unready pod shows it.
                Err(fault) if fault.code == ApiCode::Forbidden && self.store.description().api_server().is_some() => {
                    began = clock::now().boot;
                }
                Err(fault) if clock::now().boot.since(began) >= FIRST_LIST_TIMEOUT => {
                    warn!(error = %fault.message, "the pods cannot be listed, so this sidecar does not stop a rollout");
                    return None;
                }
                Err(_) => {}
            }
            sleep(LIST_INTERVAL).await;
        }
    }

    async fn store_works(&self, report_cause: impl Fn(String)) {
        let (began, mut pauses, mut has_warned) = (clock::now().boot, TEST_PAUSES, false);
        while let Some(cause) = self.store_failure().await {
            if !has_warned && clock::now().boot.since(began) >= WARNING_DELAY {
                has_warned = true;
                // This test names the server and the setting, but takes too long to decide with.
                report_cause(self.store.check_servers(&self.request).await.first_failure().unwrap_or(cause));
            }
            sleep(pauses.next_wait()).await;
        }
        if has_warned {
            info!("this sidecar can use its store now, so the rollout continues");
        }
    }

    async fn store_failure(&self) -> Option<String> {
        if let Some(failure) = self.store.check_access(&self.request).await.first_failure() {
            return Some(failure);
        }
        // The candidate knows more than the test, but only after its own first response.
        let mut views = self.shared.views();
        timeout(STORE_TIMEOUT, views.wait_for(|view| view.contact != StoreContact::Connecting)).await.ok();
        views.borrow().ability.blocked().map(NotLeading::sentence)
    }
}

async fn stay_without_leader(pods: &mut OtherRevisions, revision: &TemplateRevision) {
    let mut leaderless = Leaderless::default();
    while !leaderless.has_lasted(pods.have_leader(revision).await.ok(), clock::now().boot) {
        sleep(LIST_INTERVAL).await;
    }
}

/// Since when every list has shown that no older pod leads.
#[derive(Default)]
struct Leaderless(Option<Instant>);

impl Leaderless {
    /// A failed list (`None`) proves nothing. Otherwise a rollout would continue after each outage of the API server.
    fn has_lasted(&mut self, has_leader: Option<bool>, now: Instant) -> bool {
        self.0 = (has_leader == Some(false)).then(|| self.0.unwrap_or(now));
        self.0.is_some_and(|since| now.since(since) >= LEADERLESS_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_or_a_failed_list_starts_the_wait_again() {
        for interruption in [Some(true), None] {
            let (mut leaderless, start) = (Leaderless::default(), clock::now().boot);
            let lists = [(0, Some(false)), (40, interruption), (50, Some(false)), (79, Some(false)), (80, Some(false))];
            let lasted =
                lists.map(|(second, seen)| leaderless.has_lasted(seen, start.after(Duration::from_secs(second))));
            assert_eq!(lasted, [false, false, false, false, true]);
        }
    }
}
