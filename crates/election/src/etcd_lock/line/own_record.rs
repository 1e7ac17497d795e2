//! The value of this candidate's key, which tells the others its pod's readiness, whether it has a worker, and that it
//! accepts a switchover. A change rewrites the key in place (`Call::Amend`), because a second registration would put the
//! candidate at the end of the line, where it no longer counts as a pod of the newest revision.

use bellwether_types::time::WallTime;

use crate::contract::DesiredState;
use crate::etcd::{Call, CandidateRecord};
use crate::etcd_lock::facts::Facts;

/// The value with which this candidate joins the line.
pub fn for_registration(facts: &Facts, now: WallTime) -> CandidateRecord {
    let record = record(facts, now);
    let pod_revision = record.pod_revision.filter(|_| !facts.own_key.was_in_line());
    CandidateRecord { pod_revision, priority: facts.link.shown_priority(record.priority), ..record }
}

/// The value with which this candidate begins or resumes a term.
pub fn for_term(facts: &Facts, now: WallTime) -> CandidateRecord {
    let peer = facts.settings.peer().cloned();
    CandidateRecord { leading_since: Some(now), has_worker: false, peer, ..record(facts, now) }
}

/// The write that corrects the key, if its value is outdated. A key in a queue has no such value. `would_claim` says
/// whether this standby would claim a lock that its leader releases for it.
pub fn amendment(facts: &Facts, would_claim: impl FnOnce() -> bool) -> Option<Call> {
    let leads = facts.link.leading_term().is_some();
    let key = facts.own_key.stored().filter(|_| leads || (facts.link.is_standing_by() && !facts.holds_lock()))?;
    let DesiredState { readiness, has_worker, .. } = facts.link.desired;
    let accepts = key.is_invited() && (leads || would_claim());
    let has_changed = key.readiness() != readiness || key.has_worker() != has_worker;
    let outdated = key.record.as_ref().filter(|_| has_changed || accepts)?;
    // A key with another nonce belongs to a process that has taken over this lease.
    let lease = facts.lease.id().filter(|_| outdated.nonce == Some(facts.settings.nonce))?;
    let leading_since = outdated.leading_since.filter(|_| leads);
    let invited = Some(key.is_invited() && !accepts);
    let record = CandidateRecord { leading_since, readiness, has_worker, invited, ..outdated.clone() };
    Some(Call::Amend { lease, replaces: key.mod_revision, record })
}

/// Whether this standby must register again to show its priority, which it has hidden during a cool-down. It does so
/// only while another candidate leads, so that no claim is delayed.
pub fn has_outdated_priority(facts: &Facts) -> bool {
    let is_led = facts.link.is_standing_by() && facts.lock_key().is_some() && !facts.holds_lock();
    let shown = facts.link.shown_priority(facts.settings.priority);
    is_led && facts.layout().has_ranks() && facts.own_key.priority() < shown
}

fn record(Facts { settings, link, .. }: &Facts, now: WallTime) -> CandidateRecord {
    CandidateRecord {
        epoch: settings.epoch,
        registered_at: now,
        leading_since: None,
        nonce: Some(settings.nonce),
        pod_revision: settings.pod_revision.clone(),
        priority: settings.priority,
        readiness: link.desired.readiness,
        has_worker: link.desired.has_worker,
        keepalive_interval: settings.timings.slow_keepalive_interval(),
        address: settings.address.clone(),
        peer: None,
        deputy: None,
        invited: Some(false),
    }
}
