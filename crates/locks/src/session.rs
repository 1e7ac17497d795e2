//! The session of this process: opened by the first request, renewed, and ended when the process stops.
//!
//! A session is one id on one server. Its record is created once, and every renewal replaces a version of it. So a
//! session that another process has deleted never returns. In etcd it is also one raft term.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::RaftTerm;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Version};
use bellwether_types::time::{ClockReading, Instant, Until};
use bellwether_types::timings::Timings;

use super::calls::ExpiryOperation::{Confirm, KeepAlive, ReplaceSession};
use super::calls::FailoverOperation::{ReadServer, WriteServer};
use super::calls::PeerOperation::{ReadSession, RenewSession};
use super::calls::{Answer, Failure, Operation, ServerRecord, SessionRecord};
use super::capabilities::Capabilities;
use super::former::FormerSessions;
use super::ids::SessionId;
use super::messages::LockSettings;
use super::server::{KnownServer, Witness};

/// A session that may have been revoked is renewed this long after the last time, instead of at its interval.
const EARLY_RENEWAL: Duration = Duration::from_millis(500);
/// Between keep-alives that find no lease while its key exists. A short lease still has time for several.
const EXPIRED_PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Session {
    pub(super) server: KnownServer,
    open: Option<OpenSession>,
    formers: FormerSessions,
    /// The open call, and when it was sent.
    call: Option<(Operation, ClockReading)>,
    pause_until: Instant,
    /// The ids of all attempts to open a session. Its end is that of the next one.
    ids: Range<SessionId>,
    /// A session has ended and may have left records, so the next one is opened although no request needs it.
    must_reopen: bool,
    deletion: Deletion,
}

/// Whether the record of the session was deleted by something else than its store or another process.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Deletion {
    NoSign,
    /// The server record as it was last seen. It stays for ever, so it also shows a deletion after the session's right
    /// has passed. A `DROP` in a long transaction blocks all renewals until then.
    Witness(Witness),
    Found,
}

/// What a renewal gives.
#[derive(Clone, Copy, Debug)]
struct Rules {
    store: Capabilities,
    lease: Duration,
    timings: Timings,
}

impl Rules {
    /// If the margin does not fit into the limit, a renewal gives little or no right.
    fn new(settings: &LockSettings, limit: Option<Duration>) -> Self {
        let own = settings.timings;
        let timings = limit.and_then(|limit| own.shortened_for_session(limit)).unwrap_or(own);
        Self { store: settings.store, lease: limit.unwrap_or(own.lease_ttl()), timings }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OpenSession {
    id: SessionId,
    version: Version,
    /// In etcd: no leader of an earlier raft term has a clock for its lease.
    granted_in: Option<RaftTerm>,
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
    /// A keep-alive has not found the lease. A former leader of etcd knows none that was granted after its time.
    ConfirmEnd,
}

/// What an answer shows about the open session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    MayExist,
    /// Its right had passed, so it may have expired.
    Ended,
    Deleted,
    OtherRaftTerm,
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
    NewServer(Option<Until>),
    /// etcd is in another raft term, so the claims must move away from this session.
    NewRaftTerm(SessionId),
    /// A session of an earlier raft term has ended.
    FormerEnded(SessionId),
    /// No session can be opened, for this reason.
    Refused(Arc<str>),
}

impl Session {
    pub(super) fn new(settings: &LockSettings) -> Self {
        // The ids stay positive however often they are raised.
        let first = SessionId((settings.seed >> 2).cast_signed() + 1);
        let (server, pause_until) = (KnownServer::new(settings), Instant::from_nanos(0));
        let formers = FormerSessions::default();
        Self {
            server,
            open: None,
            formers,
            call: None,
            pause_until,
            ids: first..first,
            must_reopen: false,
            deletion: Deletion::NoSign,
        }
    }

    pub(super) fn id(&self) -> Option<SessionId> {
        self.open.as_ref().map(|open| open.id)
    }

    /// The end of the session's right, even if it has passed.
    pub(super) fn until(&self) -> Option<Until> {
        self.open.as_ref().map(|open| open.until)
    }

    /// The same for a session of an earlier raft term, unless it has ended.
    pub(super) fn until_of_former(&self, id: SessionId) -> Option<Until> {
        self.formers.until(id)
    }

    /// When the process learned of a new raft term, while it has sessions of earlier ones.
    pub(super) fn moves_since(&self) -> Option<Instant> {
        self.formers.since()
    }

    /// Whether only this process cares for the claims of that session. In etcd an answer or a report can name one from
    /// which they have moved long ago. Elsewhere an earlier session is ended like that of any other process.
    pub(super) fn is_own(&self, settings: &LockSettings, id: SessionId) -> bool {
        if settings.store.ends_sessions() { self.ids.contains(&id) } else { self.id() == Some(id) }
    }

    /// The session, unless it is in jeopardy.
    pub(super) fn valid(&self, now: ClockReading) -> Option<SessionId> {
        self.open.as_ref().filter(|open| !open.until.passed(now)).map(|open| open.id)
    }

    /// Whether the process has a session, or may get one from the open call.
    pub(super) fn exists(&self) -> bool {
        let is_opening =
            matches!(self.call, Some((Operation::OpenSession(..) | Operation::Expiry(ReplaceSession { .. }), _)));
        self.open.is_some() || self.formers.newest().is_some() || is_opening
    }

    /// Whether the last result has shown that records were deleted.
    pub(super) fn take_deletion(&mut self) -> bool {
        let is_found = self.deletion == Deletion::Found;
        if is_found {
            self.deletion = Deletion::NoSign;
        }
        is_found
    }

    pub(super) fn renew_early(&mut self) {
        if let Some(OpenSession { step: Step::Renew(at), renewed, .. }) = &mut self.open {
            *at = (*at).min(renewed.after(EARLY_RENEWAL));
        }
    }

    /// The next call, and when it is due. `is_moving`: a held claim is on a session of an earlier raft term.
    pub(super) fn next_call(
        &self,
        now: ClockReading,
        settings: &LockSettings,
        need: Need,
        is_moving: bool,
    ) -> Option<(Instant, Operation)> {
        if self.call.is_some() {
            return None;
        }
        // Until its replacement exists, only a former session can show a deletion.
        let is_replacing = self.open.is_none() && need == Need::Session;
        let are_needed = is_replacing || (is_moving && !Sabotage::RevokeBeforeMove.is_on());
        let for_formers = self.formers.next_call(settings.timings.keepalive_interval(), are_needed);
        // If both are due, the call that can give a right goes first.
        self.next_for_right(now, settings, need).into_iter().chain(for_formers).min_by_key(|(at, _)| now.boot.max(*at))
    }

    fn next_for_right(&self, now: ClockReading, settings: &LockSettings, need: Need) -> Option<(Instant, Operation)> {
        let lease = settings.timings.lease_ttl();
        let record = || SessionRecord {
            identity: settings.identity.clone(),
            lease,
            renewed: now.wall,
            age: None,
            has_gone: false,
        };
        let of_server = self.server.next_call(now.boot, lease);
        let (at, operation) = match &self.open {
            Some(OpenSession { id, step: Step::Read, .. }) if !self.server.is_outdated() => {
                (now.boot, Operation::Peer(ReadSession(*id)))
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
            None => match self.formers.newest() {
                None => (now.boot, Operation::OpenSession(self.ids.end, record())),
                Some(former) => {
                    (now.boot, Operation::Expiry(ReplaceSession { id: self.ids.end, record: record(), former }))
                }
            },
        };
        Some((at.max(self.pause_until), operation))
    }

    pub(super) fn on_sent(&mut self, now: ClockReading, operation: Operation) {
        if let Operation::OpenSession(..) | Operation::Expiry(ReplaceSession { .. }) = operation {
            self.ids.end.0 += 1;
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
        if let Operation::Expiry(KeepAlive(id) | Confirm(id)) | Operation::EndSession(id, _) = operation
            && Some(id) != self.id()
        {
            let has_right = self.formers.until(id).is_some_and(|until| !until.passed(now));
            let has_ended = self.formers.on_result(now.boot, id, (&operation, sent.boot), &result);
            if has_ended && has_right && matches!(operation, Operation::Expiry(Confirm(_))) {
                self.deletion = Deletion::Found;
            }
            return has_ended.then_some(Change::FormerEnded(id));
        }
        let answer = match result {
            Ok(answer) => answer,
            Err(failure) => return self.on_failure(now.boot, (&operation, sent.boot), failure),
        };
        if let (Operation::OpenSession(..) | Operation::Peer(RenewSession(..)), Answer::Written(_)) =
            (&operation, &answer)
        {
            self.deletion = self.witness();
        }
        let limit = self.server.limit(now.boot, settings.timings.lease_ttl());
        let rules = Rules::new(settings, limit.map(|raise| raise.from));
        match (operation, answer) {
            (Operation::Failover(ReadServer), Answer::Server(found)) => return self.on_server(now.boot, found),
            (Operation::Failover(WriteServer(_, record)), Answer::Written(version)) => {
                self.server.on_written(now.boot, version, record);
            }
            (Operation::Failover(WriteServer(..)), _) => self.server.read_again(),
            (Operation::OpenSession(id, _), Answer::Written(version)) => {
                return Some(self.on_opened(OpenSession::renewed(id, version, None, sent, now, rules)));
            }
            (
                Operation::OpenSession(id, _) | Operation::Expiry(ReplaceSession { id, .. }),
                Answer::Granted(version, term),
            ) => {
                return Some(self.on_opened(OpenSession::renewed(id, version, Some(term), sent, now, rules)));
            }
            (Operation::Expiry(ReplaceSession { former, .. }), Answer::NoSession) => {
                if !self.formers.remove(former)?.passed(now) {
                    self.deletion = Deletion::Found;
                }
                return Some(Change::FormerEnded(former));
            }
            (Operation::EndSession(..), Answer::Deleted { .. }) => self.open = None,
            (operation, answer) => match self.open.as_mut()?.on_answer(now, &rules, (&operation, sent), answer) {
                Fate::MayExist => {}
                fate @ (Fate::Ended | Fate::Deleted) => {
                    if fate == Fate::Deleted {
                        self.deletion = Deletion::Found;
                    }
                    self.server.read_again();
                    return self.close().map(|_| Change::Lost);
                }
                Fate::OtherRaftTerm => {
                    let OpenSession { id, version, until, .. } = self.close()?;
                    self.formers.add(now.boot, id, version, until);
                    return Some(Change::NewRaftTerm(id));
                }
            },
        }
        None
    }

    fn on_server(&mut self, now: Instant, found: Lookup<ServerRecord>) -> Option<Change> {
        let is_other = self.server.on_read(now, found);
        let until = if is_other { self.close().map(|open| open.until) } else { None };
        if let Deletion::Witness(known) = &self.deletion {
            // The wait for a new server is not enough: a process that has known that server for long ends it at once.
            self.deletion = if self.server.has_lost(known) { Deletion::Found } else { self.witness() };
        }
        is_other.then_some(Change::NewServer(until))
    }

    fn witness(&self) -> Deletion {
        self.server.witness().map_or(Deletion::NoSign, Deletion::Witness)
    }

    fn on_opened(&mut self, open: OpenSession) -> Change {
        // A session shows only the deletions after its creation. The server record shows one just before it. A process
        // that has only just started saves that read: it could also have started a moment later.
        if open.id != self.ids.start {
            self.server.read_again();
        }
        self.must_reopen = false;
        Change::Opened(self.open.insert(open).id)
    }

    fn on_failure(
        &mut self,
        now: Instant,
        (operation, sent): (&Operation, Instant),
        failure: Failure,
    ) -> Option<Change> {
        if let Operation::EndSession(..) = operation {
            // It expires by itself.
            self.open = None;
            return None;
        }
        if let Some(open) = &mut self.open {
            open.step = Step::Renew(now);
        }
        if failure == Failure::OtherServer || matches!(operation, Operation::Failover(WriteServer(..))) {
            self.server.read_again();
        }
        // The locks must be written on a new server before their right ends.
        if failure != Failure::OtherServer {
            // A call that has timed out has used up its pause, and the next attempt needs the rest of the right. Former
            // sessions get their keep-alives only between these calls, so they need the whole pause.
            let from = if self.formers.newest().is_some() { now } else { sent };
            self.pause_until = from.after(failure.pause());
        }
        let (Failure::Refused(why), None) = (failure, &self.open) else { return None };
        self.must_reopen = false;
        Some(Change::Refused(why))
    }

    fn close(&mut self) -> Option<OpenSession> {
        self.must_reopen |= self.open.is_some();
        self.open.take()
    }
}

impl OpenSession {
    /// The right counts from the sending: no other process can have seen the write earlier.
    fn renewed(
        id: SessionId,
        version: Version,
        granted_in: Option<RaftTerm>,
        sent: ClockReading,
        now: ClockReading,
        Rules { lease, timings, .. }: Rules,
    ) -> Self {
        let sent = if Sabotage::LatestSend.is_on() { now } else { sent };
        let margin = if Sabotage::NoMargin.is_on() { Duration::ZERO } else { timings.safety_margin() };
        let until = Until::from_renewal(sent, lease, margin);
        // No answer outlasts the right. An owner needs a part of each answer to stop its work, and cannot tell a late
        // renewal from an outage.
        let right = timings.lease_ttl().saturating_sub(timings.safety_margin());
        // If the next renewal is as slow as this one, it must still end before the last third.
        let latest = (right * 2 / 3).saturating_sub(now.boot.since(sent.boot)).min(right / 2);
        Self {
            id,
            version,
            granted_in,
            until,
            renewed: sent.boot,
            step: Step::Renew(sent.boot.after(timings.keepalive_interval().min(latest))),
        }
    }

    fn renewal(
        &self,
        now: ClockReading,
        settings: &LockSettings,
        record: impl Fn() -> SessionRecord,
    ) -> (Instant, Operation) {
        let Step::Renew(at) = self.step else { return (now.boot, Operation::Expiry(Confirm(self.id))) };
        let at = if self.until.clock_jumped(now) { now.boot } else { at };
        if settings.store.ends_sessions() {
            (at, Operation::Expiry(KeepAlive(self.id)))
        } else {
            (at, Operation::Peer(RenewSession(self.id, self.version.clone(), record())))
        }
    }

    fn on_answer(
        &mut self,
        now: ClockReading,
        rules: &Rules,
        (operation, sent): (&Operation, ClockReading),
        answer: Answer,
    ) -> Fate {
        let renewed = |version, sent| Self::renewed(self.id, version, self.granted_in, sent, now, *rules);
        let counts_in = |raft_term| self.granted_in == Some(raft_term) || Sabotage::NoSessionMove.is_on();
        let missing = if self.until.passed(now) { Fate::Ended } else { Fate::Deleted };
        match (answer, self.step) {
            (Answer::Written(version), _) => *self = renewed(version, sent),
            (Answer::Alive(confirmed), Step::Confirm { sent, raft_term }) => {
                let confirmed = if Sabotage::NoRaftTermCheck.is_on() { raft_term } else { confirmed };
                if !counts_in(confirmed) {
                    return Fate::OtherRaftTerm;
                }
                if confirmed == raft_term {
                    *self = renewed(self.version.clone(), sent);
                } else {
                    self.step = Step::Renew(now.boot);
                }
            }
            (Answer::Alive(raft_term), Step::ConfirmEnd) if !counts_in(raft_term) => return Fate::OtherRaftTerm,
            // The pause keeps the two calls from repeating as fast as etcd answers.
            (Answer::Alive(_), Step::ConfirmEnd) => self.step = Step::Renew(now.boot.after(EXPIRED_PAUSE)),
            (Answer::Alive(raft_term), _) if Sabotage::NoConfirm.is_on() && counts_in(raft_term) => {
                *self = renewed(self.version.clone(), sent);
            }
            (Answer::Alive(raft_term), _) => self.step = Step::Confirm { sent, raft_term },
            (Answer::Sessions(mut found), _) => {
                let Some((_, stored)) = found.pop() else { return missing };
                (self.version, self.step) = (stored.version, Step::Renew(now.boot));
            }
            // Its lease lives.
            (Answer::Conflict, Step::Confirm { .. }) => return Fate::Deleted,
            (Answer::Conflict, Step::Renew(_)) if rules.store.ends_sessions() && !Sabotage::NoEndConfirm.is_on() => {
                self.step = Step::ConfirmEnd;
            }
            (Answer::Conflict, _) if rules.store.ends_sessions() => return missing,
            (Answer::Conflict, _) => self.step = Step::Read,
            (answer, _) => unreachable!("{answer:?} is no answer to {operation:?}"),
        }
        Fate::MayExist
    }
}
