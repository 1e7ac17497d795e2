//! All changes of the pods in a namespace.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use http::{Method, Request};
use http_body_util::BodyExt as _;
use kube::client::Body;
use serde_json::Value;
use tokio::task::JoinHandle;

use super::ApiServer;
use super::api::ApiClient;
use super::pods::PodView;
use super::runtime::runtime;
use crate::PATIENCE;
use crate::moment::Moment;

/// The pause before a watch that has ended is opened again. Changes in this time are seen late.
const REWATCH_PAUSE: Duration = Duration::from_millis(20);

/// A pod after a change, or at the start of the timeline.
#[derive(Clone, Debug)]
pub struct PodChange {
    /// When the server's message was read, which is after the change. The order of changes is exact, by revision.
    pub seen: Moment,
    /// The pod. If it was deleted, its last state.
    pub pod: PodView,
    /// Whether it was deleted.
    pub deleted: bool,
}

/// A label that was added, changed or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelChange {
    /// When the server's message was read.
    pub seen: Moment,
    /// The name of the pod.
    pub pod: String,
    /// The new value; `None` also if the pod was deleted.
    pub to: Option<String>,
}

#[derive(Default)]
struct PodChangeLog {
    changes: Vec<PodChange>,
    /// Why the last watch ended, for messages.
    trouble: Option<String>,
}

#[derive(Default)]
struct SharedPodChanges {
    record: Mutex<PodChangeLog>,
    more: Condvar,
}

impl SharedPodChanges {
    fn record(&self) -> MutexGuard<'_, PodChangeLog> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A watch of all pods in a namespace. It continues when the server is killed, frozen and started again. Several
/// changes of a pod while there was no watch appear as one only if the server does not have the single changes any
/// more.
pub struct PodTimeline {
    client: ApiClient,
    namespace: String,
    shared: Arc<SharedPodChanges>,
    task: JoinHandle<()>,
}

impl PodTimeline {
    /// Begins with the existing pods, and then follows their changes.
    pub fn start(server: &ApiServer, namespace: &str) -> Result<Self> {
        let client = server.admin().clone();
        let shared = Arc::new(SharedPodChanges::default());
        let mut watch =
            NamespaceWatch { client: client.clone(), namespace: namespace.to_owned(), shared: Arc::clone(&shared) };
        let revision = super::runtime::block_on(watch.list())?;
        let task = runtime().spawn(async move { watch.follow(revision).await });
        Ok(Self { client, namespace: namespace.to_owned(), shared, task })
    }

    /// Every change so far, in order.
    #[must_use]
    pub fn changes(&self) -> Vec<PodChange> {
        self.shared.record().changes.clone()
    }

    /// Waits until `is_it` accepts the changes so far, and returns them.
    pub fn wait_for(&self, within: Duration, is_it: impl Fn(&[PodChange]) -> bool) -> Result<Vec<PodChange>> {
        let deadline = Moment::now().after(within);
        let mut record = self.shared.record();
        while !is_it(&record.changes) {
            let left = deadline.remaining();
            if left.is_zero() {
                bail!("not within {within:?}; watch: {:?}; pods: {:#?}", record.trouble, record.changes);
            }
            record = self.shared.more.wait_timeout(record, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        Ok(record.changes.clone())
    }

    /// Waits until all changes up to now have been seen.
    pub fn catch_up(&self) -> Result<Vec<PodChange>> {
        let now = self.client.pods(&self.namespace, "")?;
        self.wait_for(PATIENCE, |changes| {
            let seen =
                |pod: &PodView| changes.iter().any(|it| it.pod.uid == pod.uid && it.pod.revision >= pod.revision);
            let last = latest(changes);
            now.iter().all(seen) && last.values().all(|it| it.deleted || now.iter().any(|pod| pod.uid == it.pod.uid))
        })
    }

    /// Every change of one label, in order.
    #[must_use]
    pub fn label_changes(&self, key: &str) -> Vec<LabelChange> {
        let mut present: BTreeMap<String, Option<String>> = BTreeMap::new();
        let mut label_changes = Vec::new();
        for PodChange { seen, pod, deleted } in self.changes() {
            let to = if deleted { None } else { pod.label(key).map(str::to_owned) };
            let from = present.insert(pod.uid.clone(), to.clone()).flatten();
            if from != to {
                label_changes.push(LabelChange { seen, pod: pod.name, to });
            }
        }
        label_changes
    }

    /// After every change of one label: the pods that have this value.
    #[must_use]
    pub fn carriers(&self, key: &str, value: &str) -> Vec<(Moment, Vec<String>)> {
        let mut carriers: Vec<String> = Vec::new();
        let mut history = Vec::new();
        for change in self.label_changes(key) {
            carriers.retain(|pod| *pod != change.pod);
            if change.to.as_deref() == Some(value) {
                carriers.push(change.pod);
            }
            if history.last().is_none_or(|(_, last)| *last != carriers) {
                history.push((change.seen, carriers.clone()));
            }
        }
        history
    }
}

impl Drop for PodTimeline {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The last change of every pod, by uid.
fn latest(changes: &[PodChange]) -> BTreeMap<&str, &PodChange> {
    changes.iter().map(|change| (change.pod.uid.as_str(), change)).collect()
}

struct NamespaceWatch {
    client: ApiClient,
    namespace: String,
    shared: Arc<SharedPodChanges>,
}

/// The server does not have the changes after the last one any more.
struct Forgotten;

impl NamespaceWatch {
    async fn follow(&mut self, mut revision: String) {
        loop {
            let trouble = match self.watch(&mut revision).await {
                Err(error) => format!("{error:#}"),
                Ok(Forgotten) => match self.list().await {
                    Ok(listed) => {
                        revision = listed;
                        continue;
                    }
                    Err(error) => format!("{error:#}"),
                },
            };
            self.shared.record().trouble = Some(trouble);
            tokio::time::sleep(REWATCH_PAUSE).await;
        }
    }

    /// Records what differs from the known state, and returns the revision of the list.
    async fn list(&mut self) -> Result<String> {
        let answer = self.send("").await?.into_body().collect().await?.to_bytes();
        let list: Value = serde_json::from_slice(&answer)?;
        let items = list["items"].as_array().with_context(|| format!("not a list of pods: {list}"))?;
        let pods = items.iter().map(PodView::of).collect::<Result<Vec<_>>>()?;
        let revision = list["metadata"]["resourceVersion"].as_str().context("the list has no revision")?.to_owned();
        let known = self.shared.record().changes.clone();
        let known = latest(&known);
        for gone in known.values().filter(|it| !it.deleted && !pods.iter().any(|pod| pod.uid == it.pod.uid)) {
            self.push(PodChange { seen: Moment::now(), deleted: true, ..(*gone).clone() });
        }
        for pod in pods {
            if known.get(pod.uid.as_str()).is_none_or(|it| it.pod.revision < pod.revision) {
                self.push(PodChange { seen: Moment::now(), pod, deleted: false });
            }
        }
        Ok(revision)
    }

    /// Records changes until the watch ends. After an error, the next watch can continue from the last change.
    async fn watch(&self, revision: &mut String) -> Result<Forgotten> {
        let query = format!("?watch=1&allowWatchBookmarks=true&resourceVersion={revision}");
        let response = self.send(&query).await?;
        if response.status() == http::StatusCode::GONE {
            return Ok(Forgotten);
        }
        if !response.status().is_success() {
            bail!("the watch request failed with {}", response.status());
        }
        let mut body = response.into_body();
        let mut buffer = Vec::new();
        while let Some(frame) = body.frame().await {
            let Ok(data) = frame?.into_data() else { continue };
            let seen = Moment::now();
            buffer.extend_from_slice(&data);
            while let Some(end) = buffer.iter().position(|&byte| byte == b'\n') {
                let line: Vec<u8> = buffer.drain(..=end).collect();
                let event: Value = serde_json::from_slice(&line)?;
                if event["type"] == "ERROR" {
                    let code = &event["object"]["code"];
                    return if *code == 410 { Ok(Forgotten) } else { bail!("the watch ended: {event}") };
                }
                let latest = event["object"]["metadata"]["resourceVersion"].as_str();
                latest.context("the event has no revision")?.clone_into(revision);
                if event["type"] != "BOOKMARK" {
                    let pod = PodView::of(&event["object"])?;
                    self.push(PodChange { seen, pod, deleted: event["type"] == "DELETED" });
                }
            }
        }
        bail!("the watch ended")
    }

    async fn send(&self, query: &str) -> Result<http::Response<Body>> {
        let uri = format!("/api/v1/namespaces/{}/pods{query}", self.namespace);
        self.client.send(Request::builder().method(Method::GET).uri(uri).body(Body::empty())?).await
    }

    fn push(&self, change: PodChange) {
        self.shared.record().changes.push(change);
        self.shared.more.notify_all();
    }
}
