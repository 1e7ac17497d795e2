//! Keeps a second leader out when the store is not what the election relies on: it was wiped or restored (`reset.rs`),
//! the endpoints lead to several stores (`several_stores.rs`), somebody has deleted keys (`deleted_lock/`), or it has
//! keys that forbid leading (`blockers.rs`).

mod blockers;
mod deleted_lock;
mod history;
mod reset;
mod several_stores;

use super::EtcdLock;
use super::requests::StoreAgreement;
use crate::election::not_leading::NotLeading;
use crate::ids::Revision;
use crate::time::Instant;
pub use blockers::Blocker;
use blockers::KnownBlocker;
use deleted_lock::DeletedLock;
use history::History;
use several_stores::StoreComparison;

/// What the checks of this folder have seen of the store.
#[derive(Clone, Debug)]
pub struct DamageChecks {
    history: History,
    comparison: StoreComparison,
    blocker: KnownBlocker,
    deleted: DeletedLock,
}

impl DamageChecks {
    pub(super) fn new(now: Instant) -> Self {
        let (blocker, deleted) = Default::default();
        Self { history: History::EMPTY, comparison: StoreComparison::new(now), blocker, deleted }
    }

    /// A linearizable response with a lower revision than this one comes from a store that was reset.
    pub(super) const fn highest_revision(&self) -> Revision {
        self.history.revision()
    }

    pub(super) const fn agreement(&self) -> StoreAgreement {
        self.comparison.agreement()
    }

    pub(super) const fn blocker(&self) -> &KnownBlocker {
        &self.blocker
    }
}

impl EtcdLock {
    /// Why no candidate can lead with this store, or why this candidate cannot lead until its process is restarted.
    pub(in crate::election) fn obstacle(&self) -> Option<NotLeading> {
        if self.has_seen_reset() {
            return Some(NotLeading::StoreReset);
        }
        if self.damage.comparison.agreement() == StoreAgreement::Disagreed {
            return Some(NotLeading::SeveralClusters);
        }
        match self.damage.blocker.get() {
            Some(Blocker::Reset(_)) => Some(NotLeading::StoreReset),
            Some(Blocker::OtherLayout) => Some(NotLeading::OtherLayout),
            None => self.endpoints.unsupported().map(NotLeading::UnsupportedServer),
        }
    }
}
