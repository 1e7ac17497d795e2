//! The Lease objects of claims and sessions. Only their metadata is read: `spec` is for people.
//!
//! They have neither the annotation of an election nor the label of a job, so no version takes them for one.

use bellwether_kubernetes_client::ServerClock;
use bellwether_locks::{Claim, Claimant, Failure, LockName, SessionId, SessionRecord, Slot, Space};
use bellwether_store::foreign_records;
use bellwether_store::formats::claim::{
    Unreadable, claim_json, hash_and_index, name_hash, read_claim, read_session, session_json, short_hash,
};
use bellwether_store::formats::epoch::{epoch_json, read_epoch};
use bellwether_types::ids::{Epoch, Revision, Uid};
use bellwether_types::records::{Stored, Version};
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::json;

use crate::lease_resource;
use crate::object::{self, renewed_at};

/// The label with the name of the election's Lease, or with its hash if the name is too long for a label.
const LEASE_LABEL: &str = "bellwether.dev/lease";
/// The label that says `session`, or the [`kind`] of a claim.
const KIND_LABEL: &str = "bellwether.dev/kind";
/// The label with the session's id. Both kinds have it.
pub(crate) const SESSION_LABEL: &str = "bellwether.dev/session";
/// The label of a claim with the hash of the lock's name.
const NAME_LABEL: &str = "bellwether.dev/name-hash";
/// The annotation with the JSON.
const RECORD: &str = "bellwether.dev/record";
/// The annotation that counts a session's writes. The `resourceVersion` also changes when another tool adds a label.
const WRITES: &str = "bellwether.dev/writes";

/// The limit of Kubernetes.
const LABEL_VALUE_BYTES_MAX: usize = 63;
/// The name of an object has at most 253 bytes, and that of a claim adds `.lock.`, a hash and `.1023`.
const LEASE_NAME_BYTES_MAX: usize = 253 - 43;

/// The objects that belong to one election's Lease. The admission policy of the charts knows their names.
#[derive(Debug)]
pub(super) struct Objects {
    lease: String,
    label: String,
}

impl Objects {
    pub(super) fn of(lease: &str) -> Self {
        let label = if lease.len() <= LABEL_VALUE_BYTES_MAX { lease.to_owned() } else { short_hash(lease) };
        Self { lease: lease.to_owned(), label }
    }

    pub(super) fn check_length(&self) -> Result<(), Failure> {
        if self.lease.len() <= LEASE_NAME_BYTES_MAX {
            return Ok(());
        }
        let why = format!(
            "--lease-name: named locks need a name of at most {LEASE_NAME_BYTES_MAX} bytes, because the names of \
             their Leases begin with it; stop all sidecars of the election, and start them with a shorter one"
        );
        Err(Failure::Refused(why.into()))
    }

    pub(super) fn claim_name(&self, slot: &Slot) -> String {
        format!("{}.lock.{}.{}", self.lease, name_hash(&slot.name), slot.index)
    }

    pub(super) fn session_name(&self, id: SessionId) -> String {
        format!("{}.session.{id}", self.lease)
    }

    /// The policy allows it as a claim. No lock has this hash, because none has a line break in its name.
    pub(super) fn epoch_name(&self) -> String {
        format!("{}.lock.{}.0", self.lease, short_hash("epoch\n"))
    }

    /// The object that notes this epoch. It keeps the version of the last one, and what other tools have added.
    pub(super) fn next_epoch(&self, last: Option<DynamicObject>, epoch: Epoch) -> DynamicObject {
        let new = || DynamicObject::new(&self.epoch_name(), &lease_resource()).data(json!({"spec": {}}));
        let mut object = last.unwrap_or_else(new);
        object.labels_mut().extend([(LEASE_LABEL.into(), self.label.clone()), (KIND_LABEL.into(), "epoch".into())]);
        object.annotations_mut().insert(RECORD.to_owned(), epoch_json(epoch));
        object
    }

    pub(super) fn all_sessions(&self) -> String {
        format!("{LEASE_LABEL}={},{KIND_LABEL}=session", self.label)
    }

    pub(super) fn all_claims(&self) -> String {
        format!("{LEASE_LABEL}={},{KIND_LABEL} in ({})", self.label, Space::ALL.map(kind).join(","))
    }

    pub(super) fn claims_in(&self, space: Space) -> String {
        format!("{LEASE_LABEL}={},{KIND_LABEL}={}", self.label, kind(space))
    }

    pub(super) fn claims_on(&self, name: &LockName) -> String {
        format!("{},{NAME_LABEL}={}", self.claims_in(name.space()), name_hash(name))
    }

    pub(super) fn claims_of(&self, session: SessionId) -> String {
        format!("{},{SESSION_LABEL}={session}", self.all_claims())
    }

    pub(super) fn claims_except(&self, sessions: &[SessionId]) -> String {
        if sessions.is_empty() {
            return self.all_claims();
        }
        let ids: Vec<_> = sessions.iter().map(SessionId::to_string).collect();
        format!("{},{SESSION_LABEL} notin ({})", self.all_claims(), ids.join(","))
    }

    pub(super) fn new_claim(&self, slot: &Slot, by: &Claimant) -> DynamicObject {
        let spec = json!({"holderIdentity": by.identity.as_str(), "acquireTime": object::time(Some(by.since))});
        let mut object = DynamicObject::new(&self.claim_name(slot), &lease_resource()).data(json!({ "spec": spec }));
        self.fill(&mut object, kind(slot.name.space()), by.session, claim_json(slot, by));
        object.labels_mut().insert(NAME_LABEL.to_owned(), name_hash(&slot.name));
        object
    }

    /// The next state of a session. It keeps what other tools have added to the last one, and names its uid and its
    /// `resourceVersion`. Without the uid, an update would create a Lease that has been deleted.
    pub(super) fn next_session(
        &self,
        last: Option<DynamicObject>,
        id: SessionId,
        session: &SessionRecord,
    ) -> DynamicObject {
        let mut object = last.unwrap_or_else(|| DynamicObject::new(&self.session_name(id), &lease_resource()));
        let count = writes(&object).saturating_add(1);
        object.annotations_mut().insert(WRITES.to_owned(), count.to_string());
        self.fill(&mut object, "session", id, session_json(session));
        object.data(json!({"spec": {
            "holderIdentity": session.identity.as_str(),
            "leaseDurationSeconds": session.lease.as_millis().div_ceil(1000),
            "renewTime": object::time(Some(session.renewed)),
        }}))
    }

    fn fill(&self, object: &mut DynamicObject, kind: &str, session: SessionId, record: String) {
        for (key, value) in
            [(LEASE_LABEL, self.label.as_str()), (KIND_LABEL, kind), (SESSION_LABEL, &session.to_string())]
        {
            object.labels_mut().insert(key.to_owned(), value.to_owned());
        }
        object.annotations_mut().insert(RECORD.to_owned(), record);
    }

    /// The hash and the index in the name of a claim. The labels prove nothing, because any writer of Leases can set them.
    pub(super) fn slot_named<'a>(&self, object: &'a DynamicObject) -> Option<(&'a str, u16)> {
        let slot = || {
            let rest = object.metadata.name.as_ref()?.strip_prefix(&self.lease)?.strip_prefix(".lock.")?;
            hash_and_index(rest)
        };
        slot().or_else(|| skip(object))
    }

    /// A claim that waits for a finalizer still counts, because no other claim can get its name.
    pub(super) fn claim_in(&self, object: &DynamicObject) -> Result<(Slot, Stored<Claim>), Failure> {
        let (slot, by) = read_claim(record(object)).map_err(|why| unreadable(object, why))?;
        if object.name_any() != self.claim_name(&slot) {
            return Err(unreadable(object, Unreadable::Foreign));
        }
        Ok((slot, Stored { version: version(object), content: Claim { by, token: token(object)? } }))
    }

    /// `None`: the session has ended, or the object has the name of no session of this election.
    pub(super) fn session_in(
        &self,
        object: &DynamicObject,
        clock: &ServerClock,
    ) -> Result<Option<(SessionId, Stored<SessionRecord>)>, Failure> {
        let name = object.name_any();
        let id = name.rsplit('.').next().and_then(SessionId::parse);
        let id = id.filter(|id| name == self.session_name(*id)).or_else(|| skip(object));
        let Some(id) = id.filter(|_| !is_deleted(object)) else { return Ok(None) };
        let content = read_session(record(object)).map_err(|why| unreadable(object, why))?;
        let age =
            renewed_at(object).zip(clock.at_last_answer()).map(|(then, now)| now.duration_since(then).unsigned_abs());
        Ok(Some((id, Stored { version: version(object), content: SessionRecord { age, ..content } })))
    }
}

pub(super) fn epoch_in(object: &DynamicObject) -> Result<Epoch, Failure> {
    read_epoch(record(object)).map_err(|why| unreadable(object, why))
}

const fn kind(space: Space) -> &'static str {
    match space {
        Space::Locks => "claim",
        Space::Members => "member",
        Space::Shards => "shard",
        Space::Waiters => "waiter",
    }
}

/// A claim is written once, so its version is only its uid.
pub(super) fn version(object: &DynamicObject) -> Version {
    Version { uid: Uid(object.uid().unwrap_or_default().into()), ..Version::numbered(Revision(writes(object))) }
}

/// Whether this is that version of a session, and the session has not ended.
pub(super) fn is_at(object: &DynamicObject, wanted: &Version) -> bool {
    !is_deleted(object) && version(object) == *wanted
}

pub(super) fn token(object: &DynamicObject) -> Result<Revision, Failure> {
    object::version(object.metadata.resource_version.as_deref()).map_err(|fault| Failure::Refused(fault.message.into()))
}

/// Only a finalizer keeps such an object. Nobody can take the deletion back.
fn is_deleted(object: &DynamicObject) -> bool {
    object.metadata.deletion_timestamp.is_some()
}

fn writes(object: &DynamicObject) -> i64 {
    object.annotations().get(WRITES).and_then(|text| text.parse().ok()).unwrap_or_default()
}

fn record(object: &DynamicObject) -> &[u8] {
    object.annotations().get(RECORD).map_or(&[], |text| text.as_bytes())
}

fn unreadable(object: &DynamicObject, why: Unreadable) -> Failure {
    Failure::Refused(format!("{} {why}", place(object)).into())
}

fn skip<T>(object: &DynamicObject) -> Option<T> {
    foreign_records::skip(&place(object));
    None
}

fn place(object: &DynamicObject) -> String {
    format!("the Lease {}/{}", object.namespace().unwrap_or_default(), object.name_any())
}

#[cfg(test)]
mod tests {
    use bellwether_locks::SLOTS_MAX;

    use super::*;

    #[test]
    fn the_names_are_stable_and_fit() {
        let slot = Slot { name: LockName::parse("abc").expect("the name is valid"), index: SLOTS_MAX - 1 };
        let web = Objects::of("web");
        assert_eq!(web.claim_name(&slot), "web.lock.ba7816bf8f01cfea414140de5dae2223.1023");
        let shard = slot.name.clone().in_space(Space::Shards).slot(7);
        assert_eq!(web.claim_name(&shard), "web.lock.b53759617ad87513928180983bbf98cb.7");
        assert_eq!(web.session_name(SessionId(171)), "web.session.00000000000000ab");
        let longest = Objects::of(&"x".repeat(LEASE_NAME_BYTES_MAX));
        assert_eq!((longest.claim_name(&slot).len(), longest.label.len(), longest.check_length()), (253, 32, Ok(())));
        assert!(Objects::of(&"x".repeat(LEASE_NAME_BYTES_MAX + 1)).check_length().is_err());
    }
}
