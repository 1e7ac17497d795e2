//! A leader whose command keeps failing under `--restart` hands over to any ready standby.
//!
//! A standby does not run its command, so nothing shows whether it would work there, and the replicas take turns. Only
//! a failure makes a handover due, never the clock, because the run that has just begun may be the one that lasts.
//!
//! For `CALM` after such a handover, the replica's `--priority` does not count, so `--prefer-after` does not return
//! leadership to it.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::worker::CALM;
use crate::contract::StandbySearch;
use crate::event::CommandState;
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::succession::{SUCCESSOR_CHECK_TIMEOUT, Standby};
use crate::workers::{WORKER_TIMEOUT, WorkerLoss};

/// A command keeps failing if two restarts have not helped.
const FAILURES_MIN: u32 = 3;
/// After a run of this length the command counts as working, as it does for the pauses between its restarts.
const RECOVERED_RUN_MIN: Duration = Duration::from_secs(30);
/// After a run of this length the earlier failures are forgotten. A command that cannot reach a server may fail only
/// after a timeout, and that of Linux for a connection is over two minutes.
const STABLE_RUN_MIN: Duration = Duration::from_mins(5);
/// How many replicas take turns. A command that has failed on so many fails everywhere.
const TURNS_MAX: usize = 16;

/// The failures of this leader's command, and the standby that would try next.
#[derive(Clone, Debug, Default)]
pub(super) struct CommandWatch {
    working_since: Option<Instant>,
    failures: Option<Failures>,
    /// The candidates that have led or have refused to, the latest last.
    turns: VecDeque<Identity>,
    successor: Option<Identity>,
    /// The end of the pause after a refused handover.
    paused_until: Option<Instant>,
    /// Until then `--prefer-after` must not return the lock to this candidate. A cool-down would also keep it from taking
    /// over when the command fails on the next leader.
    hides_priority_until: Option<Instant>,
}

/// Failures in a row.
#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    first_at: Instant,
    /// The first restarts follow within a second. Counted one by one, they would raise the alert although the handover helps.
    report_from: Instant,
    verdict: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// A restart may help, or has helped.
    Tolerated,
    /// The command keeps failing, but the wait is not over.
    Failing,
    HandOver,
}

impl CommandWatch {
    /// A leader hands over if its command has been failing for `wait`.
    pub(super) fn on_state(&mut self, now: Instant, state: CommandState, wait: Duration, out: &mut Outbox) {
        if state == CommandState::Succeeded || self.has_worked_for(STABLE_RUN_MIN, now) {
            self.recover(out);
            self.failures = None;
        }
        self.working_since = (state == CommandState::Working).then_some(now);
        if state == CommandState::Failed {
            self.on_failure(now, wait, out);
        }
    }

    fn on_failure(&mut self, now: Instant, wait: Duration, out: &mut Outbox) {
        let none = Failures { count: 0, first_at: now, report_from: now, verdict: Verdict::Tolerated };
        let failures = self.failures.get_or_insert(none);
        failures.count = failures.count.saturating_add(1);
        if now >= failures.report_from {
            failures.report_from = now.after(WORKER_TIMEOUT);
            out.report(Notice::CommandFailed);
        }
        let lasted = now.since(failures.first_at);
        if failures.count < FAILURES_MIN || lasted < WORKER_TIMEOUT {
            return;
        }
        if failures.verdict == Verdict::Tolerated {
            out.report(Notice::WorkerMissing { loss: WorkerLoss::CommandFailing, wait });
        }
        let is_due = lasted >= wait && !Sabotage::NoWorkerCheck.is_on();
        failures.verdict = if is_due { Verdict::HandOver } else { Verdict::Failing };
    }

    fn recover(&mut self, out: &mut Outbox) {
        if let Some(failures) = self.failures.as_mut().filter(|it| it.verdict != Verdict::Tolerated) {
            failures.verdict = Verdict::Tolerated;
            out.report(Notice::WorkerBack);
        }
    }

    pub(super) fn advance(&mut self, now: Instant, leads: bool, out: &mut Outbox) {
        self.paused_until.take_if(|until| now >= *until);
        self.hides_priority_until.take_if(|until| now >= *until);
        if !leads {
            (self.working_since, self.failures) = (None, None);
        } else if self.has_worked_for(RECOVERED_RUN_MIN, now) {
            self.recover(out);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let recovering_since = self.working_since.filter(|_| self.keeps_failing());
        let recovered_at = recovering_since.map(|since| since.after(RECOVERED_RUN_MIN));
        [recovered_at, self.paused_until, self.hides_priority_until].into_iter().flatten().min()
    }

    /// After [`CALM`] the wait has been reset, so that another failed try is short.
    pub(super) const fn on_handover(&mut self, now: Instant) {
        self.hides_priority_until = Some(now.after(CALM));
    }

    pub(super) const fn hides_priority(&self) -> bool {
        self.hides_priority_until.is_some()
    }

    pub(super) fn has_worked_for(&self, time: Duration, now: Instant) -> bool {
        self.working_since.is_some_and(|since| now >= since.after(time))
    }

    pub(super) fn keeps_failing(&self) -> bool {
        self.failures.is_some_and(|it| it.verdict != Verdict::Tolerated)
    }

    fn is_handover_due(&self) -> bool {
        self.failures.is_some_and(|it| it.verdict == Verdict::HandOver)
    }

    pub(super) fn search(&self) -> StandbySearch {
        match self.failures.map(|it| it.verdict) {
            None => StandbySearch::None,
            Some(Verdict::Tolerated | Verdict::Failing) => StandbySearch::Passive,
            Some(Verdict::HandOver) => StandbySearch::AnyStandby,
        }
    }

    /// The priority counts only after the turns. Otherwise two broken replicas could pass the lock back and forth.
    pub(super) fn on_standbys(&mut self, standbys: &[Standby]) {
        let last_turn = |standby: &Standby| self.turns.iter().position(|it| *it == standby.identity);
        let ready = standbys.iter().filter(|standby| standby.readiness.counts_as_ready());
        let next = ready.min_by_key(|standby| (last_turn(standby), Reverse(standby.priority)));
        self.successor = next.map(|standby| standby.identity.clone());
    }

    pub(super) fn note_turn_of(&mut self, candidate: &Identity) {
        self.turns.retain(|it| it != candidate);
        if self.turns.len() == TURNS_MAX {
            self.turns.pop_front();
        }
        self.turns.push_back(candidate.clone());
    }

    pub(super) fn on_refused(&mut self, now: Instant, by: &Identity) {
        if self.is_handover_due() {
            self.note_turn_of(by);
            (self.successor, self.paused_until) = (None, Some(now.after(SUCCESSOR_CHECK_TIMEOUT)));
        }
    }

    /// The standby to hand over to now.
    pub(super) fn successor(&self) -> Option<&Identity> {
        self.successor.as_ref().filter(|_| self.is_handover_due() && self.paused_until.is_none())
    }
}
