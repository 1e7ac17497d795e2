//! `--lock etcd` and `--lock queue`: the lock and the records are keys in etcd.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

pub mod advice;
mod blockers;
mod calls;
mod channel;
mod check;
mod claims;
mod cluster;
mod coalescing_stream;
mod config;
mod confirm;
mod connect;
mod connection;
mod credentials;
mod endpoint;
mod error;
mod held;
mod keep_alive;
mod keys;
mod lock;
mod login;
mod members;
mod observed_stream;
mod one_store;
mod pool;
mod probe;
mod records;
mod second_tries;
mod session;
mod settings;
mod survey;
mod task_report;
mod term_end_query;
mod version;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use bellwether_store::lock_key::LockKeyName;
use bellwether_store::{
    CheckRequest, Claims, ClaimsUser, ElectionName, Findings, LockAdapter, LockAddress, Records, Store,
    StoreDescription, StoreError, Surveyor,
};
use bellwether_types::ids::{Identity, Nonce};
use bellwether_types::timings::Timings;
use futures_util::future::BoxFuture;

pub use self::blockers::parse_reset_mark;
use self::claims::EtcdClaims;
use self::cluster::Cluster;
pub use self::config::{AuthConfig, ClientCertificate, EtcdConfig, PasswordSource, TlsConfig, read_password};
pub use self::error::EtcdError;
pub use self::held::parse_held_ttl;
pub use self::keys::{parse_record, read_announcement};
pub use self::lock::Etcd;
use self::records::RecordKeys;
pub use self::settings::EtcdFlags;
pub use self::version::advise_on_version;

/// An election in etcd.
#[derive(Debug)]
pub struct ConfiguredEtcd {
    description: StoreDescription,
    key: LockKeyName,
    cluster: Cluster,
}

impl ConfiguredEtcd {
    /// Reads no file, and connects to nothing.
    #[must_use]
    pub fn new(election: ElectionName, key: LockKeyName, config: EtcdConfig) -> Self {
        let address = LockAddress::Key { key: key.clone(), endpoints: config.endpoints.clone() };
        Self {
            description: StoreDescription { election, lock: key.lock(), title: "etcd", address },
            key,
            cluster: Cluster::new(config),
        }
    }
}

impl Store for ConfiguredEtcd {
    fn description(&self) -> &StoreDescription {
        &self.description
    }

    fn lock(&self, identity: &Identity, _: Nonce, timings: &Timings) -> Result<Box<dyn LockAdapter>, StoreError> {
        Ok(Box::new(Etcd::in_cluster(self.cluster.clone(), &self.key, identity, timings)?))
    }

    fn records(&self) -> Box<dyn Records> {
        Box::new(RecordKeys::new(&self.key, &self.cluster))
    }

    fn claims(&self, user: ClaimsUser) -> Arc<dyn Claims> {
        Arc::new(EtcdClaims::new(&self.key, &self.cluster, user))
    }

    fn check_servers<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(check::servers(&self.cluster, &self.key, request))
    }

    fn check_access<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(check::access(&self.cluster, &self.key, request))
    }

    fn surveyor(&self, timeout: Duration) -> Box<dyn Surveyor> {
        Box::new(survey::KeySurveyor::new(&self.cluster, &self.description.election, &self.key, timeout))
    }
}
