//! The invariants that only the locks in etcd have, each in a function of its own, and the facts that they need.
//!
//! `features.rs` checks what candidates have besides their election.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_election::etcd::{Call, Layout, LockKey, WatchedChange};
use bellwether_types::ids::{LeaseId, Revision, Term};

use crate::Excuse;
use crate::world::{Answering, InvariantResult, Judge, LeaderKind, LockFacts, Node, broken};

mod blockers;
mod deletions;
#[cfg(test)]
mod feature_tests;
mod features;
#[cfg(test)]
mod tests;
mod twins;
mod updates;

pub(crate) use features::{
    leader_works_at_rest, nobody_leads_when_all_are_ill, observers_name_the_leader, the_report_stops_the_work,
};

pub(crate) use updates::an_update_hands_over_twice_at_most;

pub(crate) type EtcdJudge = Judge<EtcdFacts>;

/// What the judge records about a run with etcd.
#[derive(Debug)]
pub(crate) struct EtcdFacts {
    layout: Layout,
    /// The place of the second process of the first candidate, if there is one.
    twin: Option<usize>,
    /// Since when another process of the same candidate has used this one's lease.
    superseded: Vec<Option<u64>>,
    /// The candidates and terms that this has happened to. The command may still be ending when its candidate registers again.
    superseded_terms: BTreeSet<(usize, Revision)>,
    lock: Option<LockKey>,
    /// That of the store, at the last check.
    revision: Revision,
    /// Which candidate chose which lease id.
    leases: BTreeMap<LeaseId, usize>,
    /// Lock keys that an operator has removed or overwritten, or that one of two processes with one lease deletes.
    excused_tokens: BTreeSet<Revision>,
    /// Leases that one of two such processes revokes.
    excused_leases: BTreeSet<LeaseId>,
    /// When each lock key was removed that neither its leader nor the end of its lease has removed.
    taken_away: BTreeMap<Revision, u64>,
    /// The terms among these beside which another candidate may lead.
    exposed: deletions::ExposedTerms,
    /// For each candidate, the token whose end its watch has reported.
    reported_end: Vec<Option<Revision>>,
    /// When the store was wiped last.
    wiped_at: Option<u64>,
    /// The term that held the lock at the last restore. That can bring back a deputy that its leader has dismissed.
    restored_term: Option<Revision>,
    blockers: Option<blockers::StandingVetoes>,
    overlap_since: Option<u64>,
    pub(crate) longest_overlap: Duration,
}

impl LockFacts for EtcdFacts {
    fn leader_kind(&self, one: Answering) -> LeaderKind {
        if self.superseded[one.node].is_some() {
            LeaderKind::Superseded
        } else if self.taken_away.contains_key(&one.term.token) {
            LeaderKind::Excused
        } else {
            LeaderKind::Holder
        }
    }

    fn excuse(&self, other: Answering, former: Answering) -> Option<Excuse> {
        let of_twin = self.superseded[former.node].map(|_| Excuse::CopiedStateFolder);
        of_twin.or_else(|| self.exposed.excuse(other.node, former.term.token))
    }

    fn excuse_for_void_answer(&self, _: Answering, _: Answering) -> Option<Excuse> {
        Some(Excuse::CopiedStateFolder)
    }

    /// After a wipe, only a candidate that knows a later revision than the store has can know about it.
    fn may_repeat_terms(&self, node: &Node) -> bool {
        self.wiped_at.is_some() && node.running().heard <= self.revision
    }
}

impl EtcdJudge {
    pub(crate) fn new(candidates: usize, layout: Layout, twin: Option<usize>) -> Self {
        Self::with(EtcdFacts {
            layout,
            twin,
            superseded: vec![None; candidates],
            superseded_terms: BTreeSet::new(),
            lock: None,
            revision: Revision(0),
            leases: BTreeMap::new(),
            excused_tokens: BTreeSet::new(),
            excused_leases: BTreeSet::new(),
            taken_away: BTreeMap::new(),
            exposed: deletions::ExposedTerms::new(candidates),
            reported_end: vec![None; candidates],
            wiped_at: None,
            restored_term: None,
            blockers: None,
            overlap_since: None,
            longest_overlap: Duration::ZERO,
        })
    }

    /// Checks all candidates at one instant.
    pub(crate) fn look(
        &mut self,
        now: u64,
        nodes: &mut [Node],
        lock: Option<&LockKey>,
        has_lease: impl Fn(LeaseId) -> bool,
        revision: Revision,
    ) -> InvariantResult {
        self.facts.revision = revision;
        let verdict = self.check_answers(now, nodes);
        self.note_overlap(now);
        verdict?;
        for &one in self.answering() {
            let node = &nodes[one.node];
            if let Some(since) = self.facts.superseded[one.node] {
                twins::superseded_ends_by_until(now, one, since, node)?;
            } else if let Some(&at) = self.facts.taken_away.get(&one.term.token) {
                self.overlap_ends_with_the_report_and_by_until(now, one, at, node)?;
                self.excuses.add(Excuse::UnnoticedDeletion);
            } else {
                no_leader_without_lease_and_key(one, node, lock, &has_lease)?;
            }
        }
        Ok(())
    }

    fn note_overlap(&mut self, now: u64) {
        match (self.answering().len() > 1, self.facts.overlap_since) {
            (true, None) => self.facts.overlap_since = Some(now),
            (false, Some(since)) => {
                self.facts.longest_overlap = self.facts.longest_overlap.max(Duration::from_nanos(now - since));
                self.facts.overlap_since = None;
            }
            (true, Some(_)) | (false, None) => {}
        }
    }

    /// If another writer has removed the lock, the leader does not know it before its watch reports it. If the report
    /// never comes, it answers no longer than the lease that it had confirmed before, less the margin.
    fn overlap_ends_with_the_report_and_by_until(
        &self,
        now: u64,
        one: Answering,
        at: u64,
        node: &Node,
    ) -> InvariantResult {
        const NAME: &str = "overlap_ends_with_the_report_and_by_until";
        if self.facts.reported_end[one.node] == Some(one.term.token) {
            return broken(NAME, format!("{} leads {}, and has been told that it is gone", one.node, one.term));
        }
        if now > at + lead_time_max(node) {
            let since = Duration::from_nanos(now - at);
            return broken(NAME, format!("{} leads {}, taken away {since:?} ago", one.node, one.term));
        }
        Ok(())
    }

    /// A leader that takes a late event or response for the end of its own lock stops its work without a reason.
    pub(crate) fn only_a_deleted_lock_counts_as_deleted(&self, node: usize, term: Term) -> InvariantResult {
        if self.facts.lock.as_ref().is_none_or(|lock| lock.create_revision != term.token) {
            return Ok(());
        }
        broken("only_a_deleted_lock_counts_as_deleted", format!("{node} gives up {term}, and its key exists"))
    }

    /// The token whose end this candidate's watch has reported.
    pub(crate) fn reported_end(&self, node: usize) -> Option<Revision> {
        self.facts.reported_end[node]
    }

    // ---- recorded facts

    /// A watch on the lock reports a change to a candidate. If it ends the term that the candidate leads now, the
    /// candidate must stop.
    pub(crate) fn record_lock_report(&mut self, node: usize, leads: Option<Term>, change: &WatchedChange) {
        let Some(token) = leads.map(|term| term.token) else { return };
        let gone = match change {
            WatchedChange::Deleted(revision) => *revision > token,
            WatchedChange::LockPut(lock) => lock.mod_revision > token && !self.is_moved_by(node, token, lock),
            WatchedChange::CandidatePut(_) | WatchedChange::Announced(..) => false,
        };
        if gone {
            self.facts.reported_end[node] = Some(token);
        }
    }

    /// Whether this version of the lock key can be the result of this candidate's move.
    fn is_moved_by(&self, node: usize, token: Revision, lock: &LockKey) -> bool {
        let is_own = lock.lease.and_then(|lease| self.facts.leases.get(&lease)) == Some(&self.sidecar(node));
        is_own && lock.create_revision == token && lock.holder.as_str().starts_with("web-")
    }

    /// A registration is answered with a key that has this lease.
    pub(crate) fn record_registration(&mut self, node: usize, lease: Option<LeaseId>) {
        self.facts.exposed.record_registration(node, lease);
    }

    /// A new process of a candidate starts. Nothing has been reported to it yet.
    pub(crate) fn record_process_start(&mut self, node: usize) {
        self.facts.reported_end[node] = None;
        self.facts.superseded[node] = None;
        self.facts.superseded_terms.retain(|(other, _)| *other != node);
        self.facts.exposed.end_stay(node);
    }

    /// A candidate's call leaves.
    pub(crate) fn record_call(&mut self, node: usize, call: &Call) -> InvariantResult {
        self.facts.exposed.record_call(node, call);
        let node = self.sidecar(node);
        match call {
            Call::Grant { lease, .. } => {
                self.facts.leases.insert(*lease, node);
            }
            Call::DeleteLock { create_revision, lease, .. } => {
                resign_deletes_only_own_key(node, self.facts.leases.get(lease).copied(), call)?;
                if self.has_twin(node) {
                    self.facts.excused_tokens.insert(*create_revision);
                    self.facts.exposed.expose(*create_revision, Excuse::CopiedStateFolder);
                }
            }
            Call::Move { from, to, .. } => {
                for lease in [from, to] {
                    resign_deletes_only_own_key(node, self.facts.leases.get(lease).copied(), call)?;
                }
            }
            Call::Revoke { lease } => {
                resign_deletes_only_own_key(node, self.facts.leases.get(lease).copied(), call)?;
                self.facts.excused_leases.extend(self.has_twin(node).then_some(*lease));
            }
            Call::ReleaseFor { token, .. } => {
                if self.facts.restored_term == Some(*token) {
                    self.facts.excused_tokens.insert(*token);
                    // The release also deletes the key `held`.
                    self.facts.exposed.expose(*token, Excuse::RestoredDeputy);
                }
            }
            Call::Probe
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
            | Call::MarkReset { .. }
            | Call::Hold { .. }
            | Call::DeleteHeld(_)
            | Call::ReadOwnKeys
            | Call::Confirm => {}
        }
        Ok(())
    }

    /// The next change of the lock key comes neither from a candidate nor from the end of a lease.
    pub(crate) fn record_outside_change(&mut self) {
        self.facts.excused_tokens.extend(self.facts.lock.as_ref().map(|lock| lock.create_revision));
    }

    /// The leader of this term has written the key `held` again.
    pub(crate) fn record_protection(&mut self, token: Revision) {
        self.facts.exposed.protect(token);
    }

    /// This term has lost its key `held`.
    pub(crate) fn record_exposure(&mut self, token: Revision, excuse: Excuse) {
        self.facts.exposed.expose(token, excuse);
    }

    pub(crate) fn record_restore(&mut self) {
        self.facts.restored_term = self.facts.lock.as_ref().map(|lock| lock.create_revision);
    }

    /// The store begins a new history, without the keys of the old one.
    pub(crate) fn record_store_wipe(&mut self, now: u64) {
        self.facts.wiped_at = Some(now);
        self.facts.blockers = None;
        self.history_begins();
        self.facts.exposed.forget_terms();
        self.facts.excused_tokens.clear();
        self.facts.taken_away.clear();
        self.facts.reported_end.fill(None);
    }

    /// The lock key was replaced, deleted, or put again.
    pub(crate) fn check_lock_change(&mut self, now: u64, lock: Option<&LockKey>) -> InvariantResult {
        let old = std::mem::replace(&mut self.facts.lock, lock.cloned());
        let Some(old) = old.filter(|_| self.facts.wiped_at != Some(now)) else { return Ok(()) };
        let token = old.create_revision;
        if lock.is_some_and(|new| (new.create_revision, &new.holder) == (token, &old.holder) && new.lease != old.lease)
        {
            // A move to another lease takes nothing away.
            return Ok(());
        }
        let by_twin = old.lease.is_some_and(|lease| self.facts.excused_leases.contains(&lease));
        if self.facts.excused_tokens.contains(&token) || by_twin {
            if by_twin {
                self.facts.exposed.expose(token, Excuse::CopiedStateFolder);
            } else if self.facts.layout == Layout::Queue {
                self.facts.exposed.expose(token, Excuse::DeletedQueueKey);
            }
            self.facts.taken_away.entry(token).or_insert(now);
            return Ok(());
        }
        let gone = lock.is_none_or(|lock| lock.create_revision != token);
        match self.promised(now, token) {
            Some((term, left)) if gone => {
                let what = format!("the lock of {term} is gone while an answer is good for {left:?}");
                broken("answers_hold_for_their_validity", what)
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// For how long a leader can go on after its last renewal that counts, in true time: its lease, less the margin. A
/// stop of the guest that nobody notices may last for a quarter of the margin.
fn lead_time_max(node: &Node) -> u64 {
    node.clock.true_span(node.timings.lease_ttl() - node.timings.safety_margin() * 3 / 4)
}

/// Other candidates cannot be elected only while etcd has the key, attached to a lease that exists. Without them, a
/// leader is the only one by luck.
fn no_leader_without_lease_and_key(
    one: Answering,
    node: &Node,
    lock: Option<&LockKey>,
    has_lease: &impl Fn(LeaseId) -> bool,
) -> InvariantResult {
    let holds = lock.is_some_and(|lock| {
        lock.create_revision == one.term.token && lock.holder == node.identity && lock.lease.is_some_and(has_lease)
    });
    if holds {
        return Ok(());
    }
    broken("no_leader_without_lease_and_key", format!("{} leads {}, the key is {lock:?}", one.node, one.term))
}

/// A candidate that removes another one's lock deposes a leader that does not know about it. So every delete and every
/// revoke names a lease id that its sender chose, and no other candidate chooses the same id. The request cannot hit
/// another lock, even if it is applied late or twice, or after the store was wiped and gives out the same revisions
/// again.
fn resign_deletes_only_own_key(node: usize, owner: Option<usize>, call: &Call) -> InvariantResult {
    if owner == Some(node) {
        return Ok(());
    }
    broken("resign_deletes_only_own_key", format!("{node} sends {call:?}, which is of {owner:?}"))
}

/// Traffic is routed by the label. During faults the label lags. At rest, and if the API server answers, exactly the
/// leader's pod must have it. Otherwise traffic goes to a replica that does not lead, or to two replicas.
pub(crate) fn label_follows_lock(labelled: &[usize], leader: usize) -> InvariantResult {
    if labelled == [leader] {
        return Ok(());
    }
    broken("label_follows_lock", format!("{leader} leads, the leader's label is on {labelled:?}"))
}

/// A lock that no candidate takes is an outage that does not end. Whatever state the faults have left behind must
/// resolve by itself, at the latest when the last lease without renewals has expired.
pub(crate) fn someone_leads_after_heal(leads: bool, nodes: &[Node], lock: Option<&LockKey>) -> InvariantResult {
    if leads {
        return Ok(());
    }
    let states: Vec<String> = nodes.iter().map(Node::describe).collect();
    broken("someone_leads_after_heal", format!("{}; the key is {lock:?}", states.join(", ")))
}

/// If terms end and begin again every few seconds, this is an outage too. Without faults, the leader must continue to
/// lead, and no other candidate may change its state.
pub(crate) fn nothing_changes_at_rest(before: u64, after: u64, nodes: &[Node]) -> InvariantResult {
    if before == after {
        return Ok(());
    }
    let states: Vec<String> = nodes.iter().map(Node::describe).collect();
    broken("nothing_changes_at_rest", format!("{} transitions at rest; {}", after - before, states.join(", ")))
}

/// Hundreds of sidecars share one etcd. At rest each of them may only renew, confirm, and observe now and then.
pub(crate) fn quiet_at_rest(node: usize, calls: u64, most: u64, span: Duration) -> InvariantResult {
    if calls <= most {
        return Ok(());
    }
    broken("quiet_at_rest", format!("{node} made {calls} calls in {span:?}, {most} at most are due"))
}

/// The adapter refuses more than 256 calls, streams or watches at once. A candidate that comes near this number has
/// lost track of what it waits for.
const OPEN_REQUESTS_MAX: usize = 64;

/// The number of open calls, streams and watches must not grow, however long etcd is silent.
pub(crate) fn queues_are_bounded(node: usize, open: [usize; 3]) -> InvariantResult {
    if open.iter().all(|count| *count <= OPEN_REQUESTS_MAX) {
        return Ok(());
    }
    broken("queues_are_bounded", format!("{node}: {open:?} calls, streams and watches are open"))
}
