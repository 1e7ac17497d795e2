//! The key `<lock key>/held`, as a part of other transactions. An election also works without it: the user may lack
//! the permission, or another program may use that name.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use bellwether_election::etcd::{Blockers, CallError, CallErrorKind, HeldKey, Layout};
use bellwether_process::input::shell_word;
use bellwether_process::timestamps::millis;
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::{LeaseId, Revision};
use bellwether_types::timings::LEASE_TTL_MAX;
use etcd_client::{Client, Compare, CompareOp, KeyValue, PutOptions, Txn, TxnOp, TxnOpResponse, TxnResponse};
use serde::{Deserialize, Serialize};

use super::blockers::BlockerKeys;
use super::error::from_client_error;

/// A later version must keep `lease_ms`, so the number is not checked.
const HELD_VERSION: u32 = 1;
/// After this many denials the key is left out for good. One can be chance: a role was granted again between two tries.
const DENIALS_MAX: u8 = 2;

#[derive(Deserialize, Serialize)]
struct HeldJson {
    version: u32,
    lease_ms: u64,
}

/// The operations on the key.
#[derive(Clone, Copy)]
pub(super) struct HeldOps<'a>(&'a str);

impl HeldOps<'_> {
    pub(super) fn is_missing(self) -> Compare {
        Compare::create_revision(self.0, CompareOp::Equal, 0)
    }

    pub(super) fn put(self, lease: LeaseId, ttl: Duration) -> TxnOp {
        let json = serde_json::to_vec(&HeldJson { version: HELD_VERSION, lease_ms: millis(ttl) });
        TxnOp::put(self.0, json.expect("numbers always serialize"), Some(PutOptions::new().with_lease(lease.0)))
    }

    pub(super) fn delete(self) -> TxnOp {
        TxnOp::delete(self.0, None)
    }

    /// Does this only if the key has this lease, and this `create_revision` if one is given. The transaction around it
    /// goes on in both cases.
    pub(super) fn if_of(self, created_at: Option<Revision>, lease: Option<LeaseId>, then: TxnOp) -> TxnOp {
        let mut conditions = vec![Compare::lease(self.0, CompareOp::Equal, lease.map_or(0, |lease| lease.0))];
        conditions.extend(created_at.map(|at| Compare::create_revision(self.0, CompareOp::Equal, at.0)));
        TxnOp::txn(Txn::new().when(conditions).and_then([then]))
    }
}

/// Whether this process can use the key.
#[derive(Debug)]
pub(super) struct HeldAccess {
    /// `None` in a queue.
    name: Option<String>,
    /// How many transactions etcd has accepted only without the key.
    denials: AtomicU8,
    /// The last read has shown a value that no sidecar has written.
    is_foreign: AtomicBool,
    has_warned: AtomicBool,
}

impl HeldAccess {
    pub(super) fn new(lock: &LockKeyName) -> Self {
        let name = (lock.layout() == Layout::Key).then(|| lock.held());
        Self { name, denials: 0.into(), is_foreign: false.into(), has_warned: false.into() }
    }

    fn permitted(&self) -> Option<HeldOps<'_>> {
        self.name.as_deref().filter(|_| !self.is_denied()).map(HeldOps)
    }

    pub(super) fn is_denied(&self) -> bool {
        self.denials.load(Ordering::Relaxed) >= DENIALS_MAX
    }

    /// etcd refuses a whole transaction for one key without a permission. This counts the transactions that it has
    /// accepted without this key.
    fn note_success(&self, held: Option<HeldOps<'_>>) {
        if held.is_none() && !self.is_denied() {
            self.denials.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn is_foreign(&self) -> bool {
        self.is_foreign.load(Ordering::Relaxed)
    }

    /// Runs the transaction of `build`.
    pub(super) async fn write(
        &self,
        client: &mut Client,
        build: impl Fn(Option<HeldOps<'_>>) -> Txn,
    ) -> Result<TxnResponse, CallError> {
        let mut held = self.permitted();
        loop {
            match client.txn(build(held)).await.map_err(from_client_error) {
                Err(error) if error.kind == CallErrorKind::PermissionDenied && held.is_some() => held = None,
                result => return result.inspect(|_| self.note_success(held)),
            }
        }
    }

    /// The same, but `build` must end each of its branches with the given reads: those of this key and of the vetoes.
    pub(super) async fn read_with(
        &self,
        client: &mut Client,
        blockers: &BlockerKeys,
        build: impl Fn(Vec<TxnOp>, Option<HeldOps<'_>>) -> Txn,
    ) -> Result<(TxnResponse, Blockers), CallError> {
        let (mut held, mut is_foreign) = (self.permitted(), self.is_foreign());
        loop {
            let read: Vec<TxnOp> = held.iter().map(|held| TxnOp::get(held.0, None)).collect();
            let txn = |others| build([read.clone(), others].concat(), held.filter(|_| !is_foreign));
            let (response, blockers) = match blockers.read_with(client, txn).await {
                Err(error) if error.kind == CallErrorKind::PermissionDenied && held.take().is_some() => continue,
                result => result?,
            };
            self.note_success(held);
            let found = held.and_then(|held| found_key(&response, held.0)).map(|kv| parse(&kv));
            self.is_foreign.store(found == Some(None), Ordering::Relaxed);
            // The other program's key may be the only reason why the conditions did not hold.
            if found != Some(None) || response.succeeded() || std::mem::replace(&mut is_foreign, true) {
                return Ok((response, Blockers { held: found.flatten(), ..blockers }));
            }
        }
    }

    /// Warns once if the key cannot be used. That matters only to a sidecar that leads.
    pub(super) fn warn_if_unusable(&self) {
        let Some(name) = &self.name else { return };
        let (cause, fix) = if self.is_denied() {
            ("etcd's permissions forbid", "grant its user read and write on that key, then restart it".to_owned())
        } else if self.is_foreign() {
            let fix = format!("if no other program needs that key, remove it: etcdctl del {}", shell_word(name));
            ("another program's value is in", fix)
        } else {
            return;
        };
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "the election works, but {cause} the key {name}, so two replicas can lead if somebody deletes the lock \
                 key; {fix}"
            );
        }
    }
}

fn found_key(response: &TxnResponse, name: &str) -> Option<KeyValue> {
    response.op_responses().into_iter().find_map(|read| match read {
        TxnOpResponse::Get(mut read) => read.take_kvs().pop().filter(|kv| kv.key() == name.as_bytes()),
        TxnOpResponse::Put(_) | TxnOpResponse::Delete(_) | TxnOpResponse::Txn(_) => None,
    })
}

fn parse(kv: &KeyValue) -> Option<HeldKey> {
    Some(HeldKey {
        lease: (kv.lease() != 0).then(|| LeaseId(kv.lease())),
        create_revision: Revision(kv.create_revision()),
        ttl: parse_held_ttl(kv.value())?,
    })
}

/// Decodes the value of the `held` key.
pub fn parse_held_ttl(value: &[u8]) -> Option<Duration> {
    let json: HeldJson = serde_json::from_slice(value).ok()?;
    Some(Duration::from_millis(json.lease_ms).min(LEASE_TTL_MAX))
}
