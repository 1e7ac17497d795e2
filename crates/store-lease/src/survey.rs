//! Reads the state of elections, for the command line.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_kubernetes_client::ApiCode;
use bellwether_store::{ElectionName, ElectionState, LockState, StoreCall, StoreError, Survey, SurveyScope, Surveyor};
use bellwether_types::ids::{Revision, Server};
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::{DynamicObject, ListParams};

use super::LeaseConfig;
use super::api::Leases;
use super::claims::SESSION_LABEL;
use super::error::{LeaseError, LeaseUser};
use super::object::{self, NOTE_KEY, STANDBY_MANAGER};
use super::records::{self, ELECTION_LABEL, record_in};

/// As in kubectl.
const PAGE_OBJECTS_MAX: u32 = 500;
/// Each node has a Lease, and a cluster has at most 5,000 nodes. This leaves room for 15,000 others.
const PAGES_MAX: usize = 40;
/// The API server gives its times in whole seconds.
const CLOCK_STEP: Duration = Duration::from_secs(1);
/// Nothing reads this annotation. A write gives an object a new version only if it changes something.
const FLOOR_KEY: &str = "bellwether.dev/term-floor";

pub(super) struct LeaseSurveyor {
    leases: Leases,
    timeout: Duration,
}

impl LeaseSurveyor {
    pub(super) fn new(config: &LeaseConfig, timeout: Duration) -> Self {
        Self { leases: Leases::new(config, LeaseUser::Status), timeout }
    }
}

impl Surveyor for LeaseSurveyor {
    fn survey(&mut self, scope: SurveyScope) -> StoreCall<'_, Survey> {
        Box::pin(survey(&self.leases, scope, self.timeout))
    }

    /// Most sidecars may not list the Leases of jobs, and the API server records each refusal.
    fn survey_lock(&mut self) -> StoreCall<'_, Survey> {
        Box::pin(async {
            Ok(Survey { elections: vec![only_lock(&self.leases, self.timeout).await?], ..Survey::default() })
        })
    }

    fn token_floor(&mut self, wanted: Revision) -> StoreCall<'_, Revision> {
        Box::pin(async move { Ok(self.leases.within(self.timeout, token_floor(&self.leases, wanted)).await?) })
    }
}

/// A term is the version that the Lease had before it. A Lease that has not been used for a while is behind the API server,
/// as in the rollback of a new name. Any write gives it a version above that of the list, and so does its creation.
async fn token_floor(leases: &Leases, wanted: Revision) -> Result<Revision, LeaseError> {
    let version = |text: Option<String>| object::version(text.as_deref()).map_err(|fault| leases.fail(fault));
    let mut found = leases.list_lock().await?;
    let of_list = version(found.metadata.resource_version)?;
    let Some(mut lease) = found.items.pop() else { return Ok(of_list) };
    let record = object::read(&lease).map_err(|fault| leases.fail(fault))?;
    // Such a Lease was copied from another cluster. Candidates refuse it, and a write would hide that.
    let is_copied = record.note.term.is_some_and(|term| term.token >= record.version);
    if is_copied || record.version >= wanted || of_list < wanted {
        return Ok(record.version);
    }
    lease.annotations_mut().insert(FLOOR_KEY.to_owned(), of_list.0.to_string());
    let written = leases.replace_as(Some(STANDBY_MANAGER), &lease).await?;
    version(written.unwrap_or(lease).resource_version())
}

async fn survey(leases: &Leases, scope: SurveyScope, timeout: Duration) -> Result<Survey, StoreError> {
    let namespace = &leases.config.election.namespace;
    Ok(match scope {
        SurveyScope::Election => one(leases, timeout).await?,
        SurveyScope::Namespace => all(leases, timeout).await?,
        SurveyScope::Store => match all(&leases.of_all_namespaces(), timeout).await {
            Err(error) if error.fault.code == ApiCode::Forbidden => {
                let mut survey = all(leases, timeout).await?;
                survey.notes.push(format!(
                    "this user may not list the Leases of all namespaces, so only {namespace} is shown; choose another \
                     with --namespace"
                ));
                survey
            }
            read => read?,
        },
    })
}

async fn only_lock(leases: &Leases, timeout: Duration) -> Result<ElectionState, LeaseError> {
    let found = leases.within(timeout, leases.list_lock()).await?;
    let now = leases.server_clock().await?.at_last_answer();
    let mut election = without_objects(leases.config.election.clone(), &leases.config.name);
    election.lock = found.items.first().map_or(Ok(LockState::Missing), |object| lock_in(object, now));
    Ok(election)
}

async fn one(leases: &Leases, timeout: Duration) -> Result<Survey, LeaseError> {
    let mut election = only_lock(leases, timeout).await?;
    let of_jobs = leases.for_user(LeaseUser::Jobs);
    election.records = of_jobs.within(timeout, records::list(&of_jobs)).await.map_err(StoreError::from);
    Ok(Survey { elections: vec![election], ..Survey::default() })
}

/// A lock has no label, so all Leases are read. Those that no sidecar has written belong to other programs.
async fn all(leases: &Leases, timeout: Duration) -> Result<Survey, LeaseError> {
    let mut found: BTreeMap<(String, String), ElectionState> = BTreeMap::new();
    // Named locks can have thousands of Leases.
    let mut params = ListParams::default().labels(&format!("!{SESSION_LABEL}")).limit(PAGE_OBJECTS_MAX);
    // All pages show the objects as they were at the time of the first page.
    let mut now = None;
    for _ in 0..PAGES_MAX {
        let page = leases.within(timeout, leases.list(&params)).await?;
        now = now.or(leases.server_clock().await?.at_last_answer());
        for object in &page.items {
            let record = record_in(object);
            if record.is_none() && !object.annotations().contains_key(NOTE_KEY) {
                continue;
            }
            let lease = record.as_ref().map_or_else(|| object.name_any(), |(lease, _)| (*lease).to_owned());
            let name = ElectionName { namespace: object.namespace().unwrap_or_default(), name: lease.clone() };
            let election =
                found.entry((name.namespace.clone(), lease.clone())).or_insert_with(|| without_objects(name, &lease));
            match (record, &mut election.records) {
                (Some((_, record)), Ok(records)) => {
                    records.push(record);
                    election.name.name = object.labels().get(ELECTION_LABEL).cloned().unwrap_or(lease);
                }
                (None, _) | (_, Err(_)) => election.lock = lock_in(object, now),
            }
        }
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            break;
        }
    }
    Ok(Survey {
        elections: found.into_values().collect(),
        is_cut: params.continue_token.is_some(),
        ..Survey::default()
    })
}

fn without_objects(name: ElectionName, lease: &str) -> ElectionState {
    let place = format!("{}/{lease}", name.namespace);
    ElectionState { name, kind: "lease", place, lock: Ok(LockState::Missing), records: Ok(Vec::new()) }
}

/// `now` is the API server's time.
fn lock_in(object: &DynamicObject, now: Option<Timestamp>) -> Result<LockState, StoreError> {
    let record = object::read(object).map_err(|fault| StoreError::Refused(fault.message))?;
    let passed = now.zip(object::renewed_at(object)).map(|(now, renewed)| now.duration_since(renewed));
    let unrenewed_for = passed.map(|passed| Duration::try_from(passed).unwrap_or_default().saturating_sub(CLOCK_STEP));
    Ok(LockState::of(record, unrenewed_for, Server::ONLY))
}
