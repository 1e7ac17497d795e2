//! Reads the keys that forbid a candidate to lead, as a part of other transactions.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bellwether_election::etcd::{Blockers, CallError, CallErrorKind, Layout};
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::Epoch;
use etcd_client::{Client, Compare, CompareOp, GetOptions, KeyValue, Txn, TxnOp, TxnOpResponse, TxnResponse};
use serde::{Deserialize, Serialize};

use super::error::from_client_error;
use super::session::Session;

/// The ranges below the lock key that contain all hexadecimal numbers, but not `announced`, `candidates/`, `locks/` and
/// `once/`. So the cost of a read does not grow with the election.
const QUEUE_RANGES: [(&str, &str); 3] = [("1", "ag"), ("b", "cag"), ("cb", "fg")];
/// How many keys of each range are read. One is not enough, because other programs may have keys there. All
/// together stay below the 128 comparisons that etcd allows in a transaction.
const RANGE_KEYS_MAX: i64 = 32;
/// The version of [`ResetMarkJson`]. A mark of another version is not parsed.
const RESET_MARK_VERSION: u32 = 1;

#[derive(Deserialize, Serialize)]
struct ResetMarkJson {
    version: u32,
    reset_in_epoch: u64,
}

/// The keys of one election that can forbid leading.
#[derive(Debug)]
pub(super) struct BlockerKeys {
    lock: LockKeyName,
    /// How many kinds of veto etcd's permissions hide from this user.
    hidden: AtomicUsize,
    has_warned: AtomicBool,
}

impl BlockerKeys {
    pub(super) fn new(lock: &LockKeyName) -> Self {
        Self { lock: lock.clone(), hidden: AtomicUsize::new(0), has_warned: AtomicBool::new(false) }
    }

    pub(super) fn put_reset_mark(&self, epoch: Epoch) -> TxnOp {
        let json = ResetMarkJson { version: RESET_MARK_VERSION, reset_in_epoch: epoch.0 };
        TxnOp::put(self.lock.reset_mark(), serde_json::to_vec(&json).expect("numbers always serialize"), None)
    }

    /// Runs the transaction of `build`, which must end each of its branches with the given reads. etcd refuses a whole
    /// transaction for one key without a permission. Then such reads are left out from now on.
    pub(super) async fn read_with(
        &self,
        client: &mut Client,
        build: impl Fn(Vec<TxnOp>) -> Txn,
    ) -> Result<(TxnResponse, Blockers), CallError> {
        let (mark, other_layout) = (vec![TxnOp::get(self.lock.reset_mark(), None)], self.other_layout_reads());
        // The first kind needs an optional permission. An observer may also lack that for the second.
        let kinds = match self.lock.layout() {
            Layout::Key => [other_layout, mark],
            Layout::Queue => [mark, other_layout],
        };
        let mut hidden = self.hidden.load(Ordering::Relaxed);
        loop {
            let reads = kinds[hidden..].concat();
            match self.run(client, reads.len(), build(reads)).await {
                Err(error) if error.kind == CallErrorKind::PermissionDenied && hidden < kinds.len() => hidden += 1,
                result => return result.inspect(|_| self.hidden.store(hidden, Ordering::Relaxed)),
            }
        }
    }

    /// Runs a transaction whose last `reads` operations read vetoes.
    async fn run(&self, client: &mut Client, reads: usize, txn: Txn) -> Result<(TxnResponse, Blockers), CallError> {
        let response = client.txn(txn).await.map_err(from_client_error)?;
        let found = response.op_responses().into_iter().rev().take(reads).flat_map(|read| match read {
            TxnOpResponse::Get(mut read) => read.take_kvs(),
            TxnOpResponse::Put(_) | TxnOpResponse::Delete(_) | TxnOpResponse::Txn(_) => Vec::new(),
        });
        let name = self.lock.reset_mark();
        let (mark, others): (Vec<_>, Vec<_>) = found.partition(|kv| kv.key() == name.as_bytes());
        let reset_in = mark.first().and_then(|kv| parse_reset_mark(kv.value()));
        let other_layout = match self.lock.layout() {
            Layout::Key => self.has_queue_key(client, &others).await?,
            Layout::Queue => !others.is_empty(),
        };
        Ok((response, Blockers { other_layout, reset_in, held: None }))
    }

    fn other_layout_reads(&self) -> Vec<TxnOp> {
        let (lock, names) = (self.lock.as_str(), || GetOptions::new().with_keys_only());
        let range = |(from, to)| {
            let options = names().with_range(format!("{lock}/{to}")).with_limit(RANGE_KEYS_MAX);
            TxnOp::get(format!("{lock}/{from}"), Some(options))
        };
        match self.lock.layout() {
            Layout::Key => QUEUE_RANGES.map(range).into(),
            Layout::Queue => {
                let candidates = self.lock.clone().with(Layout::Key).candidates_prefix();
                vec![TxnOp::get(candidates, Some(names().with_prefix().with_limit(1)))]
            }
        }
    }

    /// A key of a queue is named after its lease. The name alone proves nothing: `<lock key>/db` may be the lock of another
    /// election. The leases take a request of their own, because etcd 3.7 leaves them out of a read without values.
    async fn has_queue_key(&self, client: &mut Client, keys: &[KeyValue]) -> Result<bool, CallError> {
        let has_other_lease = |kv: &KeyValue| {
            let name = kv.key_str().ok()?.strip_prefix(self.lock.as_str())?.strip_prefix('/')?;
            Some(Compare::lease(kv.key(), CompareOp::NotEqual, i64::from_str_radix(name, 16).ok()?))
        };
        let compares: Vec<Compare> = keys.iter().filter_map(has_other_lease).collect();
        if compares.is_empty() {
            return Ok(false);
        }
        let response = client.txn(Txn::new().when(compares)).await.map_err(from_client_error)?;
        Ok(!response.succeeded())
    }

    /// Warns once if vetoes are hidden. That matters only to a sidecar that leads.
    pub(super) fn warn_of_restriction(&self) {
        let hidden = self.hidden.load(Ordering::Relaxed);
        if hidden == 0 || self.has_warned.swap(true, Ordering::Relaxed) {
            return;
        }
        let (unseen, permission) = match self.lock.layout() {
            Layout::Key if hidden > 1 => (
                "candidates with --lock queue and the mark of a wiped store",
                format!("read and write on the prefix {}/", self.lock.as_str()),
            ),
            Layout::Key => ("candidates with --lock queue", format!("read on the prefix {}/", self.lock.as_str())),
            Layout::Queue => ("the mark of a wiped store", format!("read and write on {}", self.lock.reset_mark())),
        };
        tracing::warn!(
            "the election works, but etcd's permissions hide {unseen} from this sidecar; grant its user {permission}, \
             then restart it"
        );
    }
}

/// Whether the key has candidates with another layout than that of `lock`.
pub(super) async fn sees_other_candidates(session: &Session, lock: &LockKeyName) -> Result<bool, CallError> {
    let keys = BlockerKeys::new(lock);
    let (_, blockers) = keys.read_with(&mut session.client().await?, |reads| Txn::new().and_then(reads)).await?;
    Ok(blockers.other_layout)
}

/// `None` for an announcement, for another version and for invalid values.
pub fn parse_reset_mark(value: &[u8]) -> Option<Epoch> {
    let json: ResetMarkJson = serde_json::from_slice(value).ok()?;
    (json.version == RESET_MARK_VERSION).then_some(Epoch(json.reset_in_epoch))
}
