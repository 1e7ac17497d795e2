//! The calls that write a candidate's key, and not the lock.

use bellwether_election::etcd::{Body, CallError, CallResult, CandidateRecord, Response};
use bellwether_types::ids::{LeaseId, Revision};
use etcd_client::{Client, Compare, CompareOp, PutOptions, Txn, TxnOp, TxnResponse};

use super::txn::{has_lease, reads};
use crate::error::{from_client_error, missing_in_response};
use crate::keys::{ElectionKeys, header};

pub(super) async fn register(
    client: Client,
    keys: &ElectionKeys,
    queued: Option<LeaseId>,
    lease: LeaseId,
    record: &CandidateRecord,
) -> CallResult {
    let key = keys.my_candidate(queued.or(Some(lease)));
    let is_absent = vec![Compare::create_revision(key.as_str(), CompareOp::Equal, 0)];
    let response = put_candidate(client, keys, &key, lease, record, is_absent).await?;
    let candidate = keys.candidate_key(&existing(&response)?);
    Ok(Response { header: header(response.header())?, body: Body::Registered(candidate) })
}

pub(super) async fn amend(
    client: Client,
    keys: &ElectionKeys,
    key: &str,
    lease: LeaseId,
    replaces: Revision,
    record: &CandidateRecord,
) -> CallResult {
    let is_unchanged = vec![Compare::mod_revision(key, CompareOp::Equal, replaces.0), has_lease(key, lease)];
    let response = put_candidate(client, keys, key, lease, record, is_unchanged).await?;
    let candidate = existing(&response).ok().map(|kv| keys.candidate_key(&kv));
    Ok(Response { header: header(response.header())?, body: Body::Amended(candidate) })
}

/// Writes a candidate's key if the guards hold, and reads it in both cases.
async fn put_candidate(
    mut client: Client,
    keys: &ElectionKeys,
    key: &str,
    lease: LeaseId,
    record: &CandidateRecord,
    guards: Vec<Compare>,
) -> Result<TxnResponse, CallError> {
    let put = TxnOp::put(key, keys.candidate_value(record), Some(PutOptions::new().with_lease(lease.0)));
    let read = || TxnOp::get(key, None);
    let txn = Txn::new().when(guards).and_then([put, read()]).or_else([read()]);
    client.txn(txn).await.map_err(from_client_error)
}

/// The key that a transaction has read, after it has written or found it.
fn existing(response: &TxnResponse) -> Result<etcd_client::KeyValue, CallError> {
    reads(response).flatten().next().ok_or_else(|| missing_in_response("the existing key"))
}
