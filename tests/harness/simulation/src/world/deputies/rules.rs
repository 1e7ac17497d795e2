//! What a deputy must achieve, mostly when the faults have ended. Each rule is a function, with the reason for it.

use std::time::Duration;

use super::Requests;
use crate::world::{InvariantResult, broken};

/// A start and several handovers in one second need fewer requests to etcd and heartbeat messages. A loop sends hundreds.
const MESSAGES_PER_SECOND_MAX: u64 = 150;

/// During the faults too: no answer may cause the next request at once, again and again.
pub(super) fn messages_are_paced(node: usize, in_a_second: u64) -> InvariantResult {
    if in_a_second <= MESSAGES_PER_SECOND_MAX {
        return Ok(());
    }
    broken("messages_are_paced", format!("{node} has sent {in_a_second} requests and messages within a second"))
}

/// Without a deputy a lost leader costs the whole lease. A deputy on the leader's machine is lost with it.
pub(super) fn a_deputy_is_named(
    leader: usize,
    named: Option<usize>,
    best: &[usize],
    waited: Duration,
) -> InvariantResult {
    if named.is_some_and(|named| best.contains(&named)) {
        return Ok(());
    }
    broken("a_deputy_is_named", format!("{leader} leads, and names {named:?} after {waited:?}, not one of {best:?}"))
}

/// This is what `--failover-time` promises.
pub(super) fn a_silent_leader_is_replaced_in_time(
    silent: usize,
    next: Option<usize>,
    most: Duration,
) -> InvariantResult {
    if next.is_some() {
        return Ok(());
    }
    broken("a_silent_leader_is_replaced_in_time", format!("nobody leads {most:?} after {silent} fell silent"))
}

/// The leader outlasts the store while its deputy promises, and it outlasts its deputy while the store works.
pub(super) fn one_fault_costs_no_gap(leader: usize, fault: &str, is_undisturbed: bool) -> InvariantResult {
    if is_undisturbed {
        return Ok(());
    }
    broken("one_fault_costs_no_gap", format!("{leader} or its work has stopped after {fault}"))
}

/// A release ends the term in order. So nothing of it may keep its leader waiting for the long lease.
pub(super) fn a_released_leader_can_lead_again(
    former: usize,
    leader: Option<usize>,
    most: Duration,
) -> InvariantResult {
    if leader == Some(former) {
        return Ok(());
    }
    broken("a_released_leader_can_lead_again", format!("{former} has been alone for {most:?}, and {leader:?} leads"))
}

/// An operator can be wrong about a leader's death.
pub(super) fn a_live_leader_is_not_released(leader: usize, is_refused: bool) -> InvariantResult {
    if is_refused {
        return Ok(());
    }
    broken("a_live_leader_is_not_released", format!("force-release has not noticed the renewals of {leader}"))
}

/// This is the only way out of the wait for a long lease.
pub(super) fn a_forced_release_ends_the_wait(next: Option<usize>, most: Duration) -> InvariantResult {
    if next.is_some() {
        return Ok(());
    }
    broken("a_forced_release_ends_the_wait", format!("nobody leads {most:?} after force-release"))
}

/// A dead standby in the list delays the claim after a release, and keeps a live one from connecting.
pub(super) fn a_dead_standby_leaves_the_list(dead: usize, is_listed: bool, waited: Duration) -> InvariantResult {
    if !is_listed {
        return Ok(());
    }
    broken("a_dead_standby_leaves_the_list", format!("{dead} is listed {waited:?} after its death"))
}

/// A standby outside of the list loses its turn, whatever its readiness and its priority are.
pub(super) fn a_live_standby_keeps_its_place(removed: Option<usize>) -> InvariantResult {
    let Some(node) = removed else { return Ok(()) };
    broken("a_live_standby_keeps_its_place", format!("a renewal removes {node} from the list"))
}

/// The heartbeat does not go through the store, whether it works or not.
pub(super) fn a_deputy_costs_no_requests(
    node: usize,
    sent: Requests,
    most: Requests,
    span: Duration,
) -> InvariantResult {
    if sent.reads <= most.reads && sent.writes <= most.writes {
        return Ok(());
    }
    broken("a_deputy_costs_no_requests", format!("{node} has sent {sent:?} in {span:?}, and {most:?} are due"))
}
