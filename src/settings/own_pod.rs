//! The pod of this sidecar, and how to reach the API server.

use bellwether_kubernetes_client::ApiServerAccess;
use bellwether_kubernetes_pod::{OwnPod, PodLabelConfig};
use bellwether_process::input::{
    Faults, Flag, Setting, Takes, check_container_name, check_namespace, check_pod_name, flags, redacted_path,
};
use bellwether_store_lease::{KubeconfigFlags, LeaseByKubeconfig, find_api_server};

use crate::settings::environment::ProcessEnvironment;

flags! {
    pub struct PodFlags {
        cluster: KubeconfigFlags,
        /// The name of this sidecar's pod [default: --identity if that is a valid pod name, else the host name]
        pod_name: Flag<String> = Takes::name("NAME", check_pod_name),
        /// The namespace of this sidecar's pod [default: the service account's namespace; with --kubeconfig, the
        /// Lease's namespace, or the context's if the store is not a Lease]
        pod_namespace: Flag<String> = Takes::name("NAME", check_namespace),
        /// The name of this sidecar's container, so that --app-health pod checks only the pod's other containers
        /// [default: none, so the sidecar's container is checked like the others]
        container_name: Flag<String> = Takes::name("NAME", check_container_name),
    }
}

/// The pod's namespace and this container's name. They are checked even if nothing uses the pod.
pub(super) struct PodNames {
    namespace: Option<String>,
    container: Option<String>,
}

impl PodNames {
    /// `None`: a fault was added.
    pub(super) fn parse(flags: &PodFlags, faults: &mut Faults) -> Option<Self> {
        let (namespace, container) = (faults.read(&flags.pod_namespace), faults.read(&flags.container_name));
        Some(Self { namespace: namespace.ok()?, container: container.ok()? })
    }
}

/// What is needed to find the pod of this sidecar.
#[derive(Clone, Copy)]
pub(super) struct PodSettings<'a> {
    pub(super) flags: &'a PodFlags,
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
        let namespace = namespace
            .or_else(|| self.lease.map(|lease| lease.default_pod_namespace(&self.flags.pod_namespace, faults)));
        Some(OwnPod { api_server, name: name?, namespace, container })
    }

    /// The pod whose status `--app-health pod` reads, whether the pod is labelled or not. `None`: a fault was added.
    pub(super) fn pod_for_health(
        self,
        app_health: &Setting,
        pod_label: &PodLabelConfig,
        faults: &mut Faults,
    ) -> Option<OwnPod> {
        if let PodLabelConfig::On(label) = pod_label {
            return Some(label.pod.clone());
        }
        let Ok(api_server) = find_api_server(&self.flags.cluster.kubeconfig, &self.environment.store, faults)? else {
            let why = format!(
                "pod reads the pod's status from the API server, but {}, the token for it, does not exist; mount the \
                 service account token into this container, give --kubeconfig, or probe the application itself, for \
                 example with http://localhost:8080/healthz",
                redacted_path(&self.environment.store.token_file)
            );
            faults.refuse(&[app_health], &why);
            return None;
        };
        self.pod_at(api_server, PodNames::parse(self.flags, faults), faults)
    }

    fn pod_name(self, faults: &mut Faults) -> Option<String> {
        // On the node's network the host name is the node's name. Then the user has set the identity, mostly to the
        // pod's name.
        let identity = self.identity.filter(|identity| check_pod_name(identity).is_ok());
        faults.read_or_host_name(&self.flags.pod_name, identity.unwrap_or(&self.environment.host_name))
    }
}
