//! The one watch of a process. It is open only while requests wait for other processes, or a group has members here.

use std::time::Duration;

use bellwether_types::time::Instant;

use super::messages::LockEffect;

/// The watch reports every release of the election, so it is closed when nobody has needed it for this long.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// Between the end of a watch and the next one. Waiters poll meanwhile.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Watch {
    Closed {
        not_before: Instant,
    },
    /// `reported_at` is the time of its last report.
    Open {
        reported_at: Option<Instant>,
        idle_at: Instant,
    },
}

impl Watch {
    pub(super) const UNUSED: Self = Self::Closed { not_before: Instant::from_nanos(0) };

    pub(super) const fn has_begun(self) -> bool {
        matches!(self, Self::Open { reported_at: Some(_), .. })
    }

    /// A request waits for another process.
    pub(super) fn need(&mut self, now: Instant) -> Option<LockEffect> {
        let (reported_at, effect) = match *self {
            Self::Closed { not_before } if now < not_before => return None,
            Self::Closed { .. } => (None, Some(LockEffect::Watch)),
            Self::Open { reported_at, .. } => (reported_at, None),
        };
        *self = Self::Open { reported_at, idle_at: now.after(IDLE_MAX) };
        effect
    }

    pub(super) const fn on_report(&mut self, now: Instant) {
        if let Self::Open { reported_at, .. } = self {
            *reported_at = Some(now);
        }
    }

    /// A read has shown a release. A watch that has not reported it, nor anything else lately, is replaced.
    pub(super) fn on_missed_release(&mut self, now: Instant) -> Option<LockEffect> {
        matches!(*self, Self::Open { reported_at: Some(at), .. } if now.since(at) >= PAUSE).then(|| {
            *self = Self::UNUSED;
            LockEffect::Unwatch
        })
    }

    pub(super) const fn on_ended(&mut self, now: Instant) {
        *self = Self::Closed { not_before: now.after(PAUSE) };
    }

    /// A process that uses the watch has a session, whose renewals call this often enough.
    pub(super) fn close_if_idle(&mut self, now: Instant, is_used: bool) -> Option<LockEffect> {
        matches!(*self, Self::Open { idle_at, .. } if !is_used && now >= idle_at).then(|| {
            *self = Self::UNUSED;
            LockEffect::Unwatch
        })
    }
}
