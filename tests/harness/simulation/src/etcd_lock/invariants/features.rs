//! The invariants of what candidates have besides their election: work, applications, and observers.

use std::time::Duration;

use bellwether_election::AppHealth;
use bellwether_election::etcd::{Call, LockKey};
use bellwether_types::ids::{Revision, Term};

use super::{Answering, EtcdJudge, InvariantResult, broken, lead_time_max};
use crate::Excuse;
use crate::world::{LeaderKind, LockFacts as _, Node};

/// A command that exists at this instant, or a part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Alive {
    node: usize,
    life: u64,
    term: Term,
}

const CHILD_INVARIANT: &str = "child_runs_only_inside_a_term";

impl EtcdJudge {
    /// Checks the commands and applications of all candidates at one instant, after [`EtcdJudge::look`].
    pub(crate) fn check_work_and_applications(
        &self,
        now: u64,
        nodes: &[Node],
        lock: Option<&LockKey>,
    ) -> InvariantResult {
        for one in self.answering() {
            only_the_healthy_lead(*one, &nodes[one.node])?;
        }
        if nodes.iter().all(|node| node.guardians.is_empty()) {
            return Ok(());
        }
        let mut rightful = Vec::new();
        for one in alive(nodes) {
            let was_superseded = self.facts.superseded_terms.contains(&(one.node, one.term.token))
                && nodes[one.node].running_work() != Some(one.term);
            let was_frozen = now <= nodes[one.node].guest_excused_until;
            let is_judged = !was_frozen && !was_superseded;
            if !is_judged && lock.is_none_or(|lock| lock.create_revision != one.term.token) {
                self.excuses.add(if was_frozen { Excuse::FrozenCommand } else { Excuse::CopiedStateFolder });
            }
            let until = self.facts.superseded[one.node].or_else(|| self.facts.taken_away.get(&one.term.token).copied());
            if let Some(taken) = until {
                work_ends_with_the_report_and_the_stop_time(now, one, taken, &nodes[one.node])?;
                if is_judged {
                    self.nobody_leads_beside_a_protected_command(one)?;
                }
            } else if is_judged {
                rightful.push(one);
            }
        }
        self.child_runs_only_inside_a_term(&rightful, lock)
    }

    /// A command acts in the name of a term. Two commands at once write the same data, and a command next to a later
    /// leader writes without that leader's knowledge. So nothing of it may be left when another candidate may lead. It
    /// is asked to end, and killed, so early that `until` and the stop time are over before the lease is.
    fn child_runs_only_inside_a_term(&self, alive: &[Alive], lock: Option<&LockKey>) -> InvariantResult {
        if let [one, other, ..] = alive {
            return broken(CHILD_INVARIANT, format!("{one:?} and {other:?} at once"));
        }
        let Some(one) = alive.first() else { return Ok(()) };
        let later = self
            .answering()
            .iter()
            .find(|other| other.term != one.term && self.facts.leader_kind(**other) == LeaderKind::Holder);
        if let Some(later) = later {
            return broken(CHILD_INVARIANT, format!("{one:?} beside {later:?}"));
        }
        if lock.is_none_or(|lock| lock.create_revision != one.term.token) {
            return broken(CHILD_INVARIANT, format!("{one:?}, the key is {lock:?}"));
        }
        Ok(())
    }

    /// The same for a command whose lock key somebody has removed, as far as the other candidates can know that.
    fn nobody_leads_beside_a_protected_command(&self, one: Alive) -> InvariantResult {
        let of = Answering { node: one.node, life: one.life, term: one.term };
        let must_wait = |other: Answering| !self.excuses.allow(self.facts.excuse(other, of));
        match self.answering().iter().find(|other| other.term > one.term && must_wait(**other)) {
            Some(later) => broken(CHILD_INVARIANT, format!("{one:?} beside {later:?}")),
            None => Ok(()),
        }
    }

    /// A candidate's call leaves.
    pub(crate) fn check_call(&self, nodes: &[Node], node: usize, call: &Call, now: u64) -> InvariantResult {
        let it = &nodes[node];
        if it.features.observes {
            observers_only_read(node, call)?;
        }
        let lock = self.facts.lock.as_ref();
        let token = match call {
            Call::DeleteLock { create_revision, .. } => Some(*create_revision),
            Call::Revoke { lease } => lock.filter(|lock| lock.lease == Some(*lease)).map(|lock| lock.create_revision),
            Call::Probe
            | Call::Grant { .. }
            | Call::Observe { .. }
            | Call::Register { .. }
            | Call::Amend { .. }
            | Call::Invite { .. }
            | Call::Unregister { .. }
            | Call::Claim { .. }
            | Call::Resume { .. }
            | Call::Announce { .. }
            | Call::NameSuccessor { .. }
            | Call::ReadSuccessor { .. }
            | Call::Find { .. }
            | Call::Appoint { .. }
            | Call::ReadLeader(_)
            | Call::ReleaseFor { .. }
            | Call::MarkReset { .. }
            | Call::Move { .. }
            | Call::Hold { .. }
            | Call::DeleteHeld(_)
            | Call::ReadOwnKeys
            | Call::Confirm => None,
        };
        let Some(token) = token.filter(|token| lock.is_some_and(|lock| lock.create_revision == *token)) else {
            return Ok(());
        };
        work_is_gone_before_the_lock(nodes, node, token)?;
        lock_is_held_until_the_application_has_gone(it, node, now)
    }
}

fn alive(nodes: &[Node]) -> impl Iterator<Item = Alive> + '_ {
    // A command in a stopped guest does nothing.
    let moving = nodes.iter().enumerate().filter(|(_, it)| !it.is_in_stopped_guest());
    moving.flat_map(|(node, it)| {
        let there = it.guardians.iter().filter(|guardian| guardian.is_alive());
        there.map(move |guardian| Alive { node, life: guardian.life, term: guardian.term })
    })
}

/// The other half of the same invariant: a candidate that releases the lock on purpose does so only when nothing of its
/// work is left.
fn work_is_gone_before_the_lock(nodes: &[Node], node: usize, token: Revision) -> InvariantResult {
    match alive(nodes).find(|one| one.node == node && one.term.token == token) {
        Some(one) => broken(CHILD_INVARIANT, format!("{node} lets go of {token}, and there is {one:?}")),
        None => Ok(()),
    }
}

/// If another writer has removed the lock, the work stops when the watch reports it. If the report never comes, the
/// work stops by itself before the confirmed lease would have ended. The limit is the same as for answers, because the
/// answers of a candidate with work end earlier by the stop time.
fn work_ends_with_the_report_and_the_stop_time(now: u64, one: Alive, taken_at: u64, node: &Node) -> InvariantResult {
    if now <= (taken_at + lead_time_max(node)).max(node.guest_excused_until) {
        return Ok(());
    }
    let since = Duration::from_nanos(now - taken_at);
    broken("work_ends_with_the_report_and_the_stop_time", format!("{one:?}, taken away {since:?} ago"))
}

/// The work is asked to stop in the same turn in which the watch reports the end of the term.
pub(crate) fn the_report_stops_the_work(node: usize, running: Option<Term>, told: Option<Revision>) -> InvariantResult {
    match running {
        Some(term) if told == Some(term.token) => broken(
            "the_report_stops_the_work",
            format!("{node} has been told that {term} is over, and its command runs"),
        ),
        Some(_) | None => Ok(()),
    }
}

/// The leader gets all the traffic, so its application must be able to serve it. An application that has not been
/// checked yet may only lead if its candidate resumes a term.
fn only_the_healthy_lead(one: Answering, node: &Node) -> InvariantResult {
    let Some(process) = node.process.as_ref().filter(|_| node.features.is_checked()) else { return Ok(()) };
    match process.shown {
        Some(AppHealth::Healthy) => Ok(()),
        None if process.resumes => Ok(()),
        shown @ (Some(AppHealth::Unhealthy | AppHealth::NotStarted) | None) => {
            broken("only_the_healthy_lead", format!("{} leads {}, its application: {shown:?}", one.node, one.term))
        }
    }
}

/// The application acts on a 200. So a candidate that is asked to stop keeps the lock until its application has ended,
/// or has had its time to do so.
fn lock_is_held_until_the_application_has_gone(it: &Node, node: usize, now: u64) -> InvariantResult {
    let Some(process) = it.process.as_ref().filter(|_| it.features.is_checked()) else { return Ok(()) };
    let Some(told) = process.stop_told.filter(|_| !process.app_gone) else { return Ok(()) };
    let reading = it.clock.reading(now).boot;
    if reading >= told.after(it.timings.drain_timeout()) {
        return Ok(());
    }
    let what = format!("{node} lets go at {reading:?}, told to stop at {told:?}, and its application is there");
    broken("lock_is_held_until_the_application_has_gone", what)
}

/// An observer sends only reads to etcd, and no candidate waits for it.
fn observers_only_read(node: usize, call: &Call) -> InvariantResult {
    match call {
        Call::Probe | Call::Observe { .. } | Call::Find { .. } => Ok(()),
        Call::Grant { .. }
        | Call::ReadSuccessor { .. }
        | Call::Register { .. }
        | Call::Amend { .. }
        | Call::Invite { .. }
        | Call::Unregister { .. }
        | Call::Claim { .. }
        | Call::Resume { .. }
        | Call::Announce { .. }
        | Call::NameSuccessor { .. }
        | Call::MarkReset { .. }
        | Call::Appoint { .. }
        | Call::ReadLeader(_)
        | Call::ReleaseFor { .. }
        | Call::ReadOwnKeys
        | Call::Confirm
        | Call::Move { .. }
        | Call::Hold { .. }
        | Call::DeleteHeld(_)
        | Call::DeleteLock { .. }
        | Call::Revoke { .. } => broken("observers_only_read", format!("{node} sends {call:?}")),
    }
}

/// An observer exists to know the leader.
pub(crate) fn observers_name_the_leader(nodes: &[Node], leader: usize) -> InvariantResult {
    for (place, node) in nodes.iter().enumerate().filter(|(_, node)| node.features.observes) {
        let named = node.process.as_ref().and_then(|process| process.published.leader.as_ref());
        if named.is_none_or(|named| named.identity != nodes[leader].identity) {
            let named = named.map(|named| &named.identity);
            return broken("observers_name_the_leader", format!("{leader} leads, {place} names {named:?}"));
        }
    }
    Ok(())
}

/// A leader whose command does not run is of no use.
pub(crate) fn leader_works_at_rest(node: &Node, leader: usize) -> InvariantResult {
    if node.running_work().is_some() || !node.features.works {
        return Ok(());
    }
    broken("leader_works_at_rest", format!("{leader} leads, and its command does not run: {:?}", node.guardians))
}

/// A candidate whose application cannot serve does not lead, even if no other candidate can lead either.
pub(crate) fn nobody_leads_when_all_are_ill(leads: bool, nodes: &[Node]) -> InvariantResult {
    if !leads {
        return Ok(());
    }
    let states: Vec<String> = nodes.iter().map(Node::describe).collect();
    broken("nobody_leads_when_all_are_ill", states.join(", "))
}
