//! Sends reads and writes, and handles their responses and timeouts.

use std::time::Duration;

use bellwether_types::ids::{OpId, Revision, Server};
use bellwether_types::protections::Sabotage;
use bellwether_types::response_time::response_limit;
use bellwether_types::time::{ClockReading, Instant};

use super::RecordLock;
use super::parts::{ReadInFlight, Source, UnconfirmedWrite, WriteInFlight, WriteKind};
use crate::effect::Effect;
use crate::notice::{ClaimResult, Notice, RenewalFailure};
use crate::record::{
    RecordAnswer, RecordCall, RecordCreation, RecordEffect, RecordError, RecordErrorKind, RecordRequest, RecordWrite,
    SharedRecord,
};

/// Stands for the replaced version when the record is created.
const NO_RECORD: Revision = Revision(0);
/// An API server keeps the version if a webhook undoes a write, so the same write is due again. This pause is about that
/// of failed writes.
const NO_CHANGE_PAUSE: Duration = Duration::from_millis(500);

impl RecordLock {
    fn send(&mut self, now: ClockReading, call: RecordCall) -> OpId {
        let (id, timeout) =
            (self.out.next_op(), self.link.desired.deputy.timeout_at(now, self.attempt_timeout(), self.response_time));
        self.out.push(Effect::Record(RecordEffect::Request(RecordRequest { id, timeout, call })));
        id
    }

    pub(super) fn read(&mut self, now: ClockReading) {
        let id = self.send(now, RecordCall::Read);
        self.reads.on_sent(id, now.boot, self.history.floor());
    }

    pub(super) fn create(&mut self, now: ClockReading) {
        let creation = RecordCreation { server: self.observed.server(), duration: self.lease_ttl() };
        let id = self.send(now, RecordCall::Create(creation));
        self.writes.on_sent(id, now.boot, WriteKind::Create, NO_RECORD);
    }

    pub(super) fn write(&mut self, now: ClockReading, kind: WriteKind, write: RecordWrite) {
        if matches!(kind, WriteKind::Acquire | WriteKind::Renew | WriteKind::Resume) {
            self.writes.await_confirmation(UnconfirmedWrite { sent: now, kind, write: write.clone() });
        }
        let replaces = write.version;
        let id = self.send(now, RecordCall::Write(Box::new(write)));
        self.writes.on_sent(id, now.boot, kind, replaces);
    }

    pub(super) fn on_answered(&mut self, now: ClockReading, id: OpId, result: Result<RecordAnswer, RecordError>) {
        if let Some(reading) = self.reads.in_flight().filter(|reading| reading.id == id) {
            match result {
                Ok(RecordAnswer::Read { record, at, server }) => self.on_read(now, reading, record, at, server),
                Ok(RecordAnswer::Written(_)) => unreachable!("a read was answered like a write"),
                Err(error) => self.on_not_read(now, error),
            }
        } else if let Some(writing) = self.writes.in_flight().filter(|writing| writing.id == id) {
            match result {
                Ok(RecordAnswer::Written(record)) => self.on_written(now, writing, record),
                Ok(RecordAnswer::Read { .. }) => unreachable!("a write was answered like a read"),
                Err(error) => self.on_not_written(now, writing, error),
            }
        }
    }

    fn on_read(
        &mut self,
        now: ClockReading,
        reading: ReadInFlight,
        record: Option<SharedRecord>,
        at: Revision,
        server: Server,
    ) {
        self.contact.on_round_trip(reading.sent);
        self.response_time.note(now.boot.since(reading.sent));
        if self.repeats_refused_entry() {
            self.contact.on_reached(now.boot);
        } else {
            self.contact.on_success(now.boot);
        }
        let is_first = !self.observed.has_server();
        // Only reads name a new server. They are sent one after another, so a late answer cannot bring back an old one.
        if self.observed.update_server(now.boot, server) {
            self.history.forget_versions();
            self.on_server_changed(now);
        } else {
            self.check_read(now, reading.floor, at, record.as_ref());
        }
        self.check_failovers(server, record.as_ref());
        self.reads.on_success(reading);
        self.watch.on_read();
        self.observe_record(now, at, record, if reading.is_notified { Source::Notification } else { Source::Answer });
        if is_first && self.observed.is_old() {
            self.out.report(Notice::ServerChanged);
        }
    }

    /// A user may be allowed to read only. So the refusal holds until the repeated write has its answer.
    pub(super) fn repeats_refused_entry(&self) -> bool {
        self.contact.is_entry_refused() && (self.writes.in_flight().is_some() || self.due_entry_delay_max().is_some())
    }

    fn on_not_read(&mut self, now: ClockReading, error: RecordError) {
        self.reads.on_failure(now.boot);
        self.on_failed(now, error);
    }

    fn on_written(&mut self, now: ClockReading, writing: WriteInFlight, record: SharedRecord) {
        self.writes.on_success();
        self.contact.on_round_trip(writing.sent);
        self.response_time.note(now.boot.since(writing.sent));
        self.contact.on_success(now.boot);
        if record.version == writing.replaces {
            self.contact.pause_until(now.boot.after(NO_CHANGE_PAUSE));
        }
        self.observe_record(now, record.version, Some(record), Source::Answer);
    }

    /// The write failed, or it is not known whether it was carried out. In the second case the record will show it.
    fn on_not_written(&mut self, now: ClockReading, writing: WriteInFlight, error: RecordError) {
        self.writes.on_failure();
        let has_changed = self.has_changed_since(writing);
        if has_changed && error.kind == RecordErrorKind::Unknown {
            // The record has already shown the result.
            return self.finish_release_if_done();
        }
        let is_conflict = matches!(error.kind, RecordErrorKind::Conflict | RecordErrorKind::NotFound);
        let is_refused = error.kind == RecordErrorKind::Refused;
        if writing.kind == WriteKind::Acquire && !is_refused {
            // Even a conflict can be the answer to a proxy's repetition.
            self.writes.on_claim_in_doubt(writing.replaces);
        }
        if writing.kind == WriteKind::Acquire && is_conflict {
            self.out.report(Notice::ClaimFinished(ClaimResult::Lost));
        } else if writing.kind == WriteKind::Renew && !writing.is_overdue {
            self.out.report(Notice::RenewalFailed(RenewalFailure::Error));
        }
        if is_conflict {
            return self.on_conflict(now, has_changed);
        }
        self.on_failed(now, error);
        if writing.kind == WriteKind::UpdateStandbys && is_refused && self.settings.peer().is_some() {
            self.contact.on_entry_refused();
        }
    }

    /// Compares the record's own version, because the version of the store also grows when other records change.
    fn has_changed_since(&self, writing: WriteInFlight) -> bool {
        self.observed.record().map_or(NO_RECORD, |record| record.version) != writing.replaces
    }

    fn on_conflict(&mut self, now: ClockReading, is_change_known: bool) {
        self.contact.on_success(now.boot);
        if is_change_known {
            return self.finish_release_if_done();
        }
        let wait = self.writes.on_conflict(self.has_term());
        self.reads.require_by(now.boot.after(wait));
    }

    fn on_failed(&mut self, now: ClockReading, error: RecordError) {
        self.contact.on_failure(now.boot, &error, self.retry_after_max(now), &mut self.out.random);
        self.report_failure(error);
    }

    /// The adapter of the API server reports its failures itself, with more detail.
    fn report_failure(&mut self, error: RecordError) {
        if !self.kind.is_lease() {
            self.out.report(Notice::RecordFailed(error));
        }
    }

    /// The longest `Retry-After` that is obeyed. A renewal or a release must be repeated while it is still of use. No
    /// candidate needs to send less often than a leader renews.
    fn retry_after_max(&self, now: ClockReading) -> Duration {
        if Sabotage::NoRetryLimit.is_on() {
            return Duration::MAX;
        }
        let interval = self.settings.timings.keepalive_interval();
        let end = self
            .hold
            .release_by()
            .or(self.limited_deadlines().map(|deadlines| deadlines.earliest().boot()))
            .filter(|end| now.boot < *end);
        end.map_or(interval, |end| interval.min(end.since(now.boot) / 2))
    }

    /// An overdue request counts as a failure of the store, but is not repeated. The adapter gives it up as soon as it has
    /// found a connection that works. The store may still carry out a write that was given up.
    pub(super) fn expire_requests(&mut self, now: ClockReading) {
        let has_expired = |it: &Self, sent: Instant, is_overdue| now.boot >= sent.after(it.wait_time(is_overdue));
        while let Some(reading) = self.reads.in_flight().filter(|it| has_expired(self, it.sent, it.is_overdue)) {
            let error = self.timeout_error(reading.is_overdue);
            if reading.is_overdue {
                self.on_not_read(now, error);
            } else {
                self.reads.on_overdue(reading);
                self.on_overdue(now, error);
            }
        }
        while let Some(writing) = self.writes.in_flight().filter(|it| has_expired(self, it.sent, it.is_overdue)) {
            let error = self.timeout_error(writing.is_overdue);
            if writing.is_overdue || self.has_changed_since(writing) {
                self.on_not_written(now, writing, error);
            } else {
                self.writes.on_overdue(writing);
                if writing.kind == WriteKind::Renew {
                    self.out.report(Notice::RenewalFailed(RenewalFailure::Error));
                }
                self.on_overdue(now, error);
            }
        }
    }

    fn on_overdue(&mut self, now: ClockReading, error: RecordError) {
        self.contact.on_overdue(now.boot, &error);
        self.report_failure(error);
    }

    /// The time until a request is overdue or, if it is, until it is given up.
    fn wait_time(&self, is_overdue: bool) -> Duration {
        if is_overdue { response_limit(self.attempt_timeout()) } else { self.overdue_after() }
    }

    fn timeout_error(&self, is_overdue: bool) -> RecordError {
        RecordError::no_answer(if is_overdue { self.wait_time(true) } else { self.attempt_timeout() })
    }

    pub(super) fn requests_deadline(&self) -> Option<Instant> {
        let read = self.reads.in_flight().map(|it| it.sent.after(self.wait_time(it.is_overdue)));
        let write = self.writes.in_flight().map(|it| it.sent.after(self.wait_time(it.is_overdue)));
        read.into_iter().chain(write).min()
    }
}
