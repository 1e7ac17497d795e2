//! The invariants of handovers, priorities, addresses, pods and workers, each with the reason for it.

use std::time::Duration;

use bellwether_election::workers::WORKER_TIMEOUT;
use bellwether_election::{PodCondition, PublicState, SERVED_TIME_MIN, UNREADY_TIMEOUT, View};
use bellwether_types::ids::{Address, Identity, Priority, Term};
use bellwether_types::time::Instant;

use crate::world::node::NodeProcess;
use crate::world::{InvariantResult, broken};

fn check(invariant: &'static str, holds: bool, what: impl FnOnce() -> String) -> InvariantResult {
    if holds { Ok(()) } else { broken(invariant, what()) }
}

/// Otherwise two candidates hand over to each other for ever.
pub(super) fn priority_hands_over_only_upwards(
    node: usize,
    own: Priority,
    to: usize,
    its: Priority,
) -> InvariantResult {
    check("priority_hands_over_only_upwards", its > own, || format!("{node} with {own:?} names {to} with {its:?}"))
}

/// A candidate with a high priority that restarts again and again must not end each term at once.
pub(super) fn priority_ends_no_term_early(node: usize, led: Duration, wait: Option<Duration>) -> InvariantResult {
    let what = || format!("{node} hands over after {led:?}, with --prefer-after {wait:?}");
    check("priority_ends_no_term_early", wait.is_some_and(|wait| led >= wait), what)
}

/// Whatever the faults have left in the store, each leader finds the next higher candidate.
pub(super) fn the_highest_priority_leads_at_rest(
    leader: Option<usize>,
    higher: Option<usize>,
    waited: Duration,
) -> InvariantResult {
    let what = || format!("after {waited:?} the leader is {leader:?}, and {higher:?} is higher");
    check("the_highest_priority_leads_at_rest", higher.is_none(), what)
}

/// An operator waits for the answer. While it is missing, the candidate must wake at the end of its check at the latest.
pub(super) fn each_request_gets_an_answer(
    node: usize,
    asked: Option<(u64, Instant)>,
    wakes: Option<Instant>,
) -> InvariantResult {
    let is_in_time = asked.is_none_or(|(_, due)| wakes.is_some_and(|wakes| wakes <= due));
    check("each_request_gets_an_answer", is_in_time, || format!("{node} owes {asked:?}, and wakes at {wakes:?}"))
}

/// Without faults the successor learns of the release in time, and all others wait for it.
pub(super) fn the_successor_leads_next(successor: &Identity, next: Option<&Identity>) -> InvariantResult {
    check("the_successor_leads_next", next == Some(successor), || format!("{successor} was named, and {next:?} leads"))
}

/// The leader would end a healthy term for a successor that lets its turn pass.
pub(super) fn a_waiting_successor_does_not_accept(node: usize, accepts: bool, waits: bool) -> InvariantResult {
    check("a_waiting_successor_does_not_accept", !(accepts && waits), || format!("{node} accepts, and may not claim"))
}

/// A typing error, or a candidate that cannot lead, must not cost a term.
pub(super) fn a_wrong_name_ends_no_term(node: usize, before: Option<Term>, after: Option<Term>) -> InvariantResult {
    check("a_wrong_name_ends_no_term", before == after, || format!("{node} led {before:?}, and now {after:?}"))
}

/// The leader port passes connections to this address. `own` is that of the leader that the view names.
pub(super) fn an_address_is_that_of_the_leader(node: usize, view: &View, own: Option<&Address>) -> InvariantResult {
    let is_right = view.leader_address.as_ref().is_none_or(|shown| Some(shown) == own);
    let what = || format!("{node} names {:?} with {:?}", view.leader, view.leader_address);
    check("an_address_is_that_of_the_leader", is_right, what)
}

/// A leader port without the leader's address serves no connection.
pub(super) fn the_address_becomes_known(node: usize, view: &View, wanted: Option<&Address>) -> InvariantResult {
    let is_known = wanted.is_none() || view.leader_address.as_ref() == wanted;
    check("the_address_becomes_known", is_known, || format!("{node} has {:?}, not {wanted:?}", view.leader_address))
}

/// Priorities and addresses cost the store no writes at rest. `interval` is that of the renewals, if they are writes.
pub(super) fn only_renewals_are_written_at_rest(
    node: usize,
    writes: u64,
    span: Duration,
    interval: Option<Duration>,
) -> InvariantResult {
    // A clock may be a tenth fast. A standby may still enter a record's list, and its write may cross a renewal.
    let renewals = interval.map_or(0, |interval| (span * 11 / 10).as_nanos() / interval.as_nanos());
    let what = || format!("{node} has written {writes} times in {span:?}, with {renewals} renewals");
    check("only_renewals_are_written_at_rest", u128::from(writes) <= renewals + 2, what)
}

/// The leader's Service sends nothing to a pod that is not ready. But if there are only such pods, one of them leads.
pub(super) fn a_ready_pod_leads_next(offered: &[PodCondition], next: Option<PodCondition>) -> InvariantResult {
    let all_are_unready = offered.iter().all(|condition| *condition == PodCondition::NotReady);
    let is_right = next.map_or(offered.is_empty(), |next| next != PodCondition::NotReady || all_are_unready);
    check("a_ready_pod_leads_next", is_right, || format!("the standbys were {offered:?}, the next leader is {next:?}"))
}

/// Among the pods of Jobs the lock stays where it is.
pub(super) fn a_job_leads_only_while_no_other_pod_can(
    has_other: bool,
    job_leads: bool,
    has_stayed: bool,
) -> InvariantResult {
    let what = || format!("another pod can lead: {has_other}, a Job's pod leads: {job_leads}, same term: {has_stayed}");
    check("a_job_leads_only_while_no_other_pod_can", if has_other { !job_leads } else { has_stayed }, what)
}

/// If a control plane loses all its kubelets, or all applications their database, a handover would only cost a term.
pub(super) fn a_pod_that_cannot_serve_costs_a_term_only_for_a_ready_pod(
    offered: &[PodCondition],
    next: Option<PodCondition>,
    has_stayed: bool,
) -> InvariantResult {
    let is_right = match next {
        None => has_stayed && !offered.contains(&PodCondition::Ready),
        Some(next) => next == PodCondition::Ready,
    };
    let what = || format!("the standbys were {offered:?}, the next leader is {next:?}, same term: {has_stayed}");
    check("a_pod_that_cannot_serve_costs_a_term_only_for_a_ready_pod", is_right, what)
}

/// An application that is not ready while it recovers as leader would otherwise pass the lock on for ever.
pub(super) fn an_unready_leader_has_served_and_waited(node: usize, led: Duration) -> InvariantResult {
    let what = || format!("{node} hands over after {led:?}");
    check("an_unready_leader_has_served_and_waited", led >= SERVED_TIME_MIN + UNREADY_TIMEOUT, what)
}

/// The pod may have become ready again long ago.
pub(super) fn an_outage_of_the_api_server_ends_no_term(
    node: usize,
    before: Option<Term>,
    after: Option<Term>,
) -> InvariantResult {
    let what = || format!("{node} led {before:?}, and now {after:?}");
    check("an_outage_of_the_api_server_ends_no_term", before == after, what)
}

/// Its application is ending, and would hold the lock without doing any work. It may only resume a term.
pub(super) fn a_deleted_pod_begins_no_term(node: usize, from: PublicState, process: &NodeProcess) -> InvariantResult {
    let is_right = process.deleted_by.is_none() || from == PublicState::Starting;
    check("a_deleted_pod_begins_no_term", is_right, || format!("{node} has claimed the lock"))
}

/// Nothing ends a pod whose kubelet is gone. And next to a pod with another lock there may be a second leader.
pub(super) fn no_pod_leads_when_it_must_not(node: usize, process: &NodeProcess) -> InvariantResult {
    let is_overdue = process.deleted_by.is_some_and(|deadline| process.turn_began >= deadline);
    let is_right = process.candidate.view().lead.is_none() || !(is_overdue || process.sees_other_lock());
    check("no_pod_leads_when_it_must_not", is_right, || format!("{node} leads; beyond its deadline: {is_overdue}"))
}

/// A server replaces a worker process in less time, and that must not cost a term.
pub(super) fn a_leader_waits_for_its_worker(node: usize, without: Option<Duration>) -> InvariantResult {
    let what = || format!("{node} hands over after {without:?} without a worker");
    check("a_leader_waits_for_its_worker", without.is_some_and(|time| time >= WORKER_TIMEOUT), what)
}

/// Otherwise nobody does the work, although a replica could.
pub(super) fn the_work_moves_to_a_worker(leader: Option<usize>, working: &[usize]) -> InvariantResult {
    let is_right = leader.is_some_and(|leader| working.contains(&leader));
    check("the_work_moves_to_a_worker", is_right, || format!("{leader:?} leads, and {working:?} have workers"))
}

/// No standby has a worker, or the leader's has returned and will ask again.
pub(super) fn a_leader_without_a_worker_stays_unless_that_helps(
    node: usize,
    before: Option<Term>,
    after: Option<Term>,
) -> InvariantResult {
    let what = || format!("{node} led {before:?}, and now {after:?}");
    check("a_leader_without_a_worker_stays_unless_that_helps", before == after, what)
}

/// Each handover of a replica doubles its wait. A clock may be a tenth fast.
pub(super) fn failing_work_moves_ever_more_rarely(handovers: u32, span: Duration) -> InvariantResult {
    let waits = WORKER_TIMEOUT * (2_u32.saturating_pow(handovers) - 1);
    let what = || format!("one replica has handed over {handovers} times in {span:?}");
    check("failing_work_moves_ever_more_rarely", waits <= span * 11 / 10, what)
}
