//! The stores of the week, set up as the README says.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use support::cluster::Cluster;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::rig::block_on;

use crate::document::Document;
use crate::etcd_with_users::EtcdWithUsers;
use crate::rollout_gate::WRONG_ENDPOINT;
use crate::scenario::Scenario;

const MEMBERS: [usize; 3] = [0, 1, 2];

pub enum Store {
    Etcd(Box<EtcdWithUsers>),
    Lease,
}

impl Store {
    pub fn etcd(scenario: &Scenario) -> Result<Self> {
        let options = EtcdOptions { members: MEMBERS.len(), ..EtcdOptions::default() };
        Ok(Self::Etcd(Box::new(EtcdWithUsers::start_for_the_chart(scenario, options)?)))
    }

    /// The README's values, for this store.
    pub fn values(&self) -> Result<Value> {
        let mut values: Value = serde_norway::from_str(Document::read("../README.md")?.example("values")?)?;
        match self {
            Self::Etcd(etcd) => {
                values["etcd"]["endpoints"] =
                    etcd.proxies.iter().map(|it| format!("https://{}", it.address())).collect();
            }
            Self::Lease => {
                values.as_object_mut().context("the values are no mapping")?.remove("etcd");
                values["lock"] = json!({"kind": "lease"});
            }
        }
        Ok(values)
    }

    /// A wrong value that Helm accepts, and words of the event that reports it.
    pub const fn mistake(&self) -> (&'static str, &'static str) {
        match self {
            Self::Etcd(_) => WRONG_ENDPOINT,
            // A Lease has no endpoint or password to mistype. The policy keeps the nodes from asking a registry.
            Self::Lease => ("image.tag=mistyped,image.pullPolicy=Never", "bellwether:mistyped"),
        }
    }

    /// Kills and starts one server after another. The cluster has only one API server.
    pub fn restart(&mut self) -> Result<()> {
        match self {
            Self::Etcd(etcd) => MEMBERS.chunks(1).try_for_each(|one| restart(&mut etcd.cluster, one, Duration::ZERO)),
            Self::Lease => Cluster::restart_server(Duration::ZERO),
        }
    }

    /// Kills all servers, and starts them after this time.
    pub fn stop_for(&mut self, time: Duration) -> Result<()> {
        match self {
            Self::Etcd(etcd) => restart(&mut etcd.cluster, &MEMBERS, time),
            Self::Lease => Cluster::restart_server(time),
        }
    }
}

fn restart(etcd: &mut EtcdCluster, members: &[usize], pause: Duration) -> Result<()> {
    for member in members {
        etcd.kill(*member);
    }
    thread::sleep(pause);
    members.iter().try_for_each(|member| etcd.restart(*member))?;
    block_on(etcd.wait_until_ready())
}
