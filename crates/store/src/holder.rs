//! The holder of an election's lock, described in the same way for every store.

use std::time::Duration;

use bellwether_election::{FOREIGN_SILENCE_MAX, NamedDeputy, Peer, SharedRecord};
use bellwether_types::ids::{Epoch, Identity, Revision};
use bellwether_types::time::WallTime;
use bellwether_types::timings::{LEASE_TTL_MAX, default_keepalive_interval};

use super::survey::{ElectionSnapshot, LockState};

/// etcd rounds a remaining TTL down to whole seconds.
const TTL_STEP: Duration = Duration::from_secs(1);
/// The time for a renewal to reach the store. It matters only with a short interval.
const RENEWAL_DELAY: Duration = Duration::from_secs(1);

/// Who holds a lock, as one read of the store shows it. The holder may be dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockHolder {
    /// Its name, without the part that differs for each process.
    pub identity: Identity,
    /// `None` for another program, and in a queue.
    pub epoch: Option<Epoch>,
    /// The fencing token. `None` if another program holds a Lease.
    pub term: Option<Revision>,
    /// It is another program than a sidecar.
    pub is_foreign: bool,
    /// The stored lease. `None` if the lock has none.
    pub lease: Option<Duration>,
    /// Its renewal interval. A holder states it only if it is longer than the default.
    pub stated_interval: Option<Duration>,
    /// Its heartbeat port.
    pub peer: Option<Peer>,
    /// The standby that may release the lock.
    pub deputy: Option<NamedDeputy>,
    /// What a renewal changes.
    pub renewal: Option<RenewalSign>,
    /// At least this time has passed since the last renewal. The store's clock measures it, so clock skew has no effect.
    pub unrenewed_for: Option<Duration>,
    /// The store knows that the holder's process has ended.
    pub has_gone: bool,
}

/// The part of a lock that a renewal changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewalSign {
    /// `renewTime` of a record, by the holder's clock.
    RenewedAt(WallTime),
    /// The remaining TTL of a lease in etcd, in whole seconds. A new etcd leader raises it too.
    RemainingTtl(Duration),
}

impl LockState {
    /// `None` if the lock is free or missing.
    #[must_use]
    pub fn holder(&self) -> Option<LockHolder> {
        match self {
            Self::Keys(keys) => LockHolder::of_keys(keys),
            Self::Record { record, holder_has_gone, unrenewed_for, server: _ } => {
                LockHolder::of_record(record, *unrenewed_for, *holder_has_gone)
            }
            Self::Missing | Self::MissingAfterFailover(_) => None,
        }
    }
}

impl LockHolder {
    fn of_keys(keys: &ElectionSnapshot) -> Option<Self> {
        let lock = keys.lock.as_ref()?;
        let record = keys.holder_key.as_ref().and_then(|key| key.record.as_ref());
        let (lease, remaining) = (keys.lock_lease, keys.lock_lease_remaining);
        Some(Self {
            identity: lock.holder.clone(),
            epoch: record.map(|record| record.epoch),
            term: Some(lock.create_revision),
            // In a queue, the keys of sidecars and of other programs look alike.
            is_foreign: keys.holder_key.is_none() || lease > Some(LEASE_TTL_MAX),
            lease,
            stated_interval: record.and_then(|record| record.keepalive_interval),
            peer: record.and_then(|record| record.peer.clone()),
            deputy: record.and_then(|record| record.deputy.clone()),
            renewal: remaining.map(RenewalSign::RemainingTtl),
            unrenewed_for: lease.zip(remaining).map(|(lease, remaining)| lease.saturating_sub(remaining + TTL_STEP)),
            has_gone: false,
        })
    }

    fn of_record(record: &SharedRecord, unrenewed_for: Option<Duration>, has_gone: bool) -> Option<Self> {
        let term = record.term();
        Some(Self {
            identity: record.holder()?.identity(),
            epoch: term.map(|term| term.epoch),
            term: term.map(|term| term.token),
            is_foreign: term.is_none(),
            lease: record.duration(),
            stated_interval: term.and_then(|term| term.keepalive_interval),
            peer: term.and_then(|term| term.peer.clone()),
            deputy: term.and_then(|term| term.deputy.clone()),
            renewal: record.spec.renewed.map(RenewalSign::RenewedAt),
            unrenewed_for,
            has_gone,
        })
    }

    /// How often the holder renews: the interval that it states, or else the default. `None` if the lock has no lease.
    #[must_use]
    pub fn renewal_interval(&self) -> Option<Duration> {
        self.lease.map(|lease| {
            self.stated_interval.unwrap_or_else(|| default_keepalive_interval(lease, self.peer.is_some())).min(lease)
        })
    }

    /// The holder is silent after this time without a renewal, in which it has missed two. The interval of another
    /// program that holds a record is unknown, so it has its whole lease. No other program has more than some minutes.
    /// An election inside etcd restarts this time. A leader in a queue does not publish its interval, so a read from
    /// the store can call it silent if that interval is more than twice the default.
    #[must_use]
    pub fn silent_after(&self) -> Option<Duration> {
        let (lease, interval) = self.lease.zip(self.renewal_interval())?;
        let missed = if self.term.is_some() { lease.min(interval.saturating_mul(2) + RENEWAL_DELAY) } else { lease };
        Some(if self.is_foreign { missed.min(FOREIGN_SILENCE_MAX) } else { missed })
    }

    /// Whether the holder has stopped renewing. A holder that is only partitioned from the store is silent too, and
    /// still leads.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.has_gone || self.unrenewed_for.zip(self.silent_after()).is_some_and(|(passed, limit)| passed >= limit)
    }
}
