//! The calls that name a deputy, and its release.

use bellwether_election::etcd::{Body, CallErrorKind, CallResult, CandidateRecord, Response, WatchTarget};
use bellwether_process::input::shell_word;
use bellwether_types::ids::{Identity, LeaseId, Revision};
use etcd_client::{Client, Compare, CompareOp, PutOptions, Txn, TxnOp};

use super::txn::{created_at, gone, has_lease, lock_and_candidate};
use crate::endpoint::Endpoint;
use crate::error::from_client_error;
use crate::held::HeldOps;
use crate::keys::{ElectionKeys, candidate_record_json, header};
use crate::pool::ATTEMPT_TIMEOUT;
use crate::session::Session;

/// The term holds the lock, and its leader's key has this version. So of a dismissal and a release only one succeeds.
fn is_unchanged(keys: &ElectionKeys, leader: &str, lease: LeaseId, [token, version]: [Revision; 2]) -> Vec<Compare> {
    let has_version = Compare::mod_revision(leader, CompareOp::Equal, version.0);
    vec![created_at(keys.lock(), token), has_lease(keys.lock(), lease), has_version, has_lease(leader, lease)]
}

pub(super) async fn appoint(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    versions: [Revision; 2],
    record: &CandidateRecord,
) -> CallResult {
    let own = keys.my_candidate(None);
    let put = TxnOp::put(own.as_str(), candidate_record_json(record), Some(PutOptions::new().with_lease(lease.0)));
    let txn = |write| {
        let reads = vec![keys.read_lock(), TxnOp::get(own.as_str(), None)];
        let txn = Txn::new().when(is_unchanged(keys, &own, lease, versions));
        txn.and_then([vec![write], reads.clone()].concat()).or_else(reads)
    };
    let response = match client.txn(txn(put)).await.map_err(from_client_error) {
        // A full etcd still deletes. No deputy can release without the key, so that dismisses it too.
        Err(error) if error.kind == CallErrorKind::NoSpace && record.deputy.is_none() => {
            client.txn(txn(TxnOp::delete(own.as_str(), None))).await.map_err(from_client_error)?
        }
        result => result?,
    };
    let (lock, candidate) = lock_and_candidate(keys, &response)?;
    Ok(Response { header: header(response.header())?, body: Body::Appointed { lock, candidate } })
}

pub(super) async fn release_for(
    mut client: Client,
    keys: &ElectionKeys,
    leader: &Identity,
    lease: LeaseId,
    versions: [Revision; 2],
) -> CallResult {
    let leader = keys.watch_key(&WatchTarget::Candidate(leader.clone()));
    let txn = |held: Option<HeldOps<'_>>| {
        let mut deletes = vec![TxnOp::delete(keys.lock(), None), TxnOp::delete(leader.as_str(), None)];
        deletes.extend(held.map(|held| held.if_of(None, Some(lease), held.delete())));
        let release = Txn::new().when(is_unchanged(keys, &leader, lease, versions)).and_then(deletes);
        // No candidate can claim in a full etcd, but a leader that was only paused can go on. So a full etcd must refuse
        // the release. It does so because of this put, although a transaction without a condition never runs it.
        Txn::new().and_then([TxnOp::txn(release)]).or_else([TxnOp::put(leader.as_str(), "", None)])
    };
    gone(&keys.held.write(&mut client, txn).await?)
}

/// Warns if this user could not delete a leader's candidate key. Otherwise only a failed release would show that.
/// etcd checks the permissions of both branches of a transaction, so nothing is deleted.
pub(crate) async fn check_release_permission(endpoint: &Endpoint, keys: &ElectionKeys) {
    let prefix = &keys.candidates_prefix();
    let ask = |session: Session| async move {
        let txn = Txn::new().or_else([TxnOp::delete(prefix.as_str(), None)]);
        session.client().await?.txn(txn).await.map_err(from_client_error)
    };
    // The election's own calls report all other failures.
    if endpoint.call(ATTEMPT_TIMEOUT, ask).await.is_err_and(|error| error.kind == CallErrorKind::PermissionDenied) {
        tracing::warn!(
            "--failover-time: this replica may not write all keys below {prefix}. As the deputy it must delete the \
             leader's key there, or a lost leader costs the whole lease. Grant that to its role: etcdctl role \
             grant-permission ROLE readwrite --prefix=true {}",
            shell_word(prefix)
        );
    }
}
