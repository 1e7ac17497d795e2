//! The ports that the other containers of the pod declare. A native sidecar starts before them, so a port that is free is
//! not yet one that it may take.

use std::time::Duration;

use bellwether_kubernetes_client::ApiOperation;
use kube::Api;
use kube::api::{ApiResource, ListParams};
use tokio::time::timeout;

use super::OwnPod;
use super::access::Access;
use super::status::PodObject;

/// The start of the sidecar waits for this read, also while the API server is down.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The name of another container that declares this TCP port. `None` also if the pod cannot be read, which the tasks
/// that need the pod report.
pub async fn container_with_port(pod: &OwnPod, port: u16) -> Option<String> {
    let mut access = Access::new(pod.clone());
    let read = async {
        let client = access.clients(ApiOperation::List).await.ok()?.calls;
        let resource = ApiResource::erase::<k8s_openapi::api::core::v1::Pod>(&());
        let api: Api<PodObject> = Api::namespaced_with(client, access.namespace(), &resource);
        api.list(&ListParams::default().fields(&access.own_selector())).await.ok()?.items.pop()
    };
    let spec = timeout(TIMEOUT, read).await.ok()??.spec;
    let mut containers = spec.containers.into_iter().chain(spec.init_containers.unwrap_or_default());
    containers.find(|it| it.declares(port) && Some(&it.name) != pod.container.as_ref()).map(|it| it.name)
}
