//! Reads the state of an election once, for the command line.

use std::time::Duration;

use super::calls::observe;
use super::credentials::Credentials;
use super::endpoint::{CONNECT_TIMEOUT_MAX, Endpoint, Session};
use super::error::{EtcdError, call_error, from_client_error};
use super::keys::ElectionKeys;
use super::names::LockKeyName;
use crate::config::EtcdConfig;
use crate::election::{Body, CallError, CallErrorKind, CandidateKey, Identity, Layout, LeaseId, LockKey, Revision};

/// The state of an election at one revision of the store.
#[derive(Clone, Debug, PartialEq)]
pub struct ElectionSnapshot {
    /// The name of the lock key.
    pub lock_key: String,
    /// The lock key, if it exists.
    pub lock: Option<LockKey>,
    /// The oldest candidates, at most [`CANDIDATES_LISTED_MAX`](crate::election::CANDIDATES_LISTED_MAX), oldest first.
    pub candidates: Vec<CandidateKey>,
    /// How many candidates there are in all.
    pub candidates_total: u64,
    /// The store's revision.
    pub revision: Revision,
    /// How long the lock stays without another keep-alive, in whole seconds. `None` if there is no lock, if it has no
    /// lease, or if the lease has just expired.
    pub lock_lease_remaining: Option<Duration>,
    /// One sentence for each sign that the lock key is also used with the other `--lock`.
    pub warnings: Vec<String>,
}

/// Reads the state of an election from the first endpoint that answers. Each endpoint has at most `timeout`.
///
/// # Errors
/// If a file of the configuration cannot be used, or if no endpoint answers. The error then contains the reason of
/// each endpoint.
pub async fn read_election(
    config: &EtcdConfig,
    lock_key: &LockKeyName,
    timeout: Duration,
) -> Result<ElectionSnapshot, EtcdError> {
    let keys = ElectionKeys::new(lock_key, &Identity::new(""));
    let endpoints = Endpoint::all(config, &Credentials::read(config)?, timeout.min(CONNECT_TIMEOUT_MAX), None)?;
    let mut failures = Vec::new();
    for (url, endpoint) in config.endpoints.iter().zip(endpoints) {
        let failure = match tokio::time::timeout(timeout, read_from(&endpoint, lock_key, &keys)).await {
            Ok(Ok(snapshot)) => return Ok(snapshot),
            Ok(Err(error)) => error,
            Err(_) => call_error(CallErrorKind::Timeout, format!("no answer within {timeout:?}")),
        };
        failures.push((url.clone(), failure));
    }
    Err(EtcdError::NoAnswer(failures))
}

async fn read_from(
    endpoint: &Endpoint,
    name: &LockKeyName,
    keys: &ElectionKeys,
) -> Result<ElectionSnapshot, CallError> {
    let session = endpoint.session().await?;
    read_over(&session, name, keys).await.map_err(|error| session.explain(error))
}

async fn read_over(session: &Session, name: &LockKeyName, keys: &ElectionKeys) -> Result<ElectionSnapshot, CallError> {
    let mut client = session.client().await?;
    let answer = Box::pin(observe(client.clone(), keys, None)).await?;
    let Body::Observed { lock, candidates, candidates_total, vetoes, .. } = answer.body else {
        return Err(call_error(CallErrorKind::Other, "the answer is not an observation"));
    };
    if vetoes.other_layout && keys.layout() == Layout::Queue {
        let message = format!(
            "--lock: queue cannot be used for {}, which is the key of an election with --lock etcd; to see that one, \
             set --lock etcd. For a queue, choose another --lock-key, or stop all its sidecars first",
            keys.lock()
        );
        return Err(call_error(CallErrorKind::Other, message));
    }
    let lock_lease_remaining = match lock.as_ref().and_then(|lock| lock.lease) {
        Some(lease) => remaining_ttl(&mut client, lease).await?,
        None => None,
    };
    let (lock_key, revision) = (keys.lock_name(&candidates), answer.header.revision);
    // The record of a job is neither a candidate nor the lock.
    let as_job = |key: &CandidateKey| name.job_in_queue(&name.candidate(&key.identity)).filter(|_| key.lease.is_none());
    let mut warnings: Vec<_> = candidates.iter().filter_map(as_job).collect();
    let lock = lock.filter(|_| candidates.first().and_then(as_job).is_none());
    let candidates_total = candidates_total.saturating_sub(warnings.len() as u64);
    if vetoes.other_layout {
        warnings.push("the lock key has the candidates of a queue; to see them, set --lock queue".into());
    }
    let candidates = candidates.into_iter().filter(|key| as_job(key).is_none());
    let candidates = candidates.map(|key| CandidateKey { identity: key.owner().clone(), ..key }).collect();
    Ok(ElectionSnapshot { lock_key, lock, candidates, candidates_total, revision, lock_lease_remaining, warnings })
}

async fn remaining_ttl(client: &mut etcd_client::Client, lease: LeaseId) -> Result<Option<Duration>, CallError> {
    let response = client.lease_time_to_live(lease.0, None).await.map_err(|error| from_client_error(&error))?;
    Ok(u64::try_from(response.ttl()).ok().map(Duration::from_secs))
}
