//! The judge, with the three invariants that hold for every lock.
//!
//! It checks everything from outside, by the true clock, right before and right after each event. Between two events
//! no candidate can begin to answer 200. So what holds at these instants always holds.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_types::ids::{Revision, Term};

use super::{InvariantResult, Node, broken};
use crate::RunTally;
use crate::excuses::{Excuse, UsedExcuses};

/// A process that answers 200, and the term in its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Answering {
    pub(crate) node: usize,
    pub(crate) life: u64,
    pub(crate) term: Term,
}

/// An answer that an application may rely on until this time.
#[derive(Clone, Copy, Debug)]
struct Promise {
    by: Answering,
    /// In true time.
    until: u64,
    /// Its leader has lost the lock without a fault of its own.
    is_void: bool,
}

/// Which invariants apply to a process that answers 200.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderKind {
    /// It has no excuse, so all three apply.
    Holder,
    /// An operator has put its term back. It cannot know of later terms, but it must be the only leader.
    Revived,
    /// Another writer has taken its lock, and it may not know that yet. The lock's own rules limit this time.
    Excused,
    /// The same, but another process continues its term. Its answers promise nothing.
    Superseded,
}

/// What a lock has recorded about a run, as far as it makes exceptions from the three invariants.
pub(crate) trait LockFacts {
    fn leader_kind(&self, one: Answering) -> LeaderKind;

    /// Why `other` may lead beside a leader whose lock was taken. `None`: it can know of that leader, and must wait.
    fn excuse(&self, other: Answering, former: Answering) -> Option<Excuse>;

    /// The same for an answer from before [`Judge::void_promises`].
    fn excuse_for_void_answer(&self, other: Answering, former: Answering) -> Option<Excuse> {
        self.excuse(other, former)
    }

    /// Whether this machine cannot know the terms of an earlier history of the store.
    fn may_repeat_terms(&self, _node: &Node) -> bool {
        false
    }
}

/// Checks a run. Each lock adds its own rules to the judge with its facts.
#[derive(Debug)]
pub(crate) struct Judge<F> {
    pub(crate) facts: F,
    answering: Vec<Answering>,
    promises: Vec<Promise>,
    /// The last leader in the store's current history.
    last: Option<Answering>,
    /// The leader of the highest term.
    highest: Option<Answering>,
    /// The same for all histories of the store.
    highest_ever: Option<Answering>,
    led: BTreeSet<Term>,
    pub(crate) excuses: UsedExcuses,
}

impl<F: LockFacts> Judge<F> {
    pub(crate) fn with(facts: F) -> Self {
        Self {
            facts,
            answering: Vec::new(),
            promises: Vec::new(),
            last: None,
            highest: None,
            highest_ever: None,
            led: BTreeSet::new(),
            excuses: UsedExcuses::default(),
        }
    }

    pub(crate) fn count_excuses(&self, tally: &mut RunTally) {
        self.excuses.take().into_iter().for_each(|excuse| tally.excuse(excuse));
    }

    /// How many different terms were led.
    pub(crate) fn terms(&self) -> u64 {
        self.led.len() as u64
    }

    /// The processes that answered 200 at the last check.
    pub(crate) fn answering(&self) -> &[Answering] {
        &self.answering
    }

    /// Asks all machines at one instant, and checks the three invariants.
    pub(crate) fn check_answers(&mut self, now: u64, nodes: &mut [Node]) -> InvariantResult {
        self.answering.clear();
        for (node, it) in nodes.iter().enumerate() {
            self.answering.extend(it.answers(now).map(|term| Answering { node, life: it.life, term }));
        }
        self.at_most_one_leader_answers()?;
        for (node, it) in nodes.iter_mut().enumerate() {
            let Some((term, until)) = it.prolong(now) else { continue };
            let by = Answering { node, life: it.life, term };
            if self.facts.leader_kind(by) != LeaderKind::Superseded {
                self.record_promise(now, Promise { by, until, is_void: false });
            }
        }
        for place in 0..self.answering.len() {
            let one = self.answering[place];
            match self.facts.leader_kind(one) {
                LeaderKind::Holder => {
                    self.terms_only_grow(one, nodes)?;
                    self.note_repeated_term(one, nodes);
                    self.answers_hold_for_their_validity(now, one)?;
                }
                LeaderKind::Revived => {
                    self.note_repeated_term(one, nodes);
                    self.answers_hold_for_their_validity(now, one)?;
                }
                LeaderKind::Excused => {}
                LeaderKind::Superseded => continue,
            }
            self.record_promise(now, Promise { by: one, until: nodes[one.node].promise(now), is_void: false });
        }
        Ok(())
    }

    /// If two applications read 200, both write. This cannot happen if a candidate answers 200 only before `until`. The
    /// margin keeps `until` before the end of the lease that holds the lock, and no other candidate can take the lock
    /// earlier.
    fn at_most_one_leader_answers(&self) -> InvariantResult {
        for (place, &one) in self.answering.iter().enumerate() {
            let is_rival = |other: &&Answering| !self.gives_way(one, **other) && !self.gives_way(**other, one);
            if let Some(other) = self.answering[place + 1..].iter().find(is_rival) {
                let what = format!("{} leads {}, {} leads {}", one.node, one.term, other.node, other.term);
                return broken("at_most_one_leader_answers", what);
            }
        }
        Ok(())
    }

    /// A 200 promises that no other candidate is elected for `valid_for_ms`. An application that has read 200 acts for
    /// that long without another request. So while an application may rely on one candidate's answer, no other
    /// candidate may answer 200.
    fn answers_hold_for_their_validity(&self, now: u64, one: Answering) -> InvariantResult {
        let binds = |it: &&Promise| it.by.node != one.node && it.until > now && !self.may_break(it, one);
        let Some(Promise { by, until, .. }) = self.promises.iter().find(binds) else { return Ok(()) };
        let (Answering { node, term, .. }, left) = (one, Duration::from_nanos(until - now));
        let what = format!("{node} leads {term} while an answer of {} for {} is good for {left:?}", by.node, by.term);
        broken("answers_hold_for_their_validity", what)
    }

    /// The term protects where the answer cannot. A resource that has seen a term refuses every lower one. This works
    /// only if each leader's term is higher than all terms before. A term continues only in the same candidate, and
    /// only if no other one has led since.
    ///
    /// Tokens grow within one history of the store. From one history to the next, terms grow with the epoch.
    fn terms_only_grow(&mut self, one: Answering, nodes: &[Node]) -> InvariantResult {
        let (node, last) = (&nodes[one.node], self.last.replace(one));
        if last.is_some_and(|last| last.term == one.term && nodes[last.node].identity == node.identity) {
            return Ok(());
        }
        let higher = self.highest.filter(|highest| one.term <= highest.term);
        if higher.is_none() {
            self.highest = Some(one);
        }
        let higher_token = last.filter(|last| one.term.token <= last.term.token);
        let Some(other) = higher_token.or(higher.filter(|_| !self.facts.may_repeat_terms(node))) else { return Ok(()) };
        broken("terms_only_grow", format!("{} leads {} after {} led {}", one.node, one.term, other.node, other.term))
    }

    /// A term that has not grown, and has passed all the same, has needed the excuse of a restore.
    fn note_repeated_term(&mut self, one: Answering, nodes: &[Node]) {
        match self.highest_ever.filter(|highest| one.term <= highest.term) {
            None => self.highest_ever = Some(one),
            Some(it) if it.term == one.term && nodes[it.node].identity == nodes[one.node].identity => {}
            Some(_) => self.excuses.add(Excuse::RepeatedTerm),
        }
    }

    fn may_break(&self, promise: &Promise, other: Answering) -> bool {
        if promise.is_void {
            self.excuses.allow(self.facts.excuse_for_void_answer(other, promise.by))
        } else {
            self.gives_way(promise.by, other)
        }
    }

    /// Whether `other` may lead although `one` answers 200, or has just done so.
    fn gives_way(&self, one: Answering, other: Answering) -> bool {
        match self.facts.leader_kind(one) {
            LeaderKind::Holder | LeaderKind::Revived => false,
            LeaderKind::Excused | LeaderKind::Superseded => self.excuses.allow(self.facts.excuse(other, one)),
        }
    }

    fn record_promise(&mut self, now: u64, new: Promise) {
        if let Some(earlier) = self.promises.iter_mut().find(|earlier| earlier.by == new.by && !earlier.is_void) {
            earlier.until = earlier.until.max(new.until);
        } else {
            self.led.insert(new.by.term);
            self.promises.retain(|earlier| earlier.until > now);
            self.promises.push(new);
        }
    }

    /// A term with this token that an application may still rely on, and for how long.
    pub(crate) fn promised(&self, now: u64, token: Revision) -> Option<(Term, Duration)> {
        let promise = self.promises.iter().find(|it| it.by.term.token == token && it.until > now && !it.is_void)?;
        Some((promise.by.term, Duration::from_nanos(promise.until - now)))
    }

    /// The machine has lost its lock without a fault of its own. Its earlier answers bind only those who have no excuse.
    pub(crate) fn void_promises(&mut self, node: usize) {
        self.promises.iter_mut().filter(|promise| promise.by.node == node).for_each(|promise| promise.is_void = true);
    }

    /// The store begins a new history, and may give out the same tokens again.
    pub(crate) const fn history_begins(&mut self) {
        self.last = None;
    }

    /// The same, and the next leader may have any term.
    pub(crate) const fn forget_terms(&mut self) {
        (self.last, self.highest) = (None, None);
    }
}
