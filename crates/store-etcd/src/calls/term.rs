//! The etcd transactions with which a leader acquires, moves and releases the lock. The core's `Call` specifies each.
//!
//! The parameter `queued` is the lease after which the candidate key is named. It is set only in the queue layout.

use std::time::Duration;

use bellwether_election::etcd::{Body, CallResult, CandidateRecord, ClaimGuard, LockKey, MovedKeys, Response};
use bellwether_types::ids::{Epoch, Identity, LeaseId, Revision};
use etcd_client::{Client, Compare, CompareOp, PutOptions, Txn, TxnOp};

use super::txn::{created_at, gone, has_lease, linearizable, lock_and_candidate, reads};
use crate::error::{from_client_error, missing_in_response};
use crate::held::HeldOps;
use crate::keys::{ElectionKeys, announcement_json, candidate_record_json, header};

/// Acquires the lock by creating the lock key if it is missing. With `guard`, the `held` key must be missing too.
pub(super) async fn claim(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    record: &CandidateRecord,
    guard: Option<ClaimGuard>,
) -> CallResult {
    let attached = || Some(PutOptions::new().with_lease(lease.0));
    let candidate = keys.my_candidate(None);
    let txn = |blockers: Vec<TxnOp>, held: Option<HeldOps<'_>>| {
        let mut conditions = vec![created_at(keys.lock(), Revision(0))];
        let mut puts = vec![
            TxnOp::put(keys.lock(), keys.identity.as_str(), attached()),
            TxnOp::put(candidate.as_str(), candidate_record_json(record), attached()),
        ];
        if let Some(ClaimGuard { place, ttl }) = guard {
            conditions.extend([created_at(&candidate, place), has_lease(&candidate, lease)]);
            conditions.extend(held.map(HeldOps::is_missing));
            puts.extend(held.map(|held| held.put(lease, ttl)));
        }
        Txn::new()
            .when(conditions)
            .and_then([puts, blockers.clone()].concat())
            .or_else([vec![TxnOp::get(keys.lock(), None)], blockers].concat())
    };
    let (response, blockers) = keys.held.read_with(&mut client, &keys.blockers, txn).await?;
    let header = header(response.header())?;
    let won = response.succeeded();
    let lock = if won {
        let (holder, lease, at) = (keys.identity.clone(), Some(lease), header.revision);
        Some(LockKey { holder, lease, create_revision: at, mod_revision: at })
    } else {
        reads(&response).next().ok_or_else(|| missing_in_response("the lock key"))?.map(|kv| keys.lock_key(&kv))
    };
    Ok(Response { header, body: Body::Claimed { won, lock, blockers } })
}

/// Creates the `held` key if it is missing and this candidate still holds the lock key.
pub(super) async fn hold(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    token: Revision,
    ttl: Duration,
) -> CallResult {
    let txn = |held: Option<HeldOps<'_>>| {
        // Leave another program's `held` key alone. A transaction without the put writes nothing to etcd's log.
        let held = held.filter(|_| !keys.held.is_foreign());
        let mut conditions = vec![created_at(keys.lock(), token), has_lease(keys.lock(), lease)];
        conditions.extend(held.map(HeldOps::is_missing));
        linearizable(keys, conditions, held.map(|held| held.put(lease, ttl)))
    };
    let header = header(keys.held.write(&mut client, txn).await?.header())?;
    Ok(Response { header, body: Body::Holding { is_permitted: !keys.held.is_denied() } })
}

/// Attaches this candidate's keys to the lease `to`, if they are unchanged and still have the lease `from`.
pub(super) async fn move_keys(
    mut client: Client,
    keys: &ElectionKeys,
    queued: Option<LeaseId>,
    [from, to]: [LeaseId; 2],
    ttl: Duration,
    moved: MovedKeys,
) -> CallResult {
    let attached = || PutOptions::new().with_lease(to.0);
    let candidate = keys.my_candidate(queued);
    let versions = [(keys.lock(), moved.lock.map(|(_, version)| version)), (candidate.as_str(), moved.candidate)];
    let txn = |held: Option<HeldOps<'_>>| {
        let (mut conditions, mut writes) = (Vec::new(), Vec::new());
        for (key, version) in versions.into_iter().filter_map(|(key, version)| Some((key, version?))) {
            conditions.extend([Compare::mod_revision(key, CompareOp::Equal, version.0), has_lease(key, from)]);
            writes.push(TxnOp::put(key, "", Some(attached().with_ignore_value())));
        }
        writes.extend(held.zip(moved.lock).map(|(held, _)| held.if_of(None, Some(from), held.put(to, ttl))));
        writes.extend(keys.second_key(queued, from).map(|key| TxnOp::delete(key, None)));
        writes.extend(keys.second_key(queued, to).map(|key| TxnOp::put(key, keys.identity.as_str(), Some(attached()))));
        let reads = vec![keys.read_lock(), TxnOp::get(candidate.as_str(), None)];
        Txn::new().when(conditions).and_then([writes, reads.clone()].concat()).or_else(reads)
    };
    let response = keys.held.write(&mut client, txn).await?;
    let (lock, candidate) = lock_and_candidate(keys, &response)?;
    Ok(Response { header: header(response.header())?, body: Body::Moved { lock, candidate } })
}

/// After a restart, rewrites the candidate key if the lock key still has the saved lease and fencing token.
pub(super) async fn resume(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    token: Revision,
    record: &CandidateRecord,
) -> CallResult {
    let candidate = keys.my_candidate(None);
    let attached = Some(PutOptions::new().with_lease(lease.0));
    let reads = [TxnOp::get(keys.lock(), None), TxnOp::get(candidate.as_str(), None)];
    let txn = Txn::new()
        .when([created_at(keys.lock(), token), has_lease(keys.lock(), lease), has_lease(&candidate, lease)])
        .and_then([
            TxnOp::put(candidate.as_str(), candidate_record_json(record), attached),
            reads[0].clone(),
            reads[1].clone(),
        ])
        .or_else(reads);
    let response = client.txn(txn).await.map_err(from_client_error)?;
    let (lock, candidate) = lock_and_candidate(keys, &response)?;
    let candidate = candidate.filter(|_| response.succeeded());
    Ok(Response { header: header(response.header())?, body: Body::Resumed { candidate, lock } })
}

/// Writes the key `announced` if this candidate still holds the lock. In a switchover, the value names the successor.
pub(super) async fn announce(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    [token, version]: [Revision; 2],
    successor: Option<&Identity>,
) -> CallResult {
    let attached = || Some(PutOptions::new().with_lease(lease.0));
    let mut puts = vec![TxnOp::put(
        keys.announcement(),
        announcement_json(&keys.identity, [token, version], successor),
        attached(),
    )];
    puts.extend(successor.map(|_| TxnOp::put(keys.lock(), keys.identity.as_str(), attached())));
    let txn = Txn::new()
        .when([
            created_at(keys.lock(), token),
            Compare::mod_revision(keys.lock(), CompareOp::Equal, version.0),
            has_lease(keys.lock(), lease),
        ])
        .and_then(puts);
    let response = client.txn(txn).await.map_err(from_client_error)?;
    Ok(Response { header: header(response.header())?, body: Body::Announced })
}

/// Releases the lock by deleting the lock key and the `held` key, if they still belong to this candidate's term.
pub(super) async fn delete_lock(
    mut client: Client,
    keys: &ElectionKeys,
    queued: Option<LeaseId>,
    token: Revision,
    lease: LeaseId,
    leaves_line: bool,
) -> CallResult {
    let key = keys.lock_held_by(queued.unwrap_or(lease));
    let txn = |held: Option<HeldOps<'_>>| {
        let own_held = |created_at| Vec::from_iter(held.map(|held| held.if_of(created_at, Some(lease), held.delete())));
        let second = keys.second_key(queued, lease).or_else(|| leaves_line.then(|| keys.my_candidate(None)));
        let deletes = [key.clone()].into_iter().chain(second).map(|key| TxnOp::delete(key, None));
        Txn::new()
            .when([created_at(&key, token), has_lease(&key, lease)])
            .and_then(deletes.chain(own_held(None)).collect::<Vec<_>>())
            .or_else(own_held(Some(token)))
    };
    gone(&keys.held.write(&mut client, txn).await?)
}

/// Writes the blocker that says that the terms of `epoch` could repeat, because the store was restored or wiped.
pub(super) async fn mark_reset(mut client: Client, keys: &ElectionKeys, epoch: Epoch) -> CallResult {
    let txn = Txn::new().and_then([keys.blockers.put_reset_mark(epoch)]);
    let response = client.txn(txn).await.map_err(from_client_error)?;
    Ok(Response { header: header(response.header())?, body: Body::Marked })
}
