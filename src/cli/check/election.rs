//! Compares the settings with what the store has of the election.

use std::time::Duration;

use crate::clock;
use crate::election::{LockKind, RecordKind, SharedRecord};
use crate::input::HumanDuration;
use crate::locks::list_holders;
use crate::stores::contract::{CheckRequest, ClaimsUser, Findings, LockState, Store, SurveyScope, Topic};
use crate::survey::LockWait;

pub(super) async fn check(store: &dyn Store, request: &CheckRequest, found: &mut Findings) -> Option<()> {
    let survey = store.surveyor(request.timeout).survey(SurveyScope::Election).await;
    let (mut survey, name) = (found.require(Topic::Election, survey)?, &store.description().election);
    // The election does not need the named locks, so a user may lack the permission to read them.
    let holders = list_holders(&*store.claims(ClaimsUser::Reader), None, request.timeout).await;
    for warning in holders.into_iter().flat_map(|holders| holders.warnings) {
        found.warn(Topic::Election, warning);
    }
    let Some(election) = survey.elections.pop().filter(|election| !election.is_missing()) else {
        let why = "which is normal until a sidecar with a healthy application has joined it";
        let fix = "otherwise compare --election and --namespace with bellwether status --all";
        found.warn(Topic::Election, format!("the store has no election {name}, {why}; {fix}"));
        return None;
    };
    let lock = found.require(Topic::Election, election.lock)?;
    if let Some(wait) = LockWait::of(&lock, lock.holder().as_ref(), clock::now().wall) {
        found.warn(Topic::Election, wait.sentences().join("; "));
    } else {
        found.pass(
            Topic::Election,
            format!("the store has the election {name}; bellwether status shows whether it has a leader"),
        );
    }
    if let LockState::Record { record, .. } = lock
        && store.description().kind() == LockKind::Record(RecordKind::Replicated)
    {
        found.warn(Topic::Election, raised_lease(&record, request.timings.lease_ttl())?);
    }
    Some(())
}

/// PostgreSQL can lose the first writes of a longer lease, so leaders keep to the former one for an hour.
fn raised_lease(record: &SharedRecord, lease_ttl: Duration) -> Option<String> {
    let named = record.spec.duration.into_iter().chain(record.note.lease_change.map(|change| change.shortest));
    let shortest = named.min().filter(|shortest| *shortest < lease_ttl)?;
    Some(format!(
        "--lease-ttl was raised from {} to {}, and a longer lease counts on PostgreSQL an hour after its first use; until \
         then, the leader survives no longer outage than before",
        HumanDuration(shortest),
        HumanDuration(lease_ttl)
    ))
}
