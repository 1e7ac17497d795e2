//! The judge records the facts that the rules need. It checks everything from outside, by the true clock, right before
//! and right after each event. Between two events no candidate begins to lead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_core::election::{Holder, Instant, RecordCall, RecordKind, Revision, SharedRecord, Term, WallTime};

use super::rules::{
    AnsweringSidecar, a_holder_is_replaced_after_its_time, answers_hold_for_their_validity, at_most_one_leader_answers,
    no_term_returns, nobody_leads_below_what_it_has_named, observers_write_nothing, renewals_differ_by_a_second,
    terms_only_grow, work_runs_on_one_machine,
};
use crate::clock::nanos;
use crate::world::{InvariantResult, Node};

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

#[derive(Debug, Default)]
pub(crate) struct RecordJudge {
    has_client_go_habits: bool,
    answering: Vec<AnsweringSidecar>,
    /// Until when the last answer of each sidecar may be relied on, in true time.
    promises: Vec<u64>,
    excuses: Vec<Option<Excuse>>,
    /// The leader of the highest term since the store was restored.
    highest: Option<AnsweringSidecar>,
    /// Terms that an operator has put back. Their holders cannot know of later ones.
    revived: BTreeSet<Revision>,
    led: BTreeSet<(usize, u64, Term)>,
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

impl RecordJudge {
    pub(crate) fn new(kind: RecordKind, machines: usize) -> Self {
        Self {
            has_client_go_habits: kind == RecordKind::Lease,
            promises: vec![0; machines],
            excuses: vec![None; machines],
            lost_at: vec![None; machines],
            ..Self::default()
        }
    }

    pub(crate) fn terms(&self) -> u64 {
        self.led.len() as u64
    }

    /// The sidecars that answered 200 at the last check.
    pub(crate) fn answering(&self) -> &[AnsweringSidecar] {
        &self.answering
    }

    /// Their machines.
    pub(crate) fn leaders(&self) -> Vec<usize> {
        self.answering.iter().map(|one| one.node).collect()
    }

    /// Whether the work on this machine may still exist because the lock was taken away.
    fn was_excused(&self, node: usize, now: u64) -> bool {
        self.lost_at[node].is_some_and(|at| now - at < nanos(LOSER_STOP_TIME_MAX))
    }

    fn is_excused(&self, node: usize) -> bool {
        self.excuses[node].is_some()
    }

    /// Checks all sidecars at one instant.
    pub(crate) fn look(&mut self, now: u64, machines: &mut [Node]) -> InvariantResult {
        for (node, machine) in machines.iter().enumerate() {
            let excuse = self.excuses[node].as_ref();
            if excuse.is_some_and(|excuse| excuse.until <= now || excuse.life != machine.life) {
                self.forgive(node);
            }
        }
        let answers = |(node, machine): (usize, &Node)| {
            machine.answers(now).map(|term| AnsweringSidecar { node, life: machine.life, term })
        };
        self.answering = machines.iter().enumerate().filter_map(answers).collect();
        for one in self.answering.clone() {
            let others = self.answering.iter().filter(|other| other.node > one.node);
            if let Some(other) = others.into_iter().find(|other| !self.may_overlap(one, **other)) {
                return at_most_one_leader_answers(one, *other);
            }
            self.look_at_promises(now, one)?;
            self.look_at_term(one)?;
            self.promises[one.node] = self.promises[one.node].max(machines[one.node].promise(now));
        }
        self.look_at_work(now, machines)
    }

    fn look_at_work(&self, now: u64, machines: &[Node]) -> InvariantResult {
        let counts = |node: &usize| !self.was_excused(*node, now);
        let mut working: Vec<usize> =
            (0..machines.len()).filter(|node| machines[*node].has_live_work()).filter(counts).collect();
        if let [worker] = working[..] {
            working.extend(self.answering.iter().map(|one| one.node).filter(|node| *node != worker).filter(counts));
        }
        work_runs_on_one_machine(&working)
    }

    fn look_at_promises(&self, now: u64, one: AnsweringSidecar) -> InvariantResult {
        for (node, until) in self.promises.iter().enumerate().filter(|(node, until)| *node != one.node && **until > now)
        {
            let excused =
                self.excuses[node].as_ref().is_some_and(|excuse| !excuse.must_wait.contains(&(one.node, one.life)));
            if !excused && !self.is_excused(one.node) {
                return answers_hold_for_their_validity(one, node, Duration::from_nanos(until - now));
            }
        }
        Ok(())
    }

    fn look_at_term(&mut self, one: AnsweringSidecar) -> InvariantResult {
        let is_new = self.led.insert((one.node, one.life, one.term));
        if self.is_excused(one.node) || self.revived.contains(&one.term.token) {
            return Ok(());
        }
        if !is_new {
            return no_term_returns(one, self.highest);
        }
        terms_only_grow(one, self.highest)?;
        self.highest = Some(one);
        nobody_leads_below_what_it_has_named(one, self.named.get(&(one.node, one.life)).copied())
    }

    /// Whether one of the two has lost its lock to a writer that may take it, and the other one does not have to wait.
    fn may_overlap(&self, one: AnsweringSidecar, other: AnsweringSidecar) -> bool {
        let gives_way = |loser: AnsweringSidecar, winner: AnsweringSidecar| {
            let excuse = self.excuses[loser.node].as_ref();
            excuse.is_some_and(|excuse| !excuse.must_wait.contains(&(winner.node, winner.life)))
        };
        gives_way(one, other) || gives_way(other, one)
    }

    /// An operator, or a program that breaks the rules, has taken the lock from its holder. If the record was deleted,
    /// a process that knows the holder must wait.
    pub(crate) fn is_off(
        &mut self,
        now: u64,
        version: Revision,
        from: &SharedRecord,
        deleted: bool,
        machines: &[Node],
    ) {
        let is_first = self.taken_away_at.is_none_or(|at| now - at > 60_000_000_000);
        self.taken_away_at = Some(now);
        if !is_first {
            // After two such events within 60 s, the judge does not say who must wait.
            self.excuses.iter_mut().flatten().for_each(|excuse| excuse.must_wait.clear());
        }
        let Some(named) = from.spec.holder.as_ref().map(Holder::identity) else { return };
        let Some(node) = machines.iter().position(|machine| machine.identity == named) else { return };
        // A restored store counts its versions again from an earlier one, so they do not show what a process knows.
        let counts = self.restored_at.is_none_or(|at| now - at > 60_000_000_000);
        let version = if counts { version } else { Revision(i64::MAX) };
        self.lost_at[node] = Some(now);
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
        self.excuses[node] = Some(Excuse { life: holder.life, version, until, must_wait });
    }

    /// The candidate has published its view, after it has handled everything up to the version that it has heard.
    pub(crate) fn published(&mut self, node: usize, machine: &Node) {
        let process = machine.running();
        if let Some(leader) = process.published.leader.as_ref().filter(|leader| leader.term.token.0 > 0) {
            let named = self.named.entry((node, machine.life)).or_insert(leader.term);
            *named = leader.term.max(*named);
        }
        if self.excuses[node].as_ref().is_some_and(|excuse| excuse.version <= process.heard) {
            self.forgive(node);
        }
    }

    /// From now on it must not lead with the old lock. Its earlier answers were true as far as it could know.
    fn forgive(&mut self, node: usize) {
        self.excuses[node] = None;
        self.promises[node] = 0;
    }

    /// The store was restored, and counts its versions from there.
    pub(crate) fn restored(&mut self, now: u64) {
        self.restored_at = Some(now);
        self.highest = None;
        self.spec_written.clear();
    }

    /// This older copy of the record was put back. New terms must still grow.
    pub(crate) fn put_back(&mut self, copy: &SharedRecord) {
        self.revived.extend(copy.term().map(|term| term.token));
        self.spec_written.clear();
    }

    /// A candidate sends a request.
    pub(crate) fn sends(&mut self, node: usize, machine: &Node, call: &RecordCall) -> InvariantResult {
        if machine.features.observes && *call != RecordCall::Read {
            return observers_write_nothing(node);
        }
        if let RecordCall::Write(write) = call
            && self.has_client_go_habits
            && write.spec.holder == Some(holder_of(machine))
        {
            let stamp = write.spec.renewed.expect("a holder always writes its renewal time");
            renewals_differ_by_a_second(node, self.stamps.insert((node, machine.life), stamp), stamp)?;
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
        let Some(since) = self.spec_written.get(node) else { return Ok(()) };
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
        self.spec_written = machines.iter().map(|machine| machine.clock.reading(now).boot).collect();
    }
}
