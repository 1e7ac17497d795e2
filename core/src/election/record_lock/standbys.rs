//! The list of standbys that claim first when the lock is free. Up to three standbys write their names into the record,
//! after a random time. So a thousand standbys cost the store no more than three.
//!
//! The pods of the workload's newest revision come first in the list. A rolling update replaces the other pods one
//! after another, and each of them that led would have to release the lock again.

use std::time::Duration;

use super::calls::RecordWrite;
use super::record::{NotedStandby, RecordNote, STANDBYS_MAX, SharedRecord};
use super::{Purpose, RecordLock};
use crate::election::instant::Reading;
use crate::protections::Protection;

/// The longest time that a new pod waits before it enters the list. In a rolling update the next pod is replaced as
/// soon as this one is ready, and that may be the leader's pod. All other candidates wait for up to one lease TTL for
/// the first place, two for the second and three for the third, because after a failover hundreds of them may want the
/// one free place.
const FIRST_ENTRY_DELAY_MAX: Duration = Duration::from_millis(100);

impl RecordLock {
    pub(super) fn standbys(&self) -> &[NotedStandby] {
        self.observed.record().map_or(&[], |record| &record.note.standbys)
    }

    /// How many standbys are before this candidate in the list. `None` if it is not listed.
    pub(super) fn standby_position(&self) -> Option<u32> {
        let place = self.standbys().iter().position(|standby| standby.identity == self.settings.identity)?;
        u32::try_from(place).ok()
    }

    /// A write over an old record would make it count as it is, although a later claim may have been lost.
    pub(super) fn may_change_standbys(&self) -> bool {
        self.observed.record().is_some() && (!self.observed.is_old() || Protection::STANDBYS_IN_OLD_RECORD.is_off())
    }

    /// Chooses a random time to enter the list, if there is a place for this candidate. After each change of the list
    /// it chooses again.
    pub(super) fn choose_entry_time(&mut self, now: Reading) {
        let is_led = self.observed.holder().is_some() && !self.is_held() && self.may_change_standbys();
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
    pub(super) fn write_standbys(&mut self, now: Reading, record: &SharedRecord) {
        let line = &record.note.standbys;
        let without_me = || line.iter().filter(|standby| standby.identity != self.settings.identity).cloned().collect();
        let standbys = if self.release_by.is_some() { Some(without_me()) } else { self.with_me(line) };
        let Some(standbys) = standbys else { return };
        self.enter_at = None;
        let note = RecordNote { standbys, ..record.note.clone() };
        self.write(now, Purpose::UpdateStandbys, RecordWrite { note, ..self.write_over(record) });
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

    /// The list that a new leader writes: the standbys after it. The standbys before it did not claim the lock, so they
    /// have died or are stuck.
    pub(super) fn standbys_after_me(&self) -> Vec<NotedStandby> {
        self.standbys()
            .iter()
            .skip_while(|standby| standby.identity != self.settings.identity)
            .skip(1)
            .cloned()
            .collect()
    }
}
