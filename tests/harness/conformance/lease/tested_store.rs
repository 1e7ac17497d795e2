//! A store with the Lease: the model, or a real API server.

use anyhow::{Context as _, Result, bail};
use bellwether_election::{Holder, RecordAnswer, RecordCall, RecordErrorKind, RecordNote, RecordSpec, SharedRecord};
use bellwether_types::ids::{Revision, Server, Uid};
use bellwether_types::random::Random;
use models::LeaseStore;
use serde_json::{Value, json};
use simulation::Control;
use support::kubernetes::{ApiAnswer, ApiClient, ApiServer, PodSecurity};

pub const LEASE: &str = "web";

/// The result of a call.
pub type CallResult = Result<RecordAnswer, RecordErrorKind>;

pub trait TestedLeaseStore {
    fn call(&mut self, call: &RecordCall) -> Result<CallResult>;

    /// An operator deletes the object, whatever its state is.
    fn delete(&mut self) -> Result<()>;

    fn write_another(&mut self) -> Result<()>;
}

pub struct ModelLeaseStore(pub LeaseStore);

impl ModelLeaseStore {
    pub fn new(seed: u64, without: Option<Control>) -> Self {
        Self(LeaseStore::new(Random::from_seed(seed), without != Some(Control::NoVersionGuard)))
    }
}

impl TestedLeaseStore for ModelLeaseStore {
    fn call(&mut self, call: &RecordCall) -> Result<CallResult> {
        Ok(self.0.call(call))
    }

    fn delete(&mut self) -> Result<()> {
        self.0.delete();
        Ok(())
    }

    fn write_another(&mut self) -> Result<()> {
        // The model counts writes of other objects now and then, between two reads.
        let before = self.0.call(&RecordCall::Read);
        while self.0.call(&RecordCall::Read) == before {}
        Ok(())
    }
}

/// Each one has a namespace of its own. It does not send its requests through the product's adapter, because the
/// adapter does not even send a write to an old version.
pub struct RealLeaseStore {
    admin: ApiClient,
    pub namespace: String,
    others: usize,
}

impl RealLeaseStore {
    pub fn on(server: &ApiServer) -> Result<Self> {
        let admin = server.admin().clone();
        let namespace = admin.create_namespace("conformance", PodSecurity::Restricted)?;
        Ok(Self { admin, namespace, others: 0 })
    }

    fn leases(&self) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases", self.namespace)
    }

    fn read(&self) -> Result<RecordAnswer> {
        let list = self.admin.get(&format!("{}?fieldSelector=metadata.name%3D{LEASE}", self.leases()))?.ok()?;
        let items = list["items"].as_array().context("the list has no items")?;
        let object = items.first().map(object).transpose()?;
        Ok(RecordAnswer::Read { record: object, at: version(&list)?, server: Server::ONLY })
    }
}

impl TestedLeaseStore for RealLeaseStore {
    fn call(&mut self, call: &RecordCall) -> Result<CallResult> {
        let answer = match call {
            RecordCall::Read => return Ok(Ok(self.read()?)),
            RecordCall::Create(_) => {
                let blank = json!({"metadata": {"name": LEASE}, "spec": {"holderIdentity": ""}});
                self.admin.post(&self.leases(), &blank)?
            }
            RecordCall::Write(write) => {
                let holder = write.spec.holder.as_ref().map_or("", Holder::as_str);
                let metadata =
                    json!({"name": LEASE, "uid": &*write.uid.0, "resourceVersion": write.version.0.to_string()});
                let body = json!({"metadata": metadata, "spec": {"holderIdentity": holder}});
                self.admin.put(&format!("{}/{LEASE}", self.leases()), &body)?
            }
        };
        said(&answer)
    }

    fn delete(&mut self) -> Result<()> {
        let answer = self.admin.delete(&format!("{}/{LEASE}", self.leases()))?;
        if answer.status != 404 {
            answer.ok()?;
        }
        Ok(())
    }

    fn write_another(&mut self) -> Result<()> {
        self.others += 1;
        let path = format!("/api/v1/namespaces/{}/configmaps", self.namespace);
        self.admin.post(&path, &json!({"metadata": {"name": format!("other-{}", self.others)}}))?.ok()?;
        Ok(())
    }
}

fn said(answer: &ApiAnswer) -> Result<CallResult> {
    Ok(match answer.status {
        200 | 201 => Ok(RecordAnswer::Written(object(&answer.body)?)),
        404 => Err(RecordErrorKind::NotFound),
        409 => Err(RecordErrorKind::Conflict),
        _ => bail!("{answer}"),
    })
}

fn object(body: &Value) -> Result<SharedRecord> {
    let holder = body["spec"]["holderIdentity"].as_str().filter(|holder| !holder.is_empty());
    let uid = Uid(body["metadata"]["uid"].as_str().context("the object has no uid")?.into());
    let spec = RecordSpec { holder: holder.map(Holder::new), ..RecordSpec::default() };
    Ok(SharedRecord { uid, version: version(body)?, written_on: Server::ONLY, spec, note: RecordNote::default() })
}

fn version(body: &Value) -> Result<Revision> {
    let text = body["metadata"]["resourceVersion"].as_str().context("the object has no version")?;
    Ok(Revision(text.parse()?))
}
