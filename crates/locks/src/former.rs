//! The sessions that this process had in earlier raft terms of etcd.
//!
//! A former leader of etcd can revoke a lease of its time when that has ended by its own clock. So these sessions keep the
//! right that they had, and get no more. They are kept alive while claims move away, so that a late move keeps its terms.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::records::Version;
use bellwether_types::time::{Instant, Until};

use super::calls::ExpiryOperation::{Confirm, KeepAlive};
use super::calls::{Answer, Failure, Operation};
use super::ids::SessionId;

/// No move takes so long. One that cannot succeed, as in a full etcd, must not keep its locks taken for ever.
const MOVE_TIME_MAX: Duration = Duration::from_mins(1);

/// Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct FormerSessions(Vec<FormerSession>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FormerSession {
    id: SessionId,
    version: Version,
    until: Until,
    /// When this process learned of the later raft term.
    since: Instant,
    /// When its last keep-alive was sent.
    kept_alive: Instant,
    /// That keep-alive has not found its lease.
    is_doubted: bool,
}

impl FormerSessions {
    pub(super) fn add(&mut self, now: Instant, id: SessionId, version: Version, until: Until) {
        self.0.push(FormerSession { id, version, until, since: now, kept_alive: now, is_doubted: false });
    }

    /// Returns the end of its right.
    pub(super) fn remove(&mut self, id: SessionId) -> Option<Until> {
        self.0.extract_if(.., |former| former.id == id).next().map(|former| former.until)
    }

    pub(super) fn newest(&self) -> Option<SessionId> {
        self.0.last().map(|former| former.id)
    }

    /// When the move began that is going on.
    pub(super) fn since(&self) -> Option<Instant> {
        self.0.first().map(|former| former.since)
    }

    pub(super) fn until(&self, id: SessionId) -> Option<Until> {
        self.0.iter().find(|former| former.id == id).map(|former| former.until)
    }

    /// The next call, and when it is due. A move without an answer may have put a claim on any of them. So none is revoked
    /// before all claims have moved.
    pub(super) fn next_call(&self, interval: Duration, are_needed: bool) -> Option<(Instant, Operation)> {
        let former = self.0.iter().min_by_key(|former| (!former.is_doubted, former.kept_alive))?;
        Some(if are_needed && former.is_doubted {
            (former.kept_alive, Operation::Expiry(Confirm(former.id)))
        } else if are_needed {
            (former.kept_alive.after(interval), Operation::Expiry(KeepAlive(former.id)))
        } else {
            (former.since, Operation::EndSession(former.id, former.version.clone()))
        })
    }

    /// Handles the result of a call about one of them. Returns whether that one counts as ended.
    pub(super) fn on_result(
        &mut self,
        now: Instant,
        id: SessionId,
        (operation, sent): (&Operation, Instant),
        result: &Result<Answer, Failure>,
    ) -> bool {
        let at = self.0.iter().position(|former| former.id == id).expect("it stays while its call is open");
        let former = &mut self.0[at];
        let is_missing = *result == Ok(Answer::Conflict);
        former.kept_alive = sent;
        former.is_doubted =
            is_missing && matches!(operation, Operation::Expiry(KeepAlive(_))) && !Sabotage::NoEndConfirm.is_on();
        let is_given_up = now >= former.since.after(MOVE_TIME_MAX).max(former.until.boot());
        // If a revoke has failed, the lease expires by itself.
        let has_ended =
            is_given_up || matches!(operation, Operation::EndSession(..)) || (is_missing && !former.is_doubted);
        if has_ended {
            self.0.remove(at);
        }
        has_ended
    }
}
