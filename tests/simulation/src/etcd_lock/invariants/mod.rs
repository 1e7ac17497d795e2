//! The invariants, each in a function of its own, and the judge, which records the facts that they need.
//!
//! The judge checks everything from outside, by the true clock, right before and right after each event. Between two
//! events no candidate can begin to answer 200. So what holds at these instants always holds. `features.rs` checks what
//! candidates have besides their election.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_core::election::{Call, LeaseId, LockKey, Revision, Term, WatchedChange};

use crate::FaultProfile;
use crate::etcd::StaleRevoke;
use crate::world::{InvariantResult, Node, broken};

#[cfg(test)]
mod feature_tests;
mod features;
#[cfg(test)]
mod tests;
mod twins;
mod updates;
mod vetoes;

pub(crate) use features::{
    leader_works_at_rest, nobody_leads_when_all_are_ill, observers_name_the_leader, the_news_stops_the_work,
};

pub(crate) use updates::an_update_hands_over_twice_at_most;

/// A candidate that answers 200 at this instant, and the term in its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Answering {
    pub(crate) node: usize,
    pub(crate) term: Term,
}

/// An answer that an application may rely on until this time.
#[derive(Clone, Copy, Debug)]
struct Promise {
    term: Term,
    /// In true time.
    until: u64,
}

/// A term whose lock key was removed, but neither by its leader nor because the lease expired.
#[derive(Clone, Copy, Debug)]
struct LockLoss {
    at: u64,
}

/// Records the facts of a run, and checks the invariants.
#[derive(Debug)]
pub(crate) struct Judge {
    profile: FaultProfile,
    /// The place of the second process of the first candidate, if there is one.
    twin: Option<usize>,
    /// Since when another process of the same candidate has used this one's lease.
    superseded: Vec<Option<u64>>,
    promises: Vec<Option<Promise>>,
    lock: Option<LockKey>,
    /// Which candidate chose which lease id.
    leases: BTreeMap<LeaseId, usize>,
    /// Lock keys whose own leader has requested their removal.
    released: BTreeSet<Revision>,
    /// Lock keys that an operator has removed or overwritten, or that one of two processes with one lease deletes.
    excused_tokens: BTreeSet<Revision>,
    /// Leases that one of two such processes revokes.
    excused_leases: BTreeSet<LeaseId>,
    is_off: BTreeMap<Revision, LockLoss>,
    /// For each candidate, the token whose end its watch has reported.
    reported_end: Vec<Option<Revision>>,
    highest: Option<Answering>,
    /// The highest since the store was wiped.
    highest_since_wipe: Option<Answering>,
    /// When the store was wiped last.
    wiped_at: Option<u64>,
    vetoes: Option<vetoes::StandingVetoes>,
    led: BTreeSet<Term>,
    overlap_since: Option<u64>,
    pub(crate) longest_overlap: Duration,
    answering: Vec<Answering>,
}

impl Judge {
    pub(crate) fn new(candidates: usize, profile: FaultProfile, twin: Option<usize>) -> Self {
        Self {
            profile,
            twin,
            superseded: vec![None; candidates],
            promises: vec![None; candidates],
            lock: None,
            leases: BTreeMap::new(),
            released: BTreeSet::new(),
            excused_tokens: BTreeSet::new(),
            excused_leases: BTreeSet::new(),
            is_off: BTreeMap::new(),
            reported_end: vec![None; candidates],
            highest: None,
            highest_since_wipe: None,
            wiped_at: None,
            vetoes: None,
            led: BTreeSet::new(),
            overlap_since: None,
            longest_overlap: Duration::ZERO,
            answering: Vec::new(),
        }
    }

    pub(crate) fn terms(&self) -> u64 {
        self.led.len() as u64
    }

    /// The candidates that answered 200 at the last check.
    pub(crate) fn answering(&self) -> &[Answering] {
        &self.answering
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
        self.answering.clear();
        for (node, it) in nodes.iter().enumerate() {
            self.answering.extend(it.answers(now).map(|term| Answering { node, term }));
        }
        if self.answering.is_empty() && self.overlap_since.is_none() {
            return Ok(());
        }
        self.note_overlap(now);
        let answering = std::mem::take(&mut self.answering);
        let rightful: Vec<Answering> = answering
            .iter()
            .copied()
            .filter(|one| !self.is_excused(one.term) && self.superseded[one.node].is_none())
            .collect();
        at_most_one_leader_answers(&rightful)?;
        for one in &answering {
            let node = &mut nodes[one.node];
            if let Some(since) = self.superseded[one.node] {
                twins::superseded_ends_by_until(now, *one, since, node)?;
                continue;
            } else if self.is_excused(one.term) {
                self.overlap_ends_with_the_news_and_by_until(now, *one, node)?;
            } else {
                no_leader_without_lease_and_key(*one, node, lock, &has_lease)?;
                self.terms_only_grow(*one, node, revision)?;
                self.answers_hold_for_their_validity(now, *one)?;
            }
            let until = node.promise(now);
            let before =
                self.promises[one.node].filter(|before| before.term == one.term).map_or(0, |before| before.until);
            self.promises[one.node] = Some(Promise { term: one.term, until: until.max(before) });
            self.led.insert(one.term);
        }
        self.answering = answering;
        Ok(())
    }

    fn is_excused(&self, term: Term) -> bool {
        self.is_off.contains_key(&term.token)
    }

    fn note_overlap(&mut self, now: u64) {
        match (self.answering.len() > 1, self.overlap_since) {
            (true, None) => self.overlap_since = Some(now),
            (false, Some(since)) => {
                self.longest_overlap = self.longest_overlap.max(Duration::from_nanos(now - since));
                self.overlap_since = None;
            }
            (true, Some(_)) | (false, None) => {}
        }
    }

    /// A 200 promises that no other candidate is elected for `valid_for_ms`. An application that has read 200 acts for
    /// that long without another request. So while an application may rely on one candidate's answer, no other
    /// candidate may answer 200.
    fn answers_hold_for_their_validity(&self, now: u64, one: Answering) -> InvariantResult {
        for (other, promise) in self.promises.iter().enumerate() {
            let Some(promise) = promise.filter(|promise| other != one.node && promise.until > now) else { continue };
            if !self.is_excused(promise.term) {
                let left = Duration::from_nanos(promise.until - now);
                let what = format!(
                    "{} leads {} while an answer of {other} for {} is good for {left:?}",
                    one.node, one.term, promise.term
                );
                return broken("answers_hold_for_their_validity", what);
            }
        }
        Ok(())
    }

    /// The term protects where the answer cannot. A resource that has seen a term refuses every lower one. This works
    /// only if each leader's term is higher than all terms before.
    ///
    /// Terms grow within one history of the store, and from one history to the next with the epoch. After the store was
    /// wiped, a candidate that knows a later revision than the store has must not lead.
    fn terms_only_grow(&mut self, one: Answering, node: &Node, revision: Revision) -> InvariantResult {
        let one = Answering { node: self.sidecar(one.node), ..one };
        let before = self.highest_since_wipe.replace(one);
        if before == Some(one) {
            return Ok(());
        }
        let refuse = |other: Answering| {
            let what = format!("{} leads {} after {} led {}", one.node, one.term, other.node, other.term);
            broken("terms_only_grow", what)
        };
        if let Some(before) = before.filter(|before| one.term.token <= before.term.token) {
            return refuse(before);
        }
        match self.highest {
            Some(highest) if one.term <= highest.term => {
                // The higher term was led before the wipe. A candidate that knows no later revision than the store has
                // now cannot know about it.
                let knew = node.process.as_ref().is_some_and(|process| process.heard > revision);
                if self.wiped_at.is_none() || knew { refuse(highest) } else { Ok(()) }
            }
            Some(_) | None => {
                self.highest = Some(one);
                Ok(())
            }
        }
    }

    /// If another writer has removed the lock, the leader does not know it before its watch reports it. For that time
    /// two candidates may answer 200. If the report never comes, the old leader answers no longer than the lease that
    /// it had confirmed before, less the margin.
    fn overlap_ends_with_the_news_and_by_until(&self, now: u64, one: Answering, node: &Node) -> InvariantResult {
        const NAME: &str = "overlap_ends_with_the_news_and_by_until";
        let at = self.is_off[&one.term.token].at;
        if self.reported_end[one.node] == Some(one.term.token) {
            return broken(NAME, format!("{} leads {}, and has been told that it is gone", one.node, one.term));
        }
        let timings = node.timings;
        // A stop of the guest that nobody notices may last for a quarter of the margin.
        let most = node.clock.true_span(timings.lease_ttl() - timings.safety_margin() * 3 / 4);
        if now > at + most {
            let since = Duration::from_nanos(now - at);
            return broken(NAME, format!("{} leads {}, taken away {since:?} ago", one.node, one.term));
        }
        Ok(())
    }

    /// When another writer removed the lock of this term, if one did.
    fn is_off(&self, token: Revision) -> Option<u64> {
        self.is_off.get(&token).map(|taken| taken.at)
    }

    /// The token whose end this candidate's watch has reported.
    pub(crate) fn reported_end(&self, node: usize) -> Option<Revision> {
        self.reported_end[node]
    }

    // ---- recorded facts

    /// A watch on the lock reports a change to a candidate. If it ends the term that the candidate leads now, the
    /// candidate must stop.
    pub(crate) fn record_lock_report(&mut self, node: usize, leads: Option<Term>, change: &WatchedChange) {
        let Some(token) = leads.map(|term| term.token) else { return };
        let gone = match change {
            WatchedChange::Deleted(revision) => *revision > token,
            WatchedChange::LockPut(lock) => lock.mod_revision > token,
            WatchedChange::CandidatePut(_) | WatchedChange::Announced(..) => false,
        };
        if gone {
            self.reported_end[node] = Some(token);
        }
    }

    /// A new process of a candidate starts. Nothing has been reported to it yet.
    pub(crate) fn record_process_start(&mut self, node: usize) {
        self.reported_end[node] = None;
        self.superseded[node] = None;
    }

    /// A candidate's call leaves.
    pub(crate) fn record_call(&mut self, node: usize, call: &Call) -> InvariantResult {
        let node = self.sidecar(node);
        match call {
            Call::Grant { lease, .. } => {
                self.leases.insert(*lease, node);
            }
            Call::DeleteLock { create_revision, lease } => {
                resign_deletes_only_own_key(node, self.leases.get(lease).copied(), call)?;
                self.released.insert(*create_revision);
                self.excused_tokens.extend(self.has_twin(node).then_some(*create_revision));
            }
            Call::Revoke { lease } => {
                resign_deletes_only_own_key(node, self.leases.get(lease).copied(), call)?;
                let lock = self.lock.as_ref().filter(|lock| lock.lease == Some(*lease));
                self.released.extend(lock.map(|lock| lock.create_revision));
                self.excused_leases.extend(self.has_twin(node).then_some(*lease));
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
            | Call::MarkReset { .. }
            | Call::Confirm => {}
        }
        Ok(())
    }

    /// The next change of the lock key is an operator's.
    pub(crate) fn record_operator_action(&mut self) {
        self.excused_tokens.extend(self.lock.as_ref().map(|lock| lock.create_revision));
    }

    /// The store begins a new history, without the keys of the old one.
    pub(crate) fn record_store_wipe(&mut self, now: u64) {
        self.wiped_at = Some(now);
        self.vetoes = None;
        self.highest_since_wipe = None;
        self.released.clear();
        self.excused_tokens.clear();
        self.is_off.clear();
        self.reported_end.fill(None);
    }

    /// The lock key was replaced, deleted, or put again.
    pub(crate) fn check_lock_change(
        &mut self,
        now: u64,
        lock: Option<&LockKey>,
        old_revokes: &[StaleRevoke],
    ) -> InvariantResult {
        let old = std::mem::replace(&mut self.lock, lock.cloned());
        let Some(old) = old.filter(|_| self.wiped_at != Some(now)) else { return Ok(()) };
        let token = old.create_revision;
        // An old server is an excuse only for a lease that it has revoked, not for one that has expired.
        let revoked = || old_revokes.iter().any(|revoke| old.lease == Some(revoke.lease));
        let by_old_server = self.profile == FaultProfile::OldRevokes && !self.released.contains(&token) && revoked();
        let by_twin = old.lease.is_some_and(|lease| self.excused_leases.contains(&lease));
        if self.excused_tokens.contains(&token) || by_twin || by_old_server {
            self.is_off.entry(token).or_insert(LockLoss { at: now });
            return Ok(());
        }
        let gone = lock.is_none_or(|lock| lock.create_revision != token);
        let promise = self.promises.iter().flatten().find(|promise| promise.term.token == token && promise.until > now);
        match promise {
            Some(promise) if gone => {
                let left = Duration::from_nanos(promise.until - now);
                let what = format!("the lock of {} is gone while an answer is good for {left:?}", promise.term);
                broken("answers_hold_for_their_validity", what)
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// If two applications read 200, both write. This cannot happen if a candidate answers 200 only before `until`. The
/// margin keeps `until` before the end of the lease that holds the lock, and no other candidate can take the lock
/// earlier.
fn at_most_one_leader_answers(rightful: &[Answering]) -> InvariantResult {
    match rightful {
        [] | [_] => Ok(()),
        [one, other, ..] => {
            let what = format!("{} leads {}, {} leads {}", one.node, one.term, other.node, other.term);
            broken("at_most_one_leader_answers", what)
        }
    }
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
