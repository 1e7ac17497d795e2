//! What the judge records about a run on a record, and when it applies the `rules`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_election::{Holder, NotedTerm, RecordCall, RecordKind, SharedRecord};
use bellwether_types::ids::{Revision, Term};
use bellwether_types::time::{Instant, WallTime};

use super::rules::{
    a_deputy_releases_after_the_last_answer, a_holder_is_replaced_after_its_time, nobody_leads_below_what_it_has_named,
    observers_write_nothing, renewals_differ_by_a_second, work_runs_on_one_machine,
};
use crate::Excuse;
use crate::clock::nanos;
use crate::world::{Answering, InvariantResult, Judge, LeaderKind, LockFacts, Node};

/// A lease, and the time that work may take to stop. Only a run with deputies has a lease that is longer.
const LOSER_STOP_TIME_MAX: Duration = Duration::from_secs(25);

/// The name that the running process of a machine writes into the record.
pub(crate) fn holder_of(machine: &Node) -> Holder {
    Holder::of(&machine.identity, machine.running().nonce)
}

/// A process: its machine, and its life.
type ProcessId = (usize, u64);

/// The record with the holder that its last claim wrote, whatever an operator has made of that name.
pub(crate) fn as_claimed(record: &SharedRecord) -> SharedRecord {
    let mut claimed = record.clone();
    if let Some(term) = open_term(record) {
        claimed.spec.holder = Some(term.holder.clone());
    }
    claimed
}

/// The term of a sidecar that nobody has released or replaced.
pub(crate) fn open_term(record: &SharedRecord) -> Option<&NotedTerm> {
    record.note.term.as_ref().filter(|term| term.acquired.is_some() && term.acquired == record.spec.acquired)
}

/// The record does not show the claim of this process any more. The process leads until it learns this.
#[derive(Clone, Debug)]
struct UnnoticedLoss {
    life: u64,
    /// A process that knows this version knows that the lock is gone.
    version: Revision,
    /// The end of the lease that it had renewed before, in true time.
    until: u64,
}

/// The last time that the claim of a machine has vanished. Times are true times.
#[derive(Clone, Debug)]
struct Loss {
    /// When its work has ended at the latest.
    stopped_by: u64,
    /// The excuse of the processes that are no witnesses.
    excuse: Excuse,
    /// The processes that knew the deleted record. Those without an excuse must wait for the holder, its answers and its
    /// work.
    witnesses: BTreeMap<ProcessId, Option<Excuse>>,
}

impl Loss {
    fn excuse_of(&self, process: ProcessId) -> Option<Excuse> {
        self.witnesses.get(&process).copied().unwrap_or(Some(self.excuse))
    }
}

pub(crate) type RecordJudge = Judge<RecordFacts>;

#[derive(Debug, Default)]
pub(crate) struct RecordFacts {
    has_client_go_habits: bool,
    /// A standby may release the lock.
    has_deputies: bool,
    unnoticed: Vec<Option<UnnoticedLoss>>,
    /// Terms that an operator has put back. Their holders cannot know of later ones.
    revived: BTreeSet<Revision>,
    /// The highest term that each process has led or named.
    named: BTreeMap<ProcessId, Term>,
    /// The time of the last renewal that each process has written.
    stamps: BTreeMap<ProcessId, WallTime>,
    /// What each machine's clock showed when the record's current spec was written. Empty if that is not known.
    spec_written: Vec<Instant>,
    /// That of each machine.
    losses: Vec<Option<Loss>>,
    /// The processes that have seen the record since it was created.
    witnesses: BTreeSet<ProcessId>,
    /// When the store was last restored.
    restored_at: Option<u64>,
    /// When the lock was last taken away.
    pub(crate) taken_away_at: Option<u64>,
}

impl LockFacts for RecordFacts {
    fn leader_kind(&self, one: Answering) -> LeaderKind {
        if self.unnoticed[one.node].is_some() {
            LeaderKind::Excused
        } else if self.revived.contains(&one.term.token) {
            LeaderKind::Revived
        } else {
            LeaderKind::Holder
        }
    }

    fn excuse(&self, other: Answering, former: Answering) -> Option<Excuse> {
        self.losses[former.node].as_ref()?.excuse_of((other.node, other.life))
    }
}

impl RecordJudge {
    pub(crate) fn new(kind: RecordKind, machines: usize, has_deputies: bool) -> Self {
        Self::with(RecordFacts {
            has_client_go_habits: kind == RecordKind::Lease,
            has_deputies,
            unnoticed: vec![None; machines],
            losses: vec![None; machines],
            ..RecordFacts::default()
        })
    }

    /// The machines that answered 200 at the last check.
    pub(crate) fn leaders(&self) -> Vec<usize> {
        self.answering().iter().map(|one| one.node).collect()
    }

    /// Whether the work on the machine `loser` may still exist while this other process leads.
    fn may_overlap(&self, now: u64, loser: usize, other: ProcessId) -> bool {
        let loss = self.facts.losses[loser].as_ref();
        loss.is_some_and(|loss| now < loss.stopped_by && self.excuses.allow(loss.excuse_of(other)))
    }

    /// Checks all sidecars at one instant.
    pub(crate) fn look(&mut self, now: u64, machines: &mut [Node]) -> InvariantResult {
        for (node, machine) in machines.iter().enumerate() {
            let unnoticed = self.facts.unnoticed[node].as_ref();
            if unnoticed.is_some_and(|loss| loss.until <= now || loss.life != machine.life) {
                self.forgive(node);
            }
        }
        self.check_answers(now, machines)?;
        for &one in self.answering().iter().filter(|one| self.facts.leader_kind(**one) == LeaderKind::Holder) {
            nobody_leads_below_what_it_has_named(one, self.facts.named.get(&(one.node, one.life)).copied())?;
        }
        self.look_at_work(now, machines)
    }

    fn look_at_work(&self, now: u64, machines: &[Node]) -> InvariantResult {
        let works = |node: &usize| machines[*node].has_live_work();
        let acts = |node: &usize| works(node) || self.answering().iter().any(|one| one.node == *node);
        let gives_way = |one: usize, other: usize| self.may_overlap(now, one, (other, machines[other].life));
        for worker in (0..machines.len()).filter(works) {
            let is_rival = |other: &usize| *other != worker && !gives_way(worker, *other) && !gives_way(*other, worker);
            work_runs_on_one_machine(worker, (0..machines.len()).filter(acts).find(is_rival))?;
        }
        Ok(())
    }

    /// The record `from` was deleted or restored, or a program with other rules has written over it. So nothing shows its
    /// claim any more. After a deletion, a process that knew the record must wait all the same.
    pub(crate) fn record_lock_loss(
        &mut self,
        now: u64,
        version: Revision,
        from: &SharedRecord,
        excuse: Excuse,
        machines: &[Node],
    ) {
        self.facts.taken_away_at = Some(now);
        let is_deleted = excuse == Excuse::JoinedAfterDeletion;
        let witnesses = if is_deleted { std::mem::take(&mut self.facts.witnesses) } else { BTreeSet::new() };
        let Some(named) = as_claimed(from).spec.holder.as_ref().map(Holder::identity) else { return };
        let Some(node) = machines.iter().position(|machine| machine.identity == named) else { return };
        // A restored store counts its versions again from an earlier one, so they do not show what a process knows.
        let counts = self.facts.restored_at.is_none_or(|at| now - at > 60_000_000_000);
        let version = if counts { version } else { Revision(i64::MAX) };
        let (holder, token) = (&machines[node], from.note.term.as_ref().map(|term| term.token));
        // A process that has missed the claim does not know its lease, and waits for its own.
        let knows_lease = |machine: &Node| {
            let leader = machine.process.as_ref().and_then(|process| process.candidate.view().leader.as_ref());
            leader.is_some_and(|leader| Some(leader.term.token) == token)
                || Some(machine.timings.lease_ttl()) >= from.spec.duration
        };
        let excuse_of = |other: usize| (!knows_lease(&machines[other])).then_some(Excuse::UnseenLongerLease);
        let witnesses = witnesses.into_iter().map(|process| (process, excuse_of(process.0))).collect();
        let stopped_by = now + nanos(LOSER_STOP_TIME_MAX).max(holder.lease_life());
        self.facts.losses[node] = Some(Loss { stopped_by, excuse, witnesses });
        let until = now + holder.clock.true_span(holder.timings.lease_ttl());
        self.facts.unnoticed[node] = Some(UnnoticedLoss { life: holder.life, version, until });
    }

    /// The candidate has published its view, after it has handled everything up to the version that it has heard.
    pub(crate) fn published(&mut self, node: usize, machine: &Node, record: Option<&SharedRecord>) {
        let process = machine.running();
        if let Some(leader) = process.published.leader.as_ref().filter(|leader| leader.term.token.0 > 0) {
            let named = self.facts.named.entry((node, machine.life)).or_insert(leader.term);
            *named = leader.term.max(*named);
            if record.and_then(open_term).is_some_and(|term| term.token == leader.term.token) {
                self.facts.witnesses.insert((node, machine.life));
            }
        }
        if self.facts.unnoticed[node].as_ref().is_some_and(|loss| loss.version <= process.heard) {
            self.forgive(node);
        }
    }

    /// From now on it must not lead with the old lock. Its answers bind only those who must wait.
    fn forgive(&mut self, node: usize) {
        self.facts.unnoticed[node] = None;
        self.void_promises(node);
    }

    /// The store was restored, and counts its versions from there.
    pub(crate) fn restored(&mut self, now: u64) {
        self.facts.restored_at = Some(now);
        // The restore also undoes an earlier deletion, so nothing shows the others that they must wait.
        for excuse in self.facts.losses.iter_mut().flatten().flat_map(|loss| loss.witnesses.values_mut()) {
            excuse.get_or_insert(Excuse::RestoredStore);
        }
        self.forget_terms();
        self.facts.spec_written.clear();
    }

    /// This older copy of the record was put back. New terms must still grow.
    pub(crate) fn put_back(&mut self, copy: &SharedRecord) {
        self.facts.revived.extend(copy.term().map(|term| term.token));
        self.facts.spec_written.clear();
    }

    /// A candidate sends a request.
    pub(crate) fn sends(&mut self, node: usize, machine: &Node, call: &RecordCall) -> InvariantResult {
        if machine.features.observes && *call != RecordCall::Read {
            return observers_write_nothing(node);
        }
        if let RecordCall::Write(write) = call
            && self.facts.has_client_go_habits
            && write.spec.holder == Some(holder_of(machine))
            // As a standby it copies the spec, into which an operator may have written its name.
            && write.note.term.as_ref().is_some_and(|it| it.holder == holder_of(machine) && it.acquired == write.spec.acquired)
        {
            let stamp = write.spec.renewed.expect("a holder always writes its renewal time");
            renewals_differ_by_a_second(node, self.facts.stamps.insert((node, machine.life), stamp), stamp)?;
        }
        Ok(())
    }

    /// A write of a sidecar has replaced the record. The process that sent it may have ended.
    pub(crate) fn written(
        &self,
        now: u64,
        node: usize,
        machines: &[Node],
        me: &Holder,
        before: &SharedRecord,
        after: &SharedRecord,
    ) -> InvariantResult {
        let machine = &machines[node];
        let Some(since) = self.facts.spec_written.get(node) else { return Ok(()) };
        // A process may replace an earlier process of its own machine at once: the folder shows that the earlier one is
        // dead.
        let is_own = before.spec.holder.as_ref().is_some_and(|holder| holder.identity() == me.identity());
        if is_own && machine.features.saves_state {
            return Ok(());
        }
        if let Some(term) = before.term().filter(|_| self.facts.has_deputies)
            && after.spec.holder.is_none()
            && !is_own
        {
            let holder = self.answering().iter().find(|one| one.term.token == term.token);
            let answers = holder.is_some_and(|one| self.facts.leader_kind(*one) == LeaderKind::Holder);
            let left = self.promised(now, term.token).map(|(_, left)| left).or(answers.then_some(Duration::ZERO));
            let works = machines.iter().filter(|it| it.identity == term.holder.identity()).any(Node::has_live_work);
            return a_deputy_releases_after_the_last_answer(node, &term.holder, left, works);
        }
        let counted = machine.clock.reading(now).boot.since(*since) + Duration::from_nanos(1);
        a_holder_is_replaced_after_its_time(node, me, before, after, counted)
    }

    /// The object's spec has changed.
    pub(crate) fn spec_changed(&mut self, now: u64, machines: &[Node]) {
        self.facts.spec_written = machines.iter().map(|machine| machine.clock.reading(now).boot).collect();
    }
}
