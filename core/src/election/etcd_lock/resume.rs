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

use super::EtcdLock;
use super::lease::{Lease, LeaseState, LeaseUse};
use super::pending_requests::SentRequest;
use crate::election::contract::LockUpdate;
use crate::election::etcd::{Call, CandidateKey, Header, LockKey, Operation};
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::election::settings::{Held, Recovery, SavedState};
use crate::ids::{LeaseId, Nonce, Term};
use crate::protections::Protection;
use crate::time::{ClockReading, Instant};

/// The state that an earlier process left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Recovering {
    /// Nothing, or nothing that is still needed.
    Nothing,
    /// It is not known yet which cluster answers.
    Waiting(Recovery),
    /// This process has taken over the earlier lease. It does not know yet whether the lock key is still attached to
    /// it. Its keep-alives hold the lock, so from the first one on it has a deadline for leading.
    Resuming { saved: SavedState, lead_by: Option<Instant> },
}

impl Recovering {
    pub(super) fn of(recovery: Recovery) -> Self {
        match recovery {
            Recovery::Nothing => Self::Nothing,
            Recovery::Resume(_) | Recovery::Release { .. } => Self::Waiting(recovery),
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
    pub(super) const fn saved_state(&self) -> Option<&SavedState> {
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
        let Recovering::Waiting(recovery) = &self.recovering else { return };
        let Some(cluster) = self.endpoints.cluster() else { return };
        let (saved, not_before) = match recovery {
            Recovery::Nothing => unreachable!("nothing is not waited for"),
            Recovery::Resume(saved) => (saved.clone(), None),
            Recovery::Release { saved, not_before } => (saved.clone(), Some(*not_before)),
        };
        let of_this_cluster = match saved.held {
            Held::EtcdLease { cluster: held_in, lease, other_lease } => {
                (held_in == cluster && !self.is_barred()).then_some((lease, other_lease))
            }
            Held::Record { .. } => None,
        };
        let Some((lease, other_lease)) = of_this_cluster else {
            self.recovering = Recovering::Nothing;
            self.report(Notice::NotResumed { term: saved.term });
            self.on_nothing_held();
            return;
        };
        if let Some(not_before) = not_before {
            if now.boot >= not_before {
                if other_lease.is_none() {
                    self.recovering = Recovering::Nothing;
                    self.lease = LeaseState::Revoking(lease);
                }
                self.releases_claim = true;
                self.request(now, Call::Revoke { lease: other_lease.unwrap_or(lease) });
            }
        } else {
            let term = saved.term;
            self.link.notify(LockUpdate::Resuming { validity: saved.validity });
            self.lease = LeaseState::Held(Lease::new(lease, LeaseUse::Leading, None, now.boot));
            self.recovering = Recovering::Resuming { saved, lead_by: None };
            self.report(Notice::Resuming { term });
        }
    }

    /// Plans the release of the earlier process's lock, if this process stops before it has handled that lock. Returns
    /// when the answers of the earlier process have expired. None of them is valid for longer than its lease.
    pub(super) fn give_up_recovery(&mut self, now: ClockReading) -> Option<Instant> {
        let Recovering::Waiting(recovery) = &mut self.recovering else { return None };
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
        let has_renewed = self.held_lease().is_some_and(|lease| lease.keep_alives.last().is_some());
        let after_ttl = now.boot.after(self.lease_ttl());
        let Recovering::Resuming { saved: SavedState { term, .. }, ref mut lead_by } = self.recovering else {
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
    pub(super) const fn is_recovering(&self) -> bool {
        matches!(self.recovering, Recovering::Waiting(_))
    }

    pub(super) const fn is_resuming(&self) -> bool {
        matches!(self.recovering, Recovering::Resuming { .. })
    }

    /// The call that replaces the earlier process with this one, if there is a term to resume.
    pub(super) fn resume_call(&self, now: ClockReading, lease: LeaseId) -> Option<Call> {
        let Recovering::Resuming { saved: SavedState { term, .. }, .. } = self.recovering else { return None };
        Some(Call::Resume { lease, token: term.token, record: self.record(now, Some(now.wall)) })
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
        let Recovering::Resuming { saved, .. } = self.recovering.clone() else { return };
        if self.held_lease().is_none_or(|held| held.id() != lease) {
            return;
        }
        if let Some(key) = candidate {
            self.own_key.on_resumed(key);
            self.on_new_place(sent.endpoint);
            self.change_lease(|lease| lease.on_resumed(lock.as_ref()));
            self.renew_by(now.boot);
            self.on_lock_observed(now, header.revision, lock);
            return;
        }
        self.report(Notice::NotResumed { term: saved.term });
        if lock.as_ref().is_some_and(|lock| lock.lease == Some(lease)) {
            // Clients may still rely on the earlier process's answers, so the lease is left to expire.
            self.report(Notice::Released { confirmed: false });
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
        self.on_lock_observed(now, header.revision, lock);
    }

    /// Ends the start of this candidate. It resumes the earlier process's term as soon as a renewal is confirmed. If
    /// there is no such term, or it is over, the candidate stands by.
    pub(super) fn enter(&mut self, now: ClockReading) {
        if !self.is_resuming() {
            let reason = if self.may_lead() { Reason::Registered } else { Reason::NotEligible };
            self.link.report_ready(reason);
            return;
        }
        let Some(token) = self.adoptable_lock().map(|lock| lock.create_revision) else {
            self.recovering = Recovering::Nothing;
            self.link.report_ready(Reason::Registered);
            return;
        };
        if self.held_lease().and_then(Lease::deadlines).is_some_and(|deadlines| !deadlines.earliest().passed(now)) {
            let term = Term { epoch: self.settings.epoch, token };
            self.win(now, term, Reason::Inherited);
            self.recovering = Recovering::Nothing;
        }
    }

    /// Whether another process of this candidate has taken over its lease. That process leads from its own confirmed
    /// renewal on. This process must not use or release anything that is attached to the lease.
    pub(super) fn is_superseded(&self, writer: Option<Nonce>) -> bool {
        writer.is_some_and(|writer| writer != self.settings.nonce) && !Protection::NoNonceCheck.is_off()
    }

    pub(super) fn on_superseded(&mut self) {
        self.report(Notice::Superseded);
        self.drop_lease();
        self.pending.give_up(Operation::DeleteLock);
        self.forget_ahead();
        if self.link.term().is_some() {
            self.link.lose(Reason::Superseded);
        } else {
            self.on_nothing_held();
        }
    }

    pub(super) fn recovery_deadline(&self) -> Option<Instant> {
        match &self.recovering {
            Recovering::Waiting(Recovery::Release { not_before, .. }) => {
                // Until the cluster is known, and during a revoke, this waits for an answer of etcd, not for a time.
                self.endpoints.cluster().filter(|_| !self.pending.is_pending(Operation::Revoke)).map(|_| *not_before)
            }
            Recovering::Resuming { lead_by, .. } => lead_by.filter(|_| self.link.is_starting()),
            Recovering::Waiting(Recovery::Nothing | Recovery::Resume(_)) | Recovering::Nothing => None,
        }
    }
}
