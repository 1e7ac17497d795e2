//! The session of this process: opened by the first request, renewed, and ended when the process stops.
//!
//! A session is one id on one server. Its record is created once, and every renewal replaces a version of it. So a
//! session that another process has deleted never returns.

use std::sync::Arc;
use std::time::Duration;

use super::calls::{Answer, Failure, Operation, SessionRecord};
use super::ids::SessionId;
use super::messages::LockSettings;
use super::server::KnownServer;
use crate::election::{ClockReading, Instant, RaftTerm, Until};
use crate::protections::Protection;
use crate::records::Version;

/// A session that may have been revoked is renewed this long after the last time, instead of at its interval.
const EARLY_RENEWAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Session {
    pub(super) server: KnownServer,
    open: Option<OpenSession>,
    /// The open call, and when it was sent.
    call: Option<(Operation, ClockReading)>,
    pause_until: Instant,
    /// The id for the next attempt to open a session.
    next_id: SessionId,
    /// A session has ended and may have left records, so the next one is opened although no request needs it.
    must_reopen: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OpenSession {
    id: SessionId,
    version: Version,
    until: Until,
    /// When the renewal was sent that gave `until`.
    renewed: Instant,
    step: Step,
}

/// What the session needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Step {
    Renew(Instant),
    /// Its version is not the known one. It was ended, or a renewal without an answer has succeeded.
    Read,
    /// A former leader of etcd may have answered this keep-alive.
    Confirm {
        sent: ClockReading,
        raft_term: RaftTerm,
    },
}

/// What the process needs of its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Session,
    /// The process stops, and no answer is valid any more.
    End,
}

/// What an answer means for the names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Opened(SessionId),
    Lost,
    /// Another server answers. The right from the old one ends then.
    Moved(Option<Until>),
    /// No session can be opened, for this reason.
    Refused(Arc<str>),
}

impl Session {
    pub(super) fn new(settings: &LockSettings) -> Self {
        // The ids stay positive however often they are raised.
        let next_id = SessionId((settings.seed >> 2).cast_signed() + 1);
        let (server, pause_until) = (KnownServer::new(settings), Instant::from_nanos(0));
        Self { server, open: None, call: None, pause_until, next_id, must_reopen: false }
    }

    pub(super) fn id(&self) -> Option<SessionId> {
        self.open.as_ref().map(|open| open.id)
    }

    /// The end of the session's right, even if it has passed.
    pub(super) fn until(&self) -> Option<Until> {
        self.open.as_ref().map(|open| open.until)
    }

    /// The session, unless it is in jeopardy.
    pub(super) fn valid(&self, now: ClockReading) -> Option<SessionId> {
        self.open.as_ref().filter(|open| !open.until.passed(now)).map(|open| open.id)
    }

    /// Whether the process has a session, or may get one from the open call.
    pub(super) const fn exists(&self) -> bool {
        self.open.is_some() || matches!(self.call, Some((Operation::OpenSession(..), _)))
    }

    pub(super) fn renew_early(&mut self) {
        if let Some(OpenSession { step: Step::Renew(at), renewed, .. }) = &mut self.open {
            *at = (*at).min(renewed.after(EARLY_RENEWAL));
        }
    }

    /// The next call, and when it is due.
    pub(super) fn next_call(
        &self,
        now: ClockReading,
        settings: &LockSettings,
        need: Need,
    ) -> Option<(Instant, Operation)> {
        if self.call.is_some() {
            return None;
        }
        let lease = settings.timings.lease_ttl();
        let record =
            || SessionRecord { identity: settings.identity.clone(), lease, renewed: now.wall, has_gone: false };
        let of_server = self.server.next_call(now.boot, lease);
        let (at, operation) = match &self.open {
            Some(OpenSession { id, step: Step::Read, .. }) if !self.server.is_outdated() => {
                (now.boot, Operation::ReadSession(*id))
            }
            // With an unknown version the delete would fail again and again.
            Some(open) if need == Need::End && open.step != Step::Read => {
                return Some((now.boot, Operation::EndSession(open.id, open.version.clone())));
            }
            Some(_) if self.server.is_outdated() => of_server?,
            Some(open) => {
                let renewal = open.renewal(now, settings, record);
                of_server.filter(|(at, _)| *at < renewal.0).unwrap_or(renewal)
            }
            None if need == Need::End || (need == Need::Nothing && !self.must_reopen) => return None,
            None if self.server.is_outdated() || !self.server.allows_session(lease) => of_server?,
            None => (now.boot, Operation::OpenSession(self.next_id, record())),
        };
        Some((at.max(self.pause_until), operation))
    }

    pub(super) fn on_sent(&mut self, now: ClockReading, operation: Operation) {
        if let Operation::OpenSession(..) = operation {
            self.next_id.0 += 1;
        }
        self.call = Some((operation, now));
    }

    pub(super) fn on_result(
        &mut self,
        now: ClockReading,
        settings: &LockSettings,
        result: Result<Answer, Failure>,
    ) -> Option<Change> {
        let (operation, sent) = self.call.take()?;
        let answer = match result {
            Ok(answer) => answer,
            Err(failure) => return self.on_failure(now.boot, &operation, failure),
        };
        match (operation, answer) {
            (Operation::ReadServer, Answer::Server(found)) => {
                return self.server.on_read(now.boot, found).then(|| Change::Moved(self.close()));
            }
            (Operation::WriteServer(_, record), Answer::Written(version)) => self.server.on_written(version, record),
            (Operation::WriteServer(..), _) => self.server.read_again(),
            (Operation::OpenSession(id, _), Answer::Written(version)) => {
                (self.open, self.must_reopen) = (Some(OpenSession::renewed(id, version, sent, now, settings)), false);
                return Some(Change::Opened(id));
            }
            (Operation::EndSession(..), Answer::Deleted { .. }) => self.open = None,
            (operation, answer) => {
                if self.open.as_mut().is_some_and(|open| !open.on_answer(now, settings, (&operation, sent), answer)) {
                    self.close();
                    return Some(Change::Lost);
                }
            }
        }
        None
    }

    fn on_failure(&mut self, now: Instant, operation: &Operation, failure: Failure) -> Option<Change> {
        if let Operation::EndSession(..) = operation {
            // It expires by itself.
            self.open = None;
            return None;
        }
        if let Some(open) = &mut self.open {
            open.step = Step::Renew(now);
        }
        if failure == Failure::OtherServer || matches!(operation, Operation::WriteServer(..)) {
            self.server.read_again();
        }
        // The locks must be written on a new server before their right ends.
        if failure != Failure::OtherServer {
            self.pause_until = now.after(failure.pause());
        }
        let (Failure::Refused(why), None) = (failure, &self.open) else { return None };
        self.must_reopen = false;
        Some(Change::Refused(why))
    }

    /// Returns the end of its right.
    fn close(&mut self) -> Option<Until> {
        let until = self.open.take()?.until;
        self.must_reopen = true;
        Some(until)
    }
}

impl OpenSession {
    /// The right counts from the sending: no other process can have seen the write earlier.
    fn renewed(
        id: SessionId,
        version: Version,
        sent: ClockReading,
        now: ClockReading,
        settings: &LockSettings,
    ) -> Self {
        let timings = settings.timings;
        let sent = if Protection::LatestSend.is_off() { now } else { sent };
        let margin = if Protection::NoMargin.is_off() { Duration::ZERO } else { timings.safety_margin() };
        let until = Until::from_renewal(sent, timings.lease_ttl(), margin);
        Self {
            id,
            version,
            until,
            renewed: sent.boot,
            step: Step::Renew(sent.boot.after(timings.keepalive_interval())),
        }
    }

    fn renewal(
        &self,
        now: ClockReading,
        settings: &LockSettings,
        record: impl Fn() -> SessionRecord,
    ) -> (Instant, Operation) {
        let Step::Renew(at) = self.step else { return (now.boot, Operation::Confirm(self.id)) };
        let at = if self.until.clock_jumped(now) { now.boot } else { at };
        if settings.kind.ends_sessions() {
            (at, Operation::KeepAlive(self.id))
        } else {
            (at, Operation::RenewSession(self.id, self.version.clone(), record()))
        }
    }

    /// Returns whether the session may still exist.
    fn on_answer(
        &mut self,
        now: ClockReading,
        settings: &LockSettings,
        (operation, sent): (&Operation, ClockReading),
        answer: Answer,
    ) -> bool {
        let renewed = |version, sent| Self::renewed(self.id, version, sent, now, settings);
        match (answer, self.step) {
            (Answer::Written(version), _) => *self = renewed(version, sent),
            (Answer::Alive(confirmed), Step::Confirm { sent, raft_term }) => {
                if confirmed == raft_term || Protection::NoRaftTermCheck.is_off() {
                    *self = renewed(self.version.clone(), sent);
                } else {
                    self.step = Step::Renew(now.boot);
                }
            }
            (Answer::Alive(_), _) if Protection::NoConfirm.is_off() => *self = renewed(self.version.clone(), sent),
            (Answer::Alive(raft_term), _) => self.step = Step::Confirm { sent, raft_term },
            (Answer::Sessions(mut found), _) => {
                let Some((_, stored)) = found.pop() else { return false };
                (self.version, self.step) = (stored.version, Step::Renew(now.boot));
            }
            (Answer::Conflict, _) if settings.kind.ends_sessions() => return false,
            (Answer::Conflict, _) => self.step = Step::Read,
            (answer, _) => unreachable!("{answer:?} is no answer to {operation:?}"),
        }
        true
    }
}
