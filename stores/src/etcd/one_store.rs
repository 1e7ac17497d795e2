//! Finds out whether the endpoints belong to one etcd. Two etcds would each give out the same run, or the same lock.
//!
//! Ids prove nothing: all etcds with default flags have the same ones. So a new key, the mark, is written through one
//! endpoint and read from the others. The reads are linearizable, so a member that lags cannot miss it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bellwether_core::response_time::response_limit;
use etcd_client::{LeaseGrantOptions, PutOptions};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::endpoint::Endpoint;
use super::error::{call_error, from_client_error, login_pending};
use super::pool::{ATTEMPT_TIMEOUT, Endpoints, call_at};
use super::session::Session;
use crate::election::etcd::{CallError, CallErrorKind};
use crate::random::random;

/// Longer than a request about a job may take. Then etcd removes the mark, also if this process has died.
const MARK_TTL_SECONDS: i64 = 10;

/// An endpoint that belongs to another etcd than the one in use, which has written `mark`. Endpoints that are down are left out.
///
/// As in the election, it is enough that more than half of the endpoints belong to that one's etcd: only one etcd
/// can have that many. So a silent member delays no start. If more than half belong to other etcds, the endpoint in use is
/// the stray one. It then fails like a member that is down, so that the caller goes on to the next.
pub(super) async fn foreign_endpoint<'a>(known: &'a Endpoints, mark: &str) -> Result<Option<&'a Endpoint>, CallError> {
    let mut reads = FuturesUnordered::new();
    for other in known.others() {
        reads.push(async move { (other, has_key(other, mark).await) });
    }
    let count = reads.len() + 1;
    let (mut with_mark, mut foreign, mut is_undecided) = (1, Vec::new(), false);
    while let Some((other, read)) = reads.next().await {
        match read {
            Ok(Some(true)) => with_mark += 1,
            Ok(Some(false)) => foreign.push(other),
            Ok(None) => is_undecided = true,
            Err(_down) => {}
        }
        if with_mark * 2 > count {
            return Ok(None);
        }
    }
    // The mark expires if this machine is paused.
    if !foreign.is_empty() && has_key(known.in_use(), mark).await? != Some(true) {
        return Err(call_error(CallErrorKind::Timeout, "the comparison of the endpoints took too long"));
    }
    if foreign.len() * 2 > count {
        let why = "--etcd-endpoints names more than one etcd cluster, and most endpoints belong to another than this \
                   one; repair this member if it has formed its own cluster, or correct the list";
        return Err(call_error(CallErrorKind::Unavailable, why));
    }
    // The callers stay with the endpoint in use after this error.
    if foreign.is_empty() && is_undecided { Err(login_pending()) } else { Ok(foreign.pop()) }
}

/// What a test has found out about the endpoints.
pub(super) struct Comparison<'a> {
    /// A member of the etcd in which a candidate would lead. `None` if no etcd has enough of the endpoints.
    pub(super) member: Option<&'a Endpoint>,
    /// Two endpoints that belong to different etcds.
    pub(super) differing: Option<[&'a Endpoint; 2]>,
}

/// Applies the election's rule for a test, which must change no key. `first` is an endpoint that responds.
pub(super) async fn compare<'a>(endpoints: &'a [Arc<Endpoint>], first: &'a Endpoint) -> Comparison<'a> {
    let (has_majority, foreign) = members_by_lease(endpoints, first).await.unwrap_or_default();
    let Some(other) = foreign.first() else { return Comparison { member: Some(first), differing: None } };
    let (mut member, differing) = (has_majority.then_some(first), Some([first, *other]));
    for other in foreign {
        if member.is_none() && members_by_lease(endpoints, other).await.is_some_and(|(has_majority, _)| has_majority) {
            member = Some(other);
        }
    }
    Comparison { member, differing }
}

/// Whether most endpoints belong to the etcd of `first`, and those that were seen not to. A lease takes the place of the
/// mark. etcd's leader responds to the question about a lease, so a member that lags does not matter.
async fn members_by_lease<'a>(endpoints: &'a [Arc<Endpoint>], first: &Endpoint) -> Option<(bool, Vec<&'a Endpoint>)> {
    if endpoints.len() < 2 {
        return None;
    }
    let id = (random() >> 1).cast_signed();
    let options = || Some(LeaseGrantOptions::new().with_id(id));
    call_at(first, |mut client| async move { client.lease_grant(MARK_TTL_SECONDS, options()).await }).await.ok()?;
    let ask = |other: &'a Arc<Endpoint>| async move {
        let lease = call_at(other, |mut client| async move { client.lease_time_to_live(id, None).await }).await;
        (&**other, lease.map(|lease| lease.ttl() >= 0))
    };
    let mut responses: FuturesUnordered<_> = endpoints.iter().filter(|it| it.url() != first.url()).map(ask).collect();
    let (mut with_lease, mut foreign) = (1, Vec::new());
    while with_lease * 2 <= endpoints.len()
        && let Some((other, has_lease)) = responses.next().await
    {
        match has_lease {
            Ok(true) => with_lease += 1,
            Ok(false) => foreign.push(other),
            Err(_down) => {}
        }
    }
    // This fails if the lease has expired meanwhile.
    call_at(first, |mut client| async move { client.lease_revoke(id).await }).await.ok()?;
    Some((with_lease * 2 > endpoints.len(), foreign))
}

/// The message for a foreign endpoint.
pub(super) fn two_stores(known: &Endpoints, foreign: &Endpoint, harm: &str) -> String {
    format!(
        "--etcd-endpoints names more than one etcd cluster: {} and {} do not share their keys, so {harm}; name the \
         members of one cluster, on every machine",
        known.in_use().url(),
        foreign.url()
    )
}

/// Returns the key. It is among the jobs, because the user may have no other permission. With `~` it is no job's name
/// and sorts after all of them, so it pushes none out of a list. Two etcds can grant the same lease, so it also has a random number.
pub(super) async fn write_mark(endpoint: &Endpoint, prefix: &str) -> Result<String, CallError> {
    let granted = call_at(endpoint, |mut client| async move { client.lease_grant(MARK_TTL_SECONDS, None).await });
    let lease = granted.await?.id();
    let mark = format!("{prefix}~{:016x}-{lease:x}", random());
    let (key, options) = (mark.as_str(), || Some(PutOptions::new().with_lease(lease)));
    call_at(endpoint, |mut client| async move { client.put(key, "", options()).await }).await?;
    Ok(mark)
}

/// `None` if the endpoint serves reads but may hold the token back, as another etcd would.
async fn has_key(endpoint: &Endpoint, key: &str) -> Result<Option<bool>, CallError> {
    let read = |session: Session| async move {
        let found = session.client().await?.get(key, None).await.map_err(|error| from_client_error(&error))?;
        Ok(Some(!found.kvs().is_empty()))
    };
    let mut found = endpoint.call(ATTEMPT_TIMEOUT, read).await;
    // One failure proves little: a faster endpoint may have overtaken this one, or only the old connection has ended.
    // An endpoint that is down delays only one start.
    if found.is_err() && !endpoint.seemed_down.load(Ordering::Relaxed) {
        found = endpoint.call_within(ATTEMPT_TIMEOUT, response_limit(ATTEMPT_TIMEOUT), read).await;
    }
    let has_timed_out = found.as_ref().is_err_and(|error| error.kind == CallErrorKind::Timeout);
    if has_timed_out && endpoint.has_doubted_token() && endpoint.is_healthy(ATTEMPT_TIMEOUT).await {
        found = Ok(None);
    }
    endpoint.seemed_down.store(found.is_err(), Ordering::Relaxed);
    found
}
