//! The leader names its deputy in its own candidate key, and dismisses it there.
//!
//! A key without a deputy does not show that the leader is free: the deputy's release deletes the key, and the leader
//! may have registered again. Only a response that shows the lock key of its term in the same revision does.

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;

use crate::contract::{DeputyWrites, LockStatus, LockTask, LockUpdate, Naming};
use crate::etcd::{Alarms, Call, CandidateKey, CandidateRecord, LockKey, Operation};
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::requests::Requests;

#[derive(Clone, Copy, Debug)]
pub struct Appointment {
    /// The newest version of its own key that the leader has tried to replace with one that names a deputy.
    naming_replaces: Revision,
}

impl Appointment {
    pub const NONE: Self = Self { naming_replaces: Revision(0) };

    /// The call that makes the key name the wanted deputy. The caller must send it.
    pub fn advance(&mut self, facts: &Facts, requests: &Requests) -> Option<Call> {
        let call = wanted_call(facts, requests)?;
        if let Call::Appoint { replaces, record: CandidateRecord { deputy: Some(_), .. }, .. } = call {
            self.naming_replaces = self.naming_replaces.max(replaces);
        }
        Some(call)
    }

    /// Which deputy the revision `at` of both keys names for the term `token`, if that is certain.
    pub fn named(
        self,
        token: Revision,
        at: Revision,
        lock: Option<&LockKey>,
        key: Option<&CandidateKey>,
    ) -> Option<LockUpdate> {
        let is_held = lock.is_some_and(|lock| lock.create_revision == token && lock.lease.is_some());
        // A write that names a deputy can succeed until the version that it replaces is gone.
        let version = key.map_or(at, |key| key.mod_revision);
        let is_certain = (is_held || Sabotage::FreeWithoutLock.is_on()) && version > self.naming_replaces;
        is_certain.then(|| LockUpdate::DeputyNamed(key.and_then(CandidateKey::deputy).map(|deputy| deputy.id)))
    }
}

/// The token of the term for which this candidate may write a deputy.
pub fn appointing_token(facts: &Facts) -> Option<Revision> {
    let LockStatus::Holding(term) = facts.link.status else { return None };
    let is_released = matches!(facts.link.desired.task, LockTask::Release { .. });
    (facts.lease.held().is_some() && facts.uses_deputy() && !is_released).then_some(term.token)
}

pub fn allowed_writes(facts: &Facts, alarms: Alarms) -> DeputyWrites {
    if alarms.corrupt {
        DeputyWrites::None
    } else if alarms.no_space || facts.own_key.stored().is_none() {
        DeputyWrites::OnlyDismissal
    } else {
        DeputyWrites::Any
    }
}

fn wanted_call(facts: &Facts, requests: &Requests) -> Option<Call> {
    // A move in flight may have changed both keys.
    let token = appointing_token(facts).filter(|_| facts.lease.pending_move_target().is_none())?;
    let lease = facts.attached_lock_key().filter(|lock| lock.create_revision == token)?.lease?;
    let key = facts.own_key.stored().filter(|key| key.lease == Some(lease))?;
    let stored = key.record.as_ref().filter(|record| record.nonce == Some(facts.settings.nonce))?;
    let naming = &facts.link.desired.deputy.naming;
    let (peer, deputy) = (facts.settings.peer().cloned(), naming.deputy().cloned());
    let record = CandidateRecord { peer, deputy, ..stored.clone() };
    // The watch can show the write before its response does, and only the response counts.
    let awaited = requests.pending.call(Operation::Appoint).filter(|call| {
        matches!(call, Call::Appoint { lease: of, record: sent, .. } if *of == lease && sent.deputy == record.deputy)
    });
    // A dismissal goes on under the alarm, because the leader needs it as soon as the alarm is over.
    if requests.alarms.corrupt && *naming != Naming::Dismiss {
        return None;
    }
    let is_due = record != *stored || *naming == Naming::Dismiss;
    awaited.cloned().or(is_due.then_some(Call::Appoint { lease, token, replaces: key.mod_revision, record }))
}
