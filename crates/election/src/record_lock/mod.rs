//! The lock that is one shared record: a Lease object of Kubernetes, a file, or a row in PostgreSQL. It asks its store
//! to read the record, to create it, to replace exactly the version that was read, and to report changes.
//!
//! The candidate that the record names as its holder holds the lock. It renews the lock by writing the record again.
//! Every write replaces one version of the record, so if two candidates write at the same time, one write fails. Other
//! candidates may take the lock when the record has not changed for the duration that the holder asked for. Each of
//! them measures that with its own clock, from the moment when it saw the last change.
//!
//! A leader counts its time from before it sent a renewal, and subtracts the safety margin. So it has stopped before
//! another candidate may take the lock, no matter which message was late. If a candidate reads from an outdated cache,
//! its write fails.
//!
//! An operator who empties or replaces the holder ends the term, but frees nothing. The others wait for the duration as
//! before, unless the leader of an emptied record releases it when its answers have expired and its work has ended.

mod claim;
mod confirmation;
mod dead_standbys;
mod deputy;
mod fetched;
mod holding;
mod lease_change;
mod old_record;
mod parts;
mod read_schedule;
mod requests;
mod restore;
mod resume;
mod standbys;
mod status;
mod successor;
mod term_ends;

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{ClockReading, Instant};

use super::contract::{DesiredState, LeadershipLink, LockStatus, LockTask, LockUpdate};
use super::outbox::Outbox;
use super::reason::Reason;
use super::record::{Holder, RecordEvent, RecordKind};
use super::settings::Settings;
use super::term_log::TermLog;
use dead_standbys::DeadStandbys;
use parts::{
    Campaign, Contact, History, Hold, Inheritance, ListEntry, ObservedRecord, Reads, RecordWatch, Source, Writes,
};
use term_ends::LastRenewal;

/// The lock as this candidate knows it, and the state for claiming, renewing and releasing it. Each of the [parts] keeps
/// its own fields right. The methods of this type say what one part means for the others.
#[derive(Clone, Debug)]
pub(super) struct RecordLock {
    settings: Arc<Settings>,
    kind: RecordKind,
    pub(super) out: Outbox,
    pub(super) terms: Box<TermLog>,
    link: LeadershipLink,
    /// What this process writes as the holder.
    me: Holder,

    // What this candidate holds, or wants to hold.
    hold: Hold,
    inheritance: Inheritance,
    campaign: Campaign,
    entry: ListEntry,

    // What it knows of the store.
    observed: ObservedRecord,
    history: History,
    dead_standbys: DeadStandbys,
    last_renewal: Option<Box<LastRenewal>>,

    // How it talks to the store.
    contact: Contact,
    pub(super) response_time: ResponseTime,
    watch: RecordWatch,
    reads: Reads,
    writes: Writes,
}

impl RecordLock {
    pub(super) fn new(
        settings: Arc<Settings>,
        kind: RecordKind,
        desired: DesiredState,
        now: ClockReading,
        out: Outbox,
    ) -> Self {
        Self {
            kind,
            out,
            terms: Box::default(),
            link: LeadershipLink::new(desired),
            me: Holder::of(&settings.identity, settings.nonce),
            hold: Hold::new(now.boot, settings.timings),
            inheritance: Inheritance::new(now.boot, &settings.recovery),
            campaign: Campaign::default(),
            entry: ListEntry::NEW,
            observed: ObservedRecord::unknown(settings.timings.lease_ttl()),
            history: History::EMPTY,
            dead_standbys: DeadStandbys::default(),
            last_renewal: None,
            contact: Contact::new(now.boot),
            response_time: ResponseTime::default(),
            watch: RecordWatch::new(now.boot, kind),
            reads: Reads::new(now.boot),
            writes: Writes::default(),
            settings,
        }
    }

    /// Handles an event from the store.
    pub(super) fn handle_event(&mut self, now: ClockReading, event: RecordEvent) {
        match event {
            RecordEvent::Answered { id, result } => self.on_answered(now, id, result),
            RecordEvent::Fetched { id, record } => self.on_fetched(now, id, record),
            RecordEvent::Changed { watch, record } if self.watch.is_current(watch) => {
                self.observe_record(now, record.version, Some(record), Source::Watch);
            }
            RecordEvent::Deleted { watch, at } if self.watch.is_current(watch) => {
                self.observe_record(now, at, None, Source::Watch);
            }
            RecordEvent::Notified { watch } if self.watch.is_current(watch) => {
                self.reads.on_notified(now.boot);
                self.watch.on_event(now.boot);
            }
            RecordEvent::HolderGone(holder) => self.observed.note_gone(now.boot, holder),
            RecordEvent::WatchEnded { watch, error } if self.watch.is_current(watch) => {
                self.watch.on_ended(now.boot, error, &mut self.out);
            }
            // From a watch that was closed.
            RecordEvent::Changed { .. }
            | RecordEvent::Deleted { .. }
            | RecordEvent::Notified { .. }
            | RecordEvent::WatchEnded { .. } => {}
        }
    }

    /// Sets what leadership wants from now on. Returns whether that has changed.
    pub(super) fn set_desired_state(&mut self, now: ClockReading, desired: DesiredState) -> bool {
        let task = desired.task;
        let before = std::mem::replace(&mut self.link.desired, desired);
        if task != before.task {
            match task {
                LockTask::Regain => self.hold.renew_now(now.boot),
                LockTask::Release { leave } => self.release(now, leave),
                LockTask::Watch | LockTask::Resume | LockTask::Contend { .. } | LockTask::Lead | LockTask::Keep => {}
            }
        }
        self.link.desired != before
    }

    /// The next update for leadership.
    pub(super) fn poll_update(&mut self) -> Option<LockUpdate> {
        self.link.poll(self.hold.deadlines())
    }

    /// Gives up everything that has timed out, and says who can lead next. Must run before anything new is decided.
    pub(super) fn expire(&mut self, now: ClockReading) {
        self.expire_requests(now);
        self.check_old_record(now);
        self.report_deputy_on_sight();
        // Leadership may stand down because of this, and must take its next step in the same turn.
        self.report_successors();
    }

    /// Starts everything that the desired state needs and that is not running yet.
    pub(super) fn advance(&mut self, now: ClockReading) {
        if self.link.is_follower() && !self.may_lead() {
            self.campaign.on_ineligible(now.boot);
        }
        self.advance_recovery(now);
        let has_to_wait = self.is_resuming() || self.link.desired.is_lock_check_pending;
        if self.link.is_starting() && self.observed.is_known() && !has_to_wait {
            self.link.report_ready(if self.may_lead() && !self.history.is_barred() {
                Reason::Registered
            } else {
                Reason::NotEligible
            });
        }
        self.advance_observation(now);
        self.advance_writes(now);
        if let Some(notice) = self.contact.advance(now.boot, self.attempt_timeout()) {
            self.out.report(notice);
        }
    }

    /// When [`expire`](Self::expire) or [`advance`](Self::advance) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let deadlines = [
            self.requests_deadline(),
            self.observation_deadline(),
            self.write_deadline(),
            self.contact.deadline(self.attempt_timeout()),
            self.old_record_deadline(),
            self.hold.release_by(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Whether leadership wants this candidate to become or stay the leader.
    pub(super) const fn may_lead(&self) -> bool {
        match self.link.desired.task {
            LockTask::Contend { .. } | LockTask::Lead | LockTask::Regain => true,
            LockTask::Resume => self.is_resuming(),
            LockTask::Watch | LockTask::Keep | LockTask::Release { .. } => false,
        }
    }

    fn attempt_timeout(&self) -> Duration {
        self.settings.timings.attempt_timeout()
    }

    fn overdue_after(&self) -> Duration {
        self.response_time.overdue_after(self.attempt_timeout())
    }

    fn lease_ttl(&self) -> Duration {
        self.settings.timings.lease_ttl()
    }

    /// Ends the term, but leaves a candidate that stands down as it is: that one does not lead anyway.
    fn lose_term(&mut self, reason: Reason) {
        if self.link.term().is_some() {
            self.hold.clear_deadlines();
            self.link.report_lost(reason);
        }
    }

    /// The claim of this process does not count any more.
    fn lose_claim(&mut self, reason: Reason) {
        self.hold.lose_claim();
        self.lose_term(reason);
    }

    /// Whether leadership knows of a term that this process may still hold.
    fn has_term(&self) -> bool {
        matches!(self.link.status, LockStatus::Holding(_))
    }
}
