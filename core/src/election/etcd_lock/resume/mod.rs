//! Resumes the term of an earlier process of this candidate, or releases what that process held.
//!
//! When a process dies, its lease lives on for its TTL, and so does the lock. A new process that starts in time writes
//! its own nonce into the candidate key. This transaction succeeds only if the lock key and the candidate key are still
//! attached to that lease. Then a confirmed renewal makes the new process the leader of the same term. A process that was
//! replaced sees the nonce with its watch, its next confirm or its next read, also when it does not lead any more. The
//! core cannot know whether the earlier process is dead: its caller passes [`Recovery::Resume`] only then.
//!
//! A process that died during a move has left two leases, and either may have the keys. Its term is not resumed: both
//! are revoked.

mod saved_state;

use super::EtcdLock;
use super::lease::{Lease, LeaseState, LeaseUse};
use super::requests::SentRequest;
use crate::election::contract::LockUpdate;
use crate::election::etcd::{Call, CandidateKey, Header, LockKey, Operation};
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::election::settings::{Held, Recovery, SavedState};
use crate::ids::{LeaseId, Nonce};
use crate::protections::Sabotage;
use crate::time::{ClockReading, Instant};

/// The state that an earlier process left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryState {
    /// Nothing, or nothing that is still needed.
    Nothing,
    /// It is not known yet which cluster responds.
    Waiting(Recovery),
    /// This process has taken over the earlier lease. It does not know yet whether the lock key is still attached to
    /// it. Its keep-alives hold the lock, so from the first one on it has a deadline for leading.
    Resuming { saved: SavedState, lead_by: Option<Instant> },
}

impl RecoveryState {
    pub(super) fn of(recovery: Recovery) -> Self {
        match recovery {
            Recovery::Nothing => Self::Nothing,
            Recovery::Resume(_) | Recovery::Release { .. } => Self::Waiting(recovery),
        }
    }

    /// A term cannot be resumed without its lease.
    pub(super) fn on_lease_ended(&mut self) {
        if let Self::Resuming { .. } = self {
            *self = Self::Nothing;
        }
    }

    /// The keys of the inherited term have moved to this lease.
    pub(super) const fn on_moved(&mut self, to: LeaseId) {
        if let Self::Resuming { saved: SavedState { held: Held::EtcdLease { lease, .. }, .. }, .. } = self {
            *lease = to;
        }
    }

    /// The second lease of an earlier process that died during a move is gone. Its first one is released next.
    pub(super) fn on_revoked(&mut self, revoked: LeaseId) {
        if let Self::Waiting(Recovery::Release { saved: SavedState { held, .. }, .. }) = self
            && let Held::EtcdLease { other_lease, .. } = held
        {
            other_lease.take_if(|lease| *lease == revoked);
        }
    }

    /// The saved state of the earlier process, while it is still of use.
    const fn saved_state(&self) -> Option<&SavedState> {
        match self {
            Self::Waiting(Recovery::Resume(saved) | Recovery::Release { saved, .. }) | Self::Resuming { saved, .. } => {
                Some(saved)
            }
            Self::Waiting(Recovery::Nothing) | Self::Nothing => None,
        }
    }
}

impl EtcdLock {
    /// Takes over the earlier process's lease, or revokes it, once the cluster is known.
    pub(super) fn advance_recovery(&mut self, now: ClockReading) {
        self.expire_resuming(now);
        let RecoveryState::Waiting(recovery) = &self.recovery else { return };
        let Some(cluster) = self.endpoints.cluster() else { return };
        let (saved, not_before) = match recovery {
            Recovery::Nothing => unreachable!("nothing is not waited for"),
            Recovery::Resume(saved) => (saved.clone(), None),
            Recovery::Release { saved, not_before } => (saved.clone(), Some(*not_before)),
        };
        let of_this_cluster = match saved.held {
            Held::EtcdLease { cluster: held_in, lease, other_lease } => {
                (held_in == cluster && !self.has_seen_reset()).then_some((lease, other_lease))
            }
            Held::Record { .. } => None,
        };
        let Some((lease, other_lease)) = of_this_cluster else {
            self.recovery = RecoveryState::Nothing;
            self.report(Notice::NotResumed { term: saved.term });
            self.on_nothing_to_release();
            return;
        };
        if let Some(not_before) = not_before {
            if now.boot >= not_before {
                if other_lease.is_none() {
                    self.recovery = RecoveryState::Nothing;
                    self.lease = LeaseState::Revoking(lease);
                }
                self.release.set_may_hold_lock(true);
                self.request(now, Call::Revoke { lease: other_lease.unwrap_or(lease) });
            }
        } else {
            let term = saved.term;
            self.link.notify(LockUpdate::Resuming { validity: saved.validity });
            self.lease = LeaseState::Held(Lease::new(lease, LeaseUse::Leader, None, now.boot));
            self.recovery = RecoveryState::Resuming { saved, lead_by: None };
            self.report(Notice::Resuming { term });
        }
    }

    /// Plans the release of the earlier process's lock, if this process stops before it has handled that lock. Returns
    /// when the responses of the earlier process have expired. None of them is valid for longer than its lease.
    pub(super) fn give_up_recovery(&mut self, now: ClockReading) -> Option<Instant> {
        let RecoveryState::Waiting(recovery) = &mut self.recovery else { return None };
        let (saved, not_before) = match recovery {
            Recovery::Nothing => return None,
            Recovery::Resume(saved) => (saved.clone(), now.boot.after(saved.validity)),
            Recovery::Release { saved, not_before } => (saved.clone(), *not_before),
        };
        let not_before = not_before.clamp(now.boot, now.boot.after(saved.ttl));
        *recovery = Recovery::Release { saved, not_before };
        Some(not_before)
    }

    /// Ends an attempt to resume after one lease TTL. Until this process leads, its keep-alives hold the lock although
    /// no process leads.
    fn expire_resuming(&mut self, now: ClockReading) {
        let has_renewed = self.last_keep_alive().is_some();
        let after_ttl = now.boot.after(self.lease_ttl());
        let RecoveryState::Resuming { saved: SavedState { term, .. }, ref mut lead_by } = self.recovery else {
            return;
        };
        *lead_by = lead_by.or(has_renewed.then_some(after_ttl));
        if self.link.is_starting() && lead_by.is_some_and(|by| now.boot >= by) {
            self.report(Notice::NotResumed { term });
            self.drop_lease();
        }
    }

    /// Whether the earlier process's state must still be handled. Until then this candidate gets no lease of its own
    /// and no place in the line.
    pub(super) const fn is_recovery_pending(&self) -> bool {
        matches!(self.recovery, RecoveryState::Waiting(_))
    }

    pub(super) const fn is_resuming(&self) -> bool {
        matches!(self.recovery, RecoveryState::Resuming { .. })
    }

    /// The call that replaces the earlier process with this one, if there is a term to resume.
    pub(super) fn resume_call(&self, now: ClockReading, lease: LeaseId) -> Option<Call> {
        let RecoveryState::Resuming { saved: SavedState { term, .. }, .. } = self.recovery else { return None };
        Some(Call::Resume { lease, token: term.token, record: self.own_record(now, Some(now.wall)) })
    }

    pub(super) fn on_resumed(
        &mut self,
        now: ClockReading,
        sent: &SentRequest,
        header: Header,
        lease: LeaseId,
        candidate: Option<CandidateKey>,
        lock: Option<LockKey>,
    ) {
        let RecoveryState::Resuming { saved, .. } = self.recovery.clone() else { return };
        if !self.has_lease(lease) {
            return;
        }
        if let Some(key) = candidate {
            self.own_key.on_resumed(key);
            self.on_registered_through(sent.endpoint);
            self.change_lease(|lease| lease.on_resumed(lock.as_ref()));
            self.renew_by(now.boot);
            self.on_lock_observed(now, header.revision, lock);
            return;
        }
        self.report(Notice::NotResumed { term: saved.term });
        if lock.as_ref().is_some_and(|lock| lock.lease == Some(lease)) {
            // Clients may still rely on the earlier process's responses, so the lease is left to expire.
            self.report(Notice::Released { confirmed: false });
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
        self.on_lock_observed(now, header.revision, lock);
    }

    /// Ends the start of this candidate. It resumes the earlier process's term as soon as a renewal is confirmed. If
    /// there is no such term, or it is over, the candidate stands by.
    pub(super) fn finish_start(&mut self, now: ClockReading) {
        if !self.is_resuming() {
            let reason = if self.may_lead() { Reason::Registered } else { Reason::NotEligible };
            self.link.report_ready(reason);
            return;
        }
        let Some(token) = self.token_to_lead_with() else {
            self.recovery = RecoveryState::Nothing;
            self.link.report_ready(Reason::Registered);
            return;
        };
        if self.deadlines().is_some_and(|deadlines| !deadlines.earliest().passed(now)) {
            self.start_term(now, token, Reason::Inherited);
            self.recovery = RecoveryState::Nothing;
        }
    }

    /// Whether another process of this candidate has taken over its lease. That process leads from its own confirmed
    /// renewal on. This process must not use or release anything that is attached to the lease.
    pub(super) fn is_superseded(&self, writer: Option<Nonce>) -> bool {
        writer.is_some_and(|writer| writer != self.settings.nonce) && !Sabotage::NoNonceCheck.is_on()
    }

    pub(super) fn on_superseded(&mut self) {
        self.report(Notice::Superseded);
        self.drop_lease();
        self.pending.give_up(Operation::DeleteLock);
        self.forget_ahead();
        if self.link.term().is_some() {
            self.link.report_lost(Reason::Superseded);
        } else {
            self.on_nothing_to_release();
        }
    }

    pub(super) fn recovery_deadline(&self) -> Option<Instant> {
        match &self.recovery {
            RecoveryState::Waiting(Recovery::Release { not_before, .. }) => {
                // Until the cluster is known, and during a revoke, this waits for a response of etcd, not for a time.
                self.endpoints.cluster().filter(|_| !self.pending.is_pending(Operation::Revoke)).map(|_| *not_before)
            }
            RecoveryState::Resuming { lead_by, .. } => lead_by.filter(|_| self.link.is_starting()),
            RecoveryState::Waiting(Recovery::Nothing | Recovery::Resume(_)) | RecoveryState::Nothing => None,
        }
    }
}
