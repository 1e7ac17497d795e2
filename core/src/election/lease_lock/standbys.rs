//! The list of standbys that claim first when the lock is free. Up to three standbys write their names into the object,
//! after a random time. So a thousand standbys cost the API server no more than three.
//!
//! The pods of the workload's newest revision come first in the list. A rolling update replaces the other pods one
//! after another, and each of them that led would have to release the lock again.

use std::time::Duration;

use super::calls::LeaseWrite;
use super::object::{LeaseNote, LeaseObject, NotedStandby, NotedTerm, STANDBYS_MAX};
use super::{LeaseLock, Purpose};
use crate::election::instant::Reading;

/// The longest time that a new pod waits before it enters the list. In a rolling update the next pod is replaced as
/// soon as this one is ready, and that may be the leader's pod. All other candidates wait for up to one lease TTL for
/// the first place, two for the second and three for the third, because after a failover hundreds of them may want the
/// one free place.
const FIRST_ENTRY_DELAY_MAX: Duration = Duration::from_millis(100);

impl LeaseLock {
    pub(super) fn standbys(&self) -> &[NotedStandby] {
        self.observed.object().map_or(&[], |object| &object.note.standbys)
    }

    /// How many standbys are before this candidate in the list. `None` if it is not listed.
    pub(super) fn standby_position(&self) -> Option<u32> {
        let place = self.standbys().iter().position(|standby| standby.identity == self.settings.identity)?;
        u32::try_from(place).ok()
    }

    /// Chooses a random time to enter the list, if there is a place for this candidate. After each change of the list
    /// it chooses again.
    pub(super) fn choose_entry_time(&mut self, now: Reading) {
        let is_led = self.observed.holder().is_some() && !self.is_held();
        let has_room = self.with_me(self.standbys()).is_some();
        let places = u32::try_from(self.standbys().len() + 1).unwrap_or(u32::MAX);
        self.is_settled |= !has_room;
        if !is_led || !self.wants_to_claim() || self.standby_position().is_some() || !has_room {
            self.enter_at = None;
        } else if self.enter_at.is_none() {
            let most = if self.is_settled { self.lease_ttl() * places } else { FIRST_ENTRY_DELAY_MAX };
            self.enter_at = Some(now.boot.after(self.out.random.between(Duration::ZERO, most)));
        }
    }

    /// Writes the list with this candidate, or without it if the process ends. The spec does not change, because other
    /// candidates would take that for a renewal.
    pub(super) fn write_standbys(&mut self, now: Reading, object: &LeaseObject) {
        let line = &object.note.standbys;
        let without_me = || line.iter().filter(|standby| standby.identity != self.settings.identity).cloned().collect();
        let standbys = if self.release_by.is_some() { Some(without_me()) } else { self.with_me(line) };
        let Some(standbys) = standbys else { return };
        self.enter_at = None;
        let note = LeaseNote { standbys, ..object.note.clone() };
        let write = LeaseWrite { uid: object.uid.clone(), version: object.version, spec: object.spec.clone(), note };
        self.write(now, Purpose::UpdateStandbys, write);
    }

    /// The list with this candidate in it. `None` if there is no place for it.
    fn with_me(&self, line: &[NotedStandby]) -> Option<Vec<NotedStandby>> {
        let me =
            NotedStandby { identity: self.settings.identity.clone(), pod_revision: self.settings.pod_revision.clone() };
        let newest = line.first().and_then(|first| first.pod_revision.as_ref());
        // A candidate that enters the list for the first time was started after the others.
        let is_newer = me.pod_revision.is_some() && !self.is_settled && newest != me.pod_revision.as_ref();
        let is_of_newest = me.pod_revision.is_some() && newest == me.pod_revision.as_ref();
        let place = if is_newer {
            0
        } else if is_of_newest {
            line.iter().take_while(|standby| standby.pod_revision == me.pod_revision).count()
        } else {
            line.len()
        };
        let mut with_me = line.to_vec();
        with_me.insert(place, me);
        with_me.truncate(STANDBYS_MAX);
        (place < STANDBYS_MAX).then_some(with_me)
    }

    /// The annotation that a new leader writes: its term, and the standbys after it in the list. The standbys before it
    /// did not claim the lock, so they have died or are stuck.
    pub(super) fn leader_note(&self, object: &LeaseObject) -> LeaseNote {
        let line = &object.note.standbys;
        let after_me =
            line.iter().position(|standby| standby.identity == self.settings.identity).map(|place| place + 1);
        LeaseNote {
            term: Some(NotedTerm { holder: self.me.clone(), epoch: self.settings.epoch, token: object.version }),
            standbys: after_me.map_or_else(Vec::new, |next| line[next..].to_vec()),
        }
    }
}
