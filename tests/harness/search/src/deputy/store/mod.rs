//! The store of a search: one of the core's models, and what other candidates do in it by the rules without a deputy.

mod etcd;
mod record;

use std::time::Duration;

use bellwether_election::etcd::{CallError, Header, Response, WatchTarget};
use bellwether_election::{Event, LockKind, RecordAnswer, RecordCall, RecordErrorKind};
use bellwether_types::ids::{DeputyId, LeaseId, Revision, WatchId};
use bellwether_types::time::{ClockReading, Instant};
use models::CandidateCall;

use self::etcd::Etcd;
use self::record::Record;
use crate::deputy::hashed::Hashed;

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "each value is behind a pointer")]
pub(crate) enum Call {
    Record(RecordCall),
    Etcd(CandidateCall),
    KeepAlive(LeaseId),
}

#[derive(Clone, Debug)]
pub(crate) enum Reply {
    Record(Result<RecordAnswer, RecordErrorKind>),
    Etcd(Result<Response, CallError>),
    /// With the TTL in seconds.
    KeepAlive(Header, i64),
}

/// What a call has done to the lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deed {
    Claim,
    Release,
    /// The holder has written over an old row, or moved its keys to a lease of the new raft term.
    Rewrite,
}

/// A call that the store has carried out or refused.
#[derive(Clone)]
pub(crate) struct Landing {
    pub reply: Hashed<Reply>,
    /// `None` if nothing has changed.
    pub store: Option<Hashed<Store>>,
    pub deed: Option<Deed>,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct Watch {
    pub id: WatchId,
    /// `None` for a record.
    pub key: Option<Hashed<WatchTarget>>,
    /// It has reported all changes up to this revision.
    pub reported: Revision,
    pub is_new: bool,
}

/// It is known by the writes and failovers that it has had.
#[derive(Clone, Debug)]
pub(crate) enum Store {
    Record(Record),
    Etcd(Etcd),
}

impl Store {
    pub fn empty(kind: LockKind, now: ClockReading) -> Hashed<Self> {
        match kind {
            LockKind::Record(kind) => Hashed::by(Self::Record(Record::new(kind, now)), ()),
            LockKind::Etcd(_) => Hashed::by(Self::Etcd(Etcd::new()), ()),
        }
    }

    /// The deputy that the lock names.
    pub fn deputy(&self) -> Option<DeputyId> {
        match self {
            Self::Record(store) => store.deputy(),
            Self::Etcd(store) => store.deputy(),
        }
    }

    /// When the holder's lease ends. `None`: the lock is released.
    pub fn lease_end(&self) -> Option<Instant> {
        match self {
            Self::Record(store) => store.lease_end(),
            Self::Etcd(store) => store.lease_end(),
        }
    }

    /// Whether a candidate of any version may claim.
    pub fn is_free(&self, now: Instant) -> bool {
        self.lease_end().is_none_or(|end| now >= end)
    }

    /// How many writes a failover can lose. `None`: this store has no failovers.
    pub fn losable(&self) -> Option<usize> {
        match self {
            Self::Record(store) => store.losable(),
            Self::Etcd(_) => Some(0),
        }
    }

    /// Whether this call may still change something.
    pub fn may_accept(&self, call: &Call) -> bool {
        match self {
            Self::Record(store) => store.would_accept(call),
            Self::Etcd(_) => Etcd::is_write(call),
        }
    }

    /// The calls with which a candidate that is not among the replicas claims.
    pub fn claim_of_stranger(&self, lease: Duration, now: ClockReading) -> Vec<Call> {
        match self {
            Self::Record(store) => store.claim_of_stranger(lease, now).into_iter().collect(),
            Self::Etcd(store) => store.claim_of_stranger(lease, now).into(),
        }
    }
}

impl Hashed<Store> {
    pub fn land(&self, call: &Hashed<Call>, now: ClockReading) -> Landing {
        let (mut next, origin) = (Store::clone(self), (self, call, now));
        let (reply, has_changed, deed) = match &mut next {
            Store::Record(store) => store.land(call, now),
            Store::Etcd(store) => store.land(call, now.boot),
        };
        Landing { reply: Hashed::by(reply, origin), store: has_changed.then(|| Hashed::by(next, origin)), deed }
    }

    /// The store after etcd has ended the leases that are due. `None` if there are none.
    pub fn expire(&self, now: Instant) -> Option<Self> {
        let Store::Etcd(store) = &**self else { return None };
        Some(Hashed::by(Store::Etcd(store.expire(now)?), (self, now)))
    }

    /// A replica server is promoted that lacks the last `lost` writes, or etcd elects another leader.
    pub fn fail_over(&self, lost: usize, now: ClockReading) -> Self {
        let mut next = Store::clone(self);
        match &mut next {
            Store::Record(store) => store.fail_over(lost, now),
            Store::Etcd(store) => store.elect_leader(now.boot),
        }
        Hashed::by(next, (self, lost, now))
    }

    /// What this watch has not reported yet.
    pub fn report(&self, watch: &mut Watch) -> Vec<Hashed<Event>> {
        let (id, from) = (watch.id, watch.reported);
        let events = match &**self {
            Store::Record(store) => store.report(watch),
            Store::Etcd(store) => store.report(watch),
        };
        watch.is_new = false;
        events.into_iter().enumerate().map(|(place, event)| Hashed::by(event, (self, id, from, place))).collect()
    }
}
