//! `--prefer-after`: when a leader hands over to a standby with a higher priority.
//!
//! The lock only ever moves to a higher priority this way. The leader measures the wait itself, from the start of its
//! term at the earliest. So no term is shorter than the wait, whatever the standbys do.

use std::cmp::Reverse;
use std::time::Duration;

use bellwether_types::ids::{Identity, Priority};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::succession::Standby;

/// How many of the higher standbys are followed. One is enough, unless it fails again and again.
const FOLLOWED_MAX: usize = 8;
/// The wait grows to at most 64 times `--prefer-after`: five hours for five minutes.
/// It doubles when the preferred replica loses the lock again within the wait, or within ten minutes if it has a
/// worker.
const DOUBLINGS_MAX: u32 = 6;

/// The higher standbys, and how the last handover to one has ended.
#[derive(Clone, Debug)]
pub(super) struct Preference {
    own: Priority,
    after: Duration,
    /// The highest first, each with the time since which it has been ready.
    higher: Vec<(Standby, Instant)>,
    /// The last successor, until another candidate leads, and since when it has led.
    successor: Option<(Identity, Option<Instant>)>,
    /// How many successors in a row did not keep the lock. An application may be healthy until it has to lead.
    doublings: u32,
}

impl Preference {
    pub(super) const fn new(own: Priority, after: Duration) -> Self {
        Self { own, after, higher: Vec::new(), successor: None, doublings: 0 }
    }

    pub(super) fn on_standbys(&mut self, now: Instant, mut standbys: Vec<Standby>) {
        let equal_counts = Sabotage::HandoverToEqual.is_on();
        standbys.retain(|standby| standby.priority > self.own || (equal_counts && standby.priority == self.own));
        standbys.sort_by_key(|standby| Reverse(standby.priority));
        let with_time = |standby: Standby| {
            let is_same = |known: &Standby| {
                (&known.identity, known.priority, known.registration)
                    == (&standby.identity, standby.priority, standby.registration)
            };
            let since = self.higher.iter().find(|(known, _)| is_same(known)).map_or(now, |(_, since)| *since);
            (standby, since)
        };
        self.higher = standbys.into_iter().take(FOLLOWED_MAX).map(with_time).collect();
    }

    /// This standby cannot lead, so its wait starts again.
    pub(super) fn forget(&mut self, identity: &Identity) {
        self.higher.retain(|(standby, _)| standby.identity != *identity);
    }

    /// The standbys that have been ready for long enough, the highest first.
    pub(super) fn due(&self, now: Instant) -> impl Iterator<Item = &Identity> {
        self.higher
            .iter()
            .filter(move |(_, since)| now >= since.after(self.wait()) || Sabotage::NoPreferenceWait.is_on())
            .map(|(standby, _)| &standby.identity)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.higher.iter().map(|(_, since)| since.after(self.wait())).min()
    }

    pub(super) fn on_handover(&mut self, to: Identity) {
        self.successor = Some((to, None));
    }

    /// A successor has kept the lock if it has led for `--prefer-after`, and for `at_least`.
    pub(super) fn on_new_leader(&mut self, now: Instant, leader: &Identity, at_least: Duration, out: &mut Outbox) {
        match self.successor.take() {
            None => {}
            Some((successor, since)) if successor == *leader => self.successor = Some((successor, since.or(Some(now)))),
            Some((_, Some(since))) if now >= since.after(self.after.max(at_least)) => self.doublings = 0,
            Some((successor, _)) => {
                self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
                out.report(Notice::PreferenceDelayed { successor, wait: self.wait() });
            }
        }
    }

    fn wait(&self) -> Duration {
        self.after * (1 << self.doublings)
    }
}
