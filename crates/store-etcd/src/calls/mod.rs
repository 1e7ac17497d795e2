//! The unary calls, one function each.

mod deputy;
mod leases;
mod line;
mod reads;
mod term;
mod txn;

use bellwether_election::etcd::{Call, CallResult, Request, WatchTarget};
use bellwether_types::response_time::response_limit;
use etcd_client::{Txn, TxnOp};

pub(super) use self::deputy::check_release_permission;
use self::deputy::{appoint, release_for};
use self::leases::{grant, revoke};
use self::line::{amend, register};
pub(super) use self::reads::observe;
use self::reads::{find, read_own_keys, read_successor};
use self::term::{announce, claim, delete_lock, hold, mark_reset, move_keys, resume};
use self::txn::{created_at, gone, linearizable};
use super::confirm::{ReadPath, confirm};
use super::endpoint::Endpoint;
use super::error::from_client_error;
use super::held::HeldOps;
use super::keys::ElectionKeys;
use super::probe::probe;
use super::session::Session;

pub(super) async fn execute(endpoint: &Endpoint, keys: &ElectionKeys, request: &Request) -> CallResult {
    // Boxed, because the largest call makes this future 18 KiB, which is too much for the stack.
    let send = |session| Box::pin(dispatch(session, keys, request));
    endpoint.call_within(request.timeout, response_limit(request.timeout), send).await
}

async fn dispatch(session: Session, keys: &ElectionKeys, request: &Request) -> CallResult {
    if request.call == Call::Probe {
        return probe(&session).await;
    }
    let mut client = session.client().await?;
    match &request.call {
        Call::Probe => unreachable!("a probe takes more than a client"),
        Call::Grant { lease, ttl } => grant(client, keys, *lease, *ttl).await,
        Call::Observe { place } => observe(client, keys, place.as_ref()).await,
        Call::Register { lease, record } => register(client, keys, request.queued, *lease, record).await,
        Call::Amend { lease, replaces, record } => {
            amend(client, keys, &keys.my_candidate(Some(*lease)), *lease, *replaces, record).await
        }
        Call::Invite { to, lease, replaces, record } => {
            amend(client, keys, &keys.watch_key(&WatchTarget::Candidate(to.clone())), *lease, *replaces, record).await
        }
        Call::Unregister { create_revision } => {
            let key = keys.my_candidate(request.queued);
            let txn = Txn::new().when([created_at(&key, *create_revision)]).and_then([TxnOp::delete(key, None)]);
            gone(&client.txn(txn).await.map_err(from_client_error)?)
        }
        Call::Claim { lease, record, guard } => claim(client, keys, *lease, record, *guard).await,
        Call::Move { from, to, ttl, keys: moved } => {
            move_keys(client, keys, request.queued, [*from, *to], *ttl, *moved).await
        }
        Call::Hold { lease, token, ttl } => hold(client, keys, *lease, *token, *ttl).await,
        Call::Resume { lease, token, record } => resume(client, keys, *lease, *token, record).await,
        Call::Announce { lease, token, version } => announce(client, keys, *lease, [*token, *version], None).await,
        Call::NameSuccessor { lease, token, version, successor } => {
            announce(client, keys, *lease, [*token, *version], Some(successor)).await
        }
        Call::ReadSuccessor { token } => read_successor(client, keys, *token).await,
        Call::Find { only } => find(client, keys, only.clone()).await,
        Call::Appoint { lease, token, replaces, record } => {
            appoint(client, keys, *lease, [*token, *replaces], record).await
        }
        Call::ReadLeader(leader) => find(client, keys, Some(leader.clone())).await,
        Call::ReleaseFor { leader, lease, token, version } => {
            release_for(client, keys, leader, *lease, [*token, *version]).await
        }
        Call::MarkReset { epoch } => mark_reset(client, keys, *epoch).await,
        Call::ReadOwnKeys => read_own_keys(client, keys, request.queued, ReadPath::ReadIndex).await,
        Call::Confirm => confirm(&session, |path| read_own_keys(client.clone(), keys, request.queued, path)).await,
        Call::DeleteLock { create_revision, lease, leaves_line } => {
            delete_lock(client, keys, request.queued, *create_revision, *lease, *leaves_line).await
        }
        Call::DeleteHeld(key) => {
            let delete = |held: HeldOps<'_>| held.if_of(Some(key.create_revision), key.lease, held.delete());
            gone(&keys.held.write(&mut client, |held| linearizable(keys, Vec::new(), held.map(delete))).await?)
        }
        Call::Revoke { lease } => revoke(client, keys, *lease).await,
    }
}
