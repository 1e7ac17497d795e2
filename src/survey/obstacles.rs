//! Warning events about a sidecar that is blocked, and about work that has stopped. The log reports each fault at once.
//! An event comes only when the fault has lasted.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{Ability, NotLeading, StoreContact, View, WorkStatus};
use bellwether_kubernetes_pod::NOTE_BYTES_MAX;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::reader::StoreReader;
use crate::driver::ElectionConfig;

/// A restart or a failover of a store takes less, and so does a new Role until it is in force.
const STORE_DELAY: Duration = Duration::from_secs(20);
/// The trial etcd is installed with the sidecars, and may wait for its image and its volume. Helm waits five minutes.
const TRIAL_ETCD_START_TIMEOUT: Duration = Duration::from_mins(3);
/// An application that has crashed once works again within this time.
const WORK_DELAY: Duration = Duration::from_mins(1);
/// The first start of an application can include the pull of its image. Helm waits as long.
const APPLICATION_START_DELAY: Duration = Duration::from_mins(5);
/// For each request of a test of the store. A login to a distant server takes about a second.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a test of the store that has found nothing. Each test opens connections.
const RETEST_DELAY: Duration = Duration::from_mins(1);
/// A warning about a fault that lasts is recorded this seldom. The API server keeps an event for an hour, so a lasting fault always has one.
const REPEAT_INTERVAL: Duration = Duration::from_mins(30);
/// After the election has worked for this long, the next fault is a new one, and gets a warning of its own.
const RECOVERY_TIME: Duration = Duration::from_secs(20);

/// The store is an etcd that the chart has installed together with the sidecars.
#[derive(Clone, Debug)]
pub struct TrialEtcd {
    /// The shell commands that stop all sidecars and raise the epoch, if the chart knows them.
    pub recovery: Option<String>,
}

/// Follows the views of a candidate.
#[derive(Debug)]
pub struct Obstacles {
    /// The election and the candidate.
    pub me: ElectionConfig,
    /// Reads its store.
    pub reader: Arc<StoreReader>,
    /// Its views.
    pub views: watch::Receiver<Arc<View>>,
    /// `None` for any other store.
    pub trial_etcd: Option<TrialEtcd>,
}

impl Obstacles {
    /// Records the events, and never returns.
    pub async fn warn<Never>(self, record_event: impl Fn(String)) -> Never {
        tokio::select! {
            never = self.repeat(|| self.unusable_store(), &record_event) => never,
            never = self.repeat(|| self.reset_store(), &record_event) => never,
            never = self.repeat(|| self.stopped_work(), &record_event) => never,
            never = self.repeat(|| self.long_wait_for_pods(), &record_event) => never,
        }
    }

    async fn repeat<Never, Note: Future<Output = String>>(
        &self,
        next: impl Fn() -> Note,
        record_event: impl Fn(String),
    ) -> Never {
        loop {
            let note = next().await;
            // `helm uninstall` removes the store and the permissions while the pods end.
            if self.views.borrow().ends_by.is_none() {
                record_event(note);
            }
            timeout(REPEAT_INTERVAL, self.wait_until_lasting(RECOVERY_TIME, is_working)).await.ok();
        }
    }

    async fn unusable_store(&self) -> String {
        if self.trial_etcd.is_some() {
            timeout(TRIAL_ETCD_START_TIMEOUT, self.wait_for(is_connected)).await.ok();
        }
        loop {
            // Reads can succeed between refused writes, so a refusal need not show all the time.
            let blocked = async {
                self.wait_for(is_blocked).await;
                sleep(STORE_DELAY).await;
                self.wait_for(is_blocked).await
            };
            tokio::select! {
                _ = blocked => {}
                // A candidate that does not claim the lock meets no refusal, so only a test finds it.
                _ = self.wait_until_lasting(STORE_DELAY, |view| !is_connected(view) || view.leader.is_none()) => {}
            }
            let cause = self.test_store().await;
            let view = Arc::clone(&self.views.borrow());
            match (cause, view.ability.blocked()) {
                // A reset has its own event.
                (_, Some(NotLeading::StoreReset { .. })) | (None, None) => {}
                (Some(cause), _) => return format!("this sidecar cannot use {}: {cause}", self.me.lock().title),
                (None, Some(why)) => return format!("this sidecar cannot lead: {}", why.sentence()),
            }
            sleep(RETEST_DELAY).await;
            // An election of observers never has a leader, and must not keep its store busy with tests.
            let has_changed = |view: &View| view.leader.is_some() || !is_connected(view) || is_blocked(view);
            timeout(REPEAT_INTERVAL, self.wait_for(has_changed)).await.ok();
        }
    }

    /// The first failure that `bellwether check` would report, with its fix.
    async fn test_store(&self) -> Option<String> {
        let request = self.me.check_request(REQUEST_TIMEOUT);
        let mut found = self.me.store.check_servers(&request).await;
        if !found.has_failed() {
            found = self.me.store.check_access(&request).await;
        }
        if let Some(failure) = found.first_failure() {
            return Some(failure);
        }
        // Only a read of the election finds a damaged record.
        self.reader.read().await.err().map(|error| error.to_string())
    }

    async fn reset_store(&self) -> String {
        let view = self.wait_for(is_reset).await;
        let is_replicated = view.ability.blocked() == Some(&NotLeading::StoreReset { is_replicated: true });
        let commands = self.trial_etcd.as_ref().and_then(|etcd| etcd.recovery.as_ref());
        let with_commands = commands.map(|commands| {
            format!(
                "the trial etcd has lost its data, so nobody leads until you stop all pods and raise election.epoch, also \
                 in your values file. With Argo CD, Flux or KEDA, follow docs/runbooks/BellwetherStoreReset.md. Otherwise \
                 run, where you ran helm install: {commands}"
            )
        });
        // Commands with a part missing would not be safe to run.
        with_commands.filter(|note| note.len() <= NOTE_BYTES_MAX).unwrap_or_else(|| {
            format!(
                "the store was wiped or restored, so this sidecar does not lead. If its address leads to {}, keep the \
                 epoch and follow docs/runbooks/BellwetherStoreReset.md. Otherwise stop all sidecars of the election, wait \
                 until their pods are gone, and start them with --epoch {} (election.epoch in the charts)",
                if is_replicated { "the wrong server, such as a former primary" } else { "the wrong server" },
                self.me.epoch.0.saturating_add(1)
            )
        })
    }

    async fn stopped_work(&self) -> String {
        let is_starting = |view: &View| matches!(view.ability, Ability::Waits(NotLeading::AppStarting(_)));
        let view = tokio::select! {
            view = self.wait_until_lasting(WORK_DELAY, |view| why_stopped(view).is_some() && !is_starting(view)) => view,
            view = self.wait_until_lasting(APPLICATION_START_DELAY, |view| why_stopped(view).is_some()) => view,
        };
        why_stopped(&view).expect("the condition requires a reason")
    }

    /// A rollout that removes the other pods ends the wait by itself, unless it waits for this pod.
    async fn long_wait_for_pods(&self) -> String {
        let view = self.wait_until_lasting(WORK_DELAY, |view| wait_for_pods(view).is_some()).await;
        wait_for_pods(&view).expect("the condition requires a wait")
    }

    /// Returns a view with this condition, after all views have had it for this time.
    async fn wait_until_lasting(&self, time: Duration, condition: impl Fn(&View) -> bool + Copy) -> Arc<View> {
        loop {
            self.wait_for(condition).await;
            if timeout(time, self.wait_for(|view| !condition(view))).await.is_err() {
                return self.wait_for(condition).await;
            }
        }
    }

    async fn wait_for(&self, condition: impl Fn(&View) -> bool) -> Arc<View> {
        let found = self.views.clone().wait_for(|view| condition(view)).await.map(|view| Arc::clone(&view));
        match found {
            Ok(view) => view,
            Err(_election_ended) => std::future::pending().await,
        }
    }
}

/// Which pod this replica waits for, and why.
fn wait_for_pods(view: &View) -> Option<String> {
    match (&view.ability, &view.second_lock) {
        (Ability::Waits(_), Some(why @ NotLeading::OtherLock(_))) => Some(format!(
            "{}. Until then it grants no job, named lock or shard, so an application that needs a named lock to start stalls \
             the rollout: scale the workload to 0 and up again",
            why.sentence()
        )),
        _ => None,
    }
}

fn is_connected(view: &View) -> bool {
    view.contact == StoreContact::Connected
}

fn is_working(view: &View) -> bool {
    is_connected(view) && view.leader.is_some() && view.ability == Ability::Able && why_stopped(view).is_none()
}

fn is_reset(view: &View) -> bool {
    matches!(view.ability.blocked(), Some(NotLeading::StoreReset { .. }))
}

fn is_blocked(view: &View) -> bool {
    view.ability.blocked().is_some()
}

/// A blocked candidate has its own event. An election of observers has no work.
fn why_stopped(view: &View) -> Option<String> {
    let WorkStatus::Stopped(cause) = view.work() else { return None };
    match &view.ability {
        Ability::Able => Some(cause.to_owned()),
        Ability::Waits(why) => Some(format!("{cause}, and this replica cannot because {}", why.sentence())),
        Ability::NotMeant(_) | Ability::Blocked(_) => None,
    }
}
