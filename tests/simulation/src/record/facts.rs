//! What the judge records about a run on a record, and when it applies the `rules`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_core::election::{Holder, Instant, RecordCall, RecordKind, Revision, SharedRecord, Term, WallTime};

use super::rules::{
    a_holder_is_replaced_after_its_time, nobody_leads_below_what_it_has_named, observers_write_nothing,
    renewals_differ_by_a_second, work_runs_on_one_machine,
};
use crate::clock::nanos;
use crate::world::{Answering, InvariantResult, Judge, LockFacts, Node, Standing};

/// A lease, and the time that work may take to stop.
const LOSER_STOP_TIME_MAX: Duration = Duration::from_secs(25);

/// The name that the running process of a machine writes into the record.
pub(crate) fn holder_of(machine: &Node) -> Holder {
    Holder::of(&machine.identity, machine.running().nonce)
}

/// Another writer has taken the lock from this process, and was allowed to. The process leads until it learns this.
#[derive(Clone, Debug)]
struct Excuse {
    life: u64,
    /// A process that knows this version knows that the lock is gone.
    version: Revision,
    /// The end of the lease that it had renewed before, in true time.
    until: u64,
    /// Processes that knew the holder. They must wait for the end of its lease nevertheless.
    must_wait: BTreeSet<(usize, u64)>,
}

pub(crate) type RecordJudge = Judge<RecordFacts>;

#[derive(Debug, Default)]
pub(crate) struct RecordFacts {
    has_client_go_habits: bool,
    excuses: Vec<Option<Excuse>>,
    /// Terms that an operator has put back. Their holders cannot know of later ones.
    revived: BTreeSet<Revision>,
    /// The highest term that each process has led or named.
    named: BTreeMap<(usize, u64), Term>,
    /// The time of the last renewal that each process has written.
    stamps: BTreeMap<(usize, u64), WallTime>,
    /// What each machine's clock showed when the record's current spec was written. Empty if that is not known.
    spec_written: Vec<Instant>,
    /// When each sidecar last had its lock taken away.
    lost_at: Vec<Option<u64>>,
    /// When the store was last restored.
    restored_at: Option<u64>,
    /// When the lock was last taken away.
    pub(crate) taken_away_at: Option<u64>,
}

impl LockFacts for RecordFacts {
    fn standing(&self, one: Answering) -> Standing {
        if self.excuses[one.node].is_some() {
            Standing::Excused
        } else if self.revived.contains(&one.term.token) {
            Standing::Revived
        } else {
            Standing::Holder
        }
    }

    fn must_wait(&self, other: Answering, excused: Answering) -> bool {
        self.excuses[excused.node].as_ref().is_some_and(|excuse| excuse.must_wait.contains(&(other.node, other.life)))
    }
}

impl RecordJudge {
    pub(crate) fn new(kind: RecordKind, machines: usize) -> Self {
        Self::with(RecordFacts {
            has_client_go_habits: kind == RecordKind::Lease,
            excuses: vec![None; machines],
            lost_at: vec![None; machines],
            ..RecordFacts::default()
        })
    }

    /// The machines that answered 200 at the last check.
    pub(crate) fn leaders(&self) -> Vec<usize> {
        self.answering().iter().map(|one| one.node).collect()
    }

    /// Whether the work on this machine may still exist because the lock was taken away.
    fn was_excused(&self, node: usize, now: u64) -> bool {
        self.facts.lost_at[node].is_some_and(|at| now - at < nanos(LOSER_STOP_TIME_MAX))
    }

    /// Checks all sidecars at one instant.
    pub(crate) fn look(&mut self, now: u64, machines: &mut [Node]) -> InvariantResult {
        for (node, machine) in machines.iter().enumerate() {
            let excuse = self.facts.excuses[node].as_ref();
            if excuse.is_some_and(|excuse| excuse.until <= now || excuse.life != machine.life) {
                self.forgive(node);
            }
        }
        self.check_answers(now, machines)?;
        for &one in self.answering().iter().filter(|one| self.facts.standing(**one) == Standing::Holder) {
            nobody_leads_below_what_it_has_named(one, self.facts.named.get(&(one.node, one.life)).copied())?;
        }
        self.look_at_work(now, machines)
    }

    fn look_at_work(&self, now: u64, machines: &[Node]) -> InvariantResult {
        let counts = |node: &usize| !self.was_excused(*node, now);
        let mut working: Vec<usize> =
            (0..machines.len()).filter(|node| machines[*node].has_live_work()).filter(counts).collect();
        if let [worker] = working[..] {
            working.extend(self.answering().iter().map(|one| one.node).filter(|node| *node != worker).filter(counts));
        }
        work_runs_on_one_machine(&working)
    }

    /// An operator, or a program that breaks the rules, has taken the lock from its holder. If the record was deleted,
    /// a process that knows the holder must wait.
    pub(crate) fn record_lock_loss(
        &mut self,
        now: u64,
        version: Revision,
        from: &SharedRecord,
        deleted: bool,
        machines: &[Node],
    ) {
        let is_first = self.facts.taken_away_at.is_none_or(|at| now - at > 60_000_000_000);
        self.facts.taken_away_at = Some(now);
        if !is_first {
            // After two such events within 60 s, the judge does not say who must wait.
            self.facts.excuses.iter_mut().flatten().for_each(|excuse| excuse.must_wait.clear());
        }
        let Some(named) = from.spec.holder.as_ref().map(Holder::identity) else { return };
        let Some(node) = machines.iter().position(|machine| machine.identity == named) else { return };
        // A restored store counts its versions again from an earlier one, so they do not show what a process knows.
        let counts = self.facts.restored_at.is_none_or(|at| now - at > 60_000_000_000);
        let version = if counts { version } else { Revision(i64::MAX) };
        self.facts.lost_at[node] = Some(now);
        let holder = &machines[node];
        let knows = |machine: &Node| {
            let leader = machine.process.as_ref().and_then(|process| process.candidate.view().leader.as_ref());
            leader.is_some_and(|leader| leader.identity == holder.identity)
        };
        let all = machines.iter().enumerate().filter(|(other, machine)| *other != node && knows(machine));
        let must_wait = if deleted && is_first {
            all.map(|(other, machine)| (other, machine.life)).collect()
        } else {
            BTreeSet::new()
        };
        let until = now + holder.clock.true_span(holder.timings.lease_ttl());
        self.facts.excuses[node] = Some(Excuse { life: holder.life, version, until, must_wait });
    }

    /// The candidate has published its view, after it has handled everything up to the version that it has heard.
    pub(crate) fn published(&mut self, node: usize, machine: &Node) {
        let process = machine.running();
        if let Some(leader) = process.published.leader.as_ref().filter(|leader| leader.term.token.0 > 0) {
            let named = self.facts.named.entry((node, machine.life)).or_insert(leader.term);
            *named = leader.term.max(*named);
        }
        if self.facts.excuses[node].as_ref().is_some_and(|excuse| excuse.version <= process.heard) {
            self.forgive(node);
        }
    }

    /// From now on it must not lead with the old lock.
    fn forgive(&mut self, node: usize) {
        self.facts.excuses[node] = None;
        self.forget_promises(node);
    }

    /// The store was restored, and counts its versions from there.
    pub(crate) fn restored(&mut self, now: u64) {
        self.facts.restored_at = Some(now);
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
        machine: &Node,
        me: &Holder,
        before: &SharedRecord,
        after: &SharedRecord,
    ) -> InvariantResult {
        let Some(since) = self.facts.spec_written.get(node) else { return Ok(()) };
        // A process may replace an earlier process of its own machine at once: the folder shows that the earlier one is
        // dead.
        let is_own = before.spec.holder.as_ref().is_some_and(|holder| holder.identity() == me.identity());
        if is_own && machine.features.remembers {
            return Ok(());
        }
        let counted = machine.clock.reading(now).boot.since(*since) + Duration::from_nanos(1);
        a_holder_is_replaced_after_its_time(node, me, before, after, counted)
    }

    /// The object's spec has changed.
    pub(crate) fn spec_changed(&mut self, now: u64, machines: &[Node]) {
        self.facts.spec_written = machines.iter().map(|machine| machine.clock.reading(now).boot).collect();
    }
}
