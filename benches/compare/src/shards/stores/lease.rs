//! Leases in an API server.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiServer, Content, PodSecurity};

use super::{CLAIM, Kind, Record, Store, Write, in_threads};

const KIND_LABEL: &str = "bellwether.dev/kind";

pub(super) struct Leases {
    server: ApiServer,
    namespace: String,
    /// The floor has a namespace of its own, so that it does not slow the sidecars' lists.
    of_floor: String,
    /// The condition for the deletion of each record of the floor.
    uids: Mutex<BTreeMap<usize, Value>>,
}

fn leases(namespace: &str) -> String {
    format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases")
}

impl Leases {
    pub(super) fn start() -> Result<Self> {
        let server = ApiServer::start()?;
        let [namespace, of_floor] =
            ["shards", "floor"].map(|name| server.admin().create_namespace(name, PodSecurity::Privileged));
        Ok(Self { server, namespace: namespace?, of_floor: of_floor?, uids: Mutex::default() })
    }
}

impl Store for Leases {
    fn flags(&self) -> Vec<String> {
        let kubeconfig = self.server.admin_kubeconfig().display().to_string();
        ["--lock", "lease", "--kubeconfig", &kubeconfig, "--namespace", &self.namespace].map(str::to_owned).into()
    }

    fn records(&self) -> Result<Vec<Record>> {
        let list = self.server.admin().get(&format!("{}?labelSelector={KIND_LABEL}", leases(&self.namespace)))?.ok()?;
        let record = |metadata: &Value| {
            let text = |field: &str| metadata[field].as_str().map(str::to_owned);
            let is_session = metadata["labels"][KIND_LABEL] == "session";
            Some(Record { name: text("name")?, version: text("resourceVersion")?, is_session })
        };
        let records = list["items"].as_array().and_then(|all| all.iter().map(|it| record(&it["metadata"])).collect());
        records.context("the API server has sent no list of Leases")
    }

    fn has_session(&self, name: &str) -> Result<bool> {
        let answer = self.server.admin().get(&format!("{}/{name}", leases(&self.namespace)))?;
        ensure!([200, 404].contains(&answer.status), "{answer}");
        Ok(answer.status == 200)
    }

    fn write(&self, write: Write, records: usize) -> Result<Duration> {
        let (client, path, uids) = (self.server.admin(), leases(&self.of_floor), &self.uids);
        let uids = || uids.lock().unwrap_or_else(PoisonError::into_inner);
        in_threads(Kind::Lease, records, |index| {
            let name = format!("floor-{index}");
            match write {
                Write::Create => {
                    let lease = json!({"metadata": {"name": name, "annotations": {"record": CLAIM}}});
                    let uid = client.post(&path, &lease)?.ok()?["metadata"]["uid"].take();
                    uids().insert(index, uid);
                }
                Write::Delete => {
                    let options = json!({"preconditions": {"uid": uids().remove(&index)}}).to_string();
                    client.request("DELETE".parse()?, &format!("{path}/{name}"), Content::Json, options)?.ok()?;
                }
            }
            Ok(())
        })
    }
}
