//! The leader names its deputy in its own candidate key, and dismisses it there.
//!
//! A key without a deputy does not show that the leader is free: the deputy's release deletes the key, and the leader
//! may have registered again. Only a response that shows the lock key of its term in the same revision does.

use crate::election::contract::{DeputyWrites, LockStatus, LockTask, LockUpdate, Naming};
use crate::election::etcd::{Call, CandidateKey, CandidateRecord, LockKey, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::{LeaseId, Revision};
use crate::protections::Sabotage;
use crate::time::ClockReading;

impl EtcdLock {
    /// The token and the lease of the term for which this candidate may write a deputy.
    fn appointing_term(&self) -> Option<(Revision, LeaseId)> {
        let LockStatus::Holding(term) = self.link.status else { return None };
        let is_released = matches!(self.link.desired.task, LockTask::Release { .. });
        let lease = self.held_lease().filter(|_| self.settings.peer().is_some() && !is_released)?;
        Some((term.token, lease.id()))
    }

    pub(in crate::election) fn deputy_writes(&self) -> DeputyWrites {
        if self.alarms.corrupt {
            DeputyWrites::None
        } else if self.alarms.no_space || self.own_key.stored().is_none() {
            DeputyWrites::OnlyDismissal
        } else {
            DeputyWrites::Any
        }
    }

    pub fn advance_appointment(&mut self, now: ClockReading) {
        let Some(call) = self.appointment() else { return self.pending.give_up(Operation::Appoint) };
        if let Call::Appoint { replaces, record: CandidateRecord { deputy: Some(_), .. }, .. } = call {
            self.deputy.naming_replaces = self.deputy.naming_replaces.max(replaces);
        }
        self.request(now, call);
    }

    /// The call that makes the key name the wanted deputy. A move in flight may have changed both keys.
    fn appointment(&self) -> Option<Call> {
        let (token, lease) = self.appointing_term().filter(|_| self.pending_move_target().is_none())?;
        self.observed_lock.attached_to(lease).filter(|lock| lock.create_revision == token)?;
        let key = self.own_key.stored().filter(|key| key.lease == Some(lease))?;
        let stored = key.record.as_ref().filter(|record| record.nonce == Some(self.settings.nonce))?;
        let naming = &self.link.desired.deputy.naming;
        let (peer, deputy) = (self.settings.peer().cloned(), naming.deputy().cloned());
        let record = CandidateRecord { peer, deputy, ..stored.clone() };
        // The watch can show the write before its response does, and only the response counts.
        let awaited = self.pending.call(Operation::Appoint).filter(|call| {
            matches!(call, Call::Appoint { lease: of, record: sent, .. } if *of == lease && sent.deputy == record.deputy)
        });
        // A dismissal goes on under the alarm, because the leader needs it as soon as the alarm is over.
        if self.alarms.corrupt && *naming != Naming::Dismiss {
            return None;
        }
        let is_due = record != *stored || *naming == Naming::Dismiss;
        awaited.cloned().or(is_due.then_some(Call::Appoint { lease, token, replaces: key.mod_revision, record }))
    }

    pub fn on_appointed(&mut self, now: ClockReading, at: Revision, lock: Option<LockKey>, key: Option<CandidateKey>) {
        if self.is_superseded(key.as_ref().filter(|key| self.has_own_lease(key)).and_then(CandidateKey::writer)) {
            self.on_superseded();
        } else {
            self.on_own_keys_read(at, lock.as_ref(), key);
        }
        if !Sabotage::FreeWithoutLock.is_on() {
            self.on_lock_observed(now, at, lock);
        }
    }

    /// Reports which deputy one revision of both keys names.
    pub fn on_own_keys_read(&mut self, at: Revision, lock: Option<&LockKey>, key: Option<CandidateKey>) {
        let Some((token, _)) = self.appointing_term() else { return };
        let is_held = lock.is_some_and(|lock| lock.create_revision == token && lock.lease.is_some());
        // A write that names a deputy can succeed until the version that it replaces is gone.
        let version = key.as_ref().map_or(at, |key| key.mod_revision);
        if (is_held || Sabotage::FreeWithoutLock.is_on()) && version > self.deputy.naming_replaces {
            self.link
                .notify(LockUpdate::DeputyNamed(key.as_ref().and_then(CandidateKey::deputy).map(|deputy| deputy.id)));
        }
        let is_current = self.own_key.stored().is_some_and(|known| known.mod_revision <= at);
        if is_current {
            self.on_own_key_returned(key);
        }
    }
}
