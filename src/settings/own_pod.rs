//! The pod of this sidecar, and how to reach the API server.

use crate::pod::{OwnPod, PodLabelConfig};
use crate::settings::environment::ProcessEnvironment;
use crate::settings::flags::KubernetesFlags;
use crate::stores::input::{Faults, check_container_name, check_namespace, check_pod_name, redacted_path};
use crate::stores::kubernetes::ApiServerAccess;
use crate::stores::settings::{LeaseByKubeconfig, find_api_server};

/// The pod's namespace and this container's name. They are checked even if nothing uses the pod.
pub(super) struct PodNames {
    namespace: Option<String>,
    container: Option<String>,
}

impl PodNames {
    /// `None`: a fault was added.
    pub(super) fn parse(flags: &KubernetesFlags, faults: &mut Faults) -> Option<Self> {
        let mut name = |flag, given: &Option<String>, check| match faults.value(flag, given.as_ref()) {
            Some(name) => faults.name(flag, name, check).map(Some),
            None => Some(None),
        };
        let namespace = name("--pod-namespace", &flags.pod_namespace, check_namespace);
        let container = name("--container-name", &flags.container_name, check_container_name);
        Some(Self { namespace: namespace?, container: container? })
    }
}

/// What is needed to find the pod of this sidecar.
#[derive(Clone, Copy)]
pub(super) struct PodSettings<'a> {
    pub(super) flags: &'a KubernetesFlags,
    /// `None`: a setting of the candidate is wrong.
    pub(super) identity: Option<&'a str>,
    pub(super) lease: Option<LeaseByKubeconfig<'a>>,
    pub(super) environment: &'a ProcessEnvironment,
}

impl PodSettings<'_> {
    /// The pod, read from this API server. `None`: a fault was added.
    pub(super) fn pod_at(
        self,
        api_server: ApiServerAccess,
        names: Option<PodNames>,
        faults: &mut Faults,
    ) -> Option<OwnPod> {
        let name = self.pod_name(faults);
        let PodNames { namespace, container } = names?;
        let namespace = namespace.or_else(|| self.lease.map(|lease| lease.default_pod_namespace(faults)));
        Some(OwnPod { api_server, name: name?, namespace, container })
    }

    /// The pod whose status `--app-health pod` reads, whether the pod is labelled or not. `None`: a fault was added.
    pub(super) fn pod_for_health(self, pod_label: &PodLabelConfig, faults: &mut Faults) -> Option<OwnPod> {
        if let PodLabelConfig::On(label) = pod_label {
            return Some(label.pod.clone());
        }
        let Ok(api_server) = find_api_server(self.flags.kubeconfig.as_ref(), &self.environment.store, faults)? else {
            faults.push(
                &["--app-health"],
                format!(
                    "--app-health: pod reads the pod's status from the API server, but {}, the token for it, does not \
                     exist; mount the service account token into this container, give --kubeconfig, or probe the \
                     application itself, for example with http://localhost:8080/healthz",
                    redacted_path(&self.environment.store.token_file)
                ),
            );
            return None;
        };
        self.pod_at(api_server, PodNames::parse(self.flags, faults), faults)
    }

    fn pod_name(self, faults: &mut Faults) -> Option<String> {
        if let Some(name) = faults.value("--pod-name", self.flags.pod_name.as_ref()) {
            return faults.name("--pod-name", name, check_pod_name);
        }
        // On the node's network the host name is the node's name. Then the user has set the identity, mostly to the
        // pod's name.
        match self.identity.filter(|identity| check_pod_name(identity).is_ok()) {
            Some(identity) => Some(identity.to_owned()),
            None => faults.host_name("--pod-name", &self.environment.host_name, check_pod_name),
        }
    }
}
