//! What all names of a process share.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::time::{ClockReading, Instant};

use super::calls::{Call, Operation, Subject};
use super::deletion::DeletionWait;
use super::ids::{SessionId, Slot, Ticket};
use super::messages::{Counts, LockEffect, LockNotice, LockSettings, REPLY_TIMEOUT, Reply};
use super::peers::Peers;
use super::schedule::Schedule;
use super::session::Session;
use super::unknown_reason::{STORE_IS_SLOW, UnknownReason};
use super::upkeep::Upkeep;
use super::watch::Watch;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Context {
    pub(super) settings: LockSettings,
    pub(super) phase: Phase,
    /// No further answer is valid beyond this instant.
    pub(super) ends_by: Option<Instant>,
    /// What `--app-health` says.
    pub(super) is_healthy: bool,
    pub(super) session: Session,
    pub(super) deletion: DeletionWait,
    pub(super) peers: Peers,
    pub(super) upkeep: Upkeep,
    pub(super) watch: Watch,
    pub(super) schedule: Schedule,
    pub(super) counts: Counts,
    /// How many held claims are on sessions of earlier raft terms.
    pub(super) moving: usize,
    /// The highest token that a claim of this process has got.
    pub(super) highest_token: Revision,
    /// The text of the last failure, until the session gets an answer.
    pub(super) failure: Option<Arc<str>>,
    /// The last failure of a call about a name, and when it came. A full store refuses claims and still renews sessions.
    failure_of_name: Option<(Instant, Arc<str>)>,
    /// The memberships and shards whose groups must look at them, each with the reason if its claim was refused.
    pub(super) group_changes: VecDeque<(Slot, Option<Arc<str>>)>,
    pub(super) effects: VecDeque<LockEffect>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    Running,
    /// From [`Drain`](super::LockEvent::Drain) until [`Stop`](super::LockEvent::Stop).
    Draining,
    /// Only owners of earlier locks or of shards still finish their work.
    AwaitingOwners,
    /// Nothing is granted any more. Owners can keep what they have.
    Stopping,
    Stopped,
}

impl Context {
    pub(super) fn new(settings: LockSettings) -> Self {
        Self {
            phase: Phase::Running,
            ends_by: None,
            is_healthy: true,
            session: Session::new(&settings),
            deletion: DeletionWait::new(settings.timings.lease_ttl()),
            peers: Peers::default(),
            upkeep: Upkeep::new(),
            watch: Watch::UNUSED,
            schedule: Schedule::default(),
            counts: Counts::default(),
            moving: 0,
            highest_token: Revision(0),
            failure: None,
            failure_of_name: None,
            group_changes: VecDeque::new(),
            effects: VecDeque::new(),
            settings,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    pub(super) const fn grants_locks(&self) -> bool {
        matches!(self.phase, Phase::Running | Phase::Draining | Phase::AwaitingOwners)
    }

    pub(super) fn end_by(&mut self, deadline: Instant) {
        self.ends_by = Some(self.ends_by.map_or(deadline, |known| known.min(deadline)));
    }

    /// How long an answer may last at most, because the process ends.
    pub(super) fn time_left(&self, now: Instant) -> Duration {
        self.ends_by.map_or(Duration::MAX, |end| end.since(now))
    }

    pub(super) fn is_own(&self, session: SessionId) -> bool {
        self.session.is_own(&self.settings, session)
    }

    pub(super) fn send(&mut self, subject: Subject, operation: Operation) {
        self.effects.push_back(LockEffect::Call(Call { subject, server: self.session.server.server(), operation }));
    }

    pub(super) fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.effects.push_back(LockEffect::Reply(ticket, reply));
    }

    pub(super) fn tell(&mut self, notice: LockNotice) {
        self.effects.push_back(LockEffect::Tell(notice));
    }

    /// Lets a name or a peer take its turn if its call is due. Otherwise returns when it will be.
    pub(super) fn queue_if_due(&mut self, now: Instant, subject: &Subject, due: Option<Instant>) -> Option<Instant> {
        if due.is_some_and(|at| at <= now) {
            self.schedule.enqueue(subject.clone());
        }
        due.filter(|at| *at > now)
    }

    /// Sends a call that waits for no others if it is due, and returns it. Otherwise sets its timer.
    pub(super) fn send_if_due(
        &mut self,
        now: Instant,
        subject: Subject,
        next: Option<(Instant, Operation)>,
    ) -> Option<Operation> {
        self.schedule.wake(subject.clone(), next.as_ref().map(|(at, _)| *at).filter(|at| *at > now));
        let (_, operation) = next.filter(|(at, _)| *at <= now)?;
        self.send(subject, operation.clone());
        Some(operation)
    }

    /// Plans the next call about another session.
    pub(super) fn settle_peer(&mut self, now: Instant, id: SessionId) {
        let due = self.peers.next_call(id).filter(|_| self.grants_locks()).map(|(at, _)| at);
        let later = self.queue_if_due(now, &Subject::Peer(id), due);
        self.schedule.wake(Subject::Peer(id), later);
    }

    /// It is the turn of this session's call.
    pub(super) fn send_for_peer(&mut self, now: Instant, id: SessionId) {
        let next = self.peers.next_call(id).filter(|_| self.grants_locks());
        if self.send_if_due(now, Subject::Peer(id), next).is_some() {
            self.peers.on_sent(id);
            self.schedule.load += self.settings.store.limits.shards_per_write;
        }
    }

    /// The wait for a new server, if there is one.
    pub(super) fn server_wait(&self, now: ClockReading) -> Option<Duration> {
        self.session.server.opens_at(self.settings.timings.lease_ttl()).map(|at| at.since(now.boot))
    }

    /// Why no claim may be sent for a known time.
    pub(super) fn why_no_claim(&self, now: ClockReading) -> Option<UnknownReason> {
        let (for_server, for_deletion) =
            (self.server_wait(now).unwrap_or_default(), self.deletion.until.since(now.boot));
        if for_deletion > for_server {
            return Some(UnknownReason::Deletion(for_deletion));
        }
        (!for_server.is_zero()).then_some(UnknownReason::NewServer(for_server))
    }

    pub(super) fn on_failure(&mut self, now: Instant, subject: &Subject, why: &Arc<str>) {
        self.failure = Some(Arc::clone(why));
        if matches!(subject, Subject::Name(_)) {
            self.failure_of_name = Some((now, Arc::clone(why)));
        }
        self.tell(LockNotice::Failed(Arc::clone(why)));
    }

    /// The store works, but a request that a failure has held up must still learn the cause.
    pub(super) fn on_session_answered(&mut self, now: Instant) {
        self.failure = None;
        self.failure_of_name.take_if(|(at, _)| now.since(*at) >= REPLY_TIMEOUT);
    }

    /// Why a request has had no result in time.
    pub(super) fn why_no_answer(&self) -> UnknownReason {
        let failure = self.failure.as_ref().or(self.failure_of_name.as_ref().map(|(_, why)| why));
        UnknownReason::Store(failure.cloned().unwrap_or_else(|| STORE_IS_SLOW.into()))
    }
}
