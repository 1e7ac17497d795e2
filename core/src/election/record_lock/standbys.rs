//! The list of standbys that claim first when the lock is free. Up to three standbys write their names into the record,
//! after a random time. So a thousand standbys cost the store no more than three.
//!
//! The pods of the workload's newest revision come first in the list. A rolling update replaces the other pods one
//! after another, and each of them that led would have to release the lock again. Among the new pods, and among
//! the others, the higher priority comes first.

use std::time::Duration;

use super::calls::RecordWrite;
use super::record::{NotedStandby, STANDBYS_MAX, SharedRecord};
use super::{Purpose, RecordLock};
use crate::election::ids::Priority;
use crate::election::instant::Reading;
use crate::protections::Protection;

/// The longest time that a new pod waits before it enters the list. In a rolling update the next pod is replaced as
/// soon as this one is ready, and that may be the leader's pod. A former leader whose cool-down is over waits no longer, because
/// there is only one per term. All other candidates wait for up to one lease TTL for
/// the first place, two for the second and three for the third, because after a failover hundreds of them may want the
/// one free place.
const FIRST_ENTRY_DELAY_MAX: Duration = Duration::from_millis(100);
/// The same for a candidate that has a higher priority than the leader or than a listed standby.
const HIGHER_ENTRY_DELAY_MAX: Duration = Duration::from_secs(1);

/// How long a process has taken part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Seniority {
    /// It was started after the listed standbys, so its pod is the newest.
    New,
    /// It has held the lock, and has not tried to enter the list since.
    FormerHolder,
    /// It has found its name in the list, or found the list full.
    Settled,
    /// The list has named this very process.
    Listed,
}

impl RecordLock {
    pub(super) fn update_seniority(&mut self) {
        let entry = self.standbys().iter().find(|standby| standby.identity == self.settings.identity);
        if entry.is_some_and(|entry| entry.nonce == Some(self.settings.nonce)) {
            self.seniority = Seniority::Listed;
        } else if self.is_held() {
            self.seniority = Seniority::FormerHolder;
        } else if entry.is_some() {
            self.seniority = self.seniority.max(Seniority::Settled);
        }
    }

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

    /// Whether another candidate holds the lock, and a standby may write.
    pub(super) fn is_led(&self) -> bool {
        self.observed.holder().is_some() && !self.is_held() && self.may_change_standbys()
    }

    /// Chooses a random time to enter the list, if there is a place for this candidate, or to correct its entry. After
    /// each change of the list it chooses again.
    pub(super) fn choose_entry_time(&mut self, now: Reading) {
        let has_room = self.with_me().is_some();
        if !has_room {
            self.seniority = self.seniority.max(Seniority::Settled);
        }
        let Some(most) = self.entry_delay_max().filter(|_| self.is_led() && has_room) else {
            return self.enter_at = None;
        };
        if self.enter_at.is_none_or(|at| at > now.boot.after(most)) {
            self.enter_at = Some(now.boot.after(self.out.random.between(Duration::ZERO, most)));
        }
    }

    /// `None` if this candidate has nothing to write.
    fn entry_delay_max(&self) -> Option<Duration> {
        let (me, line) = (self.own_entry(), self.standbys());
        let leader_priority = self.observed.record()?.term().and_then(|term| term.priority);
        if let Some(entry) = line.iter().find(|standby| standby.identity == me.identity) {
            // A leader of an older version would drop the correction with each renewal. And two processes with one
            // name must not correct each other forever.
            let is_of_twin = self.seniority == Seniority::Listed && entry.nonce.is_some() && entry.nonce != me.nonce;
            let corrects = *entry != me && leader_priority.is_some() && !is_of_twin && self.link.is_standing_by();
            return corrects.then_some(FIRST_ENTRY_DELAY_MAX);
        }
        let mut others = line.iter().map(|standby| standby.priority).chain(leader_priority);
        self.wants_to_claim().then(|| {
            let is_back = self.seniority == Seniority::FormerHolder && self.link.not_before().is_none();
            if self.seniority == Seniority::New || is_back {
                FIRST_ENTRY_DELAY_MAX
            } else if others.any(|other| other < me.priority) {
                HIGHER_ENTRY_DELAY_MAX
            } else {
                self.lease_ttl() * u32::try_from(line.len() + 1).unwrap_or(u32::MAX)
            }
        })
    }

    /// Writes the list with this candidate, or without it if the process ends. A successor also accepts. The spec does
    /// not change, because other candidates would take that for a renewal.
    pub(super) fn write_standbys(&mut self, now: Reading, record: &SharedRecord) {
        let mut note = record.note.clone();
        if self.release_by.is_some() {
            note.standbys = self.other_standbys();
        } else if let Some(successor) = note.successor.as_mut().filter(|_| self.is_invited()) {
            successor.has_accepted = true;
        } else if let Some(standbys) = self.with_me() {
            note.standbys = standbys;
        } else {
            return;
        }
        self.enter_at = None;
        self.write(now, Purpose::UpdateStandbys, RecordWrite { note, ..self.write_over(record) });
    }

    fn own_entry(&self) -> NotedStandby {
        let settings = &self.settings;
        NotedStandby {
            priority: if self.wants_to_claim() { self.link.shown_priority(settings.priority) } else { Priority(0) },
            nonce: Some(settings.nonce),
            ..NotedStandby::new(settings.identity.clone(), settings.pod_revision.clone())
        }
    }

    fn other_standbys(&self) -> Vec<NotedStandby> {
        self.standbys().iter().filter(|standby| standby.identity != self.settings.identity).cloned().collect()
    }

    /// The list with this candidate in it. `None` if there is no place for it.
    fn with_me(&self) -> Option<Vec<NotedStandby>> {
        let (me, mut line) = (self.own_entry(), self.other_standbys());
        let is_unchanged = |entry: &NotedStandby| entry.identity == me.identity && entry.priority == me.priority;
        let place = self.standbys().iter().position(is_unchanged).unwrap_or_else(|| self.place_for(&me, &line));
        line.insert(place.min(line.len()), me);
        if line.len() > STANDBYS_MAX {
            // The highest priority stays, also in a pod of an older revision, so that `--prefer-after` finds it.
            let last = line[STANDBYS_MAX].priority;
            let is_highest = line[..STANDBYS_MAX].iter().all(|standby| standby.priority < last);
            line.remove(if is_highest { STANDBYS_MAX - 1 } else { STANDBYS_MAX });
        }
        line.iter().any(|standby| standby.identity == self.settings.identity).then_some(line)
    }

    /// How many of the `others` claim before `me`.
    fn place_for(&self, me: &NotedStandby, others: &[NotedStandby]) -> usize {
        let newest = self.standbys().first().and_then(|first| first.pod_revision.as_ref());
        let is_new = |standby: &NotedStandby| newest.is_some() && standby.pod_revision.as_ref() == newest;
        if me.pod_revision.is_some() && self.seniority == Seniority::New && !is_new(me) {
            return 0;
        }
        let rank = |standby: &NotedStandby| (is_new(standby), standby.priority);
        others.iter().take_while(|standby| rank(standby) >= rank(me)).count()
    }

    /// The list that a new leader writes: the standbys after it. The standbys before it did not claim the lock, so they
    /// have died or are stuck. The same holds for a successor that has not claimed.
    pub(super) fn standbys_after_me(&self) -> Vec<NotedStandby> {
        let (me, successor) = (&self.settings.identity, self.released_to());
        if successor == Some(me) {
            return self.other_standbys();
        }
        let after_me = self.standbys().iter().skip_while(|standby| standby.identity != *me).skip(1);
        after_me.filter(|standby| Some(&standby.identity) != successor).cloned().collect()
    }
}
