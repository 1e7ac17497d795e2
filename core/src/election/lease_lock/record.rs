//! The object as it was last seen, and since when.

use std::time::Duration;

use super::object::{Holder, LeaseObject};
use super::watch::SILENCE_MAX;
use crate::election::ids::Revision;
use crate::election::instant::{Instant, Reading};
use crate::election::not_leading::NotLeading;
use crate::election::timings::LEASE_TTL_MAX;
use crate::protections::Protection;

/// How many holders of deleted objects are told apart. There is more than one only if the object is deleted again and
/// again.
const DELETED_HOLDS_MAX: usize = 4;

/// What is known about the object.
#[derive(Debug)]
pub(super) struct ObservedLease {
    /// The version of the store at which the object was like this. `None`: nothing is known.
    at: Option<Revision>,
    object: Option<LeaseObject>,
    /// When this process first saw the current uid and spec.
    since: Instant,
    /// `--lease-ttl`
    ttl: Duration,
    /// Sorted by their ends, the latest first.
    deleted_holds: Vec<DeletedHold>,
}

/// The object was deleted while it had this holder, which may lead until it learns that.
#[derive(Debug)]
struct DeletedHold {
    holder: Holder,
    /// No other holder can have come between this one and the deletion.
    is_certain: bool,
    noticed: Instant,
    until: Instant,
}

/// How something was learned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// By a watch, which misses no change.
    Watch,
    /// By the answer to a request: there may have been changes in between.
    Answer,
}

impl ObservedLease {
    pub(super) const fn unknown(ttl: Duration) -> Self {
        Self { at: None, object: None, since: Instant::from_nanos(0), ttl, deleted_holds: Vec::new() }
    }

    /// Stores the state of the object at this version, unless a newer one is known. Returns whether it was stored.
    /// `informed` is a holder that need not be waited for if its object was deleted: this process itself.
    pub(super) fn update(
        &mut self,
        now: Reading,
        at: Revision,
        object: Option<LeaseObject>,
        source: Source,
        informed: Option<&Holder>,
    ) -> bool {
        if self.at.is_some_and(|known| at < known) {
            return false;
        }
        let before = self.object.as_ref();
        let is_same = match (before, &object) {
            (Some(old), Some(new)) => old.uid == new.uid && old.spec == new.spec,
            (None, None) => self.at.is_some(),
            (Some(_), None) | (None, Some(_)) => false,
        };
        let is_replaced = before.map(|old| &old.uid) != object.as_ref().map(|new| &new.uid);
        if is_replaced && self.holder() != informed && !Protection::NO_WAIT_AFTER_DELETION.is_off() {
            self.note_deletion(now.boot, source);
        }
        // A holder that holds the new object knows of the deletion.
        let holder = object.as_ref().and_then(|object| object.spec.holder.as_ref());
        self.deleted_holds.retain(|hold| !hold.is_certain || Some(&hold.holder) != holder);
        if !is_same {
            self.since = held_since(now, object.as_ref());
        }
        self.at = Some(at);
        self.object = object;
        true
    }

    /// An operator may have deleted the object to end the long lease of a dead holder. So a lease that is longer than
    /// this candidate's own counts only until a live holder has noticed the deletion, even with a silent watch.
    fn note_deletion(&mut self, now: Instant, source: Source) {
        let Some(holder) = self.holder().cloned() else { return };
        let is_certain = source == Source::Watch;
        // Otherwise the last renewal may have come just before the object was deleted.
        let last_renewal = if is_certain { self.since } else { now };
        let until = last_renewal.after(self.duration()).min(now.after(self.ttl.max(SILENCE_MAX)));
        let place = self.deleted_holds.partition_point(|hold| hold.until > until);
        self.deleted_holds.insert(place, DeletedHold { holder, is_certain, noticed: now, until });
        self.deleted_holds.truncate(DELETED_HOLDS_MAX);
    }

    /// What this candidate waits for, if it is the holder of a deleted object.
    pub(super) fn wait_after_deletion(&self, now: Instant) -> Option<NotLeading> {
        let hold = self.deleted_holds.first().filter(|hold| now < hold.until)?;
        Some(NotLeading::LeaseDeleted { holder: hold.holder.identity(), wait: hold.until.since(hold.noticed) })
    }

    /// How long the object is held after its last change. No sidecar asks for more than the limit.
    fn duration(&self) -> Duration {
        let held = self.object.as_ref().filter(|object| object.spec.holder.is_some());
        held.map_or(Duration::ZERO, |object| object.spec.duration.unwrap_or(self.ttl).min(LEASE_TTL_MAX))
    }

    /// After a restore of the store: accepts a lower version than the last one.
    pub(super) const fn forget(&mut self) {
        self.at = None;
    }

    pub(super) const fn is_known(&self) -> bool {
        self.at.is_some()
    }

    pub(super) const fn at(&self) -> Option<Revision> {
        self.at
    }

    pub(super) const fn object(&self) -> Option<&LeaseObject> {
        self.object.as_ref()
    }

    pub(super) const fn since(&self) -> Instant {
        self.since
    }

    pub(super) fn holder(&self) -> Option<&Holder> {
        self.object.as_ref().and_then(|object| object.spec.holder.as_ref())
    }

    /// When the lock is free, if the object does not change until then. `None` while nothing is known. The times in the
    /// object are not used, because clocks differ.
    pub(super) fn free_from(&self) -> Option<Instant> {
        self.at?;
        Some(self.since.after(self.duration())).max(self.deleted_holds.first().map(|hold| hold.until))
    }
}

/// When the hold time of a newly seen holder starts. The times that it wrote are not used, because clocks differ.
fn held_since(now: Reading, object: Option<&LeaseObject>) -> Instant {
    let renewed = object.and_then(|object| object.spec.renewed).filter(|_| Protection::HOLD_BY_RENEW_TIME.is_off());
    let age = renewed.map_or(0, |renewed| now.wall.unix_nanos().saturating_sub(renewed.unix_nanos()));
    now.boot.before(Duration::from_nanos(u64::try_from(age).unwrap_or(0)))
}
