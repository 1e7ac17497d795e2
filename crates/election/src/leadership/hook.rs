//! A replica whose `--on-lead` hook has failed does not claim the lock for a pause. Otherwise a hook that fails on every
//! replica would begin a new term each second, for ever.

use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::time::Instant;

use super::worker::CALM;

/// A hook that has failed by chance is tried again soon. Once a lasting cause is fixed, it runs within half a minute.
const PAUSES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// The failures of the hook since its last success.
#[derive(Clone, Debug, Default)]
pub(super) struct HookFailures {
    /// When the last one was, and the next pauses.
    failed: Option<(Instant, Backoff)>,
    paused_until: Option<Instant>,
}

impl HookFailures {
    /// Begins the next pause, and returns its length.
    pub(super) fn pause(&mut self, now: Instant) -> Duration {
        let mut pauses = self.failed.map_or(PAUSES, |(_, pauses)| pauses);
        let pause = pauses.next_wait();
        self.failed = Some((now, pauses));
        self.paused_until = Some(now.after(pause));
        pause
    }

    pub(super) const fn on_success(&mut self) {
        self.failed = None;
    }

    /// A failure says nothing about the next term if another replica has led for long since.
    pub(super) fn advance(&mut self, now: Instant, leads: bool) {
        self.failed.take_if(|(at, _)| !leads && now >= at.after(CALM));
        self.paused_until.take_if(|until| now >= *until);
    }

    pub(super) const fn paused_until(&self) -> Option<Instant> {
        self.paused_until
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.failed.is_some()
    }
}
