//! Finds out whether the endpoints belong to one etcd. Two etcds would each give out the same run, or the same lock.
//!
//! Ids prove nothing: all etcds with default flags have the same ones. So a lease with a random id is granted through one
//! endpoint and looked up at the others. That changes no key, and needs no permission.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_process::random::random;
use bellwether_types::ids::LeaseId;
use bellwether_types::response_time::response_limit;
use etcd_client::LeaseGrantOptions;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::endpoint::Endpoint;
use super::error::{call_error, comparison_pending, from_client_error};
use super::pool::{ATTEMPT_TIMEOUT, Endpoints, call_at};
use super::session::Session;

/// Longer than the comparison with a slow endpoint takes. Then etcd removes the lease, also if this process has died.
const LEASE_TTL_SECONDS: i64 = 20;

/// What the endpoints know of a lease. Those that are down are left out.
#[derive(Default)]
struct Census<'a> {
    /// More than half of the endpoints know it. As in the election, that is enough, because only one etcd can have that many.
    has_majority: bool,
    foreign: Vec<&'a Endpoint>,
    /// An endpoint works, but has not yet shown where it belongs.
    is_undecided: bool,
}

pub(super) async fn grant_lease(endpoint: &Endpoint) -> Result<LeaseId, CallError> {
    let id = (random() >> 1).cast_signed();
    let options = || Some(LeaseGrantOptions::new().with_id(id));
    call_at(endpoint, |mut client| async move { client.lease_grant(LEASE_TTL_SECONDS, options()).await }).await?;
    Ok(LeaseId(id))
}

/// An endpoint that belongs to another etcd than the one in use, which has just granted `lease`.
///
/// If more than half of the endpoints belong to other etcds, the endpoint in use is the stray one. It then fails like a
/// member that is down, so that the caller goes on to the next.
pub(super) async fn foreign_endpoint(known: &Endpoints, lease: LeaseId) -> Result<Option<&Endpoint>, CallError> {
    let Census { has_majority, mut foreign, is_undecided } = census(&known.all, known.in_use(), lease).await?;
    if has_majority {
        return Ok(None);
    }
    if foreign.len() * 2 > known.all.len() {
        let why = "--etcd-endpoints names more than one etcd cluster, and most endpoints belong to another than this \
                   one; repair this member if it has formed its own cluster, or correct the list";
        return Err(call_error(CallErrorKind::Unavailable, why));
    }
    if foreign.is_empty() && is_undecided { Err(comparison_pending()) } else { Ok(foreign.pop()) }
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

/// What a test has found out about the endpoints.
pub(super) struct Comparison<'a> {
    /// A member of the etcd in which a candidate would lead. `None` if no etcd has enough of the endpoints.
    pub(super) member: Option<&'a Endpoint>,
    /// Two endpoints that belong to different etcds.
    pub(super) differing: Option<[&'a Endpoint; 2]>,
}

/// Applies the election's rule for a test, which must leave nothing behind. `first` is an endpoint that responds.
pub(super) async fn compare<'a>(all: &'a [Arc<Endpoint>], first: &'a Endpoint) -> Comparison<'a> {
    let Census { has_majority, foreign, .. } = trial_census(all, first).await.unwrap_or_default();
    let Some(other) = foreign.first() else { return Comparison { member: Some(first), differing: None } };
    let (mut member, differing) = (has_majority.then_some(first), Some([first, *other]));
    for other in foreign {
        if member.is_none() && trial_census(all, other).await.is_some_and(|census| census.has_majority) {
            member = Some(other);
        }
    }
    Comparison { member, differing }
}

async fn trial_census<'a>(all: &'a [Arc<Endpoint>], first: &Endpoint) -> Option<Census<'a>> {
    if all.len() < 2 {
        return None;
    }
    let lease = grant_lease(first).await.ok()?;
    let census = census(all, first, lease).await;
    call_at(first, |mut client| async move { client.lease_revoke(lease.0).await }).await.ok()?;
    census.ok()
}

/// It ends as soon as there is a majority, so a silent member delays no start. `first` has granted the lease.
async fn census<'a>(all: &'a [Arc<Endpoint>], first: &Endpoint, lease: LeaseId) -> Result<Census<'a>, CallError> {
    let ask = |other: &'a Arc<Endpoint>| async move { (&**other, knows(other, lease).await) };
    let mut responses: FuturesUnordered<_> = all.iter().filter(|it| it.url() != first.url()).map(ask).collect();
    let (mut members, mut census) = (1, Census::default());
    while members * 2 <= all.len()
        && let Some((other, response)) = responses.next().await
    {
        match response {
            Ok(Some(true)) => members += 1,
            Ok(Some(false)) => census.foreign.push(other),
            Ok(None) => census.is_undecided = true,
            Err(_down) => {}
        }
    }
    census.has_majority = members * 2 > all.len();
    // The lease expires if this machine is paused.
    if !census.foreign.is_empty() && !first.call(ATTEMPT_TIMEOUT, |session| look_up(session, lease)).await? {
        return Err(call_error(CallErrorKind::Timeout, "the comparison of the endpoints took too long"));
    }
    Ok(census)
}

/// `None` if the endpoint works but has not decided the question. An error means that it is down.
async fn knows(endpoint: &Endpoint, lease: LeaseId) -> Result<Option<bool>, CallError> {
    let ask = |session| look_up(session, lease);
    let ask_patiently = || endpoint.call_within(ATTEMPT_TIMEOUT, response_limit(ATTEMPT_TIMEOUT), ask);
    let mut found = endpoint.call(ATTEMPT_TIMEOUT, ask).await;
    // One failure proves little: a faster endpoint may have overtaken this one, or only the old connection has ended.
    // An endpoint that is down delays only one start.
    if found.is_err() && !endpoint.seemed_down.load(Ordering::Relaxed) {
        found = ask_patiently().await;
    }
    let known = match found {
        Ok(true) => Ok(Some(true)),
        // A member that takes itself for etcd's leader responds from its own state. A linearizable read brings that up to date.
        Ok(false) if endpoint.is_healthy(ATTEMPT_TIMEOUT).await => Ok(ask_patiently().await.ok()),
        Ok(false) => Ok(None),
        Err(error) if error.kind == CallErrorKind::Timeout && endpoint.is_healthy(ATTEMPT_TIMEOUT).await => Ok(None),
        Err(error) => Err(error),
    };
    endpoint.seemed_down.store(known.is_err(), Ordering::Relaxed);
    known
}

async fn look_up(session: Session, lease: LeaseId) -> Result<bool, CallError> {
    let found = session.client().await?.lease_time_to_live(lease.0, None).await;
    Ok(found.map_err(from_client_error)?.granted_ttl() > 0)
}
