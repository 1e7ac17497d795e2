//! What is due when, and what waits for its turn at the store. No step looks at all names.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_types::time::Instant;

use super::calls::Subject;
use super::capabilities::Limits;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Schedule {
    timers: BTreeMap<Subject, Instant>,
    by_time: BTreeSet<(Instant, Subject)>,
    /// The names and peers that have a call to send, oldest first.
    queue: VecDeque<Subject>,
    queued: BTreeSet<Subject>,
    /// The open calls about names and peers. A write of a shard counts 1. Any other call counts [`Limits::shards_per_write`].
    pub(super) load: usize,
}

impl Schedule {
    /// Replaces the subject's timer.
    pub(super) fn wake(&mut self, subject: Subject, at: Option<Instant>) {
        let before = match at {
            Some(at) => self.timers.insert(subject.clone(), at),
            None => self.timers.remove(&subject),
        };
        if before != at {
            if let Some(before) = before {
                self.by_time.remove(&(before, subject.clone()));
            }
            self.by_time.extend(at.map(|at| (at, subject)));
        }
    }

    pub(super) fn next_time(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<Subject> {
        self.next_time().filter(|at| *at <= now)?;
        let (_, subject) = self.by_time.pop_first()?;
        self.timers.remove(&subject);
        Some(subject)
    }

    pub(super) fn enqueue(&mut self, subject: Subject) {
        if self.queued.insert(subject.clone()) {
            self.queue.push_back(subject);
        }
    }

    /// The subject whose turn it is, if the store can take another call.
    pub(super) fn dequeue(&mut self, limits: Limits) -> Option<Subject> {
        let subject = self
            .queue
            .pop_front_if(|_| self.load + limits.shards_per_write <= limits.calls_max * limits.shards_per_write)?;
        self.queued.remove(&subject);
        Some(subject)
    }
}
