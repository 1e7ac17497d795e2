//! The signs of a restore. After one, terms could repeat, so this candidate must not lead until it is restarted.

use super::LeaseLock;
use super::object::LeaseObject;
use crate::election::ids::Revision;
use crate::election::instant::Reading;
use crate::election::notice::{Notice, Reason};
use crate::protections::Protection;

/// The highest versions that this process has seen. Without a restore, no later read shows a lower one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Floor {
    store: Revision,
    /// After a restore with `--bump-revision`, only the object's version is lower.
    object: Revision,
}

impl Floor {
    pub(super) const ZERO: Self = Self { store: Revision(0), object: Revision(0) };

    pub(super) fn raise(&mut self, at: Revision, object: Option<&LeaseObject>) {
        self.store = self.store.max(at);
        // A missing object is created with a higher version than the store has now.
        self.object = self.object.max(object.map_or(at, |object| object.version));
    }
}

impl LeaseLock {
    /// Compares the answer to a read with `floor`, which is what was known when the read was sent.
    pub(super) fn check_read(&mut self, now: Reading, floor: Floor, at: Revision, object: Option<&LeaseObject>) {
        // An answer that is as new as everything known must also agree with what was learned while it was under way.
        let floor = if at >= self.floor.store { self.floor } else { floor };
        let of_object = object.filter(|_| !Protection::NO_OBJECT_FLOOR.is_off()).map(|it| (floor.object, it.version));
        let lower = [(floor.store, at)].into_iter().chain(of_object).find(|(seen, shown)| shown < seen);
        if let Some((seen, shown)) = lower {
            self.floor = Floor::ZERO;
            self.observed.forget();
            self.replace_watch(now);
            if !Protection::NO_READ_FLOOR.is_off() {
                self.bar(seen, shown);
            }
        }
    }

    /// A term is an earlier version of the object. If it is not, the object was copied from another cluster.
    pub(super) fn check_noted_term(&mut self) {
        if let Some(object) = self.observed.object()
            && let Some(term) = &object.note.term
            && (term.token >= object.version && term.epoch >= self.settings.epoch)
            && !Protection::NO_NOTED_TERM_CHECK.is_off()
        {
            self.bar(term.token, object.version);
        }
    }

    fn bar(&mut self, seen: Revision, now: Revision) {
        if std::mem::replace(&mut self.is_barred, true) {
            return;
        }
        self.out.report(Notice::StoreReset { seen, now });
        if self.link.term().is_some() {
            self.lose(Reason::StoreReset);
        }
    }
}
