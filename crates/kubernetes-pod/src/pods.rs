//! Calls the API server about the pods of one namespace. Makes each call once, with a time limit.

use std::collections::{BTreeSet, VecDeque};

use bellwether_kubernetes_client::{ApiCode, ApiFault, ApiOperation, Clients, unless_missing, with_timeout};
use bellwether_process::input::check_pod_name;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use k8s_openapi::api::core::v1::{Event as CoreEvent, Pod as ApiPod};
use k8s_openapi::api::events::v1::Event;
use kube::Api;
use kube::api::{ApiResource, ListMeta, ListParams, ObjectList, PartialObjectMeta, Patch, PatchParams, PostParams};
use serde_json::Value;

use super::access::Access;
use super::backoff::ApiBackoff;
use super::changes::{ObjectChange, ObjectWatch, WatchDuration};
use super::metadata::{FIELD_MANAGER, PodMetadata};
use super::report::{KubernetesReport, ReportSender};
use super::status::PodObject;
use super::summary::PodSummary;
use super::{LabelConfig, Labels};

/// The most pods with the leader's label in one list. Normally there is one, or two after a crash. If another program
/// labels more, the rest is found when the watch is opened again.
const LEADERS_LIST_LIMIT: u32 = 32;
/// How many pods one response of a search lists. In a rollout the first page nearly always decides.
const SEARCH_PAGE_SIZE: u32 = 64;
/// A response with whole pods must be short. The first pod nearly always decides.
const WHOLE_PODS_PAGE_SIZE: u32 = 8;

/// Access to the pods.
pub(super) struct Pods {
    config: LabelConfig,
    access: Access,
    reports: ReportSender,
    backoff: ApiBackoff,
    /// The calls that failed last, to report when they work again.
    failing: BTreeSet<(ApiOperation, Selection)>,
    is_dry_run: bool,
}

/// The pods of a list, and the version of the list.
pub(super) struct PodList {
    pub(super) pods: Vec<PodMetadata>,
    pub(super) version: String,
}

/// Which pods.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Selection {
    /// This sidecar's pod.
    Own,
    /// The pods of the election that carry the leader's label, or did.
    Others,
}

/// Goes through the pods with some labels that have not ended. It lists only their metadata, a page at a time.
pub(super) struct PodSearch {
    /// The request for the next page, if there is one.
    next_page: Option<ListParams>,
    page: VecDeque<PodMetadata>,
}

impl PodSearch {
    pub(super) fn new(selector: &str) -> Self {
        let params = ListParams::default().labels(selector).fields("status.phase!=Succeeded,status.phase!=Failed");
        Self { next_page: Some(params.limit(SEARCH_PAGE_SIZE)), page: VecDeque::new() }
    }

    pub(super) fn in_election(labels: &Labels, selector: &str) -> Self {
        Self::new(&format!("{}={},{selector}", labels.election_key, labels.election))
    }

    /// It also finds the pods that are in no election.
    pub(super) fn outside_election(labels: &Labels, selector: &str) -> Self {
        Self::new(&format!("{}!={},{selector}", labels.election_key, labels.election))
    }
}

/// How often a patch is tried. After a conflict the pod is read again and a new patch is made. Three conflicts in a row
/// mean that another writer changes the pod all the time. Then the labeller pauses.
pub(super) const TRIES_MAX: usize = 3;

/// A patch on its way. Its result comes within the time limit of a call.
pub(super) type PatchFuture = BoxFuture<'static, Result<PartialObjectMeta<ApiPod>, ApiFault>>;

impl Pods {
    pub(super) fn new(config: LabelConfig, reports: ReportSender) -> Self {
        let (access, backoff) = (Access::new(config.pod.clone()), ApiBackoff::of(&config.pod, config.asked));
        Self { config, access, reports, backoff, failing: BTreeSet::new(), is_dry_run: false }
    }

    /// The API server checks each patch and event, but stores none. Nothing is reported.
    pub(super) fn for_dry_runs(config: LabelConfig) -> Self {
        Self { is_dry_run: true, ..Self::new(config, ReportSender::new().0) }
    }

    pub(super) const fn labels(&self) -> &Labels {
        &self.config.labels
    }

    pub(super) fn own_name(&self) -> &str {
        self.access.own_name()
    }

    pub(super) fn namespace(&self) -> &str {
        self.access.namespace()
    }

    pub(super) fn backoff(&self) -> ApiBackoff {
        ApiBackoff::of(&self.config.pod, self.config.asked)
    }

    /// One pod by its name.
    pub(super) async fn get(&mut self, selection: Selection, name: &str) -> Result<Option<PodMetadata>, ApiFault> {
        let operation = ApiOperation::Get;
        let api = self.api(operation).await?;
        let found = unless_missing(with_timeout(operation, api.get_metadata(name)).await);
        let found = self.report_result(operation, selection, found).await?;
        found.map(|found| self.read(operation, &found)).transpose()
    }

    /// Lists the election's pods that carry the leader's label.
    pub(super) async fn list_leaders(&mut self) -> Result<PodList, ApiFault> {
        let operation = ApiOperation::List;
        let api = self.api(operation).await?;
        let params = ListParams::default().labels(&self.leaders_selector()).limit(LEADERS_LIST_LIMIT);
        let found = with_timeout(operation, api.list_metadata(&params)).await;
        let found = self.report_result(operation, Selection::Others, found).await?;
        Ok(PodList {
            pods: found.items.iter().map(|item| self.read(operation, item)).collect::<Result<_, _>>()?,
            version: found.metadata.resource_version.unwrap_or_default(),
        })
    }

    /// Whether all pods of a revision have one election, which this pod's template names. Otherwise each zone or ordinal may
    /// have its own.
    pub(super) const fn template_names_election(&self, own: &PodMetadata) -> bool {
        self.config.started_with_election_label && !own.is_election_added
    }

    /// Reads this sidecar's pod with a list, which a Role without `get` also allows.
    pub(super) async fn read_own(&mut self) -> Result<PodMetadata, ApiFault> {
        let params = ListParams::default().fields(&self.access.own_selector());
        let own = self.next(&mut PodSearch { next_page: Some(params), page: VecDeque::new() }).await?;
        own.ok_or_else(|| self.access.no_such_pod(ApiOperation::LockCheck))
    }

    /// The first page of the pods with these labels, and their leaders. That is enough to compare revisions, because the
    /// pods that show a lock wait for each other, and so nearly always agree.
    pub(super) async fn sample(&mut self, selector: &str) -> Result<Vec<PodMetadata>, ApiFault> {
        let mut found = Vec::new();
        for selector in [selector, &format!("{selector},{}", self.labels().of_leader())] {
            let mut search = PodSearch::new(selector);
            found.extend(self.next(&mut search).await?);
            found.extend(search.page);
            if search.next_page.is_none() {
                break;
            }
        }
        Ok(found)
    }

    /// The next pod of a search.
    pub(super) async fn next(&mut self, search: &mut PodSearch) -> Result<Option<PodMetadata>, ApiFault> {
        let operation = ApiOperation::LockCheck;
        while search.page.is_empty()
            && let Some(params) = search.next_page.take()
        {
            let api = self.api(operation).await?;
            let found = with_timeout(operation, api.list_metadata(&params)).await;
            let found = self.report_result(operation, Selection::Others, found).await?;
            search.page = found.items.iter().map(|item| self.read(operation, item)).collect::<Result<_, _>>()?;
            search.next_page = params_of_next_page(params, &found.metadata);
        }
        Ok(search.page.pop_front())
    }

    /// Reads a whole pod. `None` if it has gone.
    pub(super) async fn summary(&mut self, pod: &PodMetadata) -> Result<Option<PodSummary>, ApiFault> {
        // A Role may allow only the list.
        let found = self.list_whole(&ListParams::default().fields(&format!("metadata.name={}", pod.name))).await?;
        Ok(found.iter().find(|it| it.metadata.uid.as_ref() == Some(&pod.uid)).map(|it| self.summarise(it)))
    }

    fn summarise(&self, pod: &PodObject) -> PodSummary {
        PodSummary::read(pod, self.config.pod.container.as_deref())
    }

    /// Whether a search would find a pod that `counts`. This reads whole pods.
    pub(super) async fn any(
        &mut self,
        search: PodSearch,
        counts: impl Fn(&PodMetadata, &PodSummary) -> bool,
    ) -> Result<bool, ApiFault> {
        let mut next_page = search.next_page.map(|params| params.limit(WHOLE_PODS_PAGE_SIZE));
        while let Some(params) = next_page {
            let page = self.list_whole(&params).await?;
            let mut pods = page.iter().filter_map(|it| Some((PodMetadata::read(&it.metadata, self.labels())?, it)));
            if pods.any(|(metadata, pod)| counts(&metadata, &self.summarise(pod))) {
                return Ok(true);
            }
            next_page = params_of_next_page(params, &page.metadata);
        }
        Ok(false)
    }

    async fn list_whole(&mut self, params: &ListParams) -> Result<ObjectList<PodObject>, ApiFault> {
        let operation = ApiOperation::LockCheck;
        let client = self.clients(operation).await?.calls;
        let api = Api::namespaced_with(client, self.namespace(), &ApiResource::erase::<ApiPod>(&()));
        let found = with_timeout(operation, api.list(params)).await;
        self.report_result(operation, Selection::Others, found).await
    }

    /// Watches for changes after [`Self::list_leaders`].
    pub(super) async fn watch_leaders(&mut self, after: &str) -> Result<PodWatch, ApiFault> {
        let operation = ApiOperation::Watch;
        let clients = self.clients(operation).await?;
        let api: Api<ApiPod> = Api::namespaced(clients.watches, self.access.namespace());
        let duration = WatchDuration::choose(&mut self.backoff);
        let params = duration.params().labels(&self.leaders_selector());
        let opened = with_timeout(operation, api.watch_metadata(&params, after)).await;
        let stream = self.report_result(operation, Selection::Others, opened).await?;
        Ok(PodWatch { watch: ObjectWatch::new(stream, duration), labels: self.config.labels.clone() })
    }

    /// Prepares a merge patch. It is sent when the returned future is first polled. After that it may be applied even
    /// if nothing awaits the future any more. [`finish_patch`](Self::finish_patch) handles the result.
    pub(super) async fn send_patch(
        &mut self,
        operation: ApiOperation,
        name: &str,
        patch: Value,
    ) -> Result<PatchFuture, ApiFault> {
        let api = self.api(operation).await?;
        let name = name.to_owned();
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.into()),
            dry_run: self.is_dry_run,
            ..PatchParams::default()
        };
        let patching = async move {
            let patch = Patch::Merge(patch);
            with_timeout(operation, api.patch_metadata(&name, &params, &patch)).await
        };
        Ok(patching.boxed())
    }

    /// Sends a merge patch of this sidecar's pod that does not count as a patch of the role label.
    pub(super) async fn patch_own(&mut self, operation: ApiOperation, patch: Value) -> Result<(), ApiFault> {
        let name = self.own_name().to_owned();
        let done = self.send_patch(operation, &name, patch).await?.await;
        self.report_result(operation, Selection::Own, done).await.map(drop)
    }

    /// Handles the result of a patch. Returns the pod as it is afterwards.
    pub(super) async fn finish_patch(
        &mut self,
        selection: Selection,
        done: Result<PartialObjectMeta<ApiPod>, ApiFault>,
    ) -> Result<PodMetadata, ApiFault> {
        let operation = ApiOperation::Patch;
        self.reports.send(KubernetesReport::Patched(done.as_ref().err().map(|fault| fault.code))).await;
        let done = self.report_result(operation, selection, done).await?;
        self.read(operation, &done)
    }

    /// Two API groups store the same events, and a Role may allow either. Only the refusal of both is a failure.
    pub(super) async fn create_event(&mut self, event: &Event) -> Result<(), ApiFault> {
        let operation = ApiOperation::Event;
        let client = self.clients(operation).await?.calls;
        let params = PostParams { field_manager: Some(FIELD_MANAGER.into()), dry_run: self.is_dry_run };
        let is_forbidden =
            |result: &Result<(), ApiFault>| result.as_ref().is_err_and(|it| it.code == ApiCode::Forbidden);
        let core: Api<CoreEvent> = Api::namespaced(client.clone(), self.namespace());
        let mut created = with_timeout(operation, core.create(&params, &in_core_group(event.clone()))).await.map(drop);
        if is_forbidden(&created) {
            let other: Api<Event> = Api::namespaced(client, self.namespace());
            let second = with_timeout(operation, other.create(&params, event)).await.map(drop);
            // The first refusal names the group that the advice names. But a full quota is no missing permission.
            if !is_forbidden(&second) || second.as_ref().is_err_and(ApiFault::is_over_quota) {
                created = second;
            }
        }
        self.report_result(operation, Selection::Own, created).await
    }

    /// Reports a failure, and remembers it to report when the call works again.
    pub(super) async fn report_failure(&mut self, selection: Selection, fault: ApiFault) -> ApiFault {
        self.failing.insert((fault.operation, selection));
        self.reports.send(KubernetesReport::Failed(fault.clone())).await;
        fault
    }

    fn leaders_selector(&self) -> String {
        format!("{}={},{}", self.labels().election_key, self.labels().election, self.labels().of_leader())
    }

    fn read(&self, operation: ApiOperation, pod: &PartialObjectMeta<ApiPod>) -> Result<PodMetadata, ApiFault> {
        PodMetadata::read(&pod.metadata, &self.config.labels)
            .ok_or_else(|| ApiFault::new(operation, ApiCode::Other, "a pod without name, uid or resourceVersion"))
    }

    /// Reports a failure, or the first success after one.
    async fn report_result<T>(
        &mut self,
        operation: ApiOperation,
        selection: Selection,
        result: Result<T, ApiFault>,
    ) -> Result<T, ApiFault> {
        match result {
            Ok(done) => {
                let failed = self.failing.remove(&(operation, selection));
                if failed && !self.failing.iter().any(|(other, _)| *other == operation) {
                    self.reports.send(KubernetesReport::Recovered(operation)).await;
                }
                Ok(done)
            }
            Err(fault) => {
                self.access.drop_failed_clients(&fault);
                // These are normal: two writers cause conflicts, and other pods may be deleted at any time.
                let ordinary = match fault.code {
                    ApiCode::Conflict => true,
                    ApiCode::NotFound => {
                        fault.is_missing() && operation == ApiOperation::Patch && selection == Selection::Others
                    }
                    ApiCode::Unauthorized
                    | ApiCode::Forbidden
                    | ApiCode::Throttled
                    | ApiCode::Rejected
                    | ApiCode::Timeout
                    | ApiCode::Unavailable
                    | ApiCode::Unusable
                    | ApiCode::Other => false,
                };
                Err(if ordinary { fault } else { self.report_failure(selection, fault).await })
            }
        }
    }

    async fn api(&mut self, operation: ApiOperation) -> Result<Api<ApiPod>, ApiFault> {
        let clients = self.clients(operation).await?;
        Ok(Api::namespaced(clients.calls, self.access.namespace()))
    }

    async fn clients(&mut self, operation: ApiOperation) -> Result<Clients, ApiFault> {
        match self.access.clients(operation).await {
            Ok(clients) => Ok(clients),
            Err(fault) => Err(self.report_failure(Selection::Own, fault).await),
        }
    }
}

/// Whether the API server says that this sidecar's namespace has no pod of this name.
pub async fn is_pod_missing(config: &LabelConfig, name: &str) -> bool {
    // The name can come from a store, and becomes a part of the request's path.
    check_pod_name(name).is_ok()
        && matches!(Pods::for_dry_runs(config.clone()).get(Selection::Others, name).await, Ok(None))
}

fn params_of_next_page(params: ListParams, page: &ListMeta) -> Option<ListParams> {
    page.continue_.as_ref().filter(|token| !token.is_empty()).map(|token| params.continue_token(token))
}

fn in_core_group(event: Event) -> CoreEvent {
    CoreEvent {
        metadata: event.metadata,
        action: event.action,
        event_time: event.event_time,
        message: event.note,
        reason: event.reason,
        involved_object: event.regarding.unwrap_or_default(),
        reporting_component: event.reporting_controller,
        reporting_instance: event.reporting_instance,
        type_: event.type_,
        ..CoreEvent::default()
    }
}

/// How this program learns of changes after a list.
pub(super) enum WatchState {
    /// From a watch that must still be opened, from this version on.
    NotOpen(String),
    /// From this watch.
    Open(Box<PodWatch>),
}

/// An open watch. It ends after a while: then list again and open a new one.
pub(super) struct PodWatch {
    watch: ObjectWatch<PartialObjectMeta<ApiPod>>,
    labels: Labels,
}

impl PodWatch {
    /// The next change. `None` when the watch has ended, for any reason. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<ObjectChange<PodMetadata>> {
        match self.watch.next().await? {
            ObjectChange::Updated(pod) => PodMetadata::read(&pod.metadata, &self.labels).map(ObjectChange::Updated),
            ObjectChange::Gone(pod) => PodMetadata::read(&pod.metadata, &self.labels).map(ObjectChange::Gone),
        }
    }

    /// Whether the watch was too short to be useful. Then wait before you open the next one.
    pub(super) fn was_short(&self) -> bool {
        self.watch.was_short()
    }
}
