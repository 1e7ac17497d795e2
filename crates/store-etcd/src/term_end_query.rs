//! Reads what the core needs to say how a term ended: the time of a lease, and the history around a deletion.

use std::time::Duration;

use bellwether_election::etcd::{
    CallError, CallErrorKind, Deletion, Finding, Layout, LeaseTime, REVOKE_WAIT, Subject, WatchTarget,
};
use bellwether_types::ids::{LeaseId, Revision};
use etcd_client::{Client, GetOptions, KeyValue, WatchFilterType, WatchOptions};
use tokio::time::sleep;

use super::endpoint::Endpoint;
use super::error::from_client_error;
use super::keys::ElectionKeys;
use super::session::Session;
use super::watch;

/// Nothing but a log line waits for an inquiry, so a slow etcd gets much more than `REVOKE_WAIT`.
const INQUIRY_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run(endpoint: &Endpoint, keys: &ElectionKeys, subject: Subject) -> Finding {
    match subject {
        Subject::Lease(lease) => {
            let read = |session: Session| async move { lease_time(&mut session.client().await?, lease).await };
            Finding::Lease(lease, attempt(endpoint, read).await.flatten())
        }
        Subject::Deletion { token, after } => {
            Finding::Deletion(token, attempt(endpoint, |session| Box::pin(deletion(session, keys, token, after))).await)
        }
    }
}

async fn attempt<T, Read>(endpoint: &Endpoint, read: impl Fn(Session) -> Read) -> Option<T>
where
    Read: Future<Output = Result<T, CallError>>,
{
    endpoint
        .call_within(INQUIRY_TIMEOUT, INQUIRY_TIMEOUT, read)
        .await
        .inspect_err(|error| tracing::debug!(error = error.message, "a read that explains the end of a term failed"))
        .ok()
}

/// `None` if the lease does not exist. etcd reports a granted TTL of 0 for a lease that it has revoked.
pub(super) async fn lease_time(client: &mut Client, lease: LeaseId) -> Result<Option<LeaseTime>, CallError> {
    let response = client.lease_time_to_live(lease.0, None).await.map_err(from_client_error)?;
    let [granted, remaining] =
        [response.granted_ttl(), response.ttl()].map(|seconds| Duration::from_secs(seconds.try_into().unwrap_or(0)));
    Ok((!granted.is_zero()).then_some(LeaseTime { granted, remaining }))
}

async fn deletion(
    session: Session,
    keys: &ElectionKeys,
    token: Revision,
    after: Revision,
) -> Result<Deletion, CallError> {
    let (deleted_at, lock) = find_deletion(&session, keys, token, after).await?;
    let (mut client, lease) = (session.client().await?, LeaseId(lock.lease()));
    let mut candidate = None;
    if keys.layout() == Layout::Key {
        match read_at(&mut client, &keys.watch_key(&WatchTarget::Held), lease, deleted_at).await {
            Ok(Some(_)) => return Ok(Deletion::KeptHeldKey),
            // An election also works without permissions for that key.
            Ok(None) | Err(CallError { kind: CallErrorKind::PermissionDenied, .. }) => {}
            Err(error) => return Err(error),
        }
        let name = keys.watch_key(&WatchTarget::Candidate(keys.lock_key(&lock).holder));
        if read_at(&mut client, &name, lease, deleted_at).await?.is_some() {
            return Ok(Deletion::KeptCandidateKey);
        }
        candidate =
            read_at(&mut client, &name, lease, deleted_at - 1).await?.map(|kv| Box::new(keys.candidate_key(&kv)));
    }
    // etcd's leader answers this, and may not have applied an expiry that another member has reported already.
    let time = lease_time(&mut client, lease).await?.filter(|time| !time.remaining.is_zero());
    let mut has_ended_since = false;
    if time.is_some() && candidate.as_ref().is_some_and(|key| key.has_heartbeat()) {
        sleep(REVOKE_WAIT).await;
        has_ended_since = lease_time(&mut client, lease).await?.is_none();
    }
    Ok(Deletion::KeptNoKey { candidate, lease, time, has_ended_since })
}

/// The revision of the deletion, and the key before it. The candidate may have missed that event, so a watch replays it.
async fn find_deletion(
    session: &Session,
    keys: &ElectionKeys,
    token: Revision,
    after: Revision,
) -> Result<(i64, KeyValue), CallError> {
    let options =
        WatchOptions::new().with_start_revision(after.0 + 1).with_prev_key().with_filters([WatchFilterType::NoPut]);
    let mut stream = match keys.layout() {
        Layout::Key => watch::open(session, keys.lock(), options).await?,
        Layout::Queue => watch::open(session, &keys.candidates_prefix(), options.with_prefix()).await?,
    };
    loop {
        let response = watch::next_response(&mut stream).await?;
        let mut deletions = response.events().iter().filter_map(|event| event.kv().zip(event.prev_kv()));
        if let Some((deleted, before)) = deletions.find(|(_, before)| before.create_revision() == token.0) {
            return Ok((deleted.mod_revision(), before.clone()));
        }
    }
}

/// The key at a past revision, if it was attached to this lease.
async fn read_at(client: &mut Client, key: &str, lease: LeaseId, revision: i64) -> Result<Option<KeyValue>, CallError> {
    let read = client.get(key, Some(GetOptions::new().with_revision(revision))).await;
    Ok(read.map_err(from_client_error)?.take_kvs().pop().filter(|kv| kv.lease() == lease.0))
}
