//! The parts of transactions that several calls share.

use bellwether_election::etcd::{Body, CallError, CallResult, CandidateKey, LockKey, Response};
use bellwether_types::ids::{LeaseId, Revision};
use etcd_client::{Compare, CompareOp, Txn, TxnOp, TxnOpResponse, TxnResponse};

use crate::error::missing_in_response;
use crate::keys::{ElectionKeys, header};

/// A transaction whose write may be left out. etcd answers one without any operation from a member's own state, and an
/// old revision in that answer would look like a restored store. So the other branch reads.
pub(super) fn linearizable(keys: &ElectionKeys, conditions: Vec<Compare>, write: Option<TxnOp>) -> Txn {
    Txn::new().when(conditions).and_then(Vec::from_iter(write)).or_else([TxnOp::get(keys.lock(), None)])
}

pub(super) fn created_at(key: &str, create_revision: Revision) -> Compare {
    Compare::create_revision(key, CompareOp::Equal, create_revision.0)
}

pub(super) fn has_lease(key: &str, lease: LeaseId) -> Compare {
    Compare::lease(key, CompareOp::Equal, lease.0)
}

/// The first key of each read in a transaction, whatever it wrote.
pub(super) fn reads(response: &TxnResponse) -> impl Iterator<Item = Option<etcd_client::KeyValue>> {
    response.op_responses().into_iter().filter_map(|read| match read {
        TxnOpResponse::Get(mut read) => Some(read.take_kvs().into_iter().next()),
        TxnOpResponse::Put(_) | TxnOpResponse::Delete(_) | TxnOpResponse::Txn(_) => None,
    })
}

/// The results of the first two reads in a transaction, whatever it wrote.
pub(super) fn lock_and_candidate(
    keys: &ElectionKeys,
    response: &TxnResponse,
) -> Result<(Option<LockKey>, Option<CandidateKey>), CallError> {
    let mut reads = reads(response);
    let lock = reads.next().ok_or_else(|| missing_in_response("the lock key"))?;
    let candidate = reads.next().ok_or_else(|| missing_in_response("the candidate key"))?;
    Ok((lock.map(|kv| keys.lock_key(&kv)), candidate.map(|kv| keys.candidate_key(&kv))))
}

/// The answer to a delete under conditions. If one does not hold, the key in question does not exist any more, which is
/// a success too.
pub(super) fn gone(response: &TxnResponse) -> CallResult {
    Ok(Response { header: header(response.header())?, body: Body::Gone })
}
