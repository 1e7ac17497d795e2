//! A leader without a worker hands over to a standby that says that it has one.

use std::cmp::Reverse;
use std::time::Duration;

use bellwether_types::ids::{Identity, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::contract::StandbySearch;
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::succession::{SUCCESSOR_CHECK_TIMEOUT, Standby};
use crate::workers::{WORKER_TIMEOUT, Worker, WorkerReport};

/// The wait grows to at most 64 times its first length: about five minutes.
const DOUBLINGS_MAX: u32 = 6;
/// After a term or a worker that has lasted this long, a handover is not one of a row. It is longer than the longest wait.
pub(super) const CALM: Duration = Duration::from_mins(10);

/// This replica's worker, and the wait for it.
#[derive(Clone, Debug, Default)]
pub(super) struct WorkerWatch {
    report: WorkerReport,
    /// When the report last changed.
    reported_at: Option<Instant>,
    /// The term in which the last owner returned. In another one, nobody has decided to pause the work.
    returned_in: Option<Term>,
    /// Present while it leads without a worker.
    vacancy: Option<Vacancy>,
    /// The log has said that the worker is missing.
    has_warned: bool,
    /// How many handovers in a row it has made. The work may fail on every replica.
    doublings: u32,
    /// When it last saw a new leader.
    term_began: Option<Instant>,
}

#[derive(Clone, Debug)]
struct Vacancy {
    warn_at: Option<Instant>,
    /// `None`: the wait is over.
    search_at: Option<Instant>,
    successor: Option<Identity>,
}

impl WorkerWatch {
    /// `term` is the one that this candidate holds.
    pub(super) fn on_report(&mut self, now: Instant, report: WorkerReport, term: Option<Term>) {
        if self.report.worker == Worker::Present && self.reported_at.is_some_and(|at| now >= at.after(CALM)) {
            self.reset_wait();
        }
        self.returned_in = term.filter(|_| report.worker == Worker::Returned);
        (self.report, self.reported_at) = (report, Some(now));
    }

    pub(super) fn on_new_leader(&mut self, now: Instant) {
        let has_lasted = self.term_began.replace(now).is_some_and(|began| now >= began.after(CALM));
        // A term of this candidate without a worker shows nothing, however long it was.
        if has_lasted && !self.has_warned {
            self.reset_wait();
        }
        self.has_warned = false;
    }

    /// `term` is the one that this candidate leads.
    pub(super) fn advance(&mut self, now: Instant, term: Option<Term>, out: &mut Outbox) {
        if term.is_none() || term == self.returned_in || self.report.worker == Worker::Present {
            if term.is_some() && std::mem::take(&mut self.has_warned) {
                out.report(Notice::WorkerBack);
            }
            return self.vacancy = None;
        }
        let wait = self.wait();
        let (warn_at, search_at) = (Some(now.after(WORKER_TIMEOUT)), Some(now.after(wait)));
        let vacancy = self.vacancy.get_or_insert(Vacancy { warn_at, search_at, successor: None });
        vacancy.search_at.take_if(|at| now >= *at);
        if let Worker::Lost(loss) = self.report.worker
            && vacancy.warn_at.take_if(|at| now >= *at).is_some()
        {
            self.has_warned = true;
            out.report(Notice::WorkerMissing { loss, wait });
        }
    }

    /// How long the work may be missing before this candidate hands over.
    pub(super) fn wait(&self) -> Duration {
        WORKER_TIMEOUT * (1 << self.doublings)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let vacancy = self.vacancy.as_ref()?;
        let warn_at = vacancy.warn_at.filter(|_| matches!(self.report.worker, Worker::Lost(_)));
        warn_at.into_iter().chain(vacancy.search_at).min()
    }

    /// Most applications name no owner. Their leaders must not cost the store more reads.
    pub(super) fn search(&self) -> StandbySearch {
        match (&self.vacancy, self.report.worker) {
            (None, _) => StandbySearch::None,
            _ if Sabotage::NoWorkerCheck.is_on() => StandbySearch::None,
            (Some(Vacancy { search_at: None, .. }), Worker::Lost(_)) => StandbySearch::Active,
            (Some(_), _) => StandbySearch::Passive,
        }
    }

    pub(super) fn on_standbys(&mut self, standbys: &[Standby]) {
        let is_searching = self.search() != StandbySearch::None;
        let Some(vacancy) = self.vacancy.as_mut().filter(|_| is_searching) else { return };
        let can_work = |standby: &&Standby| {
            (standby.has_worker && standby.readiness.counts_as_ready()) || Sabotage::HandoverToIdle.is_on()
        };
        let best = standbys.iter().filter(can_work).min_by_key(|standby| Reverse(standby.priority));
        vacancy.successor = best.map(|standby| standby.identity.clone());
    }

    /// The standby to hand over to now.
    pub(super) fn successor(&self) -> Option<&Identity> {
        self.vacancy
            .as_ref()
            .filter(|it| it.search_at.is_none() && self.report.worker != Worker::Present)?
            .successor
            .as_ref()
    }

    /// A handover was refused. In the pause, the lock drops a standby that has died from its list.
    pub(super) fn pause_handover(&mut self, now: Instant) {
        if let Some(vacancy) = &mut self.vacancy {
            vacancy.search_at = vacancy.search_at.max(Some(now.after(SUCCESSOR_CHECK_TIMEOUT)));
            vacancy.successor = None;
        }
    }

    /// The work has run for [`CALM`].
    pub(super) const fn reset_wait(&mut self) {
        self.doublings = 0;
    }

    pub(super) fn on_handover(&mut self) {
        if !Sabotage::NoWorkerBackoff.is_on() {
            self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
        }
    }

    pub(super) const fn worker(&self) -> Worker {
        self.report.worker
    }

    /// For how long another replica of this application may keep the lock although its work has failed.
    pub(super) fn longest_wait_of_others(&self) -> Duration {
        if self.report.uses_long_polls { CALM } else { Duration::ZERO }
    }

    /// Whether the work would stop if a standby without a worker led. Owners that use no long polls never show on a standby.
    pub(super) const fn needs_worker_in_successor(&self) -> bool {
        self.report.uses_long_polls && matches!(self.report.worker, Worker::Present | Worker::Returned)
    }
}
