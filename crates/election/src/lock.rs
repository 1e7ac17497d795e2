//! One interface to both kinds of leader lock. `--lock` chooses the kind. The kind is never detected, because two
//! replicas that detect different kinds would each elect a leader.

use std::sync::Arc;

use bellwether_types::ids::{Address, Identity};
use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{ClockReading, Instant};

use super::contract::{DeputyWrites, DesiredState, LockUpdate, SeenHolder};
use super::etcd::{Alarms, TermEndQuery};
use super::etcd_lock::EtcdLock;
use super::event::Event;
use super::not_leading::NotLeading;
use super::outbox::Outbox;
use super::record_lock::RecordLock;
use super::settings::{LockKind, SavedState, Settings};
use super::term_log::TermLog;
use super::view::{CandidateView, EndpointView, KnownLeader, StoreContact};

/// The part of a candidate that acquires, renews and releases the leader lock in its store.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a candidate has one")]
pub(super) enum Lock {
    Etcd(EtcdLock),
    /// A record that is updated by compare-and-swap: a Kubernetes Lease, a row or a file.
    Record(RecordLock),
}

macro_rules! dispatch {
    ($lock:expr, $it:ident => $result:expr) => {
        match $lock {
            Lock::Etcd($it) => $result,
            Lock::Record($it) => $result,
        }
    };
}

impl Lock {
    pub(super) fn new(settings: Arc<Settings>, desired: DesiredState, now: ClockReading, out: Outbox) -> Self {
        match settings.lock {
            LockKind::Etcd(_) => Self::Etcd(EtcdLock::new(settings, desired, now, out)),
            LockKind::Record(kind) => Self::Record(RecordLock::new(settings, kind, desired, now, out)),
        }
    }

    /// The lock owns the outbox, because most effects come from it. Leadership borrows it.
    pub(super) const fn out(&mut self) -> &mut Outbox {
        dispatch!(self, lock => &mut lock.out)
    }

    /// The log of the terms that this candidate has seen in the store, and of how they ended.
    pub(super) fn terms(&mut self) -> &mut TermLog {
        dispatch!(self, lock => &mut lock.terms)
    }

    /// The next read that would explain how a term ended. Only etcd needs one, because a record shows that by itself.
    pub(super) fn poll_term_end_query(&mut self, now: Instant) -> Option<TermEndQuery> {
        match self {
            Self::Etcd(lock) => lock.poll_term_end_query(now),
            Self::Record(_) => None,
        }
    }

    pub(super) fn handle_event(&mut self, now: ClockReading, event: Event) {
        match (self, event) {
            (Self::Etcd(lock), Event::Etcd(event)) => lock.handle_event(now, event),
            (Self::Etcd(lock), Event::Finding(finding)) => lock.on_finding(now.boot, finding),
            (Self::Record(lock), Event::Record(event)) => lock.handle_event(now, event),
            (Self::Etcd(_) | Self::Record(_), other) => unreachable!("{other:?} is not of this lock's store"),
        }
    }

    /// Sets what leadership wants from now on. Returns whether that has changed.
    pub(super) fn set_desired_state(&mut self, now: ClockReading, desired: DesiredState) -> bool {
        dispatch!(self, lock => lock.set_desired_state(now, desired))
    }

    pub(super) fn poll_update(&mut self) -> Option<LockUpdate> {
        dispatch!(self, lock => lock.poll_update())
    }

    /// Gives up the requests and waits that have timed out. This must run before anything new is decided.
    pub(super) fn expire(&mut self, now: ClockReading) {
        dispatch!(self, lock => lock.expire(now));
    }

    /// If a release has timed out, tries a stronger way to release the lock, or lets the lock expire.
    pub(super) fn advance_release(&mut self, now: ClockReading) {
        dispatch!(self, lock => lock.advance_release(now));
    }

    /// Starts everything that the desired state needs and that is not running yet.
    pub(super) fn advance(&mut self, now: ClockReading) {
        dispatch!(self, lock => lock.advance(now));
    }

    /// The state with which the next process of this candidate could resume the term or release the lock. A term of
    /// this process has such a state from its first confirmed renewal until its release begins or the lock is lost.
    pub(super) fn saved_state(&self) -> Option<SavedState> {
        dispatch!(self, lock => lock.saved_state())
    }

    /// Whether the store may still have the lock of this saved state, and a later process could release it.
    pub(super) fn may_still_hold(&self, saved: &SavedState) -> bool {
        dispatch!(self, lock => lock.may_still_hold(saved))
    }

    /// When the lock's next timer is due. This is not the leadership deadline.
    pub(super) fn deadline(&self) -> Option<Instant> {
        dispatch!(self, lock => lock.deadline())
    }

    /// Whether leadership wants this candidate to become or stay the leader.
    pub(super) const fn may_lead(&self) -> bool {
        dispatch!(self, lock => lock.may_lead())
    }

    /// When another leader stops counting as known, if the store reports nothing until then.
    pub(super) fn leader_expires_at(&self) -> Option<Instant> {
        dispatch!(self, lock => lock.leader_expires_at())
    }

    /// The leader, if it is another candidate. An application that saw its own name here might act as leader.
    pub(super) fn other_leader(&self, now: ClockReading) -> Option<KnownLeader> {
        dispatch!(self, lock => lock.other_leader(now))
    }

    /// The address of the other leader's leader port, as far as it is known.
    pub(super) fn leader_address(&self) -> Option<&Address> {
        dispatch!(self, lock => lock.leader_address())
    }

    pub(super) fn seen_holder(&self) -> SeenHolder {
        dispatch!(self, lock => lock.seen_holder())
    }

    /// Whether the store responds and accepts this candidate's requests, so that its release as a deputy could succeed.
    pub(super) fn reaches_store(&self) -> bool {
        self.contact() == StoreContact::Connected && !matches!(self, Self::Etcd(lock) if lock.is_denied())
    }

    /// Whether a write that names a deputy could succeed. If not, the leader should choose no new deputy: it would
    /// depend on the promises of a deputy that could release nothing.
    pub(super) fn deputy_writes(&self) -> DeputyWrites {
        let accepted = if let Self::Etcd(lock) = self { lock.deputy_writes() } else { DeputyWrites::Any };
        let is_connected = self.contact() == StoreContact::Connected;
        if accepted == DeputyWrites::Any && !is_connected { DeputyWrites::OnlyDismissal } else { accepted }
    }

    /// Tells a record lock which standbys have a heartbeat connection to this leader, so that it can find dead ones. In
    /// etcd their leases show which standbys are alive.
    pub(super) fn note_live_standbys(&mut self, now: ClockReading, calls: impl Fn(&Identity) -> bool) {
        match self {
            Self::Etcd(_) => {}
            Self::Record(lock) => lock.note_live_standbys(now, calls),
        }
    }

    /// When the newest request was sent to which the store has responded.
    pub(super) const fn last_round_trip(&self) -> Option<Instant> {
        dispatch!(self, lock => lock.last_round_trip())
    }

    pub(super) const fn response_time(&self) -> ResponseTime {
        match self {
            Self::Etcd(lock) => lock.response_time(),
            Self::Record(lock) => lock.response_time,
        }
    }

    pub(super) const fn contact(&self) -> StoreContact {
        dispatch!(self, lock => lock.contact())
    }

    /// Why no candidate can lead with this lock, or why this candidate cannot until it is restarted.
    pub(super) fn obstacle(&self) -> Option<NotLeading> {
        dispatch!(self, lock => lock.obstacle())
    }

    pub(super) fn why_not_leading(&self, now: ClockReading) -> NotLeading {
        match self {
            Self::Etcd(lock) => lock.why_not_leading(),
            Self::Record(lock) => lock.why_not_leading(now),
        }
    }

    /// The faults of the store that another reason can hide in [`why_not_leading`](Self::why_not_leading).
    pub(super) fn store_faults(&self) -> Vec<NotLeading> {
        match self {
            Self::Etcd(lock) => lock.faults(),
            Self::Record(_) => Vec::new(),
        }
    }

    /// The known candidates. In etcd the oldest comes first. In a record the leader comes first, and then the standbys
    /// in the order in which they would claim.
    pub(super) fn candidates(&self) -> Vec<CandidateView> {
        match self {
            Self::Etcd(lock) => lock.candidates().to_vec(),
            Self::Record(lock) => lock.candidates(),
        }
    }

    /// The number of all candidates. `None` with a record, which does not list them all.
    pub(super) const fn candidates_total(&self) -> Option<u64> {
        match self {
            Self::Etcd(lock) => Some(lock.candidates_total()),
            Self::Record(_) => None,
        }
    }

    pub(super) fn endpoint_views(&self) -> Vec<EndpointView> {
        match self {
            Self::Etcd(lock) => lock.endpoint_views(),
            Self::Record(_) => Vec::new(),
        }
    }

    pub(super) fn alarms(&self) -> Alarms {
        match self {
            Self::Etcd(lock) => lock.alarms(),
            Self::Record(_) => Alarms::default(),
        }
    }
}
