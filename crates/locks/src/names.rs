//! All names that a process has in memory.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::records::Stored;
use bellwether_types::time::ClockReading;

use super::calls::{Claim, Purpose};
use super::context::Context;
use super::ids::{Slot, Space};
use super::name::{Name, Progress};

/// Besides those that are held, names are remembered until their records are deleted. A slow store must not let them pile up.
const NAMES_PER_HELD_MAX: usize = 3;

/// Each is in a box, so that the unused room of the map is small.
pub(super) type Names = BTreeMap<Slot, Box<Name>>;

/// What one step can change.
pub(super) struct Turn<'a> {
    pub(super) now: ClockReading,
    pub(super) names: &'a mut Names,
    pub(super) cx: &'a mut Context,
}

/// The key of the name that has this slot, and the slot's index in that name.
pub(super) fn locate(Slot { name, index }: Slot) -> (Slot, u16) {
    let first = if name.space() == Space::Locks { 0 } else { index };
    (Slot { name, index: first }, index - first)
}

impl Turn<'_> {
    /// Every change of a name goes through here, so its locks have expired first, and its next step is planned after.
    pub(super) fn update(&mut self, key: &Slot, change: impl FnOnce(&mut Name, &mut Context)) {
        let (Some(name), now, cx) = (self.names.get_mut(key), self.now, &mut *self.cx) else { return };
        let (held, waiting, progress) = (name.held().count(), name.waiting(), name.progress());
        let moving = name.moving();
        name.expire(now, cx);
        change(name, cx);
        name.expire(now, cx);
        let stays = name.settle(now, cx);
        cx.moving = cx.moving + name.moving() - moving;
        if key.name.space() == Space::Locks {
            cx.counts.held = cx.counts.held + name.held().count() - held;
            cx.counts.waiting = cx.counts.waiting + name.waiting() - waiting;
        } else if name.progress() != progress {
            cx.group_changes.push_back((key.clone(), None));
        }
        if !stays {
            self.names.remove(key);
        }
    }

    pub(super) fn update_all(&mut self, mut change: impl FnMut(&mut Name, &mut Context)) {
        for key in self.names.keys().cloned().collect::<Vec<_>>() {
            self.update(&key, &mut change);
        }
    }

    /// Lets the memberships take their turns at the store before all other names.
    pub(super) fn wake_memberships(&mut self) {
        for key in self.names.keys().filter(|key| key.name.space() == Space::Members).cloned().collect::<Vec<_>>() {
            self.update(&key, |_, _| {});
        }
    }

    /// Returns whether the name is known now.
    pub(super) fn remember(&mut self, key: &Slot) -> bool {
        let limits = self.cx.settings.store.limits;
        if self.names.len() < NAMES_PER_HELD_MAX * limits.held_max + usize::from(limits.shards_max) {
            self.insert(key);
        }
        self.names.contains_key(key)
    }

    fn insert(&mut self, key: &Slot) {
        self.names.entry(key.clone()).or_insert_with(|| Box::new(Name::new(key.clone(), self.now.boot)));
    }

    /// Claims a membership or a shard. The limits of groups bound these names.
    pub(super) fn claim(&mut self, slot: &Slot, purpose: Purpose) {
        self.insert(slot);
        self.update(slot, |name, _| name.claim_for(purpose));
    }

    /// Deletes a membership or a shard whose session has ended, or that an earlier server wrote.
    pub(super) fn delete_dead(&mut self, slot: &Slot, claim: Stored<Claim>) {
        let session = claim.content.by.session;
        self.remember(slot);
        self.update(slot, |name, cx| {
            name.on_swept(cx, 0, claim);
            name.on_peer_ended(session);
        });
    }

    pub(super) fn progress(&self, slot: &Slot) -> Progress {
        self.names.get(slot).map_or(Progress::Nothing, |name| name.progress())
    }

    /// For how long an answer that relies on this term may be valid.
    pub(super) fn right(&self, slot: &Slot, token: Revision) -> Duration {
        self.names.get(slot).map_or(Duration::ZERO, |name| name.right(self.now, self.cx, token))
    }
}
