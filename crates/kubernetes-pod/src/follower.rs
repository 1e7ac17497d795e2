//! Follows this sidecar's own pod, with one list and one watch for all that need it.
//!
//! kube's `watcher` would not do: it gives a list no time limit, does not say when a watch is open, and never lists again
//! while a Role refuses the watch.

use std::sync::Arc;

use bellwether_kubernetes_client::{ApiFault, ApiOperation, with_timeout};
use k8s_openapi::api::core::v1::Pod as ApiPod;
use kube::api::{ApiResource, ListParams};
use kube::{Api, Client};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::access::Access;
use super::backoff::ApiBackoff;
use super::changes::{ObjectChange, ObjectWatch, WatchDuration};
use super::metadata::PodMetadata;
use super::report::{KubernetesReport, ReportSender};
use super::status::{PodObject, PodState, PodUpdate};
use super::{Labels, OwnPod};

/// How many updates can wait for the health check. Judging one takes microseconds.
const UPDATES_MAX: usize = 4;

/// What is known about the pod.
#[derive(Default)]
struct Known {
    /// `None` before the first list, and while the pod is missing or cannot be listed.
    pod: Option<Arc<PodObject>>,
    /// The last failure, until a watch is open again.
    fault: Option<ApiFault>,
}

/// The end of the follower for the tasks of the label.
#[derive(Clone)]
pub(super) struct FollowedPod {
    known: watch::Receiver<Known>,
    labels: Labels,
}

impl FollowedPod {
    /// The latest version of the pod, or why there is none. It waits only for the first list.
    pub(super) async fn latest(&mut self) -> Result<PodMetadata, ApiFault> {
        loop {
            match &*self.known.borrow_and_update() {
                Known { pod: Some(pod), .. } if let Some(pod) = PodMetadata::read(&pod.metadata, &self.labels) => {
                    return Ok(pod);
                }
                Known { fault: Some(fault), .. } => return Err(fault.clone()),
                Known { fault: None, .. } => {}
            }
            self.changed().await;
        }
    }

    /// Waits until the pod is known.
    pub(super) async fn first(&mut self) -> PodMetadata {
        loop {
            match self.latest().await {
                Ok(pod) => return pod,
                Err(_) => self.changed().await,
            }
        }
    }

    /// Completes when there is news since [`Self::latest`]. Cancel-safe.
    pub(super) async fn changed(&mut self) {
        if self.known.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Whether changes are noticed at once.
    pub(super) fn is_watched(&self) -> bool {
        self.known.borrow().fault.is_none()
    }
}

/// The end of the follower for the health check, which must see each state of the containers.
pub struct PodUpdates {
    /// Each state of the pod, in order.
    pub receiver: mpsc::Receiver<PodUpdate>,
    /// The client of the last list, whose connection is open.
    api: watch::Receiver<Option<Api<PodObject>>>,
    selector: ListParams,
}

impl PodUpdates {
    /// Reads the pod, which may be newer than the watch's last update. `None` when that fails.
    pub async fn read_now(&self) -> Option<PodState> {
        let api = self.api.borrow().clone()?;
        with_timeout(ApiOperation::Status, api.list(&self.selector)).await.ok()?.items.pop().map(PodState::read)
    }
}

/// Lists and watches the pod.
pub struct PodFollower {
    access: Access,
    backoff: ApiBackoff,
    /// For watches that can be opened but end too soon to be useful.
    watch_backoff: ApiBackoff,
    known: watch::Sender<Known>,
    api: watch::Sender<Option<Api<PodObject>>>,
    to_label: Option<ReportSender>,
    to_health: Option<mpsc::Sender<PodUpdate>>,
}

impl PodFollower {
    /// Unless the label is `asked` for, the permission may be missing on purpose, and is tried only twice a minute.
    #[must_use]
    pub fn new(pod: &OwnPod, asked: bool) -> Self {
        Self {
            access: Access::new(pod.clone()),
            backoff: ApiBackoff::of(pod, asked),
            watch_backoff: ApiBackoff::of(pod, asked),
            known: watch::Sender::default(),
            api: watch::Sender::default(),
            to_label: None,
            to_health: None,
        }
    }

    /// Subscribes the tasks of the label. Their `reports` get the failures.
    pub(super) fn for_label(&mut self, labels: Labels, reports: ReportSender) -> FollowedPod {
        self.to_label = Some(reports);
        FollowedPod { known: self.known.subscribe(), labels }
    }

    /// Subscribes the health check to the states of the pod.
    pub fn for_health(&mut self) -> PodUpdates {
        let (sender, receiver) = mpsc::channel(UPDATES_MAX);
        self.to_health = Some(sender);
        PodUpdates { receiver, api: self.api.subscribe(), selector: self.selector() }
    }

    /// Runs until it is dropped, which may happen at any time.
    pub async fn run<Never>(mut self) -> Never {
        loop {
            let pause = match self.list_and_watch().await {
                Ok(watch) if watch.was_short() => self.watch_backoff.next_slow(),
                Ok(_) => {
                    self.watch_backoff.reset();
                    continue;
                }
                Err(fault) => {
                    self.on_failure(&fault).await;
                    self.backoff.after(&fault)
                }
            };
            sleep(pause).await;
        }
    }

    /// Publishes the pod and its changes, and returns the watch when it has ended.
    async fn list_and_watch(&mut self) -> Result<ObjectWatch<PodObject>, ApiFault> {
        let clients = self.access.clients(ApiOperation::List).await?;
        let api = self.api_of(clients.calls);
        self.api.send_replace(Some(api.clone()));
        let mut listed = with_timeout(ApiOperation::List, api.list(&self.selector())).await?;
        self.publish(listed.items.pop()).await?;
        let duration = WatchDuration::choose(&mut self.backoff);
        let params = duration.params().fields(&self.access.own_selector());
        let (api, version) = (self.api_of(clients.watches), listed.metadata.resource_version.unwrap_or_default());
        let mut watch =
            ObjectWatch::new(with_timeout(ApiOperation::Watch, api.watch(&params, &version)).await?, duration);
        self.backoff.reset();
        if self.known.send_if_modified(|known| known.fault.take().is_some()) {
            for operation in [ApiOperation::List, ApiOperation::Watch] {
                self.tell_label(KubernetesReport::Recovered(operation)).await;
            }
            self.tell_health(PodUpdate::ApiServer(KubernetesReport::Recovered(ApiOperation::Status))).await;
        }
        while let Some(change) = watch.next().await {
            self.publish(if let ObjectChange::Updated(pod) = change { Some(pod) } else { None }).await?;
        }
        Ok(watch)
    }

    /// Fails if there is no pod.
    async fn publish(&mut self, pod: Option<PodObject>) -> Result<(), ApiFault> {
        let Some(pod) = pod else {
            self.tell_health(PodUpdate::Missing).await;
            return Err(self.access.no_such_pod(ApiOperation::List));
        };
        self.known.send_modify(|known| known.pod = Some(Arc::new(pod.clone())));
        self.tell_health(PodUpdate::Pod(PodState::read(pod))).await;
        Ok(())
    }

    async fn on_failure(&mut self, fault: &ApiFault) {
        self.access.drop_failed_clients(fault);
        let is_unread = fault.operation == ApiOperation::List;
        self.known.send_modify(|known| {
            *known = Known { pod: known.pod.take().filter(|_| !is_unread), fault: Some(fault.clone()) }
        });
        self.tell_label(KubernetesReport::Failed(fault.clone())).await;
        if is_unread && *fault != self.access.no_such_pod(ApiOperation::List) {
            self.tell_health(PodUpdate::Unreadable).await;
        }
        let mut of_status = fault.clone();
        of_status.operation = ApiOperation::Status;
        self.tell_health(PodUpdate::ApiServer(KubernetesReport::Failed(of_status))).await;
    }

    async fn tell_label(&self, report: KubernetesReport) {
        if let Some(reports) = &self.to_label {
            reports.send(report).await;
        }
    }

    /// The health check stops listening when this process stops.
    async fn tell_health(&self, update: PodUpdate) {
        if let Some(updates) = &self.to_health {
            updates.send(update).await.ok();
        }
    }

    fn selector(&self) -> ListParams {
        ListParams::default().fields(&self.access.own_selector())
    }

    fn api_of(&self, client: Client) -> Api<PodObject> {
        Api::namespaced_with(client, self.access.namespace(), &ApiResource::erase::<ApiPod>(&()))
    }
}
