//! Reads the status of an election from a running sidecar.

use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use bellwether_election::workers::Worker;
use bellwether_election::{LeaderEvidence, NotLeading, PodFault, WorkStatus};
use bellwether_process::input::{HumanDuration, shell_word};
use bellwether_store::ElectionName;
use bellwether_types::named::Named as _;
use futures_util::future::OptionFuture;
use hyper::{Method, StatusCode};

use super::report::{CandidateRole, ReportSource, ReportedLeader, StatusReport};
use super::roles::{ListState, with_roles};
use super::{jobs, locks};
use crate::api::{EndpointBody, LeaderBody, StatusBody, StoredStatusBody};
use crate::cli::ask::{AskError, ask};
use crate::settings::{ApiAddress, SidecarQuery};

/// Requests `/status`, and then the stored lock, the jobs, the locks and the shards.
async fn ask_sidecar(address: &ApiAddress, timeout: Duration, store_timeout: Duration) -> anyhow::Result<StatusReport> {
    // Nothing acts on this answer, so a release need not wait for it.
    let answer = ask(address, Method::GET, "/status?valid_for=0s", timeout).await?;
    ensure!(answer.status == StatusCode::OK, "{address} answered {} to GET /status; is that a sidecar?", answer.status);
    let body: StatusBody = serde_json::from_str(&answer.body)
        .with_context(|| format!("{address} did not answer with a sidecar's status"))?;
    let has_store = body.summary.contact() != Some("unreachable");
    let timeout = if has_store { store_timeout } else { timeout };
    // Locks on Leases need rights that most sidecars lack, and the API server records each refusal.
    let (uses_locks, is_lease) = (body.uses_locks, body.summary.etcd.is_none() && body.lock.is_none());
    let locks = OptionFuture::from((uses_locks || !is_lease).then(|| locks::of_sidecar(address, "locks", timeout)));
    let stored = OptionFuture::from(has_store.then(|| ask_for_stored(address, timeout)));
    let (jobs, locks, stored) = tokio::join!(jobs::of_sidecar(address, timeout), locks, stored);
    let is_store_read = matches!(stored, Some(Ok(_)));
    let mut report = match stored {
        Some(Ok(stored)) => report_with_stored(address, body, stored),
        None => report(address, body, LeaderEvidence::Unchecked),
        Some(Err(why)) => {
            let mut report = report(address, body, LeaderEvidence::Unchecked);
            report.notes.push(format!("the holder's renewals and the list of candidates were not checked: {why}"));
            report
        }
    };
    match jobs {
        Ok(jobs) => report.jobs = jobs,
        // Otherwise another note already says that the store fails.
        Err(error) => report.notes.extend(is_store_read.then(|| format!("the jobs cannot be read: {error}"))),
    }
    if locks.as_ref().is_some_and(Result::is_ok) {
        let groups = locks::of_sidecar(address, "shards", timeout).await;
        if uses_locks || groups.is_ok() {
            report.add_groups(groups);
        }
    }
    // A failure is of no interest to those who use no locks.
    if let Some(locks) = locks.filter(|locks| uses_locks || locks.is_ok()) {
        report.add_locks(locks);
    }
    Ok(report)
}

/// Refuses the status of another election than the command line names.
pub async fn read_status(query: &SidecarQuery) -> anyhow::Result<StatusReport> {
    const ADVICE: &str =
        "give the address of a sidecar of the election with --api, or read the store with --from store";
    let SidecarQuery { address, timeout, store_timeout, lock, wanted, otherwise } = query;
    let report = ask_sidecar(address, *timeout, *store_timeout).await;
    if lock.is_none() && wanted.is_any() {
        return report.map_err(|error| match (error.downcast_ref(), &wanted.store_variable) {
            (Some(AskError::Connect { .. } | AskError::Timeout { .. }), Some(variable)) => {
                anyhow!("{error:#} To read the store that {variable} names instead, add --from store")
            }
            _ => error,
        });
    }
    // A sidecar does not say whether its lock is `etcd`, `queue` or `lease`.
    let checked = report.and_then(|report| {
        let is_its_lock =
            |lock: &str| report.lock.as_ref().map_or(matches!(lock, "etcd" | "queue" | "lease"), |its| its == lock);
        ensure!(lock.as_deref().is_none_or(is_its_lock), "the sidecar at {address} has another kind of store");
        if let ReportSource::Sidecar { identity, .. } = &report.told_by {
            wanted.check(address, &report.election, identity).map_err(anyhow::Error::msg)?;
        }
        Ok(report)
    });
    checked.map_err(|error| if otherwise.is_some() { error } else { anyhow!("{error:#}; {ADVICE}") })
}

/// `of_other` is what is known of another leader that this sidecar names.
fn evidence(body: &StatusBody, of_other: LeaderEvidence) -> LeaderEvidence {
    let LeaderBody { name, identity, state, .. } = &body.summary;
    let has_led_last = body.recent_terms.first().is_some_and(|term| term.name == *identity);
    match name.as_str() {
        "" if state == "standing_down" && has_led_last => LeaderEvidence::Draining,
        "" if body.summary.contact().is_some_and(|contact| contact != "connected") => LeaderEvidence::Unseen,
        "" if body.not_leading_reason.as_deref() == Some(NotLeading::IdentityTaken.as_str()) => LeaderEvidence::Unseen,
        "" => LeaderEvidence::Nobody,
        name if name == identity && state == "leading" => LeaderEvidence::Itself(
            Worker::named(body.worker.as_deref()),
            body.pod_fault.as_deref().map(PodFault::named),
        ),
        _ => of_other,
    }
}

/// The leader's own time, so that all replicas agree. `since` is when this sidecar first saw the leader. That is when
/// the term began only if the sidecar was there.
fn leading_since(body: &StatusBody) -> Option<String> {
    let LeaderBody { name, identity, since, .. } = &body.summary;
    let told = body.candidates.iter().find(|it| it.identity == *name).and_then(|it| it.leading_since.as_ref());
    let earlier = body.recent_terms.get(1);
    // The list can be older than the term, and then has an earlier term of this leader. Such texts sort by time.
    let is_of_earlier_term = |told: &&String| {
        earlier.is_some_and(|it| **told < it.seen_at) && body.recent_terms[1..].iter().any(|it| it.name == *name)
    };
    let was_there = name.is_empty() || name == identity || body.recent_terms.len() != 1;
    told.filter(|told| !is_of_earlier_term(told)).or(since.as_ref().filter(|_| was_there)).cloned()
}

async fn ask_for_stored(address: &ApiAddress, timeout: Duration) -> Result<StoredStatusBody, String> {
    let answer = ask(address, Method::GET, "/status/store", timeout).await.map_err(|error| error.to_string())?;
    if answer.status == StatusCode::OK {
        return serde_json::from_str(&answer.body).map_err(|error| format!("{address} sent an unknown body: {error}"));
    }
    Err(answer.field("error").unwrap_or_else(|| format!("{address} answered {}", answer.status)))
}

/// The sidecar's own list of candidates can be old, and it does not know whether another leader still renews.
fn report_with_stored(address: &ApiAddress, mut body: StatusBody, stored: StoredStatusBody) -> StatusReport {
    let leads = body.summary.name == body.summary.identity;
    let (namespace, name) = body.summary.election.split_once('/').unwrap_or_default();
    let election = ElectionName { namespace: namespace.to_owned(), name: name.to_owned() };
    (body.candidates, body.candidates_total) = (stored.candidates, stored.candidates_total);
    if !leads && !body.summary.name.is_empty() {
        body.deputy = stored.deputy;
    }
    let mut report = StatusReport { warnings: stored.warnings, ..report(address, body, LeaderEvidence::Renewing) };
    if let Some(wait) = stored.wait.filter(|_| !leads) {
        report.add_wait(wait, &stored.lock_flags.unwrap_or_else(|| election.flags()));
    }
    report
}

fn report(address: &ApiAddress, body: StatusBody, of_other: LeaderEvidence) -> StatusReport {
    // A sidecar reads the list of candidates only now and then, but always knows its own state.
    let gated = [
        NotLeading::NeverLeads,
        NotLeading::AppStarting(None),
        NotLeading::AppUnhealthy(None),
        NotLeading::PodDeleted,
        NotLeading::StandingDown,
        NotLeading::OtherLock("".into()),
    ];
    let gated = gated.map(|why| why.as_str());
    let contact = body.summary.contact();
    let leader_is_unknown = body.summary.name.is_empty() && contact.is_some_and(|contact| contact != "connected");
    let line = match body.not_leading_reason.as_deref() {
        _ if contact == Some("unreachable") => ListState::Past,
        Some(why) if gated.contains(&why) => ListState::Without(&body.summary.identity),
        Some(_) | None => ListState::Current,
    };
    let evidence = evidence(&body, of_other);
    let notes = notes(&body, line, evidence);
    let since = leading_since(&body);
    let leader = (!body.summary.name.is_empty()).then_some(body.summary.name);
    let mut candidates = with_roles(&body.candidates, leader.as_deref(), line);
    // A record keeps dead standbys, and one that lives would take a free lock at once.
    if leader.is_none() && body.candidates_total.is_none() {
        for other in candidates.iter_mut().filter(|it| it.identity != body.summary.identity) {
            other.role = CandidateRole::Unknown;
        }
    }
    let told_by = ReportSource::Sidecar {
        address: address.to_string(),
        identity: body.summary.identity,
        part: body.part,
        state: body.summary.state,
        etcd: body.summary.etcd,
        store: body.summary.store,
        not_leading: body.not_leading,
    };
    StatusReport {
        lock: body.lock,
        record: body.record,
        since,
        deputy: body.deputy,
        candidates,
        candidates_total: body.candidates_total,
        leader: leader.map(|identity| ReportedLeader {
            identity,
            epoch: body.summary.epoch,
            term: body.summary.term,
            lease_remaining_s: None,
        }),
        notes,
        leader_is_unknown,
        work: WorkStatus::of(evidence),
        recent_terms: body.recent_terms,
        ..StatusReport::empty(body.summary.election, told_by)
    }
}

fn notes(body: &StatusBody, line: ListState<'_>, evidence: LeaderEvidence) -> Vec<String> {
    let mut notes = Vec::new();
    if line == ListState::Past {
        let store = match (&body.summary.etcd, &body.lock) {
            (Some(_), _) => "etcd",
            (None, Some(_)) => "the store of the lock",
            (None, None) => "the API server",
        };
        notes.push(format!("this sidecar cannot use {store}: this status is from its last contact"));
    }
    if let Some(why) = body.blocked.as_ref().filter(|why| body.not_leading.as_ref() != Some(why)) {
        notes.push(format!("{} could not lead even with a free lock: {why}", body.summary.identity));
    }
    let waiting = body.candidates.iter().find(|it| it.worker);
    notes.extend(match (evidence, waiting) {
        (LeaderEvidence::Draining, _) => {
            Some(format!("{} keeps the lock until its work has stopped, within --drain-timeout", body.summary.identity))
        }
        (LeaderEvidence::Itself(Worker::Returned, None), Some(standby)) => Some(format!(
            "the leader's work has returned, and a worker waits on a standby; if the work will not begin again here, move it \
             with: bellwether resign --to {}",
            shell_word(&standby.identity)
        )),
        (LeaderEvidence::Itself(..) | LeaderEvidence::Unchecked, _) => WorkStatus::of(evidence).reason().map(str::to_owned),
        // The line of the leader says it.
        (LeaderEvidence::Renewing | LeaderEvidence::Silent | LeaderEvidence::Nobody | LeaderEvidence::Unseen, _) => None,
    });
    notes.extend(body.why_no_deputy.as_ref().map(|why| {
        let (me, lease_ttl) = (&body.summary.identity, HumanDuration(Duration::from_millis(body.timings.lease_ttl_ms)));
        format!("{me} runs without a deputy, because {why}; its loss as the leader would cost up to {lease_ttl}")
    }));
    notes.extend(body.endpoints.iter().filter_map(endpoint_note));
    notes
}

/// The problem of an endpoint, if it has one.
fn endpoint_note(endpoint: &EndpointBody) -> Option<String> {
    let EndpointBody { url, health, failed_operation, failure, .. } = endpoint;
    match health.as_str() {
        "failing" if failure.as_deref() == Some("unauthenticated") => {
            Some(format!("endpoint {url} refuses the login; check --etcd-user and its password"))
        }
        "failing" => {
            let operation = failed_operation.as_deref().unwrap_or("unknown");
            let failure = failure.as_deref().unwrap_or("unknown");
            Some(format!("endpoint {url} fails: {failure} at {operation}; the sidecar's log has the details"))
        }
        "refused" => {
            Some(format!("endpoint {url} leads to another etcd than the others and is not used; see --etcd-endpoints"))
        }
        "unsupported" => {
            let what = failure.as_deref().unwrap_or("something");
            Some(format!(
                "endpoint {url} cannot hold a lock ({what}) and is not used; the sidecar's log has the details"
            ))
        }
        // Other versions may send other values. They are not known to be a problem.
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn since_is_the_start_of_the_term_or_unknown() {
        for (told, terms, since) in [
            (Some("12:00"), &[("a", "12:30")][..], Some("12:00")),
            (None, &[("a", "12:30")], None),
            (None, &[("a", "12:30"), ("b", "12:20")], Some("12:30")),
            (Some("12:29"), &[("a", "12:30"), ("b", "12:20"), ("a", "12:10")], Some("12:29")),
            (Some("12:10"), &[("a", "12:30"), ("b", "12:20"), ("a", "12:10")], Some("12:30")),
        ] {
            let terms: Vec<_> = terms.iter().map(|(name, at)| json!({"name": name, "seen_at": at})).collect();
            let body = json!({
                "identity": "me", "election": "default/web", "state": "standby", "name": "a", "since": "12:30",
                "candidates": [{"identity": "a", "leading_since": told}], "recent_terms": terms,
            });
            let body: StatusBody = serde_json::from_value(body).expect("it has all fields");
            assert_eq!(leading_since(&body).as_deref(), since, "{told:?} {terms:?}");
        }
    }
}
