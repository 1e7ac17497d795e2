//! Keys in etcd.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_client::{Client, Compare, CompareOp, GetOptions, KeyValue, PutOptions, Txn, TxnOp};
use support::etcd::security::LOCK_KEY;
use support::etcd::{ClientTls, EtcdCluster};
use tokio::runtime::Runtime;

use super::{CLAIM, Kind, Record, Store, Write, in_tasks};
use crate::environment::{Storage, runtime, start_etcd};

/// Nobody renews the lease of the floor.
const LEASE_SECONDS: i64 = 3600;

pub(super) struct Keys {
    client: Client,
    lease: i64,
    runtime: Runtime,
    server: EtcdCluster,
}

impl Keys {
    pub(super) fn start() -> Result<Self> {
        let (server, runtime) = (start_etcd(Storage::Disk, ClientTls::Off)?, runtime()?);
        let mut client = runtime.block_on(Client::connect([server.endpoint(0)], None))?;
        let lease = runtime.block_on(client.lease_grant(LEASE_SECONDS, None))?.id();
        Ok(Self { client, lease, runtime, server })
    }
}

impl Store for Keys {
    fn flags(&self) -> Vec<String> {
        vec!["--etcd-endpoints".into(), self.server.endpoint(0)]
    }

    /// The revision counts as a record, so that no write stays unseen.
    fn records(&self) -> Result<Vec<Record>> {
        let (prefix, options) = (format!("{LOCK_KEY}/locks/"), GetOptions::new().with_prefix().with_keys_only());
        let found = self.runtime.block_on(self.client.kv_client().get(prefix, Some(options)))?;
        let record = |name: &str, revision: i64| Record {
            name: name.to_owned(),
            version: revision.to_string(),
            is_session: name.contains("/sessions/"),
        };
        let revision = record("revision", found.header().context("etcd has sent no header")?.revision());
        let of_key = |key: &KeyValue| Ok(record(key.key_str()?, key.mod_revision()));
        found.kvs().iter().map(of_key).chain([Ok(revision)]).collect()
    }

    fn has_session(&self, name: &str) -> Result<bool> {
        Ok(self.runtime.block_on(self.client.kv_client().get(name, None))?.count() > 0)
    }

    fn write(&self, write: Write, records: usize) -> Result<Duration> {
        let writer = |share| {
            let (mut client, lease) = (self.client.kv_client(), self.lease);
            async move {
                for index in share {
                    ensure!(client.txn(transaction(write, &format!("/floor/{index}"), lease)).await?.succeeded());
                }
                Ok(())
            }
        };
        in_tasks(&self.runtime, Kind::Etcd.shares(records).map(writer))
    }
}

fn transaction(write: Write, key: &str, lease: i64) -> Txn {
    let (condition, operation) = match write {
        Write::Create => (
            Compare::create_revision(key, CompareOp::Equal, 0),
            TxnOp::put(key, CLAIM, Some(PutOptions::new().with_lease(lease))),
        ),
        Write::Delete => (Compare::lease(key, CompareOp::Equal, lease), TxnOp::delete(key, None)),
    };
    Txn::new().when([condition]).and_then([operation])
}
