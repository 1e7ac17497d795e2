//! The flags of a lock on a Lease.

mod kubeconfig;

use std::sync::Arc;

use bellwether_process::input::{Faults, Flag, Takes, check_lease_name, flags, redacted_path};
use bellwether_store::Store;
use bellwether_store::store_settings::{LockChoice, LockNameFlag, StoreRequest, StoreSettings};

pub use self::kubeconfig::{KubeconfigFlags, LeaseByKubeconfig, NoApiServer, find_api_server};
use super::ConfiguredLeases;

flags! {
    /// Which Lease. `--kubeconfig` is not here, because the pod's label uses it with every store.
    pub struct LeaseFlags {
        /// With --lock lease: the name of the Lease object, which is in the election's namespace [default: the
        /// election's name]
        lease_name: Flag<String> = Takes::name_of_lock("NAME", check_lease_name),
    }
}

impl StoreSettings for LeaseFlags {
    fn kinds(&self) -> &'static [LockChoice] {
        &[LockChoice { word: "lease", help: "a Lease object in Kubernetes" }]
    }

    fn parse(&self, request: &StoreRequest<'_>, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        let lease = self.parse_name(request, faults);
        let Ok(api_server) = find_api_server(request.kubeconfig, request.environment, faults)? else {
            let why = format!(
                "lease needs the API server of Kubernetes, but {}, the token for it, does not exist; mount the \
                 service account token into this container, or give --kubeconfig",
                redacted_path(&request.environment.token_file)
            );
            faults.refuse(&[request.lock], &why);
            return None;
        };
        let store = ConfiguredLeases::new(request.name?.clone(), lease?, api_server);
        if let Some(lease) = LeaseByKubeconfig::of(store.description()) {
            lease.warn(request, faults);
        }
        Some(Arc::new(store))
    }

    fn lock_name(&mut self) -> Option<LockNameFlag<'_>> {
        Some(LockNameFlag {
            flag: &mut self.lease_name,
            default: |election| election.name.clone(),
            spans_namespaces: false,
        })
    }

    fn refusal(&self, _: &str) -> Option<String> {
        Some("is for a lock on a Lease, and --lock is not lease; leave it out, or set --lock lease".into())
    }
}

impl LeaseFlags {
    fn parse_name(&self, request: &StoreRequest<'_>, faults: &mut Faults) -> Option<String> {
        if let Some(name) = faults.read(&self.lease_name).ok()? {
            return Some(name);
        }
        let name = &request.name?.name;
        if let Err(why) = check_lease_name(name) {
            let sentence = format!("{}: is missing, and {name:?}, the election's name, {why}", self.lease_name);
            faults.push(&[request.election], sentence);
            return None;
        }
        Some(name.clone())
    }
}
