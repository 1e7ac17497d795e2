//! The invariants that only the locks on a record have, each in a function of its own, with the reason for it.

use std::time::Duration;

use bellwether_election::{Holder, SharedRecord};
use bellwether_types::ids::Term;
use bellwether_types::time::WallTime;

use crate::world::{Answering, InvariantResult, broken};

/// A handover takes a handful of requests, and some more with conflicts and retries. A start, the entries of three
/// standbys and a failover in one second take 21.
const REQUESTS_PER_SECOND_MAX: usize = 25;
/// Each further handover in that second adds an invitation, an acceptance, a release, a claim and an entry, each with a read.
const REQUESTS_PER_HANDOVER: usize = 10;
/// More claims in one second are a loop.
const FURTHER_HANDOVERS_MAX: usize = 3;

/// A process knows the highest version that it has seen. If the store shows a lower one, terms may repeat, and the
/// process must not lead.
pub(super) fn nobody_leads_below_what_it_has_named(new: Answering, named: Option<Term>) -> InvariantResult {
    match named {
        Some(named) if new.term < named => {
            let what = format!("{} leads term {} and has named {named} before", new.node, new.term);
            broken("nobody_leads_below_what_it_has_named", what)
        }
        Some(_) | None => Ok(()),
    }
}

/// client-go compares times in whole seconds. For it, two writes with equal times are the same.
pub(super) fn renewals_differ_by_a_second(node: usize, last: Option<WallTime>, new: WallTime) -> InvariantResult {
    match last {
        Some(last) if new.unix_nanos() - last.unix_nanos() < 1_000_000_000 => {
            broken("renewals_differ_by_a_second", format!("{node} writes {new:?} after {last:?}"))
        }
        Some(_) | None => Ok(()),
    }
}

/// The holder relies on its lease for the duration that it has written. A writer that waits for less time takes the
/// lock from a leader.
pub(super) fn a_holder_is_replaced_after_its_time(
    node: usize,
    me: &Holder,
    before: &SharedRecord,
    after: &SharedRecord,
    counted: Duration,
) -> InvariantResult {
    let Some(holder) = before.spec.holder.as_ref().filter(|holder| *holder != me) else { return Ok(()) };
    let lasts = before.spec.duration.unwrap_or_default();
    if after.spec.holder.as_ref() == Some(holder) || counted >= lasts {
        return Ok(());
    }
    let what = format!("{node} replaces {holder} after {counted:?} of {lasts:?}");
    broken("a_holder_is_replaced_after_its_time", what)
}

/// Another candidate may claim right after a deputy's release. So nothing of the term may be left by then: no answer that
/// is good for `left`, and no work.
pub(super) fn a_deputy_releases_after_the_last_answer(
    node: usize,
    holder: &Holder,
    left: Option<Duration>,
    works: bool,
) -> InvariantResult {
    let what = match left {
        Some(left) => format!("{node} releases for {holder}, whose answer is good for {left:?}"),
        None if works => format!("{node} releases for {holder}, whose work runs"),
        None => return Ok(()),
    };
    broken("a_deputy_releases_after_the_last_answer", what)
}

/// Only candidates change the record. Observers do not.
pub(super) fn observers_write_nothing(node: usize) -> InvariantResult {
    broken("observers_write_nothing", format!("{node} is an observer, and writes"))
}

/// Work is asked to stop in time, and the candidate waits for its end. So the next leader begins later.
pub(super) fn work_runs_on_one_machine(worker: usize, rival: Option<usize>) -> InvariantResult {
    let Some(rival) = rival else { return Ok(()) };
    broken("work_runs_on_one_machine", format!("it runs on {worker}, while {rival} leads or works"))
}

/// A candidate has at most one read under way, and one write for each version and server. So no request delays another one, and
/// the store is not flooded.
pub(super) fn requests_are_bounded(node: usize, reads: usize, writes: usize) -> InvariantResult {
    if reads <= 1 && writes <= 1 {
        return Ok(());
    }
    broken("requests_are_bounded", format!("{node} has {reads} reads and {writes} writes under way"))
}

/// A write that fails and a watch that ends are followed by a read or a pause. Otherwise a candidate sends requests as
/// fast as the store answers.
pub(super) fn requests_are_paced(node: usize, in_a_second: usize, claims: usize) -> InvariantResult {
    let further_handovers = claims.saturating_sub(1).min(FURTHER_HANDOVERS_MAX);
    if in_a_second <= REQUESTS_PER_SECOND_MAX + further_handovers * REQUESTS_PER_HANDOVER {
        return Ok(());
    }
    broken("requests_are_paced", format!("{node} has sent {in_a_second} requests within a second"))
}

/// Without new faults, the lock expires at the latest, and a candidate takes it.
pub(super) fn somebody_leads_after_the_heal(leads: bool, waited: Duration) -> InvariantResult {
    if leads { Ok(()) } else { broken("somebody_leads_after_the_heal", format!("nobody does {waited:?} after it")) }
}

/// Without a reason no leader gives up the lock.
pub(super) fn nothing_changes_without_a_reason(before: &[usize], now: &[usize]) -> InvariantResult {
    if before == now {
        return Ok(());
    }
    broken("nothing_changes_without_a_reason", format!("{before:?} led, and now {now:?}"))
}
