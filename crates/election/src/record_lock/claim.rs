//! What to do after a change of the record, and what to write next.

use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};

use super::RecordLock;
use super::parts::{Source, WriteKind};
use crate::contract::LockTask;
use crate::record::SharedRecord;
use crate::succession::successor_timeout;

/// The listed standbys claim one after another, with this time between them. It is longer than a write takes, so
/// usually only one of them writes.
const CLAIM_INTERVAL: Duration = Duration::from_millis(50);

impl RecordLock {
    /// Stores the state of the record at a version, and reacts to the change.
    pub(super) fn observe_record(
        &mut self,
        now: ClockReading,
        at: Revision,
        record: Option<SharedRecord>,
        source: Source,
    ) {
        self.history.on_record(at, record.as_ref(), self.settings.epoch);
        if source == Source::Watch {
            self.watch.on_event(now.boot);
            self.contact.on_reached(now.boot);
        }
        let (holder, line) = (self.observed.holder().cloned(), self.observed.standbys().to_vec());
        let is_change = self.observed.record() != record.as_ref();
        // An answer may skip changes. But no other candidate has claimed while this one had the right to lead, unless
        // it has sent a release.
        let is_before_deadline = self.limited_deadlines().is_some_and(|deadlines| !deadlines.earliest().passed(now));
        let has_kept_lock = is_before_deadline && self.hold.claim().is_some_and(|won| won.released_on.is_none());
        let was_last_holder = self.is_held() && (source == Source::Watch || has_kept_lock);
        if !self.observed.update(now, at, record, source, was_last_holder) {
            return;
        }
        self.follow_term(now, source);
        self.reads.on_record_seen();
        self.entry.on_list_seen(self.observed.standbys(), &self.settings, self.link.desired.readiness, self.is_held());
        if self.observed.holder() != holder.as_ref() {
            self.campaign.on_holder_changed();
        }
        if self.observed.standbys() != line {
            self.entry.cancel_write();
        }
        if is_change {
            self.entry.on_record_changed(self.observed.standbys() == line);
            if source == Source::Answer && !self.reads.is_notified() {
                self.watch.expect_event_by(now.boot.after(self.overdue_after()));
            }
            self.check_noted_term();
            self.confirm(now);
        }
        self.check_old_record(now);
        self.react_as_holder();
        self.check_recovery();
        self.finish_release_if_done();
    }

    /// Sends the write that is due, if any.
    pub(super) fn advance_writes(&mut self, now: ClockReading) {
        self.campaign.choose_claim_delay(self.kind, &mut self.out.random);
        self.choose_entry_time(now);
        let Some((write_kind, _)) = self.allowed_write().filter(|(_, at)| now.boot >= *at) else { return };
        if self.has_no_recent_answer(now) {
            // The store may get the requests although its answers do not arrive. Then each write would hold the
            // lock without a leader.
            self.reads.require_by(now.boot);
            return self.advance_observation(now);
        }
        let record = self.observed.record().cloned();
        match (write_kind, record) {
            (WriteKind::Create, None) => self.create(now),
            (WriteKind::Acquire, Some(record)) => {
                self.campaign.on_claim_sent(self.observed.free_from());
                self.acquire(now, &record);
            }
            (WriteKind::Renew, Some(record)) => self.renew(now, &record),
            (WriteKind::Resume, Some(record)) => self.write_resume(now, &record),
            (WriteKind::Release, Some(record)) => self.write_release(now, &record),
            (WriteKind::UpdateStandbys, Some(record)) => self.write_standbys(now, &record),
            (write_kind, record) => unreachable!("{write_kind:?} of {record:?}"),
        }
    }

    /// Whether there has been no answer for one lease TTL.
    fn has_no_recent_answer(&self, now: ClockReading) -> bool {
        self.contact.answered_at().is_none_or(|at| now.boot >= at.after(self.lease_ttl()))
    }

    /// The next write, and when it is due.
    fn next_write(&self) -> Option<(WriteKind, Instant)> {
        let at_once = self.observed.since();
        if let Some(inherited) = self.inherited_write() {
            return Some(inherited);
        }
        if self.is_held() {
            return if self.observed.record().is_none() {
                // The record is old, and its creation was lost.
                Some((WriteKind::Create, at_once))
            } else if self.hold.is_releasing() {
                Some((WriteKind::Release, at_once))
            } else if self.has_term() {
                let is_urgent = self.has_outdated_note() || self.has_outdated_deputy();
                Some((WriteKind::Renew, if is_urgent { at_once } else { self.hold.renew_at() }))
            } else if self.wants_to_claim() && self.link.cool_down_end().is_none() && !self.hold.is_too_late() {
                // An earlier claim was confirmed too late, or a release failed: claim the lock again.
                Some((WriteKind::Acquire, at_once))
            } else {
                let may_release = !self.link.is_relied_on() || Sabotage::ReleaseInUse.is_on();
                may_release.then_some((WriteKind::Release, self.inheritance.answers_until()))
            };
        }
        if self.hold.is_releasing() {
            return self.may_change_standbys().then_some((WriteKind::UpdateStandbys, at_once));
        }
        if self.releases_as_deputy() {
            return Some((WriteKind::Release, at_once));
        }
        let write_kind = if self.observed.record().is_some() { WriteKind::Acquire } else { WriteKind::Create };
        let claim = self.claim_at().map(|at| (write_kind, at));
        let enter =
            self.accept_at().into_iter().chain(self.entry.write_at()).min().map(|at| (WriteKind::UpdateStandbys, at));
        claim.into_iter().chain(enter).min_by_key(|(_, at)| *at)
    }

    /// Whether this candidate claims the lock when it is free.
    pub(super) fn wants_to_claim(&self) -> bool {
        let contends = matches!(self.link.desired.task, LockTask::Contend { .. });
        self.link.is_standing_by() && contends && !self.link.desired.work_is_running && self.obstacle().is_none()
    }

    /// When to claim the lock, if the record does not change until then.
    /// If the listed standbys have died, the others claim after 0.3 s, or after 1.2 to 2.4 s with a Lease.
    fn claim_at(&self) -> Option<Instant> {
        let free_from = self.observed.free_from().filter(|_| self.wants_to_claim())?;
        let free_from = match self.released_to() {
            Some(successor) if *successor == self.settings.identity => return Some(free_from),
            Some(_) => free_from.after(successor_timeout()),
            None => free_from,
        };
        let free_from = free_from.after(self.link.desired.readiness.job_delay());
        let behind_ready = free_from.after(self.link.desired.readiness.claim_delay());
        let in_turn = match self.listed_before_me() {
            Some(before) => {
                let follows_ready = before.iter().any(|standby| standby.readiness.counts_as_ready());
                let first = if follows_ready { behind_ready } else { free_from };
                first.after(CLAIM_INTERVAL * u32::try_from(before.len()).ok()?)
            }
            None if self.observed.standbys().is_empty() => behind_ready.after(self.campaign.claim_delay()?),
            None => behind_ready.after(self.kind.delay_behind_list(self.campaign.claim_delay()?)),
        };
        let back = self.link.cool_down_end().map(|until| until.min(free_from.after(self.kind.unclaimed_timeout())));
        Some(back.map_or(in_turn, |back| back.max(in_turn)))
    }

    /// The next write, and when it may be sent. While the known record is probably outdated, nothing is written.
    fn allowed_write(&self) -> Option<(WriteKind, Instant)> {
        if self.writes.in_flight().is_some()
            || !self.observed.is_known()
            || self.reads.blocks_writes()
            || self.history.is_barred()
        {
            return None;
        }
        self.next_write().map(|(write_kind, at)| (write_kind, self.contact.allows(at)))
    }

    pub(super) fn write_deadline(&self) -> Option<Instant> {
        self.allowed_write().map(|(_, at)| at)
    }
}
