//! The pod of this sidecar, and how to reach the API server.

use super::fault::Faults;
use super::kubeconfig::LeaseByKubeconfig;
use super::labels::{LabelOffReason, PodLabelConfig};
use super::names::{check_container_name, check_namespace, check_pod_name};
use super::sources::ProcessEnvironment;
use super::text::redacted_path;
use crate::cli::flags::KubernetesFlags;
use crate::kubernetes::KubeconfigFile;

/// The pod of this sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnPod {
    /// The API server that knows the pod.
    pub api_server: ApiServerAccess,
    /// `--pod-name`
    pub name: String,
    /// `--pod-namespace`, or that of a Lease that is reached with a kubeconfig.
    /// `None`: the namespace of the service account or of the kubeconfig's context.
    pub namespace: Option<String>,
    /// `--container-name`: this sidecar's own container; `None`: unknown.
    pub container: Option<String>,
}

/// How to reach the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiServerAccess {
    /// With the address and the token that Kubernetes gives to every container.
    InCluster,
    /// `--kubeconfig`
    Kubeconfig(KubeconfigFile),
}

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
        let Ok(api_server) = find_api_server(self.flags.kubeconfig.as_ref(), self.environment, faults)? else {
            faults.push(
                &["--app-health"],
                format!(
                    "--app-health: pod reads the pod's status from the API server, but {}, the token for it, does not \
                     exist; mount the service account token into this container, give --kubeconfig, or probe the \
                     application itself, for example with http://localhost:8080/healthz",
                    redacted_path(&self.environment.token_file)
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

/// How to reach the API server, or why that is impossible. `None`: a fault was added.
pub(super) fn find_api_server(
    kubeconfig: Option<&String>,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<Result<ApiServerAccess, LabelOffReason>> {
    if let Some(path) = faults.path("--kubeconfig", kubeconfig) {
        return faults
            .file("--kubeconfig", &path, KubeconfigFile::open(&path))
            .map(|file| Ok(ApiServerAccess::Kubeconfig(file)));
    }
    Some(match (environment.in_cluster, environment.token_file.exists()) {
        (true, true) => Ok(ApiServerAccess::InCluster),
        (true, false) => Err(LabelOffReason::NoToken),
        (false, _) => Err(LabelOffReason::OutsideCluster),
    })
}
