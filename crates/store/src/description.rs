//! What the rest of the program knows about a store.

use std::fmt;
use std::path::{Path, PathBuf};

use bellwether_election::{LockKind, RecordKind};
use bellwether_kubernetes_client::ApiServerAccess;
use bellwether_process::input::shell_word;

use crate::lock_key::LockKeyName;

/// The name of an election, with its namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ElectionName {
    /// `--namespace`
    pub namespace: String,
    /// `--election`: a valid Kubernetes label value.
    pub name: String,
}

impl ElectionName {
    /// The flags that name it, as words for a shell.
    #[must_use]
    pub fn flags(&self) -> String {
        format!("--election {} --namespace {}", shell_word(&self.name), shell_word(&self.namespace))
    }
}

impl fmt::Display for ElectionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// A store and the lock in it, without secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreDescription {
    /// The election of this lock.
    pub election: ElectionName,
    /// The value of `--lock`.
    pub lock: &'static str,
    /// The store as the subject of a log line, for example `PostgreSQL`.
    pub title: &'static str,
    /// Where the lock is.
    pub address: LockAddress,
}

/// Where a lock is. The log, `/status` and the state folder have other fields for each variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockAddress {
    /// Keys in etcd.
    Key {
        /// `--lock-key`, default `/bellwether/<namespace>/<election>`.
        key: LockKeyName,
        /// `--etcd-endpoints`
        endpoints: Vec<String>,
    },
    /// A Lease object, in the namespace of the election.
    Lease {
        /// `--lease-name`, default the election's name.
        name: String,
        /// How to reach the API server.
        api_server: ApiServerAccess,
    },
    /// A record in any other store.
    Record {
        /// Which rules the core applies.
        kind: RecordKind,
        /// The path or the URL.
        place: String,
        /// The part of `place` that is the same however the store is reached.
        scope: String,
        /// Each `host:port` at which the store is reached.
        hosts: Vec<String>,
        /// The folder on this machine that the store uses, if there is one.
        folder: Option<PathBuf>,
    },
}

impl StoreDescription {
    /// The kind of lock, for the core.
    #[must_use]
    pub fn kind(&self) -> LockKind {
        match &self.address {
            LockAddress::Key { key, endpoints } => key.kind(endpoints.len()),
            LockAddress::Lease { .. } => LockKind::Record(RecordKind::Lease),
            LockAddress::Record { kind, .. } => LockKind::Record(*kind),
        }
    }

    /// The name of the lock in its store: the etcd key, the name of the Lease, or the place of the record.
    #[must_use]
    pub fn name(&self) -> &str {
        match &self.address {
            LockAddress::Key { key, .. } => key.as_str(),
            LockAddress::Lease { name, .. } | LockAddress::Record { place: name, .. } => name,
        }
    }

    /// What tells this lock from all others, however it is reached. Sidecars of all versions compare a hash of this.
    #[must_use]
    pub fn identifying_parts(&self) -> Vec<&str> {
        let ElectionName { namespace, name: election } = &self.election;
        match &self.address {
            LockAddress::Key { key, .. } => vec![self.lock, key.as_str()],
            LockAddress::Lease { name, .. } => vec![self.lock, namespace, name],
            LockAddress::Record { scope, .. } => vec![self.lock, scope, namespace, election],
        }
    }

    /// The addresses at which the store is reached, without what can differ for one address, such as the scheme. Sidecars
    /// of all versions compare a hash of each.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        match &self.address {
            LockAddress::Key { endpoints, .. } => {
                endpoints.iter().filter_map(|url| Some(url.split_once("://")?.1.to_lowercase())).collect()
            }
            LockAddress::Lease { .. } => Vec::new(),
            LockAddress::Record { hosts, scope, .. } => {
                hosts.iter().map(|host| format!("{}/{scope}", host.to_lowercase())).collect()
            }
        }
    }

    /// The variable that passes [`name`](Self::name) to commands and hooks, if the lock can have a name of its own.
    #[must_use]
    pub const fn variable(&self) -> Option<&'static str> {
        match self.address {
            LockAddress::Key { .. } => Some("BELLWETHER_LOCK_KEY"),
            LockAddress::Lease { .. } => Some("BELLWETHER_LEASE_NAME"),
            LockAddress::Record { .. } => None,
        }
    }

    /// The names of the lock's keys in etcd; `None`: the lock is elsewhere.
    #[must_use]
    pub const fn key(&self) -> Option<&LockKeyName> {
        if let LockAddress::Key { key, .. } = &self.address { Some(key) } else { None }
    }

    /// The URLs of etcd; empty if the lock is elsewhere.
    #[must_use]
    pub fn endpoints(&self) -> &[String] {
        if let LockAddress::Key { endpoints, .. } = &self.address { endpoints } else { &[] }
    }

    /// How to reach the API server; `None`: the lock is not there.
    #[must_use]
    pub const fn api_server(&self) -> Option<&ApiServerAccess> {
        if let LockAddress::Lease { api_server, .. } = &self.address { Some(api_server) } else { None }
    }

    /// The value of `--lock` and the place of the record; `None`: the lock is in etcd, or is a Lease.
    #[must_use]
    pub fn record(&self) -> Option<(&'static str, &str)> {
        if let LockAddress::Record { place, .. } = &self.address { Some((self.lock, place)) } else { None }
    }

    /// The folder on this machine that the store uses, if there is one.
    #[must_use]
    pub fn folder(&self) -> Option<&Path> {
        if let LockAddress::Record { folder, .. } = &self.address { folder.as_deref() } else { None }
    }
}
