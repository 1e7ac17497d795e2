//! Keeps a new pod unready while it could not lead and an older pod does the work. Kubernetes then stops the rollout,
//! instead of replacing the last pod that can lead.
//!
//! The gate opens when the pod has shown that it can lead, or when there is nothing to protect. A wait for older pods is no
//! fault, because only the rollout can remove them. The gate never closes again, so an outage of the store makes no running
//! pod unready. It has no effect on the election.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{AppHealth, Event, NotLeading, StoreContact, View};
use bellwether_kubernetes_client::{ApiCode, ApiFault};
use bellwether_kubernetes_pod::{LabelConfig, OtherRevisions, PodLabelConfig, Rollout};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_store::{CheckRequest, Store};
use bellwether_types::backoff::Backoff;
use bellwether_types::time::Instant;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Config;
use super::state_dir::{ReadyMark, StateDir};
use crate::api::Shared;
use crate::health::AppHealthConfig;

/// A pod must not stay out of service only because it cannot reach the API server.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// The lists usually show within this time that there is no rollout, which spares the test of the store.
const LIST_HEAD_START: Duration = Duration::from_secs(1);
/// Only the few pods of a stopped rollout keep listing.
const LIST_INTERVAL: Duration = Duration::from_secs(2);
/// No pod has the leader's label during a failover, which takes up to 20 s with the default lease.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(30);
/// A leader with the default lease does not outlast an outage of its store for this long.
const OWN_FAULT_AFTER: Duration = Duration::from_secs(20);
/// An older pod is ready again within this time after a restart, or after an outage that has ended for this pod.
const UNREADY_TIMEOUT: Duration = Duration::from_secs(20);
/// Long enough for a slow name server, because a store that is only slow must not stop a rollout.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);
/// The candidate's check of the other pods can take this long.
const CANDIDATE_TIMEOUT: Duration = Duration::from_secs(30);
/// Each test logs in, which costs etcd a tenth of a second.
const TEST_PAUSES: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(10));
/// The network of a new pod can take a moment to allow connections, which deserves no warning.
const WARNING_DELAY: Duration = Duration::from_secs(5);
/// Most applications start within this time. `--app-health-start-grace` can allow more.
const PROBE_WARNING_DELAY: Duration = Duration::from_secs(30);
const STATEFUL_SET_ADVICE: &str = "after you have corrected the StatefulSet or rolled it back, delete this pod: with the \
                                   policy OrderedReady, Kubernetes does not replace an unready pod";

/// Whether the probe of `--app-health` has ever found the application healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FirstProbe {
    /// Not yet, for this cause.
    Awaited(Option<Arc<str>>),
    Passed,
}

impl FirstProbe {
    /// `--app-health pod` does not count, because it can wait for the gate.
    pub(super) fn of(config: &Config) -> watch::Sender<Self> {
        let is_probed = matches!(config.app_health, Some(AppHealthConfig::Probed(_)));
        watch::Sender::new(if is_probed { Self::Awaited(None) } else { Self::Passed })
    }

    /// Returns whether the event has changed anything.
    pub(super) fn on_event(&mut self, event: &Event) -> bool {
        *self = match (&*self, event) {
            (Self::Awaited(_), Event::AppHealth(AppHealth::Healthy)) => Self::Passed,
            (Self::Awaited(_), Event::AppHealthCause(cause)) => Self::Awaited(cause.clone()),
            _ => return false,
        };
        true
    }
}

pub(super) struct RolloutGate {
    shared: Arc<Shared>,
    store: Arc<dyn Store>,
    request: CheckRequest,
    label: PodLabelConfig,
    mark: Option<ReadyMark>,
    first_probe: watch::Receiver<FirstProbe>,
    /// How long the application may take to pass its probe without a warning.
    start_grace: Duration,
}

impl RolloutGate {
    /// `None`: an earlier process of this pod has opened the gate.
    pub(super) fn new(
        config: &Config,
        shared: Arc<Shared>,
        state_dir: Option<&StateDir>,
        first_probe: watch::Receiver<FirstProbe>,
    ) -> Option<Self> {
        let me = &config.election;
        let mark = state_dir.map(|folder| folder.ready_mark(me));
        if mark.as_ref().is_some_and(ReadyMark::is_set) {
            shared.rollout_probe().pass();
            return None;
        }
        let (store, request) = (Arc::clone(&me.store), me.check_request(STORE_TIMEOUT));
        let start_grace = match &config.app_health {
            Some(AppHealthConfig::Probed(probe)) => probe.thresholds.start_grace.max(PROBE_WARNING_DELAY),
            Some(AppHealthConfig::Pod(_)) | None => PROBE_WARNING_DELAY,
        };
        Some(Self { shared, store, request, label: config.pod_label.clone(), mark, first_probe, start_grace })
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
        let report_unready =
            |until: String| report(format!("this pod stays unready, which stops its rollout, until {until}"));
        let found = tokio::select! {
            found = find_rollout(&mut pods) => found,
            // A pod that can lead need not wait for lists that are slow or refused.
            () = async { sleep(LIST_HEAD_START).await; self.can_lead(|_| ()).await } => return,
        };
        let rollout = match found {
            Ok(Some(rollout)) => rollout,
            Ok(None) => return,
            // A wrong service account loses the Lease, the list and the events together. That is no outage, and only the
            // unready pod shows it.
            Err(fault) if fault.code == ApiCode::Forbidden && self.store.description().api_server().is_some() => {
                return self.store_works(report_unready).await;
            }
            Err(fault) => {
                return warn!(error = %fault.message, "the pods cannot be listed, so this sidecar does not stop a rollout");
            }
        };
        let report_fault = |until: String| {
            report_unready(until);
            if rollout.is_of_stateful_set() {
                report(STATEFUL_SET_ADVICE.to_owned());
            }
        };
        tokio::select! {
            () = self.can_lead(report_fault) => {}
            why = nothing_to_protect(&mut pods, &rollout) => {
                report(format!("the rollout continues although this sidecar cannot lead, because {why}"));
            }
        }
    }

    async fn can_lead(&self, report_fault: impl Fn(String)) {
        tokio::join!(self.store_works(&report_fault), self.probe_passes(&report_fault));
    }

    async fn store_works(&self, report_fault: impl Fn(String)) {
        let (began, mut pauses, mut has_warned) = (clock::now().boot, TEST_PAUSES, false);
        loop {
            let failure = self.store.check_access(&self.request).await.first_failure();
            let obstacle = if failure.is_none() { self.obstacle_of_candidate().await } else { None };
            if failure.is_none() && obstacle.is_none() {
                break;
            }
            if !has_warned && clock::now().boot.since(began) >= WARNING_DELAY {
                has_warned = true;
                // This test names the server and the setting, but takes too long to decide with.
                report_fault(match self.store.check_servers(&self.request).await.first_failure().or(failure) {
                    Some(cause) => format!("it can use its store: {cause}"),
                    None => format!("it can lead: {}", obstacle.unwrap_or_default()),
                });
            }
            sleep(pauses.next_wait()).await;
        }
        if has_warned {
            info!("this sidecar can use its store now");
        }
    }

    /// The candidate knows more than the test of the store, but only after it has read its lock and checked the pods.
    async fn obstacle_of_candidate(&self) -> Option<String> {
        let obstacle = |view: &View| {
            let unreachable = view.not_leading.as_ref().filter(|_| view.contact == StoreContact::Unreachable);
            view.ability.blocked().or(unreachable).map(NotLeading::sentence)
        };
        let has_started =
            |view: &View| view.contact != StoreContact::Connecting && view.second_lock != Some(NotLeading::Starting);
        let mut views = self.shared.views();
        timeout(CANDIDATE_TIMEOUT, views.wait_for(|view| has_started(view) || obstacle(view).is_some())).await.ok();
        obstacle(&views.borrow())
    }

    async fn probe_passes(&self, report_fault: impl Fn(String)) {
        let mut probe = self.first_probe.clone();
        let mut passes = pin!(async { probe.wait_for(|it| *it == FirstProbe::Passed).await.map(drop) });
        if timeout(self.start_grace, &mut passes).await.is_err() {
            if let FirstProbe::Awaited(cause) = &*self.first_probe.borrow() {
                report_fault(format!(
                    "its application has passed the probe of --app-health (appHealth.target in the charts): {}. If it \
                     only needs longer than {} to start, the rollout continues when the probe passes, and a higher \
                     appHealth.startGrace avoids this warning. If the probe needs this pod to be ready, turn the gate off \
                     (sidecar.rolloutGate)",
                    cause.as_deref().unwrap_or("no probe has ended yet"),
                    HumanDuration(self.start_grace)
                ));
            }
            passes.await.ok();
        }
    }
}

async fn find_rollout(pods: &mut OtherRevisions) -> Result<Option<Rollout>, ApiFault> {
    let began = clock::now().boot;
    loop {
        match pods.find_rollout().await {
            // An API server that is starting can also refuse a request that it will allow.
            Err(_) if clock::now().boot.since(began) < FIRST_LIST_TIMEOUT => {}
            found => return found,
        }
        sleep(LIST_INTERVAL).await;
    }
}

/// Completes when the older pods are no better than this one, and says why.
async fn nothing_to_protect(pods: &mut OtherRevisions, rollout: &Rollout) -> String {
    let mut has_leader = Streak::default();
    loop {
        match has_leader.add(pods.have_leader(rollout).await.ok(), clock::now().boot) {
            Some((true, time)) if time >= OWN_FAULT_AFTER => break,
            Some((false, time)) if time >= LEADERLESS_TIMEOUT => {
                return format!("no older pod has led for {}", HumanDuration(LEADERLESS_TIMEOUT));
            }
            Some(_) | None => sleep(LIST_INTERVAL).await,
        }
    }
    info!(
        "an older pod has kept leading for {}, so the rollout waits until this pod could lead too, or no \
         older pod is ready",
        HumanDuration(OWN_FAULT_AFTER)
    );
    let mut is_needed = Streak::default();
    loop {
        match is_needed.add(pods.depend_on_this_pod(rollout).await.ok(), clock::now().boot) {
            Some((true, time)) if time >= UNREADY_TIMEOUT => return "no older pod is ready".to_owned(),
            Some(_) | None => sleep(LIST_INTERVAL).await,
        }
    }
}

/// The result of the last list, and since when every list has had it.
#[derive(Default)]
struct Streak(Option<(bool, Instant)>);

impl Streak {
    /// Returns the result, and how long it has lasted. A failed list (`None`) proves nothing. Otherwise a rollout would
    /// continue after each outage of the API server.
    fn add(&mut self, result: Option<bool>, now: Instant) -> Option<(bool, Duration)> {
        self.0 = result.map(|result| self.0.filter(|(before, _)| *before == result).unwrap_or((result, now)));
        self.0.map(|(result, since)| (result, now.since(since)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_result_or_a_failed_list_starts_the_wait_again() {
        for interruption in [Some(true), None] {
            let (mut streak, start) = (Streak::default(), clock::now().boot);
            let lists = [(0, Some(false)), (40, interruption), (50, Some(false)), (80, Some(false))];
            let [.., last] = lists.map(|(second, result)| streak.add(result, start.after(Duration::from_secs(second))));
            assert_eq!(last, Some((false, Duration::from_secs(30))));
        }
    }
}
