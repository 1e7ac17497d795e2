//! The requests whose answers are awaited: at most one read and one write.

use std::time::Duration;

use super::calls::{LeaseAnswer, LeaseCall, LeaseEffect, LeaseError, LeaseErrorKind, LeaseRequest, LeaseWrite};
use super::object::LeaseObject;
use super::record::Source;
use super::restore::Floor;
use super::{LeaseLock, Purpose};
use crate::election::backoff::Backoff;
use crate::election::effect::Effect;
use crate::election::ids::{OpId, Revision};
use crate::election::instant::{Instant, Reading};
use crate::election::notice::{ClaimResult, Notice, RenewalFailure};
use crate::protections::Protection;

/// Stands for the replaced version when the object is created.
const NO_OBJECT: Revision = Revision(0);
/// After a conflict, a standby waits this long for its watch to report the change. Then it reads the object.
const CONFLICT_READ_DELAY: Duration = Duration::from_millis(100);
/// The pauses between conflicts while reads show no change. Such a fault does not end soon.
const CONFLICT_BACKOFF: Backoff = Backoff::new(CONFLICT_READ_DELAY, Duration::from_secs(2));

/// One request that was sent and not answered yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct InFlight {
    id: OpId,
    /// The clocks, read before the request was sent.
    pub(super) sent: Reading,
    /// What was known at that moment.
    floor: Floor,
}

/// A write under way.
#[derive(Debug)]
pub(super) struct WriteInFlight {
    request: InFlight,
    pub(super) purpose: Purpose,
    /// The version that it replaces.
    replaces: Revision,
}

impl LeaseLock {
    fn send(&mut self, now: Reading, call: LeaseCall) -> InFlight {
        let id = self.out.next_op();
        self.out.push(Effect::Lease(LeaseEffect::Request(LeaseRequest { id, timeout: self.attempt_timeout(), call })));
        InFlight { id, sent: now, floor: self.floor }
    }

    pub(super) fn read(&mut self, now: Reading) {
        self.reading = Some(self.send(now, LeaseCall::Read));
    }

    pub(super) fn create(&mut self, now: Reading) {
        let request = self.send(now, LeaseCall::Create);
        self.writing = Some(WriteInFlight { request, purpose: Purpose::Create, replaces: NO_OBJECT });
    }

    pub(super) fn write(&mut self, now: Reading, purpose: Purpose, write: LeaseWrite) {
        if matches!(purpose, Purpose::Acquire | Purpose::Renew | Purpose::Resume) {
            self.await_confirmation(now, purpose, &write);
        }
        let replaces = write.version;
        let request = self.send(now, LeaseCall::Write(write));
        self.writing = Some(WriteInFlight { request, purpose, replaces });
    }

    pub(super) fn on_answered(&mut self, now: Reading, id: OpId, result: Result<LeaseAnswer, LeaseError>) {
        if let Some(reading) = self.reading.filter(|reading| reading.id == id) {
            self.reading = None;
            match result {
                Ok(LeaseAnswer::Read { object, at }) => self.on_read(now, reading, object, at),
                Ok(LeaseAnswer::Written(_)) => unreachable!("a read was answered like a write"),
                Err(error) => self.on_failed(now, error),
            }
        } else if let Some(writing) = self.writing.take_if(|writing| writing.request.id == id) {
            match result {
                Ok(LeaseAnswer::Written(object)) => self.on_written(now, object),
                Ok(LeaseAnswer::Read { .. }) => unreachable!("a write was answered like a read"),
                Err(error) => self.on_not_written(now, &writing, error),
            }
        }
    }

    fn on_read(&mut self, now: Reading, reading: InFlight, object: Option<LeaseObject>, at: Revision) {
        self.note_answer(now);
        self.check_read(now, reading.floor, at, object.as_ref());
        self.note_read(reading.sent.boot);
        self.observe_object(now, at, object, Source::Answer);
    }

    fn on_written(&mut self, now: Reading, object: LeaseObject) {
        self.note_answer(now);
        self.observe_object(now, object.version, Some(object), Source::Answer);
    }

    /// The write failed, or it is not known whether it was carried out. In the second case the object will show it.
    fn on_not_written(&mut self, now: Reading, writing: &WriteInFlight, error: LeaseError) {
        if Protection::NO_LATE_WRITES.is_off() {
            self.unconfirmed.clear();
        }
        // Compares the object's own version, because the version of the store also grows when other objects change.
        let has_changed = self.observed.object().map_or(NO_OBJECT, |object| object.version) != writing.replaces;
        if has_changed && error.kind == LeaseErrorKind::Unknown {
            // The object has already shown the result.
            return self.finish_release_if_done();
        }
        let is_conflict = matches!(error.kind, LeaseErrorKind::Conflict | LeaseErrorKind::NotFound);
        match writing.purpose {
            Purpose::Acquire if is_conflict => self.out.report(Notice::ClaimAnswered(ClaimResult::Lost)),
            Purpose::Renew => self.out.report(Notice::RenewalFailed(RenewalFailure::Error)),
            Purpose::Acquire | Purpose::Create | Purpose::Release | Purpose::UpdateStandbys | Purpose::Resume => {}
        }
        if !is_conflict {
            return self.on_failed(now, error);
        }
        self.note_answer(now);
        if has_changed {
            return self.finish_release_if_done();
        }
        // The watch will soon report the change. A leader cannot wait for that.
        let first = if self.has_term() { Duration::ZERO } else { CONFLICT_READ_DELAY };
        let wait = self.conflict_backoff.as_mut().map_or(first, Backoff::next_wait);
        self.conflict_backoff.get_or_insert(CONFLICT_BACKOFF);
        self.schedule_read(now.boot.after(wait));
    }

    /// Gives up requests that have timed out. The API server may still carry out such a write.
    pub(super) fn expire_requests(&mut self, now: Reading) {
        let timeout = self.attempt_timeout();
        let is_overdue = |request: InFlight| now.boot >= request.sent.boot.after(timeout);
        if self.reading.take_if(|reading| is_overdue(*reading)).is_some() {
            self.on_failed(now, no_answer());
        }
        if let Some(writing) = self.writing.take_if(|writing| is_overdue(writing.request)) {
            self.on_not_written(now, &writing, no_answer());
        }
    }

    pub(super) fn requests_deadline(&self) -> Option<Instant> {
        let writing = self.writing.as_ref().map(|writing| writing.request);
        let overdue = |request: InFlight| request.sent.boot.after(self.attempt_timeout());
        self.reading.into_iter().chain(writing).map(overdue).min()
    }
}

fn no_answer() -> LeaseError {
    LeaseError {
        kind: LeaseErrorKind::Unknown,
        message: "no answer within the attempt timeout".into(),
        retry_after: None,
    }
}
