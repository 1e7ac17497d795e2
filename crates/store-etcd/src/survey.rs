//! Reads the state of elections, for the command line.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_election::drop_second_keys;
use bellwether_election::etcd::{Body, CallError, CallErrorKind, CandidateKey, Layout};
use bellwether_process::input::{HumanDuration, check_election, check_namespace};
use bellwether_store::lock_key::{DEFAULT_PREFIX, LockKeyName};
use bellwether_store::{
    ELECTIONS_LISTED_MAX, ElectionName, ElectionSnapshot, ElectionState, LockState, NamedRecord, StoreCall, StoreError,
    Survey, SurveyScope, Surveyor,
};
use bellwether_types::ids::{Identity, Revision};
use etcd_client::GetOptions;
use futures_util::future::OptionFuture;
use futures_util::{StreamExt as _, stream};

use super::calls::observe;
use super::cluster::Cluster;
use super::error::{Failures, call_error, from_client_error, store_error};
use super::keys::ElectionKeys;
use super::one_store::compare;
use super::pool::{ATTEMPT_TIMEOUT, Pool, ReadPolicy};
use super::probe::ask_version;
use super::records::list;
use super::session::Session;
use super::term_end_query::lease_time;
use super::version::known_problem;

/// The names of this many keys are far below the 4 MiB that one answer may have.
const PAGE_KEYS_MAX: i64 = 2000;
/// Enough for the longest list of elections, each with a hundred candidates and jobs.
const PAGES_MAX: usize = 50;
/// How many elections are read at the same time. The longest list then takes 32 round trips, and a leader's renewal
/// waits in etcd for at most this many short reads.
const CONCURRENT_MAX: usize = 64;

/// The elections of a store, each with whether it is a queue. The value says whether it has jobs.
type Found = BTreeMap<(ElectionName, bool), bool>;

pub(super) struct KeySurveyor {
    pool: Pool,
    election: ElectionName,
    key: LockKeyName,
    timeout: Duration,
    /// The last endpoint that was asked for its version, and the warnings about that version.
    warnings: Option<(String, Vec<String>)>,
}

impl Surveyor for KeySurveyor {
    fn survey(&mut self, scope: SurveyScope) -> StoreCall<'_, Survey> {
        Box::pin(async move {
            let survey = match scope {
                SurveyScope::Election => self.one().await,
                SurveyScope::Namespace => self.all(&format!("{DEFAULT_PREFIX}{}/", self.election.namespace)).await,
                SurveyScope::Store => self.all(DEFAULT_PREFIX).await,
            };
            // etcd may be upgraded while it is away.
            self.warnings.take_if(|_| survey.is_err());
            let survey = survey?;
            Ok(Survey { warnings: self.version_warnings().await?, ..survey })
        })
    }

    /// The revision of the etcd in which a candidate would lead.
    fn token_floor(&mut self, _wanted: Revision) -> StoreCall<'_, Revision> {
        Box::pin(async {
            self.keys(&self.key).await??;
            let known = self.pool.endpoints().await?;
            let endpoint = compare(&known.all, known.in_use()).await.member.unwrap_or_else(|| known.in_use());
            let keys =
                endpoint.call_within(ATTEMPT_TIMEOUT, self.timeout, |session| read_keys(session, &self.key)).await;
            Ok(keys.map_err(|error| store_error(&error, self.key.as_str()))?.revision)
        })
    }
}

impl KeySurveyor {
    pub(super) fn new(cluster: &Cluster, election: &ElectionName, key: &LockKeyName, timeout: Duration) -> Self {
        Self { pool: Pool::new(cluster), election: election.clone(), key: key.clone(), timeout, warnings: None }
    }

    /// The outer error means that the credentials cannot be read.
    async fn read<T, Response>(&self, call: impl Fn(Session) -> Response) -> Result<Result<T, Failures>, StoreError>
    where
        Response: Future<Output = Result<T, CallError>>,
    {
        Ok(self.pool.read(&self.pool.endpoints().await?, ReadPolicy::within(self.timeout), call).await)
    }

    async fn version_warnings(&mut self) -> Result<Vec<String>, StoreError> {
        let known = self.pool.endpoints().await?;
        let url = known.in_use().url();
        if self.warnings.as_ref().is_none_or(|(asked, _)| asked != url) {
            let version = ask_version(known.in_use(), self.timeout).await.ok().flatten();
            let problem = |version: String| Some(format!("etcd {version}: {}", known_problem(&version)?));
            self.warnings = Some((url.to_owned(), version.and_then(problem).into_iter().collect()));
        }
        Ok(self.warnings.clone().unwrap_or_default().1)
    }

    async fn one(&self) -> Result<Survey, StoreError> {
        let keys = self.keys(&self.key).await??;
        let election = state_of(self.election.clone(), &self.key, Ok(keys), self.records(&self.key).await);
        Ok(Survey { elections: vec![election], ..Survey::default() })
    }

    async fn all(&self, prefix: &str) -> Result<Survey, StoreError> {
        let (found, is_complete) = self.find(prefix).await?;
        let read = |((election, is_queue), has_jobs): ((ElectionName, bool), bool)| async move {
            let layout = if is_queue { Layout::Queue } else { Layout::Key };
            let key = LockKeyName::default_of(&election.namespace, &election.name).with(layout);
            let records = OptionFuture::from(has_jobs.then(|| self.records(&key)));
            let (keys, records) = tokio::join!(self.keys(&key), records);
            let keys = keys.and_then(|keys| keys.map_err(|failures| store_error(failures.first(), key.as_str())));
            state_of(election, &key, keys, records.unwrap_or(Ok(Vec::new())))
        };
        let elections = stream::iter(found).map(read).buffer_unordered(CONCURRENT_MAX).collect().await;
        Ok(Survey { elections, is_cut: !is_complete, ..Survey::default() })
    }

    /// The elections that have keys with this prefix, and whether these are all.
    async fn find(&self, prefix: &str) -> Result<(Found, bool), StoreError> {
        // The prefix ends with a slash, and `0` is the next character.
        let end = format!("{}0", prefix.trim_end_matches('/'));
        let options = &GetOptions::new().with_range(end).with_keys_only().with_limit(PAGE_KEYS_MAX);
        let advise = |mut error: CallError| {
            if error.kind == CallErrorKind::PermissionDenied {
                let fix = format!("--all needs to read the keys below {prefix}, and fewer with --namespace");
                error.message = format!("{}; {fix}", error.message);
            }
            error
        };
        let (mut found, mut from) = (Found::new(), prefix.as_bytes().to_vec());
        for _ in 0..PAGES_MAX {
            let start = &from;
            let read = |session: Session| async move {
                let page = session.client().await?.get(start.clone(), Some(options.clone())).await;
                page.map_err(|error| advise(from_client_error(error)))
            };
            let page = self.read(read).await??;
            for (election, is_job) in page.kvs().iter().filter_map(|kv| election_of(kv.key_str().ok()?)) {
                if found.len() == ELECTIONS_LISTED_MAX && !found.contains_key(&election) {
                    return Ok((found, false));
                }
                *found.entry(election).or_default() |= is_job;
            }
            let Some(last) = page.kvs().last().filter(|_| page.more()) else { return Ok((found, true)) };
            from = [last.key(), b"\0"].concat();
        }
        Ok((found, false))
    }

    async fn keys(&self, name: &LockKeyName) -> Result<Result<ElectionSnapshot, Failures>, StoreError> {
        self.read(|session| read_keys(session, name)).await
    }

    async fn records(&self, key: &LockKeyName) -> Result<Vec<NamedRecord>, StoreError> {
        let prefix = &key.jobs_prefix();
        self.read(|session| list(session, prefix)).await?.map_err(|failures| store_error(failures.first(), prefix))
    }
}

fn state_of(
    name: ElectionName,
    key: &LockKeyName,
    keys: Result<ElectionSnapshot, StoreError>,
    records: Result<Vec<NamedRecord>, StoreError>,
) -> ElectionState {
    ElectionState { name, kind: key.lock(), place: key.as_str().to_owned(), lock: keys.map(LockState::Keys), records }
}

/// The election that a key belongs to if it has the default `--lock-key`, with whether the key is one of a queue. And
/// whether it is the record of a job.
fn election_of(key: &str) -> Option<((ElectionName, bool), bool)> {
    let (namespace, rest) = key.strip_prefix(DEFAULT_PREFIX)?.split_once('/')?;
    let (name, rest) = rest.split_at(rest.find(['/', ':']).unwrap_or(rest.len()));
    check_namespace(namespace).and(check_election(name)).ok()?;
    // Both layouts have this key, so it does not show which one is in use.
    (rest != ":locks/epoch").then_some(())?;
    let is_of_one_key = ["", "/announced", "/held"].contains(&rest)
        || ["/candidates/", "/locks/", "/once/"].iter().any(|it| rest.starts_with(it));
    let is_job = rest.starts_with("/once/") || rest.starts_with(":once/");
    Some(((ElectionName { namespace: namespace.into(), name: name.into() }, !is_of_one_key), is_job))
}

async fn read_keys(session: Session, name: &LockKeyName) -> Result<ElectionSnapshot, CallError> {
    let keys = &ElectionKeys::new(name, &Identity::new(""));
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
    let lease_time = match lock.as_ref().and_then(|lock| lock.lease) {
        Some(lease) => lease_time(&mut client, lease).await?,
        None => None,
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
        let read = client.get(name.candidate(&lock.holder), None).await.map_err(from_client_error)?;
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
        lock_lease_remaining: lease_time.as_ref().map(|time| time.remaining),
        lock_lease: lease_time.map(|time| time.granted),
        warnings,
    })
}
