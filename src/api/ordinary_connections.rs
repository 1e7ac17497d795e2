//! Counts a listener's ordinary connections, which are those that serve neither an event stream nor a waiting request.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of ordinary connections of one listener.
#[derive(Clone, Debug, Default)]
pub(super) struct OrdinaryConnections(Arc<AtomicUsize>);

/// Counts as one connection in [`OrdinaryConnections`] until it is dropped.
#[derive(Debug)]
pub(super) struct OrdinarySlot(Arc<AtomicUsize>);

impl OrdinaryConnections {
    pub(super) fn take(&self) -> OrdinarySlot {
        self.0.fetch_add(1, Ordering::Relaxed);
        OrdinarySlot(Arc::clone(&self.0))
    }

    pub(super) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for OrdinarySlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
