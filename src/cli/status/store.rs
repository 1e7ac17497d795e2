//! Reads the status of elections from their store.

use std::sync::Arc;

use bellwether_process::clock;
use bellwether_process::input::shell_word;
use bellwether_store::formats::job::read_record;
use bellwether_store::{
    Claims, ClaimsUser, ElectionState, LockAddress, LockState, StoreError, Survey, SurveyScope, Surveyor,
};
use bellwether_types::time::WallTime;

use super::list::ElectionList;
use super::report::{ReportSource, StatusReport};
use super::{Status, jobs, locks, stored_lock};
use crate::locks::{list_groups, list_holders};
use crate::settings::StoreQuery;

/// A sidecar that may not lead writes nothing, so the store cannot tell these causes apart.
const NO_CANDIDATE: &str = "no replica tries to acquire the lock: no sidecar runs, every application fails --app-health, or the sidecars \
                            cannot write to this store; bellwether status beside a sidecar shows its reason";
const ONLY_JOBS_OR_LOCKS: &str = "jobs and named locks need no leader; if you expect one, bellwether status beside a sidecar shows why it does not lead";
const OTHER_NAME: &str =
    "or the sidecars use another --election, --namespace, --lock or store; --all lists the elections of this store";

/// What is kept from one read to the next. All reads must have the same query.
#[derive(Default)]
pub struct Connections {
    surveyor: Option<Box<dyn Surveyor>>,
    claims: Option<Arc<dyn Claims>>,
}

pub async fn read_status(query: &StoreQuery, kept: &mut Connections) -> Result<Status, StoreError> {
    let StoreQuery { store, scope, timeout, flags: _ } = query;
    let (surveyor, claims) = (kept.surveyor.get_or_insert_with(|| store.surveyor(*timeout)), kept.claims.take());
    let Survey { mut elections, is_cut, mut notes, warnings } = surveyor.survey(*scope).await?;
    let (store, now) = (store.description(), clock::now().wall);
    if *scope != SurveyScope::Election {
        elections.retain(|election| !election.is_missing());
        elections.sort_by(|one, other| (&one.name, one.kind).cmp(&(&other.name, other.kind)));
        let namespace = (*scope == SurveyScope::Namespace).then(|| store.election.namespace.clone());
        let advice = if namespace.is_some() { "name one election instead" } else { "choose a part with --namespace" };
        notes.extend(is_cut.then(|| format!("the list is cut, because the store has too many entries; {advice}")));
        let with_lock =
            |election: ElectionState| StatusReport { lock: Some(election.kind.into()), ..report(query, election, now) };
        let elections = elections.into_iter().map(with_lock).collect();
        return Ok(Status::All(ElectionList { namespace, elections, notes, warnings }));
    }
    let election = elections.pop().unwrap_or_else(|| ElectionState {
        name: store.election.clone(),
        kind: store.lock,
        place: store.name().to_owned(),
        lock: Ok(LockState::Missing),
        records: Ok(Vec::new()),
    });
    election.lock.as_ref().map_err(Clone::clone)?;
    let mut report = report(query, election, now);
    let claims = claims.unwrap_or_else(|| query.store.claims(ClaimsUser::Reader));
    // A note says that the table or the folder is missing. The reader of claims would remember that.
    kept.claims = notes.is_empty().then(|| Arc::clone(&claims));
    let holders = list_holders(&*claims, None, *timeout).await;
    // A store that has failed once would take as long again, and give the same note.
    if holders.is_ok() {
        report.add_groups(locks::of_store("shards", list_groups(&*claims, None, &[], *timeout).await));
    }
    report.add_locks(locks::of_store("locks", holders));
    // `bellwether lock` needs no candidate.
    report.missing &= report.locks.is_empty() && report.shards.is_empty();
    let why = if report.jobs.is_empty() && report.locks.is_empty() { NO_CANDIDATE } else { ONLY_JOBS_OR_LOCKS };
    let has_candidates = report.candidates_total.is_some_and(|total| total > 0);
    report.notes.extend((report.leader.is_none() && !has_candidates && report.wait.is_none()).then(|| why.to_owned()));
    report.notes.extend(report.missing.then(|| OTHER_NAME.to_owned()));
    report.warnings.extend(warnings);
    report.notes.extend(notes);
    Ok(Status::One(Box::new(report)))
}

/// A listed election may have another kind and another name of its lock than the flags and variables here.
fn lock_flags(query: &StoreQuery, election: &ElectionState) -> String {
    if query.scope == SurveyScope::Election {
        return query.flags.of_lock(&election.name);
    }
    let (mut flags, store) = (query.flags.clone(), query.store.description());
    flags.lock.lock.unset();
    let name = match store.address {
        LockAddress::Key { .. } => format!(" --lock-key {}", shell_word(&election.place)),
        LockAddress::Lease { .. } => format!(" --lease-name {}", shell_word(&election.place)),
        LockAddress::Record { .. } => String::new(),
    };
    format!("{} --lock {}{name}", flags.of_lock(&election.name), election.kind)
}

fn report(query: &StoreQuery, election: ElectionState, now: WallTime) -> StatusReport {
    let (store, missing, lock_flags) = (query.store.description(), election.is_missing(), lock_flags(query, &election));
    let ElectionState { name, kind, place, lock, records } = election;
    let source = if let Ok(LockState::Keys(keys)) = &lock {
        ReportSource::Etcd { lock_key: place.clone(), revision: keys.revision.0 }
    } else {
        ReportSource::Store { lock: kind, place: place.clone() }
    };
    let empty = StatusReport {
        lock: store.record().map(|_| kind.to_owned()),
        record: store.record().map(|_| place.clone()),
        ..StatusReport::empty(name.to_string(), source)
    };
    let mut report = match lock {
        Ok(lock) => stored_lock::report(empty, &lock, store.kind(), &lock_flags, now),
        Err(error) => {
            StatusReport { leader_is_unknown: true, notes: vec![format!("the lock cannot be read: {error}")], ..empty }
        }
    };
    match records {
        Ok(records) => {
            let unreadable = records.iter().filter(|(_, stored)| read_record(&stored.content).is_err());
            report.notes.extend(unreadable.map(|(job, _)| format!("the record of the job {job} cannot be read")));
            report.jobs = jobs::of_records(records, now);
        }
        // The store's own advice is for those who run jobs, and asks for the right to write.
        Err(StoreError::Refused(_)) => report.notes.push("this user may not read the jobs, if there are any".into()),
        Err(error) => report.notes.push(format!("the jobs cannot be read: {error}")),
    }
    StatusReport { missing, ..report }
}
