//! What the default layout of keys has, and a queue lacks.

use crate::etcd::Layout;

impl Layout {
    /// Whether the oldest candidate key is the lock, so that no candidate claims it.
    pub(crate) const fn is_queue(self) -> bool {
        matches!(self, Self::Queue)
    }

    /// Whether a term has a `held` key, which keeps others out if somebody deletes the lock key.
    pub(crate) const fn has_held_key(self) -> bool {
        !self.is_queue()
    }

    /// Whether a leader can announce its term and its successor.
    pub(crate) const fn has_announcement(self) -> bool {
        !self.is_queue()
    }

    /// Whether a candidate key has a record, whose readiness, pod revision and priority affect the order of the line.
    /// In a queue only the age of the keys counts, because the other programs that share it know nothing else.
    pub(crate) const fn has_ranks(self) -> bool {
        !self.is_queue()
    }
}
