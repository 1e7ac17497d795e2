//! What one read of the store says about the leader, and about a replica that wants to lead.

use bellwether_election::{LeaderEvidence, LockKind, NotLeading};
use bellwether_process::input::shell_word;
use bellwether_store::{LockHolder, LockState, RenewalSign};
use bellwether_types::time::WallTime;
use bellwether_types::timings::Timings;

use super::wait::LockWait;

/// The leader, as the lock shows it.
#[derive(Debug)]
pub struct StoredLeader {
    /// The holder that the lock names.
    pub holder: Option<LockHolder>,
    /// What the candidates wait for, if nobody renews the lock.
    pub wait: Option<LockWait>,
    /// For the diagnosis.
    pub evidence: LeaderEvidence,
}

impl StoredLeader {
    /// Reads the lock at this time.
    #[must_use]
    pub fn of(lock: &LockState, now: WallTime) -> Self {
        let holder = lock.holder().map(|holder| with_age(holder, now));
        let wait = LockWait::of(lock, holder.as_ref(), now);
        let evidence = match (&holder, &wait) {
            (_, Some(wait)) => wait.evidence(),
            (None, None) => LeaderEvidence::Nobody,
            (Some(holder), None) if holder.has_gone || blocking_key(lock).is_some() => LeaderEvidence::Nobody,
            (Some(LockHolder { renewal: None, .. }), None) => LeaderEvidence::Unchecked,
            (Some(_), None) => LeaderEvidence::Renewing,
        };
        Self { holder, wait, evidence }
    }
}

/// A Lease without `managedFields` has only its holder's time. Clocks differ, so that counts only after a whole lease.
fn with_age(holder: LockHolder, now: WallTime) -> LockHolder {
    let (None, Some(RenewalSign::RenewedAt(renewed))) = (holder.unrenewed_for, holder.renewal) else { return holder };
    LockHolder { unrenewed_for: Some(now.since(renewed)).filter(|age| Some(*age) > holder.lease), ..holder }
}

/// What in this lock would block a candidate with these timings, with the fix.
#[must_use]
pub fn blockage(lock: &LockState, kind: LockKind, timings: Timings) -> Option<String> {
    if let (LockState::Record { record, .. }, LockKind::Record(kind)) = (lock, kind) {
        return NotLeading::of_record(record, kind, timings).map(|why| why.sentence());
    }
    let (why, key) = blocking_key(lock)?;
    Some(format!("{}, then go on with: etcdctl del {}", why.sentence(), shell_word(key)))
}

fn blocking_key(lock: &LockState) -> Option<(NotLeading, &str)> {
    let LockState::Keys(keys) = lock else { return None };
    Some((NotLeading::of_key(keys.lock.as_ref()?)?, &keys.lock_key))
}
