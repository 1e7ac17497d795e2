//! When to list records. Each list is one call, however many locks are held.
//!
//! The *audit* compares the own claims with the store: nothing else would find one that an operator has deleted, that
//! was written after its call had failed, or that a crash or a restore has brought back. So it also runs while nothing is held.
//! The *sweep* finds what dead processes have left.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::calls::FailoverOperation::ReadServer;
use super::calls::Operation;
use super::calls::PeerOperation::ListSessions;
use super::ids::SessionId;
use super::messages::LockSettings;

/// A process that ends sooner sends no sweep. It could not see a session for a whole lease anyway.
const SWEEP_DELAY: Duration = Duration::from_secs(1);
/// What a dead process has left blocks nobody, so there is no hurry.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// A longer lease counts an hour after it was written into the server record. So each process reads it in time, even if
/// some reads fail, and can wait for it after a deletion.
const SERVER_READ_INTERVAL: Duration = Duration::from_mins(15);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Upkeep {
    /// The open call, and the session that sent it.
    pub(super) call: Option<(Operation, SessionId)>,
    audit_at: Instant,
    /// The last audit has failed.
    pub(super) audit_has_failed: bool,
    sweep_at: Instant,
    /// `None` in a store without a server record.
    read_server_at: Option<Instant>,
    /// The sessions that the first half of a sweep has found.
    pub(super) listed: Option<Vec<SessionId>>,
}

impl Upkeep {
    pub(super) const fn new() -> Self {
        let at = Instant::from_nanos(0);
        Self { call: None, audit_at: at, audit_has_failed: false, sweep_at: at, read_server_at: None, listed: None }
    }

    pub(super) fn on_opened(&mut self, now: Instant, settings: &LockSettings) {
        self.audit_at = next_audit(now, settings);
        (self.sweep_at, self.listed) = (now.after(SWEEP_DELAY), None);
        self.read_server_at = settings.store.loses_writes().then(|| now.after(SERVER_READ_INTERVAL));
    }

    /// There may be claims of a session that has ended.
    pub(super) fn sweep_soon(&mut self, now: Instant) {
        self.sweep_at = self.sweep_at.min(now.after(SWEEP_DELAY));
    }

    /// Only the first failure is repeated early. A list that times out again and again would keep a slow store busy.
    pub(super) fn on_audit_failed(&mut self, again_at: Instant) {
        if !std::mem::replace(&mut self.audit_has_failed, true) {
            self.audit_at = self.audit_at.min(again_at);
        }
    }

    /// The next call, and when it is due.
    pub(super) fn next_call(
        &self,
        now: Instant,
        me: SessionId,
        holds: bool,
        sweeps: bool,
    ) -> Option<(Instant, Operation)> {
        let audits = (holds || !Sabotage::NoIdleAudit.is_on()) && !Sabotage::NoAudit.is_on();
        let audit = audits.then_some((self.audit_at, Operation::ListOwn(me)));
        let sweep = sweeps.then(|| match &self.listed {
            None => (self.sweep_at, Operation::Peer(ListSessions)),
            Some(listed) => (now, Operation::ListClaims(listed.clone())),
        });
        let read_server = self.read_server_at.map(|at| (at, Operation::Failover(ReadServer)));
        audit.into_iter().chain(sweep).chain(read_server).min_by_key(|(at, _)| *at).filter(|_| self.call.is_none())
    }

    pub(super) fn on_sent(&mut self, now: Instant, settings: &LockSettings, me: SessionId, operation: Operation) {
        if let Operation::ListOwn(_) = operation {
            self.audit_at = next_audit(now, settings);
        } else if let Operation::Failover(ReadServer) = operation {
            self.read_server_at = Some(now.after(SERVER_READ_INTERVAL));
        } else if self.listed.take().is_none() {
            self.sweep_at = now.after(SWEEP_INTERVAL);
        }
        self.call = Some((operation, me));
    }
}

/// The rest of the lease is for the list and the read that follows it.
fn next_audit(now: Instant, settings: &LockSettings) -> Instant {
    now.after(settings.timings.lease_ttl() * 2 / 3)
}
