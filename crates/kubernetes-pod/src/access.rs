//! Access to this sidecar's pod.

use bellwether_kubernetes_client::{ApiCode, ApiFault, ApiOperation, ClientCache, Clients, OwnObject};

use super::OwnPod;

pub(super) struct Access {
    pod: OwnPod,
    client_cache: ClientCache,
    namespace: String,
}

impl Access {
    pub(super) fn new(pod: OwnPod) -> Self {
        let own = OwnObject::Pod { namespace: pod.namespace.clone(), name: pod.name.clone() };
        let client_cache = ClientCache::new(pod.api_server.clone(), own);
        Self { pod, client_cache, namespace: String::new() }
    }

    /// The name of this sidecar's pod.
    pub(super) fn own_name(&self) -> &str {
        &self.pod.name
    }

    /// Selects this sidecar's pod. Because of this selector, a Role that is limited to the pod's name also allows lists
    /// and watches.
    pub(super) fn own_selector(&self) -> String {
        format!("metadata.name={}", self.pod.name)
    }

    /// The pod's namespace. Empty until [`clients`](Self::clients) has succeeded.
    pub(super) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The failure when a list does not contain this sidecar's pod.
    pub(super) fn no_such_pod(&self, operation: ApiOperation) -> ApiFault {
        let message = format!("there is no pod {} in the namespace {}", self.pod.name, self.namespace);
        ApiFault::new(operation, ApiCode::NotFound, message)
    }

    /// Drops the clients if they may be the cause of the failure. Then the next call creates new ones.
    pub(super) fn drop_failed_clients(&mut self, fault: &ApiFault) {
        self.client_cache.drop_failed_clients(fault);
    }

    /// Returns the existing clients, or creates new ones.
    pub(super) async fn clients(&mut self, operation: ApiOperation) -> Result<Clients, ApiFault> {
        let clients = self.client_cache.clients(operation).await?;
        self.namespace = self.pod.namespace.clone().unwrap_or_else(|| clients.namespace.clone());
        Ok(clients)
    }
}
