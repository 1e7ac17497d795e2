//! Releases the lock, after leadership has waited for the 200 responses, the work and the pod's label.
//!
//! An ordinary release goes from `release` through `delete_or_revoke` to `on_own_delete_succeeded`. It deletes the lock
//! key, which is the smallest write for etcd. A process that shuts down then also revokes its lease. Each step has a
//! timeout, after which `advance_release` tries the next method.

use std::time::Duration;

use bellwether_types::ids::{LeaseId, Revision, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};

use super::EtcdLock;
use super::lease::{LeaseState, LeaseUse};
use super::requests::WatchPurpose;
use crate::contract::LockStatus;
use crate::etcd::{Call, Operation};
use crate::notice::Notice;
use crate::reason::Reason;

/// How long to wait after the lock is free before the lease is revoked. On a revoke, etcd commits its database to disk
/// before it applies anything else (`pendingDeleteOperations` in its `batch_tx.go`), which would delay the next
/// leader's claim. On any disk that is fast enough for etcd, a claim takes less than this.
const REVOKE_DELAY: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug, Default)]
pub struct Release {
    /// While a release is in progress: its step, and when that step times out.
    step: Option<(ReleaseStep, Instant)>,
}

/// What a release waits for. An ordinary release has only the step `FreeingLock`, and then `EndingLease` at shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReleaseStep {
    /// The keys are moving to a new lease, so either lease may have the lock key. On a timeout the new one is revoked.
    AwaitingMove,
    /// This new lease is being revoked, and the old lease is released next. On a timeout both are left to expire.
    RevokingNext(LeaseId),
    /// The successor's name is being written. On a timeout the lock is released without a successor.
    NamingSuccessor,
    /// After each timeout the next of three methods follows: delete the lock key, revoke the lease, let it expire.
    FreeingLock,
    /// The lock is free. The lease is revoked at the first timeout, and left to expire at the second.
    EndingLease,
}

impl Release {
    pub(super) fn deadline(self) -> Option<Instant> {
        self.step.map(|(_, deadline)| deadline)
    }

    fn is_at(self, step: ReleaseStep) -> bool {
        self.step.is_some_and(|(current, _)| current == step)
    }

    const fn enter(&mut self, step: ReleaseStep, deadline: Instant) {
        self.step = Some((step, deadline));
    }
}

impl EtcdLock {
    /// Starts the release. With `leave`, the process shuts down, so it also gives up its lease and its candidate key.
    pub(super) fn release(&mut self, now: ClockReading, leave: bool) {
        let has_own_keys = self.facts.lease.has_held_key()
            && self.facts.lock_key().is_some_and(|lock| lock.holder == self.facts.settings.identity);
        let is_inherited = self.recovery.is_pending() || self.recovery.is_resuming();
        self.may_hold_lock |= leave && (has_own_keys || is_inherited || self.requests.is_pending(Operation::Claim));
        let successor = self.facts.link.named_successor().filter(|_| self.facts.layout().has_announcement()).cloned();
        match (self.release.step, self.facts.link.status, self.facts.lease.held(), successor) {
            // A shutdown has begun during a release. The next step reads `is_leaving`, so nothing changes now.
            (Some((ReleaseStep::AwaitingMove | ReleaseStep::NamingSuccessor, _)), ..) => {}
            (Some((step @ ReleaseStep::RevokingNext(_), deadline)), ..) => {
                self.release.enter(step, deadline.min(self.release_deadline(now, leave)));
            }
            (None, ..) if self.facts.lease.pending_move_target().is_some() => {
                self.release.enter(ReleaseStep::AwaitingMove, self.requests.timeouts().overdue_at(now.boot));
            }
            (None, LockStatus::Holding(Term { token, .. }), Some(held), Some(successor)) => {
                let (id, version) = (held.id(), held.lock_key_version(token));
                self.release.enter(ReleaseStep::NamingSuccessor, self.requests.timeouts().overdue_at(now.boot));
                self.successor.on_read(token, Some(successor.clone()));
                self.request(now, Call::NameSuccessor { lease: id, token, version, successor });
            }
            _ => self.delete_or_revoke(now, leave),
        }
    }

    pub(super) fn on_successor_written(&mut self, now: ClockReading) {
        self.requests.give_up(Operation::NameSuccessor);
        if self.release.is_at(ReleaseStep::NamingSuccessor) {
            self.delete_or_revoke(now, self.facts.link.is_leaving());
        }
    }

    fn delete_or_revoke(&mut self, now: ClockReading, leave: bool) {
        if let Some(not_before) = self.recovery.release_instead(now.boot) {
            let timeout = if leave {
                self.facts.settings.timings.last_release_time()
            } else {
                self.requests.timeouts().overdue_after
            };
            self.release.enter(ReleaseStep::FreeingLock, not_before.after(timeout));
            return;
        }
        match (self.facts.link.status, self.facts.lease.id()) {
            (LockStatus::Holding(term), Some(id)) => {
                let timeout = if leave { self.requests.timeouts().overdue_after } else { self.facts.lease_ttl() };
                self.release.enter(ReleaseStep::FreeingLock, now.boot.after(timeout));
                self.delete_lock(now, term.token, id);
            }
            (LockStatus::Unknown | LockStatus::NoTerm, _) | (LockStatus::Holding(_), None) if leave => {
                self.release_with_lease(now);
            }
            (LockStatus::Unknown | LockStatus::NoTerm | LockStatus::Holding(_), _) => self.finish_release(true),
        }
    }

    /// Deletes the lock key if it still has this `create_revision` and this lease. On the long lease that goes with a
    /// deputy, the candidate key is deleted too, or it could keep a restarted process out of the line for minutes.
    pub(super) fn delete_lock(&mut self, now: ClockReading, create_revision: Revision, lease: LeaseId) {
        let leaves_line =
            self.facts.standby_lease_use() == LeaseUse::Standby && self.facts.lease.usage() != Some(LeaseUse::Standby);
        self.request(now, Call::DeleteLock { create_revision, lease, leaves_line });
    }

    /// When to stop trying. A process that keeps running tries until the lease would have expired anyway.
    fn release_deadline(&self, now: ClockReading, leave: bool) -> Instant {
        now.boot.after(if leave { self.facts.settings.timings.last_release_time() } else { self.facts.lease_ttl() })
    }

    /// Revokes the lease, which releases everything attached to it.
    fn release_with_lease(&mut self, now: ClockReading) {
        let may_hold_lock = matches!(self.facts.link.status, LockStatus::Holding(_))
            || self.facts.lease.held().map_or(self.may_hold_lock, |lease| lease.usage() != LeaseUse::Standby);
        let timeout = if may_hold_lock {
            self.facts.settings.timings.last_release_time()
        } else {
            self.requests.timeouts().overdue_after
        };
        self.release.enter(ReleaseStep::FreeingLock, now.boot.after(timeout));
        if let LeaseState::Granting(..) = self.facts.lease {
            // The lease has no keys yet. If etcd still grants it, it expires by itself.
            self.drop_lease();
        }
        self.revoke_lease(now);
        if matches!(self.facts.lease, LeaseState::None) {
            self.finish_release(true);
        }
    }

    /// Continues a release whose step has timed out, or whose awaited move has ended.
    pub(crate) fn advance_release(&mut self, now: ClockReading) {
        let Some((step, deadline)) = self.release.step else { return };
        let has_moved = step == ReleaseStep::AwaitingMove && self.facts.lease.pending_move_target().is_none();
        if now.boot < deadline && !has_moved {
            return;
        }
        match step {
            ReleaseStep::AwaitingMove => self.release_after_move(now),
            ReleaseStep::RevokingNext(_) => self.finish_release(false),
            ReleaseStep::NamingSuccessor => self.on_successor_written(now),
            // No keep-alive renews the lease any more, so the lease is gone or will expire.
            ReleaseStep::FreeingLock if self.facts.lease.held().is_none() => self.finish_release(false),
            ReleaseStep::EndingLease if self.facts.lease.held().is_none() => self.leave_election(),
            // The result of the delete is not known. A revoke of the lease cannot be ambiguous.
            ReleaseStep::FreeingLock if self.facts.link.is_leaving() => self.release_with_lease(now),
            ReleaseStep::FreeingLock => {
                self.release.enter(step, now.boot.after(self.facts.lease_ttl()));
                self.revoke_lease(now);
            }
            ReleaseStep::EndingLease => {
                self.release.enter(step, self.requests.timeouts().overdue_at(now.boot));
                self.revoke_lease(now);
            }
        }
    }

    fn release_after_move(&mut self, now: ClockReading) {
        if let Some(lease) = self.give_up_move() {
            let deadline = self.release_deadline(now, self.facts.link.is_leaving());
            self.release.enter(ReleaseStep::RevokingNext(lease), deadline);
            self.request(now, Call::Revoke { lease });
        } else {
            self.release.step = None;
            self.release(now, self.facts.link.is_leaving());
        }
    }

    /// etcd has applied the conditional delete. So the lock key with the `create_revision` `deleted` is gone, or is no
    /// longer attached to `lease`.
    pub(super) fn on_own_delete_succeeded(&mut self, now: ClockReading, deleted: Revision, lease: LeaseId) {
        if self.facts.lease.held_mut().is_some_and(|lease| lease.on_held_key_deleted(deleted)) {
            self.deleted_lock.on_own_held_key_deleted(now.boot);
        }
        if self.facts.link.is_leaving() && self.release.is_at(ReleaseStep::FreeingLock) {
            self.out.report(Notice::Released { confirmed: true });
            self.release.enter(ReleaseStep::EndingLease, now.boot.after(REVOKE_DELAY));
            return;
        }
        self.disregard_earlier_requests();
        // Only a read can show when the key was deleted, and whether a new one exists.
        if self.facts.lock_key().is_some_and(|lock| lock.create_revision == deleted && lock.lease == Some(lease)) {
            self.facts.observed_lock.forget(self.facts.history.revision());
            self.unused_lock.clear();
            // That read cannot reveal a watch that has missed the deletion, so the watch must report within a timeout.
            self.requests.watches.expect_response(WatchPurpose::Lock, self.requests.timeouts().overdue_at(now.boot));
        }
        if !self.facts.link.is_leaving() && self.release.step.is_some() {
            self.finish_release(true);
        }
    }

    /// The response to a claim or a confirm from before the delete may still arrive, and would show the lock as held.
    fn disregard_earlier_requests(&mut self) {
        if !Sabotage::NoReleaseFloor.is_on() {
            self.requests.give_up(Operation::Claim);
            let unused = self.facts.lease.held_mut().map_or_default(|lease| lease.renewals.give_up_confirms());
            self.close_streams(unused);
        }
    }

    pub(super) fn on_revoked(&mut self, revoked: LeaseId) {
        if let Some((step, _)) = self.release.step.as_mut().filter(|it| it.0 == ReleaseStep::RevokingNext(revoked)) {
            *step = ReleaseStep::AwaitingMove;
        }
        self.recovery.on_revoked(revoked);
        if !matches!(self.facts.lease, LeaseState::Revoking(id) if id == revoked) {
            return;
        }
        self.facts.lease = LeaseState::None;
        self.may_hold_lock = false;
        self.on_nothing_to_release();
    }

    /// etcd has shown that the lease does not exist.
    pub(super) fn lose_lease(&mut self) {
        self.drop_lease();
        if self.facts.link.term().is_some() {
            self.forget_ahead();
            self.facts.link.report_lost(Reason::LeaseLost);
        } else {
            self.on_nothing_to_release();
        }
    }

    /// A later process of this candidate has taken over the lease, so this one must neither use nor release it.
    pub(super) fn on_superseded(&mut self) {
        self.out.report(Notice::Superseded);
        self.drop_lease();
        self.requests.give_up(Operation::DeleteLock);
        self.forget_ahead();
        if self.facts.link.term().is_some() {
            self.facts.link.report_lost(Reason::Superseded);
        } else {
            self.on_nothing_to_release();
        }
    }

    /// The lease does not exist any more, or belongs to another process: there is nothing left to release.
    pub(super) fn on_nothing_to_release(&mut self) {
        match self.release.step.map(|(step, _)| step) {
            // The new lease may have the lock key, so its revoke goes on.
            None | Some(ReleaseStep::RevokingNext(_)) => {}
            Some(ReleaseStep::AwaitingMove) => self.finish_release(false),
            Some(ReleaseStep::NamingSuccessor | ReleaseStep::FreeingLock) => self.finish_release(true),
            Some(ReleaseStep::EndingLease) => self.leave_election(),
        }
    }

    /// Ends the release. Without `confirmed`, etcd has not shown that the lock is free, so the lease is left to expire.
    fn finish_release(&mut self, confirmed: bool) {
        if matches!(self.facts.link.status, LockStatus::Holding(_)) || (!confirmed && self.may_hold_lock) {
            self.out.report(Notice::Released { confirmed });
        }
        if self.facts.link.is_leaving() {
            return self.leave_election();
        }
        if !confirmed {
            self.drop_lease();
        }
        self.forget_ahead();
        self.facts.leave_line();
        self.facts.observed_lock.forget(self.facts.history.revision());
        self.report_released();
    }

    fn leave_election(&mut self) {
        self.requests.watches.close_all(&mut self.out);
        self.requests.pending.give_up_all();
        self.report_released();
    }

    fn report_released(&mut self) {
        self.release.step = None;
        self.requests.give_up(Operation::NameSuccessor);
        self.facts.link.report_released();
    }
}
