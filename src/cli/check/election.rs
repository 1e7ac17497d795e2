//! Compares the settings with what the store has of the election.

use bellwether_election::{LockKind, Participation, WorkStatus};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_store::{CheckRequest, ClaimsUser, Findings, LockState, Store, SurveyScope, Topic};
use bellwether_types::timings::Timings;

use crate::locks::list_holders;
use crate::survey::{LockWait, StoredLeader, blockage};

/// Returns the timings with which the sidecar would lead, if the store makes them differ from its own. `lock_flags` name
/// the lock in advice.
pub(super) async fn check(
    store: &dyn Store,
    request: &CheckRequest,
    lock_flags: &str,
    found: &mut Findings,
) -> Option<Timings> {
    let survey = store.surveyor(request.timeout).survey(SurveyScope::Election).await;
    let (mut survey, name) = (found.require(Topic::Election, survey)?, &store.description().election);
    // The election does not need the named locks, so a user may lack the permission to read them.
    let holders = list_holders(&*store.claims(ClaimsUser::Reader), None, request.timeout).await;
    for warning in holders.into_iter().flat_map(|holders| holders.warnings) {
        found.warn(Topic::Election, warning);
    }
    let election = survey.elections.pop();
    if let Some(Ok(LockState::MissingAfterFailover(_))) = election.as_ref().map(|election| &election.lock) {
        let wait = LockWait::after_server_change(request.timings.lease_ttl());
        found.warn(Topic::Election, wait.sentences(lock_flags).join("; "));
    }
    let Some(election) = election.filter(|election| !election.is_missing()) else {
        let why = "which is normal until a sidecar with a healthy application has joined it";
        let fix = "otherwise compare --election and --namespace with bellwether status --all";
        found.warn(Topic::Election, format!("the store has no election {name}, {why}; {fix}"));
        return None;
    };
    let (lock, kind) = (found.require(Topic::Election, election.lock)?, store.description().kind());
    if let Some(why) = blockage(&lock, kind, request.timings).filter(|_| request.part == Participation::Candidate) {
        found.fail(Topic::Election, why);
        return None;
    }
    let leader = StoredLeader::of(&lock, clock::now().wall);
    match (leader.wait, WorkStatus::of(leader.evidence).reason()) {
        (Some(wait), _) => found.warn(Topic::Election, wait.sentences(lock_flags).join("; ")),
        (None, Some(why)) => found.warn(
            Topic::Election,
            format!("the store has the election {name}, but {why}; bellwether status beside a sidecar says why"),
        ),
        (None, None) => found.pass(Topic::Election, format!("the election {name} has a leader that renews its lock")),
    }
    let (LockState::Record { record, .. }, LockKind::Record(kind)) = (lock, kind) else { return None };
    let in_force = kind.timings_in_force(&record, request.timings).ok().filter(|it| *it != request.timings)?;
    let [from, to] = [in_force, request.timings].map(|timings| HumanDuration(timings.lease_ttl()));
    found.warn(
        Topic::Election,
        format!(
            "--lease-ttl was raised from {from} to {to}, and a longer lease counts on PostgreSQL an hour after its first \
             use; the store outage below is for that hour"
        ),
    );
    Some(in_force)
}
