//! The rules of `bellwether force-release`. An operator asserts that the holder of the lock is dead, and safety rests on
//! that assertion. These rules catch the likely mistake, which is a holder that still renews.
//!
//! The release is the write of a deputy, so standbys of every version understand it.

use std::time::Duration;

use bellwether_types::ids::{LeaseId, Server};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, WallTime};

use super::etcd::{Call, CandidateKey, LockKey};
use super::record::{RecordCreation, RecordKind, RecordWrite, SharedRecord};

/// etcd rounds a remaining TTL down to whole seconds.
const TTL_STEP: Duration = Duration::from_secs(1);

/// How long the lock is watched. A renewal may be late by half of its interval.
#[must_use]
pub fn watch_time(renewal_interval: Duration) -> Duration {
    renewal_interval * 3 / 2
}

/// One read of a lock that standbys wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlockingLock {
    /// The keys of a term in etcd.
    Keys {
        /// The lock key.
        lock: LockKey,
        /// The candidate key of its holder. Another program has none.
        leader: Option<Box<CandidateKey>>,
        /// The lease of both keys.
        lease: LeaseId,
        /// The remaining TTL of that lease.
        remaining: Duration,
    },
    /// A record that has a holder, or that an earlier server wrote.
    Record {
        /// As it was read.
        record: Box<SharedRecord>,
        /// The server that has responded.
        server: Server,
        /// The kind of its store.
        kind: RecordKind,
    },
    /// This server has no record, but may have lost one in a failover.
    Missing(Server),
}

/// The request that releases exactly the version of the lock that was read.
#[derive(Clone, Debug, PartialEq)]
pub enum ForcedWrite {
    /// For a lock in etcd.
    Etcd(Box<Call>),
    /// For a lock in any other store.
    Record(Box<RecordWrite>),
    /// Creates the missing record. It is old from the start, so a write over it must follow.
    Creation(RecordCreation),
}

/// What follows from a read of the lock.
#[derive(Clone, Debug, PartialEq)]
pub enum WatchVerdict {
    /// The watch must go on for about this long.
    Wait(Duration),
    /// The holder is alive. A new etcd leader has the same effect, because it restarts all leases.
    Renewed,
    /// The term has ended, or another server has responded. The assertion was not about this state.
    Changed,
    /// The holder has not renewed during the whole watch.
    Release(ForcedWrite),
}

impl BlockingLock {
    /// `None` if the key has no lease, and so is no term.
    #[must_use]
    pub fn of_keys(lock: &LockKey, leader: Option<&CandidateKey>, remaining: Duration) -> Option<Self> {
        let leader = leader.filter(|key| key.is_of_holder(lock)).cloned().map(Box::new);
        Some(Self::Keys { lock: lock.clone(), leader, lease: lock.lease?, remaining })
    }

    /// `None` if the lock is free.
    #[must_use]
    pub fn of_record(record: &SharedRecord, server: Server, kind: RecordKind) -> Option<Self> {
        let blocks = record.holder().is_some() || record.written_on != server;
        blocks.then(|| Self::Record { record: Box::new(record.clone()), server, kind })
    }

    const fn remaining_ttl(&self) -> Duration {
        if let Self::Keys { remaining, .. } = self { *remaining } else { Duration::ZERO }
    }

    /// Whether a change of server may have lost the claim of a leader that the lock does not name.
    #[must_use]
    pub fn is_old(&self) -> bool {
        match self {
            Self::Keys { .. } => false,
            Self::Record { record, server, .. } => record.written_on != *server,
            Self::Missing(_) => true,
        }
    }

    fn release(&self, now: WallTime) -> ForcedWrite {
        match self {
            Self::Keys { lock, leader, lease, .. } => {
                let (lease, token) = (*lease, lock.create_revision);
                // A restarted sidecar resumes its term by writing its candidate key. In a queue, that is no second key.
                ForcedWrite::Etcd(Box::new(match leader.as_ref().filter(|key| key.name.is_none()) {
                    Some(key) => {
                        Call::ReleaseFor { leader: lock.holder.clone(), lease, token, version: key.mod_revision }
                    }
                    None => Call::DeleteLock { create_revision: token, lease, leaves_line: false },
                }))
            }
            Self::Record { record, server, kind } => {
                let mut write = RecordWrite { spec: kind.released(record, now), ..RecordWrite::over(record, *server) };
                write.note.successor = None;
                ForcedWrite::Record(Box::new(write))
            }
            // A lease in the record would bind the first leader for an hour.
            Self::Missing(server) => {
                ForcedWrite::Creation(RecordCreation { server: *server, duration: Duration::ZERO })
            }
        }
    }
}

/// Watches a lock for one and a half renewal intervals. All reads in that time must succeed, because a live holder cannot
/// renew during an outage of the store.
#[derive(Debug)]
pub struct RenewalWatch {
    /// The lock as the operator has seen it.
    asserted: BlockingLock,
    lasts: Duration,
    /// When the first response of the watch arrived, and the remaining TTL that it has shown in etcd. The time before does
    /// not count, because the store may have been down while the operator was thinking.
    began: Option<(Instant, Duration)>,
    last_remaining: Duration,
}

impl RenewalWatch {
    /// The watch begins with its first read.
    #[must_use]
    pub fn new(asserted: BlockingLock, renewal_interval: Duration) -> Self {
        let lasts = if Sabotage::NoRenewalWatch.is_on() { Duration::ZERO } else { watch_time(renewal_interval) };
        Self { last_remaining: asserted.remaining_ttl(), asserted, lasts, began: None }
    }

    /// Judges a read that was sent at `sent`, and has returned `now`. `None` is a free lock.
    pub fn judge(&mut self, sent: Instant, now: ClockReading, read: Option<&BlockingLock>) -> WatchVerdict {
        use BlockingLock::{Keys, Missing, Record};

        let Some(read) = read else { return WatchVerdict::Changed };
        let (began, at_first) = *self.began.get_or_insert((now.boot, read.remaining_ttl()));
        let passed = sent.since(began);
        let unrenewed_for = match (&self.asserted, read) {
            (Keys { lock: first, leader: first_leader, .. }, Keys { lock, leader, remaining, .. })
                if lock.create_revision == first.create_revision =>
            {
                if remaining.is_zero() && passed < self.lasts {
                    // etcd is about to revoke the lease.
                    return WatchVerdict::Wait(TTL_STEP);
                }
                let has_risen = *remaining > std::mem::replace(&mut self.last_remaining, *remaining);
                let fallen = at_first.saturating_sub(*remaining);
                // Frequent renewals keep the TTL level. No clock runs at half the speed of another.
                let is_level = fallen + TTL_STEP < passed / 2;
                (!has_risen && !is_level && (lock, leader) == (first, first_leader))
                    .then(|| fallen.saturating_sub(TTL_STEP))
            }
            (Record { record: first, server: first_server, .. }, Record { record, server, .. })
                if (&record.uid, record.spec.acquired, server) == (&first.uid, first.spec.acquired, first_server) =>
            {
                // Standbys write too, but they change only the note.
                (record.spec == first.spec).then_some(passed)
            }
            (Missing(first), Missing(server)) if server == first => Some(passed),
            (Keys { .. } | Record { .. } | Missing(_), _) => return WatchVerdict::Changed,
        };
        match unrenewed_for.map(|time| self.lasts.saturating_sub(time)) {
            None => WatchVerdict::Renewed,
            Some(Duration::ZERO) => WatchVerdict::Release(read.release(now.wall)),
            Some(left) => WatchVerdict::Wait(left),
        }
    }
}
