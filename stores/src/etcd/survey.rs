//! Reads the state of elections, for the command line.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use etcd_client::GetOptions;
use futures_util::StreamExt as _;

use super::calls::observe;
use super::channel::with_redials;
use super::cluster::Cluster;
use super::endpoint::Endpoint;
use super::error::{EtcdError, call_error, from_client_error, store_error};
use super::keys::ElectionKeys;
use super::one_store::compare;
use super::pool::ATTEMPT_TIMEOUT;
use super::probe::ask_version;
use super::records::list;
use super::session::Session;
use super::version::known_problem;
use crate::contract::{
    ELECTIONS_LISTED_MAX, ElectionName, ElectionSnapshot, ElectionState, LockState, StoreCall, Survey, SurveyScope,
    Surveyor,
};
use crate::election::drop_second_keys;
use crate::election::etcd::{Body, CallError, CallErrorKind, CandidateKey, Layout};
use crate::ids::{Identity, LeaseId, Revision};
use crate::input::{HumanDuration, check_election, check_namespace};
use crate::lock_key::{DEFAULT_PREFIX, LockKeyName};

/// The names of this many keys are far below the 4 MiB that one answer may have.
const PAGE_KEYS_MAX: i64 = 2000;
/// Enough for the longest list of elections, each with a hundred candidates and jobs.
const PAGES_MAX: usize = 50;
/// How many elections are read at the same time. A person waits, but so do the renewals of all leaders.
const CONCURRENT_MAX: usize = 8;

pub(super) struct KeySurveyor {
    cluster: Cluster,
    election: ElectionName,
    key: LockKeyName,
    timeout: Duration,
    /// The one that has answered last is the first. It is empty before the first read.
    endpoints: Vec<Arc<Endpoint>>,
    /// The warning about the version of the first endpoint. `None` until that endpoint was asked.
    warnings: Option<Vec<String>>,
}

impl KeySurveyor {
    pub(super) fn new(cluster: &Cluster, election: &ElectionName, key: &LockKeyName, timeout: Duration) -> Self {
        Self {
            cluster: cluster.clone(),
            election: election.clone(),
            key: key.clone(),
            timeout,
            endpoints: Vec::new(),
            warnings: None,
        }
    }

    /// Reads from the first endpoint that answers. If none does, the error contains the reason of each.
    async fn read(&mut self, scope: SurveyScope) -> Result<Survey, EtcdError> {
        let Self { cluster, election, key, timeout, endpoints, warnings } = self;
        if endpoints.is_empty() {
            *endpoints = cluster.endpoints()?;
        }
        let mut failures = Vec::new();
        for untried in (0..endpoints.len()).rev() {
            let reader = Reader { endpoint: &endpoints[0], timeout: *timeout };
            let read = tokio::select! {
                read = with_redials(|| reader.read(scope, election, key)) => read,
                error = reader.endpoint.overtaken(ATTEMPT_TIMEOUT), if untried > 0 => Err(error),
            };
            match read {
                Ok(survey) => {
                    cluster.note_surveyed(&endpoints[0]);
                    if warnings.is_none() {
                        let version = ask_version(&endpoints[0], *timeout).await.ok().flatten();
                        let problem = |version: String| Some(format!("etcd {version}: {}", known_problem(&version)?));
                        *warnings = Some(version.and_then(problem).into_iter().collect());
                    }
                    return Ok(Survey { warnings: warnings.clone().unwrap_or_default(), ..survey });
                }
                Err(failure) => failures.push((endpoints[0].url().to_owned(), failure)),
            }
            endpoints.rotate_left(1);
            *warnings = None;
        }
        // The credentials may be outdated.
        endpoints.clear();
        Err(EtcdError::NoAnswer(failures))
    }
}

impl Surveyor for KeySurveyor {
    fn survey(&mut self, scope: SurveyScope) -> StoreCall<'_, Survey> {
        Box::pin(async move { Ok(self.read(scope).await?) })
    }

    /// The revision of the etcd in which a candidate would lead.
    fn token_floor(&mut self, _wanted: Revision) -> StoreCall<'_, Revision> {
        Box::pin(async {
            self.read(SurveyScope::Election).await?;
            let first = &*self.endpoints[0];
            let endpoint = compare(&self.endpoints, first).await.member.unwrap_or(first);
            let keys = Reader { endpoint, timeout: self.timeout }.keys(&self.key).await;
            Ok(keys.map_err(|error| store_error(&error, self.key.as_str()))?.revision)
        })
    }
}

#[derive(Clone, Copy)]
struct Reader<'a> {
    endpoint: &'a Endpoint,
    timeout: Duration,
}

impl Reader<'_> {
    async fn read(self, scope: SurveyScope, election: &ElectionName, key: &LockKeyName) -> Result<Survey, CallError> {
        match scope {
            SurveyScope::Election => self.one(election, key).await,
            SurveyScope::Namespace => self.all(&format!("{DEFAULT_PREFIX}{}/", election.namespace)).await,
            SurveyScope::Store => self.all(DEFAULT_PREFIX).await,
        }
    }

    async fn one(self, election: &ElectionName, key: &LockKeyName) -> Result<Survey, CallError> {
        let keys = self.keys(key).await?;
        Ok(Survey { elections: vec![self.with_records(election.clone(), key, Ok(keys)).await], ..Survey::default() })
    }

    async fn all(self, prefix: &str) -> Result<Survey, CallError> {
        let (found, is_complete) = self.find(prefix).await.map_err(|mut error| {
            if error.kind == CallErrorKind::PermissionDenied {
                let fix = format!("--all needs to read the keys below {prefix}, and fewer with --namespace");
                error.message = format!("{}; {fix}", error.message);
            }
            error
        })?;
        let read = |(election, is_queue): (ElectionName, bool)| async move {
            let layout = if is_queue { Layout::Queue } else { Layout::Key };
            let key = LockKeyName::default_of(&election.namespace, &election.name).with(layout);
            self.with_records(election, &key, self.keys(&key).await).await
        };
        let elections = futures_util::stream::iter(found).map(read).buffered(CONCURRENT_MAX).collect().await;
        Ok(Survey { elections, is_cut: !is_complete, ..Survey::default() })
    }

    /// The elections that have keys with this prefix, each with whether it is a queue. And whether these are all.
    async fn find(self, prefix: &str) -> Result<(BTreeSet<(ElectionName, bool)>, bool), CallError> {
        // The prefix ends with a slash, and `0` is the next character.
        let end = format!("{}0", prefix.trim_end_matches('/'));
        let options = &GetOptions::new().with_range(end).with_keys_only().with_limit(PAGE_KEYS_MAX);
        let (mut found, mut from) = (BTreeSet::new(), prefix.as_bytes().to_vec());
        for _ in 0..PAGES_MAX {
            let start = &from;
            let read = |session: Session| async move {
                let page = session.client().await?.get(start.clone(), Some(options.clone())).await;
                page.map_err(|error| from_client_error(&error))
            };
            let page = self.endpoint.call_within(ATTEMPT_TIMEOUT, self.timeout, read).await?;
            for election in page.kvs().iter().filter_map(|kv| election_of(kv.key_str().ok()?)) {
                if found.len() == ELECTIONS_LISTED_MAX && !found.contains(&election) {
                    return Ok((found, false));
                }
                found.insert(election);
            }
            let Some(last) = page.kvs().last().filter(|_| page.more()) else { return Ok((found, true)) };
            from = [last.key(), b"\0"].concat();
        }
        Ok((found, false))
    }

    async fn keys(self, name: &LockKeyName) -> Result<ElectionSnapshot, CallError> {
        let keys = &ElectionKeys::new(name, &Identity::new(""));
        let read = |session: Session| async move { read_over(&session, name, keys).await };
        self.endpoint.call_within(ATTEMPT_TIMEOUT, self.timeout, read).await
    }

    async fn with_records(
        self,
        name: ElectionName,
        key: &LockKeyName,
        keys: Result<ElectionSnapshot, CallError>,
    ) -> ElectionState {
        let prefix = &key.jobs_prefix();
        let read = |session: Session| async move {
            list(session.client().await?, prefix).await.map_err(|error| from_client_error(&error))
        };
        ElectionState {
            name,
            kind: key.lock(),
            place: key.as_str().to_owned(),
            lock: keys.map(LockState::Keys).map_err(|error| store_error(&error, key.as_str())),
            records: self
                .endpoint
                .call_within(ATTEMPT_TIMEOUT, self.timeout, read)
                .await
                .map_err(|error| store_error(&error, prefix)),
        }
    }
}

/// The election that a key belongs to if it has the default `--lock-key`, and whether the key is one of a queue.
fn election_of(key: &str) -> Option<(ElectionName, bool)> {
    let (namespace, rest) = key.strip_prefix(DEFAULT_PREFIX)?.split_once('/')?;
    let (name, rest) = rest.split_at(rest.find(['/', ':']).unwrap_or(rest.len()));
    check_namespace(namespace).and(check_election(name)).ok()?;
    // Both layouts have this key, so it does not show which one is in use.
    (rest != ":locks/epoch").then_some(())?;
    let is_of_one_key = ["", "/announced", "/held"].contains(&rest)
        || ["/candidates/", "/locks/", "/once/"].iter().any(|it| rest.starts_with(it));
    Some((ElectionName { namespace: namespace.into(), name: name.into() }, !is_of_one_key))
}

async fn read_over(session: &Session, name: &LockKeyName, keys: &ElectionKeys) -> Result<ElectionSnapshot, CallError> {
    let mut client = session.client().await?;
    let answer = Box::pin(observe(client.clone(), keys, None)).await?;
    let Body::Observed { lock, mut candidates, candidates_total, blockers, .. } = answer.body else {
        return Err(call_error(CallErrorKind::Other, "the answer is not an observation"));
    };
    if blockers.other_layout && keys.layout() == Layout::Queue {
        let message = format!(
            "--lock: queue cannot be used for {}, which is the key of an election with --lock etcd; to see that one, \
             set --lock etcd. For a queue, choose another --lock-key, or stop all its sidecars first",
            keys.lock()
        );
        return Err(call_error(CallErrorKind::Other, message));
    }
    let candidates_total = candidates_total.saturating_sub(drop_second_keys(&mut candidates));
    let (lock_lease, lock_lease_remaining) = match lock.as_ref().and_then(|lock| lock.lease) {
        Some(lease) => lease_times(&mut client, lease).await?.unzip(),
        None => (None, None),
    };
    let (lock_key, revision) = (keys.lock_name(&candidates), answer.header.revision);
    // The record of a job is neither a candidate nor the lock.
    let as_job = |key: &CandidateKey| name.job_in_queue(&name.candidate(&key.identity)).filter(|_| key.lease.is_none());
    let mut warnings: Vec<_> = candidates.iter().filter_map(as_job).collect();
    let lock = lock.filter(|_| candidates.first().and_then(as_job).is_none());
    let candidates_total = candidates_total.saturating_sub(warnings.len() as u64);
    if let Some(held) = blockers.held.filter(|_| lock.is_none()) {
        let wait = HumanDuration(held.ttl);
        warnings.push(format!(
            "the lock key was deleted; the standbys wait until its leader has stopped, for {wait} at most"
        ));
    }
    if blockers.other_layout {
        warnings.push("the lock key has the candidates of a queue; to see them, set --lock queue".into());
    }
    let mut holder_key = lock.as_ref().and_then(|lock| candidates.iter().find(|key| key.is_of_holder(lock))).cloned();
    if let Some(lock) = lock.as_ref().filter(|_| holder_key.is_none() && candidates_total > candidates.len() as u64) {
        let read = client.get(name.candidate(&lock.holder), None).await.map_err(|error| from_client_error(&error))?;
        holder_key = read.kvs().first().map(|kv| keys.candidate_key(kv)).filter(|key| key.is_of_holder(lock));
    }
    let candidates = candidates.into_iter().filter(|key| as_job(key).is_none());
    let candidates = candidates.map(|key| CandidateKey { identity: key.owner().clone(), ..key }).collect();
    Ok(ElectionSnapshot {
        lock_key,
        lock,
        holder_key,
        candidates,
        candidates_total,
        revision,
        lock_lease_remaining,
        lock_lease,
        warnings,
    })
}

/// The granted and the remaining TTL. etcd reports a granted TTL of 0 for a lease that it has revoked.
async fn lease_times(
    client: &mut etcd_client::Client,
    lease: LeaseId,
) -> Result<Option<(Duration, Duration)>, CallError> {
    let response = client.lease_time_to_live(lease.0, None).await.map_err(|error| from_client_error(&error))?;
    let seconds = |ttl: i64| Duration::from_secs(ttl.try_into().unwrap_or(0));
    Ok((response.granted_ttl() > 0).then(|| (seconds(response.granted_ttl()), seconds(response.ttl()))))
}
