//! The highest values that this process has seen in the store. A lower value shows that the store has lost writes.

use bellwether_types::ids::{Epoch, Revision};
use bellwether_types::protections::Sabotage;

use crate::record::SharedRecord;

#[derive(Clone, Debug)]
pub struct History {
    floor: Floor,
    /// The highest fencing token of this candidate's epoch, on any server.
    token: Revision,
    /// The highest count of failovers that any server has shown.
    failovers: i64,
    /// This candidate may not lead, because fencing tokens could go back.
    is_barred: bool,
}

/// The highest versions of the current server. Without a restore, no later read shows a lower one.
#[derive(Clone, Copy, Debug)]
pub struct Floor {
    store: Revision,
    /// After a restore with `--bump-revision`, only the record's version is lower.
    record: Revision,
}

impl Floor {
    /// The highest version at which the store is known to have had this record, which was read after the floor was
    /// known. A record that has changed since must be above the floor of the store, unless the store was restored.
    pub fn store_version_with(self, record: &SharedRecord) -> Revision {
        if record.version == self.record { self.store } else { record.version }
    }
}

impl History {
    pub const EMPTY: Self = Self {
        floor: Floor { store: Revision(0), record: Revision(0) },
        token: Revision(0),
        failovers: 0,
        is_barred: false,
    };

    pub fn on_record(&mut self, at: Revision, record: Option<&SharedRecord>, epoch: Epoch) {
        self.floor.store = self.floor.store.max(at);
        // A missing record is created with a higher version than the store has now.
        self.floor.record = self.floor.record.max(record.map_or(at, |record| record.version));
        if let Some(term) = record.and_then(|record| record.note.term.as_ref()).filter(|term| term.epoch == epoch) {
            self.token = self.token.max(term.token);
        }
    }

    /// The versions of another server, or of a restored store, cannot be compared with the known ones.
    pub const fn forget_versions(&mut self) {
        self.floor = Self::EMPTY.floor;
    }

    /// If a read shows that a version has gone back, returns the known version and the lower one. `when_sent` is the
    /// floor from when the read was sent, because a response can be overtaken by newer ones.
    pub fn find_lower(
        &self,
        when_sent: Floor,
        at: Revision,
        record: Option<&SharedRecord>,
    ) -> Option<(Revision, Revision)> {
        // A response that is as new as everything known must also agree with what was learned while it was under way.
        let floor = if at >= self.floor.store { self.floor } else { when_sent };
        let of_record = record.filter(|_| !Sabotage::NoObjectFloor.is_on()).map(|it| (floor.record, it.version));
        [(floor.store, at)].into_iter().chain(of_record).find(|(seen, shown)| shown < seen)
    }

    /// Bars this candidate while reads show fewer failovers than an earlier one did. Returns the higher count when
    /// the bar begins.
    pub fn on_failovers(&mut self, failovers: i64) -> Option<i64> {
        self.failovers = self.failovers.max(failovers);
        let was_barred = std::mem::replace(&mut self.is_barred, failovers < self.failovers);
        (self.is_barred && !was_barred).then_some(self.failovers)
    }

    /// Bars the candidate of a Lease until it is restarted. Returns whether the bar is new.
    pub const fn bar(&mut self) -> bool {
        !std::mem::replace(&mut self.is_barred, true)
    }

    pub const fn is_barred(&self) -> bool {
        self.is_barred
    }

    pub const fn floor(&self) -> Floor {
        self.floor
    }

    pub const fn highest_token(&self) -> Revision {
        self.token
    }
}
