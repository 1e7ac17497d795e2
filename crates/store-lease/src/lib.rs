//! `--lock lease`: the lock and each record are Lease objects of Kubernetes.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod api;
mod check;
mod claims;
mod error;
mod items;
mod lock;
mod object;
mod records;
mod settings;
mod survey;

use std::sync::Arc;
use std::time::Duration;

use bellwether_kubernetes_client::{ApiOperation, ApiServerAccess};
use bellwether_store::record_lock::RecordLockAdapter;
use bellwether_store::{
    CheckRequest, Claims, ClaimsUser, ElectionName, Findings, LockAdapter, LockAddress, Records, Store,
    StoreDescription, StoreError, Surveyor,
};
use bellwether_types::ids::{Identity, Nonce};
use bellwether_types::timings::Timings;
use futures_util::future::BoxFuture;
use k8s_openapi::api::coordination::v1::Lease as ApiLease;
use kube::api::ApiResource;

use self::claims::ClaimLeases;
use self::lock::ElectionLease;
pub use self::object::read as read_lease;
use self::records::RecordLeases;
pub use self::settings::{KubeconfigFlags, LeaseByKubeconfig, LeaseFlags, NoApiServer, find_api_server};

const OPERATION: ApiOperation = ApiOperation::Lease;

/// An election on a Lease.
#[derive(Debug)]
pub struct ConfiguredLeases {
    description: StoreDescription,
    config: LeaseConfig,
}

#[derive(Clone, Debug)]
struct LeaseConfig {
    election: ElectionName,
    name: String,
    api_server: ApiServerAccess,
}

impl LeaseConfig {
    /// Because of this selector, a Role that is limited to the object's name also allows lists and watches.
    fn selector(&self) -> String {
        format!("metadata.name={}", self.name)
    }
}

fn lease_resource() -> ApiResource {
    ApiResource::erase::<ApiLease>(&())
}

impl ConfiguredLeases {
    /// The Lease `name` is in the namespace of the election.
    #[must_use]
    pub fn new(election: ElectionName, name: String, api_server: ApiServerAccess) -> Self {
        let config = LeaseConfig { election: election.clone(), name: name.clone(), api_server: api_server.clone() };
        let address = LockAddress::Lease { name, api_server };
        Self { description: StoreDescription { election, lock: "lease", title: "the API server", address }, config }
    }
}

impl Store for ConfiguredLeases {
    fn description(&self) -> &StoreDescription {
        &self.description
    }

    fn lock(&self, _: &Identity, _: Nonce, _: &Timings) -> Result<Box<dyn LockAdapter>, StoreError> {
        Ok(RecordLockAdapter::boxed(ElectionLease::new(&self.config)))
    }

    fn records(&self) -> Box<dyn Records> {
        Box::new(RecordLeases::new(&self.config))
    }

    fn claims(&self, _: ClaimsUser) -> Arc<dyn Claims> {
        Arc::new(ClaimLeases::new(&self.config))
    }

    fn check_servers<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(check::servers(&self.config, request))
    }

    fn check_access<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(check::access(&self.config, request))
    }

    fn surveyor(&self, timeout: Duration) -> Box<dyn Surveyor> {
        Box::new(survey::LeaseSurveyor::new(&self.config, timeout))
    }
}
