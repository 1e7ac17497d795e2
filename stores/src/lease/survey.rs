//! Reads the state of elections once, for the command line.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::api::{DynamicObject, ListParams, ObjectList};
use kube::{Api, ResourceExt as _};

use super::claims::SESSION_LABEL;
use super::object::{self, NOTE_KEY};
use super::records::{ELECTION_LABEL, list_params, record_in, records_of, store_error};
use super::{LeaseConfig, OPERATION, lease_resource};
use crate::contract::{ElectionName, ElectionState, LockState, StoreError, Survey, SurveyScope};
use crate::input::HumanDuration;
use crate::kubernetes::{ApiCode, ApiFault, ClientCache};

/// As in kubectl.
const PAGE_OBJECTS_MAX: u32 = 500;
/// Each node has a Lease, and a cluster has at most 5,000 nodes. This leaves room for 15,000 others.
const PAGES_MAX: usize = 40;

pub(super) async fn survey(config: &LeaseConfig, scope: SurveyScope, timeout: Duration) -> Result<Survey, StoreError> {
    let clients = ClientCache::new(config.api_server.clone()).clients(OPERATION).await;
    let client = clients.map_err(|fault| StoreError::Refused(fault.message))?.calls;
    let (leases, namespace) = (config.leases(client.clone()), &config.election.namespace);
    let read = match scope {
        SurveyScope::Election => one(config, &leases, timeout).await,
        SurveyScope::Namespace => all(&leases, timeout).await,
        SurveyScope::Store => match all(&Api::all_with(client, &lease_resource()), timeout).await {
            Err(fault) if fault.code == ApiCode::Forbidden => all(&leases, timeout).await.map(|mut survey| {
                survey.notes.push(format!(
                    "this user may not list the Leases of all namespaces, so only {namespace} is shown; choose another \
                     with --namespace"
                ));
                survey
            }),
            read => read,
        },
    };
    read.map_err(|ApiFault { code, message, .. }| {
        if code == ApiCode::Forbidden {
            let right = format!("the right to list Leases in the namespace {namespace}");
            return StoreError::Refused(format!(
                "the API server refuses: {message}; this user needs {right}; --namespace chooses another"
            ));
        }
        StoreError::Unavailable(format!("the API server: {message}"))
    })
}

async fn one(config: &LeaseConfig, leases: &Api<DynamicObject>, timeout: Duration) -> Result<Survey, ApiFault> {
    let found = list(leases, &ListParams::default().fields(&config.selector()), timeout).await?;
    let mut election = without_objects(config.election.clone(), &config.name);
    election.lock = found.items.first().map_or(Ok(LockState::Missing), lock_in);
    let records = list(leases, &list_params(config), timeout).await.map_err(|fault| store_error(&fault, config));
    election.records = records.map(|found| records_of(&config.name, &found.items));
    Ok(Survey { elections: vec![election], ..Survey::default() })
}

/// A lock has no label, so all Leases are read. Those that no sidecar has written belong to other programs.
async fn all(leases: &Api<DynamicObject>, timeout: Duration) -> Result<Survey, ApiFault> {
    let mut found: BTreeMap<(String, String), ElectionState> = BTreeMap::new();
    // Locks by name can have thousands of Leases.
    let mut params = ListParams::default().labels(&format!("!{SESSION_LABEL}")).limit(PAGE_OBJECTS_MAX);
    for _ in 0..PAGES_MAX {
        let page = list(leases, &params, timeout).await?;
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
                (None, _) | (_, Err(_)) => election.lock = lock_in(object),
            }
        }
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            break;
        }
    }
    Ok(Survey { elections: found.into_values().collect(), is_cut: params.continue_token.is_some(), notes: Vec::new() })
}

fn without_objects(name: ElectionName, lease: &str) -> ElectionState {
    let place = format!("{}/{lease}", name.namespace);
    ElectionState { name, kind: "lease", place, lock: Ok(LockState::Missing), records: Ok(Vec::new()) }
}

fn lock_in(object: &DynamicObject) -> Result<LockState, StoreError> {
    object::read(object).map(LockState::of).map_err(|fault| StoreError::Refused(fault.message))
}

async fn list(
    leases: &Api<DynamicObject>,
    params: &ListParams,
    timeout: Duration,
) -> Result<ObjectList<DynamicObject>, ApiFault> {
    let late =
        |_elapsed| ApiFault::new(OPERATION, ApiCode::Timeout, format!("no answer within {}", HumanDuration(timeout)));
    tokio::time::timeout(timeout, leases.list(params))
        .await
        .map_err(late)?
        .map_err(|error| ApiFault::of(OPERATION, &error))
}
