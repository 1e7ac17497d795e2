//! The one watch of a process. It is open only while requests wait for other processes.

use std::time::Duration;

use super::messages::LockEffect;
use crate::election::Instant;

/// The watch reports every release of the election, so it is closed when nobody has needed it for this long.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// Between the end of a watch and the next one. Waiters poll meanwhile.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Watch {
    Closed { not_before: Instant },
    Open { has_begun: bool, idle_at: Instant },
}

impl Watch {
    pub(super) const UNUSED: Self = Self::Closed { not_before: Instant::from_nanos(0) };

    pub(super) const fn has_begun(self) -> bool {
        matches!(self, Self::Open { has_begun: true, .. })
    }

    /// A request waits for another process.
    pub(super) fn need(&mut self, now: Instant) -> Option<LockEffect> {
        let opens = match *self {
            Self::Closed { not_before } if now < not_before => return None,
            Self::Closed { .. } => true,
            Self::Open { .. } => false,
        };
        *self = Self::Open { has_begun: self.has_begun(), idle_at: now.after(IDLE_MAX) };
        opens.then_some(LockEffect::Watch)
    }

    pub(super) const fn on_began(&mut self) {
        if let Self::Open { has_begun, .. } = self {
            *has_begun = true;
        }
    }

    pub(super) const fn on_ended(&mut self, now: Instant) {
        *self = Self::Closed { not_before: now.after(PAUSE) };
    }

    /// A process that uses the watch has a session, whose renewals call this often enough.
    pub(super) fn close_if_idle(&mut self, now: Instant, waiting: usize) -> Option<LockEffect> {
        matches!(*self, Self::Open { idle_at, .. } if waiting == 0 && now >= idle_at).then(|| {
            *self = Self::UNUSED;
            LockEffect::Unwatch
        })
    }
}
