//! What `--kubeconfig` means together with `--lock lease`.
//!
//! The context chooses the cluster, and never a namespace: Lease and pod are in the namespace of the election. The
//! context's namespace can differ between machines, and release 0.2 does not use it for the Lease. So replicas with the
//! same settings would each have their own Lease.

use super::fault::Faults;
use super::text::{redacted, redacted_path};
use super::{ApiServerAccess, LeaseConfig, LockConfig};
use crate::cli::flags::LockFlags;
use crate::kubernetes::KubeconfigFile;

/// A Lease that is reached with a kubeconfig.
#[derive(Clone, Copy)]
pub(super) struct LeaseByKubeconfig<'a> {
    file: &'a KubeconfigFile,
    namespace: &'a str,
}

impl<'a> LeaseByKubeconfig<'a> {
    /// `None`: it is another lock, or it is reached with the service account.
    pub(super) fn of(lock: &'a LockConfig) -> Option<Self> {
        match lock {
            LockConfig::Lease(LeaseConfig { api_server: ApiServerAccess::Kubeconfig(file), namespace, .. }) => {
                Some(Self { file, namespace })
            }
            LockConfig::Lease(_) | LockConfig::Etcd { .. } | LockConfig::Record(_) => None,
        }
    }

    /// Warns if the Lease may be elsewhere than the user expects, now or after a restart.
    pub(super) fn warn(self, flags: &LockFlags, faults: &mut Faults) {
        if self.file.has_several_clusters() {
            faults.warn(format!(
                "--kubeconfig: {} has several clusters; this process stays with the context {}, but the next one takes \
                 the context that is current then, and could lead in another cluster; give the sidecar its own file: \
                 kubectl config view --minify --flatten",
                redacted_path(self.file.path()),
                redacted(self.file.context()),
            ));
        }
        if faults.value("--namespace", flags.namespace.as_ref()).is_none() {
            let remedy = "set --namespace, and stop all sidecars of the election first if that moves the Lease";
            self.warn_of_context("--namespace", "Lease is", remedy, faults);
        }
    }

    /// The default of `--pod-namespace`.
    pub(super) fn default_pod_namespace(self, faults: &mut Faults) -> String {
        self.warn_of_context("--pod-namespace", "pod must be", "set --pod-namespace", faults);
        self.namespace.to_owned()
    }

    fn warn_of_context(self, flag: &str, what: &str, remedy: &str, faults: &mut Faults) {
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
