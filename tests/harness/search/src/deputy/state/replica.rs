//! One replica: its process, and what acts on the process's word.

use std::time::Duration;

use bellwether_election::{SavedState, View};
use bellwether_types::ids::OpId;
use bellwether_types::time::{ClockReading, Instant};

use crate::deputy::Violation;
use crate::deputy::hashed::Hashed;
use crate::deputy::process::{Input, Process};
use crate::deputy::store::Watch;

/// All instants are on the replica's own clock.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct Replica {
    pub process: Hashed<Process>,
    /// How often it was restarted.
    pub generation: u8,
    pub saved: Option<Hashed<SavedState>>,
    pub is_frozen: bool,
    /// It does not reach the store.
    pub is_isolated: bool,
    /// All that the network brings waits for it.
    pub is_deaf: bool,
    pub watches: Vec<Watch>,
    /// When the last answer expires.
    pub answers_until: Instant,
    pub settling: Option<OpId>,
    pub work: Option<Work>,
}

/// A command that always takes all of its time to stop.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub(super) struct Work {
    id: OpId,
    /// When the guardian kills it.
    killed_at: Instant,
    /// An earlier instant that the guardian has not got yet. The process may be frozen before it sends the order.
    ordered: Option<Instant>,
    is_stopping: bool,
}

impl Work {
    pub const fn new(id: OpId, killed_at: Instant) -> Self {
        Self { id, killed_at, ordered: None, is_stopping: false }
    }

    pub fn extend(&mut self, killed_at: Instant) {
        self.ordered = (killed_at < self.killed_at).then_some(killed_at);
        self.killed_at = self.killed_at.max(killed_at);
    }

    pub fn stop(&mut self, kill_at: Instant) {
        self.extend(kill_at.min(self.killed_at));
        self.is_stopping = true;
    }
}

impl Replica {
    pub const fn new(process: Hashed<Process>) -> Self {
        Self {
            process,
            generation: 0,
            saved: None,
            is_frozen: false,
            is_isolated: false,
            is_deaf: false,
            watches: Vec::new(),
            answers_until: Instant::from_nanos(0),
            settling: None,
            work: None,
        }
    }

    pub fn view(&self) -> &View {
        self.process.candidate.view()
    }

    pub fn is_due(&self, now: ClockReading) -> bool {
        self.process.due.is_some_and(|at| at <= now.boot)
    }

    /// A client asks who leads.
    pub fn answer(&mut self, now: ClockReading, validity: Duration) {
        let until = self.answers_until.max(now.boot.after(self.view().valid_for(now, validity)));
        // States that differ only in the past are the same.
        self.answers_until = if until > now.boot { until } else { Instant::from_nanos(0) };
    }

    pub fn has_open_order(&self) -> bool {
        self.work.is_some_and(|work| work.ordered.is_some())
    }

    /// The process carries out the last effects of its turn.
    pub fn send_order(&mut self) {
        if let Some(work) = &mut self.work {
            work.killed_at = work.ordered.take().unwrap_or(work.killed_at);
        }
    }

    /// What the guardian or the local API has to report.
    pub fn take_report(&mut self, now: ClockReading) -> Option<Input> {
        let stopped = self.work.take_if(|work| work.is_stopping && now.boot >= work.killed_at);
        let stopped = stopped.map(|work| Input::WorkStopped(work.id));
        stopped.or_else(|| self.settling.take_if(|_| now.boot >= self.answers_until).map(Input::ResponsesExpired))
    }

    /// What would be wrong if another candidate had claimed.
    pub fn acts(&self, now: ClockReading) -> Option<Violation> {
        if self.view().leads(now) {
            Some(Violation::Right)
        } else if now.boot < self.answers_until {
            Some(Violation::Answer)
        } else {
            self.work.is_some_and(|work| now.boot < work.killed_at).then_some(Violation::Work)
        }
    }
}
