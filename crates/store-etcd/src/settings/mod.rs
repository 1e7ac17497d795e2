//! The flags of a lock in etcd.

mod credentials;
mod endpoints;

use std::path::PathBuf;
use std::sync::Arc;

use bellwether_election::etcd::Layout;
use bellwether_process::input::{Faults, Flag, PASSWORD_VARIABLE, Setting, Takes, check_lock_key, flags};
use bellwether_store::lock_key::LockKeyName;
use bellwether_store::store_settings::{LockChoice, LockNameFlag, StoreRequest, StoreSettings};
use bellwether_store::{ElectionName, Store};

use self::credentials::{parse_auth, parse_tls};
use self::endpoints::{Endpoints, parse_endpoints};
use super::{ConfiguredEtcd, EtcdConfig};

flags! {
    /// The key of the lock, and how to reach etcd.
    pub struct EtcdFlags under "etcd" {
        /// The etcd key of the leader lock. Replicas register under <KEY>/candidates/ [default:
        /// /bellwether/<namespace>/<election>]
        lock_key: Flag<String> = Takes::name_of_lock("KEY", check_lock_key).with(|it| it.help_heading("Election")),
        /// Up to 16 client URLs of the members of one etcd cluster, either all http or all https. Separate the URLs
        /// with commas, or repeat the flag [required if the store is etcd]
        etcd_endpoints: Flag<String> = Takes::text("URL,…").repeated(),
        /// The PEM file with the CA certificate that verifies etcd's server certificates [required with https
        /// endpoints]
        etcd_ca_file: Flag<PathBuf> = Takes::path("FILE"),
        /// The PEM file with the client certificate for mTLS to etcd. Needs --etcd-key-file too
        etcd_cert_file: Flag<PathBuf> = Takes::path("FILE"),
        /// The PEM file with the private key for --etcd-cert-file
        etcd_key_file: Flag<PathBuf> = Takes::path("FILE"),
        /// The host name that etcd's server certificate must contain [default: the host of each endpoint]
        etcd_server_name: Flag<String> = Takes::name("NAME", credentials::check_server_name),
        /// The user name for etcd authentication. Put the password into --etcd-password-file or the environment
        /// variable BELLWETHER_ETCD_PASSWORD. No flag takes the password itself, because every user of the machine can
        /// read command lines
        etcd_user: Flag<String> = Takes::text("NAME"),
        /// The file with the password of --etcd-user. Trailing newlines are ignored
        etcd_password_file: Flag<PathBuf> = Takes::path("FILE"),
    }
}

impl EtcdFlags {
    /// The value of `--lock` with which the oldest key leads.
    pub const QUEUE: &str = "queue";
}

impl StoreSettings for EtcdFlags {
    fn kinds(&self) -> &'static [LockChoice] {
        &[
            LockChoice { word: "etcd", help: "a key in etcd (--etcd-endpoints)" },
            LockChoice {
                word: Self::QUEUE,
                help: "the oldest etcd key under --lock-key leads, as with etcdctl elect and etcd's Go client",
            },
        ]
    }

    fn parse(&self, request: &StoreRequest<'_>, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        let key = faults.read(&self.lock_key);
        let endpoints = parse_endpoint_flag(&self.etcd_endpoints, faults);
        let tls = parse_tls(self, endpoints.as_ref().map(|endpoints| endpoints.tls), faults);
        let auth = parse_auth(self, request.environment, faults);
        if auth.is_some() && tls.is_none() {
            let why = "the password goes to etcd in clear text, because --etcd-endpoints is not https";
            faults.warn_last(format!("{}: {why}", self.etcd_user));
        }
        let name = request.name?;
        let layout = if request.kind == Self::QUEUE { Layout::Queue } else { Layout::Key };
        let key = key.ok()?.map_or_else(|| default_key(name), LockKeyName::new).with(layout);
        Some(Arc::new(ConfiguredEtcd::new(name.clone(), key, EtcdConfig { endpoints: endpoints?.urls, tls, auth })))
    }

    fn address(&self) -> Option<&Setting> {
        Some(&self.etcd_endpoints)
    }

    fn lock_name(&mut self) -> Option<LockNameFlag<'_>> {
        let default = |election: &ElectionName| default_key(election).as_str().to_owned();
        Some(LockNameFlag { flag: &mut self.lock_key, default, spans_namespaces: true })
    }

    fn variables_for_children(&self) -> Vec<(String, Option<String>)> {
        vec![(PASSWORD_VARIABLE.to_owned(), None)]
    }

    /// Most likely the user has not decided which lock to use.
    fn refusal(&self, chosen: &str) -> Option<String> {
        Some(format!("is for a lock in etcd, and --lock is {chosen}; leave one of them out"))
    }
}

fn default_key(election: &ElectionName) -> LockKeyName {
    LockKeyName::default_of(&election.namespace, &election.name)
}

fn parse_endpoint_flag(flag: &Setting, faults: &mut Faults) -> Option<Endpoints> {
    let lists: Vec<_> = flag.texts().collect();
    if lists.iter().all(|list| list.is_empty()) {
        let hint = "list etcd's URLs, for example --etcd-endpoints https://etcd-0:2379,https://etcd-1:2379; in \
                    Kubernetes without an etcd, use --lock lease; elsewhere --lock postgres, or on one machine --lock \
                    file";
        faults.missing(flag, hint);
        return None;
    }
    match parse_endpoints(&lists) {
        Ok(endpoints) => Some(endpoints),
        Err(found) => {
            for why in found {
                faults.refuse(&[flag], &why);
            }
            None
        }
    }
}
