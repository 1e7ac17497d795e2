//! The limit on event streams and waiting requests. It depends on how many files the process may open.

use std::io;
use std::sync::Arc;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use prometheus::IntGauge;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::telemetry::metrics::{Metrics, PushKind};

/// The maximum number of event streams and waiting requests at a time. A pod has a few processes with a few workers
/// each. A thousand streams need 3 MiB, and a thousand waiting requests up to 21 MiB, most of it for hyper's buffers.
pub const PUSH_SLOTS_MAX: usize = 1024;

/// The open files that are reserved for everything else: the ordinary connections of three listeners, telemetry, etcd,
/// the API server, and a reserve.
const RESERVED_FILES: u64 = 512;

/// The minimum number of slots, however few files the process may open. It is enough for a usual pod.
const PUSH_SLOTS_MIN: usize = 16;

/// The slots for event streams and waiting polls. One per process.
#[derive(Debug)]
pub(super) struct PushSlots {
    free: Arc<Semaphore>,
    metrics: Arc<Metrics>,
}

/// One slot. It is free again when this is dropped.
#[derive(Debug)]
pub(super) struct PushSlot {
    _permit: OwnedSemaphorePermit,
    open: IntGauge,
}

impl PushSlots {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self { free: Arc::new(Semaphore::new(slots_within_file_limit())), metrics }
    }

    /// Takes a slot, if one is free.
    pub(super) fn take(&self, push: PushKind) -> Option<PushSlot> {
        let permit = Arc::clone(&self.free).try_acquire_owned().ok()?;
        let open = self.metrics.push_gauge(push);
        open.inc();
        Some(PushSlot { _permit: permit, open })
    }
}

impl Drop for PushSlot {
    fn drop(&mut self) {
        self.open.dec();
    }
}

/// The number of slots that the limit for open files allows. If they used up all files, the process could no longer
/// connect to etcd.
fn slots_within_file_limit() -> usize {
    let files = getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(soft, _)| soft);
    let slots = usize::try_from(files.saturating_sub(RESERVED_FILES)).unwrap_or(PUSH_SLOTS_MAX);
    slots.clamp(PUSH_SLOTS_MIN, PUSH_SLOTS_MAX)
}

/// Raises the process's limit for open files to what all slots need, as far as the system allows. 1,024 is the usual
/// limit of a process. Call this before `Shared::new`, which reads the limit. It is not raised further, because child
/// processes inherit it. `more` files are wanted for another use. Returns how many of these the limit allows.
///
/// # Errors
/// When the system refuses. Then there are fewer slots.
pub fn raise_open_file_limit(more: u64) -> io::Result<u64> {
    let own = RESERVED_FILES + u64::try_from(PUSH_SLOTS_MAX).unwrap_or(u64::MAX);
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let allowed = own.saturating_add(more).min(hard);
    if soft < allowed {
        setrlimit(Resource::RLIMIT_NOFILE, allowed, hard)?;
    }
    Ok(allowed.saturating_sub(own))
}
