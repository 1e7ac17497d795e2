//! How long this candidate waits before it claims a lock key that somebody has deleted.

use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::time::Instant;

use crate::etcd::HeldKey;

/// The lease of a leader whose `held` key was not read. The other stores have the same limit after a deletion.
const UNKNOWN_LEASE: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, Default)]
pub struct Waits {
    /// The `held` key that has refused a claim, and when this candidate may delete it.
    for_held_key: Option<(HeldKey, Instant)>,
    /// The duration of the wait after this candidate's own key was deleted, while that wait lasts.
    after_own_key: Option<Duration>,
    /// The revision of the new own key, and the end of the longer wait for a leader whose lease is not known.
    for_unknown_lease: Option<(Revision, Instant)>,
    /// The lock counts as free from this instant at the earliest. So the candidates claim in their usual order.
    free_from: Option<Instant>,
}

impl Waits {
    pub(super) const fn wait_for_held_key(&mut self, held: HeldKey, until: Instant) {
        self.for_held_key = Some((held, until));
    }

    pub(super) const fn cancel_wait_for_held_key(&mut self) {
        self.for_held_key = None;
    }

    pub fn on_held_key_gone(&mut self, now: Instant) {
        if self.for_held_key.take().is_some() {
            self.wait_until(now);
        }
    }

    /// A key that is read after the new own key ends the wait for an unknown lease. That key keeps claims out by itself,
    /// and this candidate would otherwise miss its turn.
    pub fn on_held_key_read(&mut self, now: Instant, at: Revision, held: Option<HeldKey>) {
        self.for_unknown_lease.take_if(|(registered, _)| held.is_some() && *registered <= at);
        if self.for_held_key.is_some_and(|(awaited, _)| Some(awaited) != held) {
            self.on_held_key_gone(now);
        }
    }

    /// Waits for the longest known `lease`, or longer if a leader's lease is not known. `registered` is the revision of
    /// the new own key. Returns the duration of the wait.
    pub fn on_own_key_deleted(
        &mut self,
        now: Instant,
        registered: Revision,
        lease: Duration,
        is_known: bool,
    ) -> Duration {
        self.wait_until(now.after(lease));
        if !is_known {
            self.for_unknown_lease = Some((registered, now.after(UNKNOWN_LEASE)));
        }
        *self.after_own_key.insert(if is_known { lease } else { lease.max(UNKNOWN_LEASE) })
    }

    pub(super) fn wait_until(&mut self, at: Instant) {
        self.free_from = self.free_from.max(Some(at));
    }

    pub fn expire(&mut self, now: Instant) {
        if self.end() <= Some(now) {
            self.after_own_key = None;
        }
    }

    /// When the waits end that need no change in the store.
    pub fn end(&self) -> Option<Instant> {
        self.free_from.max(self.for_unknown_lease.map(|(_, until)| until))
    }

    pub(super) const fn for_held_key(&self) -> Option<(HeldKey, Instant)> {
        self.for_held_key
    }

    pub(super) const fn after_own_key(&self) -> Option<Duration> {
        self.after_own_key
    }

    pub(super) fn is_for_unknown_lease(&self, now: Instant) -> bool {
        self.for_unknown_lease.is_some_and(|(_, until)| now < until)
    }
}
