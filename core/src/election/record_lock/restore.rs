//! The signs of a restore. After one, the terms of a Lease could repeat, so this candidate must not lead until it is
//! restarted. In other stores terms follow a clock, and the candidate only accepts the lower version.

use super::RecordLock;
use super::record::SharedRecord;
use crate::election::ids::Revision;
use crate::election::instant::Reading;
use crate::election::notice::{Notice, Reason};
use crate::protections::Protection;

/// The highest versions that this process has seen. Without a restore, no later read shows a lower one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Floor {
    store: Revision,
    /// After a restore with `--bump-revision`, only the record's version is lower.
    record: Revision,
}

impl Floor {
    pub(super) const ZERO: Self = Self { store: Revision(0), record: Revision(0) };

    pub(super) fn raise(&mut self, at: Revision, record: Option<&SharedRecord>) {
        self.store = self.store.max(at);
        // A missing record is created with a higher version than the store has now.
        self.record = self.record.max(record.map_or(at, |record| record.version));
    }
}

impl RecordLock {
    /// Compares the answer to a read with `floor`, which is what was known when the read was sent.
    pub(super) fn check_read(&mut self, now: Reading, floor: Floor, at: Revision, record: Option<&SharedRecord>) {
        // An answer that is as new as everything known must also agree with what was learned while it was under way.
        let floor = if at >= self.floor.store { self.floor } else { floor };
        let of_record = record.filter(|_| !Protection::NO_OBJECT_FLOOR.is_off()).map(|it| (floor.record, it.version));
        let lower = [(floor.store, at)].into_iter().chain(of_record).find(|(seen, shown)| shown < seen);
        if let Some((seen, shown)) = lower {
            self.floor = Floor::ZERO;
            self.observed.forget();
            self.replace_watch(now);
            if !Protection::NO_READ_FLOOR.is_off() {
                self.bar(seen, shown);
            }
        }
    }

    /// The term of a Lease is one of its earlier versions. If it is not, the Lease was copied from another cluster.
    pub(super) fn check_noted_term(&mut self) {
        if let Some(record) = self.observed.record()
            && let Some(term) = &record.note.term
            && (term.token >= record.version && term.epoch >= self.settings.epoch)
            && !Protection::NO_NOTED_TERM_CHECK.is_off()
        {
            self.bar(term.token, record.version);
        }
    }

    fn bar(&mut self, seen: Revision, now: Revision) {
        if !self.kind.is_lease() || std::mem::replace(&mut self.is_barred, true) {
            return;
        }
        self.out.report(Notice::StoreReset { seen, now });
        if self.link.term().is_some() {
            self.lose(Reason::StoreReset);
        }
    }
}
