//! Releases the lock by deleting its key, the smallest write for etcd. A process that ends then also revokes its lease.

use std::time::Duration;

use super::EtcdLock;
use super::lease::{Lease, LeaseState, LeaseUse};
use super::watches::Watched;
use crate::election::contract::LockStatus;
use crate::election::etcd::{Call, Operation};
use crate::election::notice::Notice;
use crate::ids::{LeaseId, Revision, Term};
use crate::protections::Protection;
use crate::time::{ClockReading, Instant};

/// How long to wait after the lock is free before the lease is revoked. On a revoke, etcd commits its database to disk
/// before it applies anything else (`pendingDeleteOperations` in its `batch_tx.go`). The claim of the next leader comes
/// at the same moment and would wait for that commit. On any disk that is fast enough for etcd, a claim takes less than
/// this.
const REVOKE_DELAY: Duration = Duration::from_millis(20);

/// The progress of a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReleaseState {
    /// No release is in progress.
    None,
    /// A move is not answered, so it is not known which lease has the lock. At the deadline the new one is revoked.
    Moving { deadline: Instant },
    /// The lease of an unanswered move is being revoked, and the old one is released next. At the deadline both are left
    /// to expire.
    RevokingNext { lease: LeaseId, deadline: Instant },
    /// The successor is being written. At the deadline the lock is released without one.
    Naming { deadline: Instant },
    /// The lock is being released. At each deadline the next method follows: delete the key, revoke the lease, let it
    /// expire.
    Lock { deadline: Instant },
    /// The lock is free, and the lease protects nothing any more. While the lease is held, `at` is when to revoke it.
    /// After that, `at` is the deadline for the answer.
    Lease { at: Instant },
}

impl ReleaseState {
    pub(super) const fn deadline(self) -> Option<Instant> {
        match self {
            Self::None => None,
            Self::Moving { deadline: at }
            | Self::RevokingNext { deadline: at, .. }
            | Self::Naming { deadline: at }
            | Self::Lock { deadline: at }
            | Self::Lease { at } => Some(at),
        }
    }
}

impl EtcdLock {
    pub(super) fn release(&mut self, now: ClockReading, leave: bool) {
        let is_mine = self.held_lease().is_some_and(Lease::has_held_key)
            && self.observed_lock.lock().is_some_and(|lock| lock.holder == self.settings.identity);
        let is_inherited = self.is_recovering() || self.is_resuming();
        self.releases_claim |= leave && (is_mine || is_inherited || self.pending.is_pending(Operation::Claim));
        let successor = self.link.named_successor().filter(|_| !self.is_queue()).cloned();
        match (self.release_state, self.link.status, self.held_lease(), successor) {
            // The process was told to stop meanwhile. The next step takes that into account.
            (ReleaseState::Moving { .. } | ReleaseState::Naming { .. }, ..) => {}
            (ReleaseState::RevokingNext { lease, deadline }, ..) => {
                let deadline = deadline.min(self.release_deadline(now, leave));
                self.release_state = ReleaseState::RevokingNext { lease, deadline };
            }
            (ReleaseState::None, ..) if self.lease_in_doubt().is_some() => {
                self.release_state = ReleaseState::Moving { deadline: self.timeouts().overdue_at(now.boot) };
            }
            (ReleaseState::None, LockStatus::Holding(Term { token, .. }), Some(held), Some(successor)) => {
                let (id, version) = (held.id(), held.version_of(token));
                self.release_state = ReleaseState::Naming { deadline: self.timeouts().overdue_at(now.boot) };
                self.on_successor_read(token, Some(successor.clone()));
                self.request(now, Call::NameSuccessor { lease: id, token, version, successor });
            }
            _ => self.free_lock(now, leave),
        }
    }

    pub(super) fn on_successor_written(&mut self, now: ClockReading) {
        self.pending.give_up(Operation::NameSuccessor);
        if let ReleaseState::Naming { .. } = self.release_state {
            self.free_lock(now, self.link.is_leaving());
        }
    }

    fn free_lock(&mut self, now: ClockReading, leave: bool) {
        if let Some(not_before) = self.give_up_recovery(now) {
            let patience =
                if leave { self.settings.timings.last_release_time() } else { self.timeouts().overdue_after };
            self.release_state = ReleaseState::Lock { deadline: not_before.after(patience) };
            return;
        }
        match (self.link.status, self.held_lease().map(Lease::id)) {
            (LockStatus::Holding(term), Some(id)) => {
                let patience = if leave { self.timeouts().overdue_after } else { self.lease_ttl() };
                self.release_state = ReleaseState::Lock { deadline: now.boot.after(patience) };
                self.delete_lock(now, term.token, id);
            }
            (LockStatus::Unknown | LockStatus::NoTerm, _) | (LockStatus::Holding(_), None) if leave => {
                self.release_with_lease(now);
            }
            (LockStatus::Unknown | LockStatus::NoTerm | LockStatus::Holding(_), _) => self.finish_release(true),
        }
    }

    /// A candidate key on the long lease goes in the same write. If this process died before a second one, that key would
    /// keep the next process out of the line for minutes.
    pub(super) fn delete_lock(&mut self, now: ClockReading, create_revision: Revision, lease: LeaseId) {
        let leaves_line = self.use_of_standby() == LeaseUse::Waiting && self.lease_use() != Some(LeaseUse::Waiting);
        self.request(now, Call::DeleteLock { create_revision, lease, leaves_line });
    }

    /// A process that stays tries until the lease would have expired anyway.
    fn release_deadline(&self, now: ClockReading, leave: bool) -> Instant {
        now.boot.after(if leave { self.settings.timings.last_release_time() } else { self.lease_ttl() })
    }

    /// Revokes the lease, which releases everything attached to it.
    fn release_with_lease(&mut self, now: ClockReading) {
        let may_hold_lock = matches!(self.link.status, LockStatus::Holding(_))
            || self.held_lease().map_or(self.releases_claim, |lease| lease.usage() != LeaseUse::Waiting);
        let patience =
            if may_hold_lock { self.settings.timings.last_release_time() } else { self.timeouts().overdue_after };
        self.release_state = ReleaseState::Lock { deadline: now.boot.after(patience) };
        if let LeaseState::Granting(..) = self.lease {
            // No key is attached to it yet. If etcd still grants the lease, it expires by itself.
            self.drop_lease();
        }
        self.revoke_lease(now);
        if matches!(self.lease, LeaseState::None) {
            self.finish_release(true);
        }
    }

    /// Continues a release when its deadline has passed.
    pub(in crate::election) fn advance_release(&mut self, now: ClockReading) {
        match (self.release_state, &self.lease) {
            (ReleaseState::Moving { deadline }, _) if now.boot >= deadline || self.lease_in_doubt().is_none() => {
                self.release_after_move(now);
            }
            (ReleaseState::RevokingNext { deadline, .. }, _) if now.boot >= deadline => self.finish_release(false),
            (ReleaseState::Naming { deadline }, _) if now.boot >= deadline => self.on_successor_written(now),
            (ReleaseState::Lock { deadline }, lease) if now.boot >= deadline => match lease {
                // The result of the delete is not known. Revoke the lease instead: that cannot be ambiguous.
                LeaseState::Held(_) if self.link.is_leaving() => self.release_with_lease(now),
                LeaseState::Held(_) => {
                    self.release_state = ReleaseState::Lock { deadline: now.boot.after(self.lease_ttl()) };
                    self.revoke_lease(now);
                }
                // No keep-alive renews the lease any more: it does not exist, or it will expire soon.
                LeaseState::None | LeaseState::Granting(..) | LeaseState::Revoking(_) => self.finish_release(false),
            },
            (ReleaseState::Lease { at }, lease) if now.boot >= at => match lease {
                LeaseState::Held(_) => {
                    self.release_state = ReleaseState::Lease { at: self.timeouts().overdue_at(now.boot) };
                    self.revoke_lease(now);
                }
                // No candidate waits for anything that is attached to the lease: it expires by itself.
                LeaseState::None | LeaseState::Granting(..) | LeaseState::Revoking(_) => self.leave(),
            },
            (
                ReleaseState::None
                | ReleaseState::Moving { .. }
                | ReleaseState::RevokingNext { .. }
                | ReleaseState::Naming { .. }
                | ReleaseState::Lock { .. }
                | ReleaseState::Lease { .. },
                _,
            ) => {}
        }
    }

    fn release_after_move(&mut self, now: ClockReading) {
        if let Some(lease) = self.give_up_move() {
            let deadline = self.release_deadline(now, self.link.is_leaving());
            self.release_state = ReleaseState::RevokingNext { lease, deadline };
            self.request(now, Call::Revoke { lease });
        } else {
            self.release_state = ReleaseState::None;
            self.release(now, self.link.is_leaving());
        }
    }

    pub(super) fn on_next_lease_revoked(&mut self, revoked: LeaseId) {
        if let ReleaseState::RevokingNext { lease, deadline } = self.release_state
            && lease == revoked
        {
            self.release_state = ReleaseState::Moving { deadline };
        }
    }

    /// The conditional delete has a definite answer: the key of that claim does not exist any more, or has lost this lease.
    pub(super) fn on_lock_deleted_by_me(&mut self, now: ClockReading, deleted: Revision, lease: LeaseId) {
        self.on_own_held_key_deleted(now, deleted);
        if self.link.is_leaving() && matches!(self.release_state, ReleaseState::Lock { .. }) {
            self.report(Notice::Released { confirmed: true });
            self.release_state = ReleaseState::Lease { at: now.boot.after(REVOKE_DELAY) };
            return;
        }
        self.disregard_earlier_requests();
        // Only a read can show when the key was deleted, and whether a new one exists.
        if self.observed_lock.lock().is_some_and(|lock| lock.create_revision == deleted && lock.lease == Some(lease)) {
            self.observed_lock.forget(self.history.revision());
            self.campaign.end_idle_time();
            // That read has nothing to compare with, so it cannot show that the watch has missed the deletion.
            self.watches.expect_answer(Watched::Lock, self.timeouts().overdue_at(now.boot));
        }
        if !self.link.is_leaving() && self.release_state != ReleaseState::None {
            self.finish_release(true);
        }
    }

    /// A request that was sent before the delete may be answered after it, and would show the lock as still held.
    fn disregard_earlier_requests(&mut self) {
        if !Protection::NoReleaseFloor.is_off() {
            self.pending.give_up(Operation::Claim);
            self.give_up_confirms();
        }
    }

    /// The lease does not exist any more, or belongs to another process: there is nothing left to release.
    pub(super) fn on_nothing_held(&mut self) {
        match self.release_state {
            // The new lease may have the lock, so its revoke goes on.
            ReleaseState::None | ReleaseState::RevokingNext { .. } => {}
            ReleaseState::Moving { .. } => self.finish_release(false),
            ReleaseState::Naming { .. } | ReleaseState::Lock { .. } => self.finish_release(true),
            ReleaseState::Lease { .. } => self.leave(),
        }
    }

    fn finish_release(&mut self, confirmed: bool) {
        if matches!(self.link.status, LockStatus::Holding(_)) || (!confirmed && self.releases_claim) {
            self.report(Notice::Released { confirmed });
        }
        if self.link.is_leaving() {
            self.leave();
            return;
        }
        if !confirmed {
            self.drop_lease();
        }
        self.forget_ahead();
        self.leave_line();
        self.observed_lock.forget(self.history.revision());
        self.report_released();
    }

    fn leave(&mut self) {
        self.watches.close_all(&mut self.out);
        self.pending.give_up_all();
        self.report_released();
    }

    fn report_released(&mut self) {
        self.release_state = ReleaseState::None;
        self.pending.give_up(Operation::NameSuccessor);
        self.link.report_released();
    }
}
