//! What `--kubeconfig` means together with `--lock lease`.
//!
//! The context chooses the cluster, and never a namespace: Lease and pod are in the namespace of the election. The
//! context's namespace can differ between machines, and release 0.2 does not use it for the Lease. So replicas with the
//! same settings would each have their own Lease.

use std::path::PathBuf;

use bellwether_kubernetes_client::{ApiServerAccess, KubeconfigFile};
use bellwether_process::input::{Faults, Flag, Setting, StoreEnvironment, Takes, flags, redacted, redacted_path};
use bellwether_store::StoreDescription;
use bellwether_store::store_settings::StoreRequest;

flags! {
    /// How to reach the API server.
    pub struct KubeconfigFlags {
        /// The kubeconfig file for the Kubernetes API server. For run, exec, once and lock, it must use a token, a
        /// tokenFile or a client certificate. The other commands also run its credential plugin, as is usual on EKS, GKE
        /// and AKS [default: the pod's service account]
        kubeconfig: Flag<PathBuf> = Takes::path("FILE"),
    }
}

/// A Lease that is reached with a kubeconfig.
#[derive(Clone, Copy)]
pub struct LeaseByKubeconfig<'a> {
    file: &'a KubeconfigFile,
    namespace: &'a str,
}

impl<'a> LeaseByKubeconfig<'a> {
    /// `None`: it is another lock, or it is reached with the service account.
    pub fn of(lock: &'a StoreDescription) -> Option<Self> {
        let ApiServerAccess::Kubeconfig(file) = lock.api_server()? else { return None };
        Some(Self { file, namespace: &lock.election.namespace })
    }

    /// Warns if the Lease may be elsewhere than the user expects, now or after a restart.
    pub(super) fn warn(self, request: &StoreRequest<'_>, faults: &mut Faults) {
        if self.file.has_several_clusters() {
            faults.warn(format!(
                "{}: {} has several clusters; this process stays with the context {}, but the next one takes \
                 the context that is current then, and could lead in another cluster; give the sidecar its own file: \
                 kubectl config view --minify --flatten",
                request.kubeconfig,
                redacted_path(self.file.path()),
                redacted(self.file.context()),
            ));
        }
        if !request.namespace.is_set() {
            let remedy = "set --namespace, and stop all sidecars of the election first if that moves the Lease";
            self.warn_of_context(request.namespace, "Lease is", remedy, faults);
        }
    }

    /// The default of `--pod-namespace`.
    pub fn default_pod_namespace(self, flag: &Setting, faults: &mut Faults) -> String {
        self.warn_of_context(flag, "pod must be", &format!("set {flag}"), faults);
        self.namespace.to_owned()
    }

    fn warn_of_context(self, flag: &Setting, what: &str, remedy: &str, faults: &mut Faults) {
        if let Some(unused) = self.file.namespace().filter(|namespace| *namespace != self.namespace) {
            faults.warn(format!(
                "{flag}: is missing, so the {what} in the namespace {:?}; the namespace of the kubeconfig's \
                 context, {}, is not used; {remedy}",
                self.namespace,
                redacted(unused),
            ));
        }
    }
}

/// Why the API server cannot be reached without `--kubeconfig`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoApiServer {
    /// The container has no token of a service account.
    NoToken,
    /// This is no container in Kubernetes.
    OutsideCluster,
}

/// How to reach the API server, or why that is impossible. `None`: a fault was added.
pub fn find_api_server(
    kubeconfig: &Flag<PathBuf>,
    environment: &StoreEnvironment,
    faults: &mut Faults,
) -> Option<Result<ApiServerAccess, NoApiServer>> {
    if let Some(path) = kubeconfig.path() {
        let file = faults.file(kubeconfig, &path, KubeconfigFile::open(&path, environment.runs_credential_plugin))?;
        file.run_plugin().map_err(|why| faults.refuse_value(kubeconfig, &path.to_string_lossy(), &why)).ok()?;
        return Some(Ok(ApiServerAccess::Kubeconfig(file)));
    }
    Some(match (environment.in_cluster, environment.token_file.exists()) {
        (true, true) => Ok(ApiServerAccess::InCluster),
        (true, false) => Err(NoApiServer::NoToken),
        (false, _) => Err(NoApiServer::OutsideCluster),
    })
}
