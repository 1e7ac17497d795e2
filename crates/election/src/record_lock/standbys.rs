//! The list of standbys that claim first when the lock is free. Up to three standbys write their names into the record,
//! after a random time. So a thousand standbys cost the store no more than three.
//!
//! The pods of the workload's newest revision come first in the list. A rolling update replaces the other pods one
//! after another, and each of them that led would have to release the lock again. Among the new pods, and among
//! the others, those with a worker come first, and then the higher priority.
//!
//! Pods that are not ready claim after the ready ones, and lose their places first. They do not move within the list,
//! because its first entry shows which revision is the newest.

use std::time::Duration;

use bellwether_types::ids::Priority;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::RecordLock;
use super::parts::{Seniority, WriteKind};
use crate::readiness::Readiness;
use crate::record::{NotedStandby, RecordWrite, STANDBYS_MAX, SharedRecord};

/// The longest time that a new pod waits before it enters the list. In a rolling update the next pod is replaced as
/// soon as this one is ready, and that may be the leader's pod. A former leader whose cool-down is over waits no longer, because
/// there is only one per term. All other candidates wait for up to one lease TTL for
/// the first place, two for the second and three for the third, because after a failover hundreds of them may want the
/// one free place.
const FIRST_ENTRY_DELAY_MAX: Duration = Duration::from_millis(100);
/// The same for a candidate that has a higher priority than the leader or than a listed standby, and for one that is
/// ready or has a worker while a listed standby is not or has none. Also for one that a leader in a Job's pod waits for.
const HIGHER_ENTRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// How many round trips a lease must last for. With one conflict, two renewals take up to five, and a leader that has a
/// command to stop can use two thirds of its lease.
const ROUND_TRIPS_FOR_ONE_CONFLICT: u32 = 8;
/// The same for a conflict with each listed standby, in a renewal that has not begun early.
const ROUND_TRIPS_FOR_ALL_CONFLICTS: u32 = 24;

impl RecordLock {
    pub(super) fn is_listed(&self) -> bool {
        self.observed.standbys().iter().any(|standby| standby.identity == self.settings.identity)
    }

    /// The listed standbys that claim before this candidate. `None` if it is not listed. Its own entry may be outdated.
    pub(super) fn listed_before_me(&self) -> Option<Vec<&NotedStandby>> {
        let my_place =
            self.observed.standbys().iter().position(|standby| standby.identity == self.settings.identity)?;
        let my_turn = (self.link.desired.readiness.turn(), my_place);
        let is_before = |(place, standby): &(usize, &NotedStandby)| {
            *place != my_place && (standby.readiness.turn(), *place) < my_turn
        };
        Some(self.observed.standbys().iter().enumerate().filter(is_before).map(|(_, standby)| standby).collect())
    }

    /// A write over an old record would make it count as it is, although a later claim may have been lost.
    pub(super) fn may_change_standbys(&self) -> bool {
        self.observed.record().is_some() && (!self.observed.is_old() || Sabotage::StandbysInOldRecord.is_on())
    }

    /// Whether another candidate holds the lock, and a standby may write.
    pub(super) fn is_led(&self) -> bool {
        self.observed.holder().is_some() && !self.is_held() && self.may_change_standbys()
    }

    /// Chooses a random time to enter the list, if there is a place for this candidate, or to correct its entry. After
    /// each change of the list it chooses again.
    pub(super) fn choose_entry_time(&mut self, now: ClockReading) {
        // Readiness does not count here: a new pod is still new when it becomes ready.
        if self.with_me(|_| 0).is_none() {
            self.entry.settle();
        }
        let Some(most) = self.due_entry_delay_max() else {
            return self.entry.cancel_write();
        };
        // A refused standby is an unfit deputy until its write succeeds. The pause after each failure limits the writes.
        let most = if self.contact.is_entry_refused() { Duration::ZERO } else { most };
        self.entry.write_within(now.boot, most, &mut self.out.random);
    }

    /// `None` if this candidate has nothing to write, or must not write, or finds no place.
    pub(super) fn due_entry_delay_max(&self) -> Option<Duration> {
        self.entry_delay_max()
            .filter(|_| self.is_led() && !self.endangers_renewal() && self.wanted_standbys().is_some())
    }

    /// Each write of a standby can make the leader read and repeat its renewal. So with a slow store only one standby
    /// writes between two renewals, or none. The watch of a Lease saves the leader that read, so there one always may.
    fn endangers_renewal(&self) -> bool {
        let Some(record) = self.observed.record() else { return false };
        // After a raise of the lease, the leader keeps to the former one for a while.
        let own = self
            .kind
            .timings_in_force(record, self.settings.timings)
            .map_or(self.lease_ttl(), |timings| timings.lease_ttl());
        let lease = record.spec.duration.map_or(own, |written| written.min(own));
        if self.entry.follows_holder() {
            !self.kind.is_lease() && !self.response_time.fits(ROUND_TRIPS_FOR_ONE_CONFLICT, lease)
        } else {
            !self.response_time.fits(ROUND_TRIPS_FOR_ALL_CONFLICTS, lease)
        }
    }

    /// `None` if this candidate has nothing to write.
    fn entry_delay_max(&self) -> Option<Duration> {
        let (me, line) = (self.own_entry(), self.observed.standbys());
        let term = self.observed.record()?.term();
        if let Some(entry) = line.iter().find(|standby| standby.identity == me.identity) {
            // Two processes with one name must not correct each other forever.
            let is_of_twin =
                self.entry.seniority() >= Seniority::Listed && entry.nonce.is_some() && entry.nonce != me.nonce;
            if is_of_twin || !self.link.is_standing_by() {
                return None;
            }
            // A holder that is no sidecar does not read the entry.
            let corrects = (*entry != me && term.is_some()) || self.link.desired.is_pod_deleted;
            return corrects.then_some(FIRST_ENTRY_DELAY_MAX);
        }
        let mut others = line.iter().map(|standby| standby.priority).chain(term.and_then(|term| term.priority));
        let is_readier = line.iter().any(|other| other.readiness.turn() > me.readiness.turn());
        let relieves_job = term.is_some_and(|term| term.readiness.is_of_job()) && !me.readiness.is_of_job();
        let can_work_better = me.has_worker && line.iter().any(|other| !other.has_worker);
        self.wants_to_claim().then(|| {
            let is_back = self.entry.seniority() == Seniority::FormerHolder && self.link.cool_down_end().is_none();
            if self.entry.seniority() == Seniority::New || is_back {
                FIRST_ENTRY_DELAY_MAX
            } else if is_readier || relieves_job || can_work_better || others.any(|other| other < me.priority) {
                HIGHER_ENTRY_DELAY_MAX
            } else {
                self.settings.timings.of_standby().lease_ttl() * u32::try_from(line.len() + 1).unwrap_or(u32::MAX)
            }
        })
    }

    /// Writes the list with this candidate, or without it if the process or its pod ends. A successor also accepts. The spec does
    /// not change, because other candidates would take that for a renewal.
    pub(super) fn write_standbys(&mut self, now: ClockReading, record: &SharedRecord) {
        let mut note = record.note.clone();
        if self.hold.is_releasing() {
            note.standbys = self.other_standbys();
            if self.kind.is_lease() && self.awaits_claim() && !self.is_listed() {
                // Only a new version rules a late claim out, and an API server makes none for a write that changes
                // nothing. The next write removes this entry again.
                note.standbys.truncate(STANDBYS_MAX - 1);
                note.standbys.push(self.own_entry());
            }
        } else if let Some(successor) =
            note.successor.as_mut().filter(|_| self.accept_at().is_some_and(|at| now.boot >= at))
        {
            successor.has_accepted = true;
            // The leader may have chosen it by an outdated entry, and decides by the one that comes with the acceptance.
            for entry in note.standbys.iter_mut().filter(|it| it.identity == self.settings.identity) {
                entry.readiness = self.link.desired.readiness;
            }
        } else if let Some(standbys) = self.wanted_standbys() {
            note.standbys = standbys;
        } else {
            return;
        }
        self.entry.cancel_write();
        self.write(now, WriteKind::UpdateStandbys, RecordWrite { note, ..self.write_over(record) });
    }

    fn own_entry(&self) -> NotedStandby {
        let settings = &self.settings;
        NotedStandby {
            priority: if self.wants_to_claim() { self.link.shown_priority(settings.priority) } else { Priority(0) },
            readiness: self.link.desired.readiness,
            has_worker: self.link.desired.has_worker && self.wants_to_claim(),
            nonce: Some(settings.nonce),
            ..NotedStandby::new(settings.identity.clone(), settings.pod_revision.clone())
        }
    }

    fn other_standbys(&self) -> Vec<NotedStandby> {
        self.observed.standbys().iter().filter(|standby| standby.identity != self.settings.identity).cloned().collect()
    }

    /// The list as this candidate would write it. `None` if there is no place for it.
    fn wanted_standbys(&self) -> Option<Vec<NotedStandby>> {
        if self.link.desired.is_pod_deleted {
            return Some(self.other_standbys());
        }
        self.with_me(Readiness::turn)
    }

    /// The list with this candidate in it. `None` if there is no place for it.
    fn with_me(&self, turn: fn(Readiness) -> u8) -> Option<Vec<NotedStandby>> {
        let (me, mut line) = (self.own_entry(), self.other_standbys());
        let is_unchanged = |entry: &NotedStandby| {
            entry.identity == me.identity && (entry.has_worker, entry.priority) == (me.has_worker, me.priority)
        };
        let place =
            self.observed.standbys().iter().position(is_unchanged).unwrap_or_else(|| self.place_for(&me, &line));
        line.insert(place.min(line.len()), me);
        if line.len() > STANDBYS_MAX {
            line.remove(place_to_drop(&line, turn));
        }
        line.iter().any(|standby| standby.identity == self.settings.identity).then_some(line)
    }

    /// How many of the `others` claim before `me`.
    fn place_for(&self, me: &NotedStandby, others: &[NotedStandby]) -> usize {
        let newest = self.observed.standbys().first().and_then(|first| first.pod_revision.as_ref());
        let is_new = |standby: &NotedStandby| newest.is_some() && standby.pod_revision.as_ref() == newest;
        if me.pod_revision.is_some() && self.entry.seniority() == Seniority::New && !is_new(me) {
            return 0;
        }
        let rank = |standby: &NotedStandby| (is_new(standby), standby.has_worker, standby.priority);
        others.iter().take_while(|standby| rank(standby) >= rank(me)).count()
    }

    /// The list that a new leader writes: the standbys that claim after it. Those before it did not claim the lock, so
    /// they have died or are stuck. The same holds for a successor that has not claimed.
    pub(super) fn standbys_after_me(&self) -> Vec<NotedStandby> {
        let (me, successor) = (&self.settings.identity, self.released_to());
        if successor == Some(me) {
            return self.other_standbys();
        }
        let Some(before) = self.listed_before_me() else { return Vec::new() };
        let mut after_me = self.other_standbys();
        after_me.retain(|standby| !before.contains(&standby) && Some(&standby.identity) != successor);
        after_me
    }
}

/// Which entry leaves a list that is too long: the last of those with the latest turn. But the highest priority and
/// the only worker stay, also in a pod of an older revision, so that a leader that looks for them finds them.
fn place_to_drop(line: &[NotedStandby], turn: fn(Readiness) -> u8) -> usize {
    let latest = line.iter().map(|standby| turn(standby.readiness)).max();
    let places: Vec<usize> = (0..line.len()).filter(|place| Some(turn(line[*place].readiness)) == latest).collect();
    let stays = |place: usize| {
        let (it, others) = (&line[place], || places.iter().filter(|other| **other != place).map(|other| &line[*other]));
        others().all(|other| other.priority < it.priority) || (it.has_worker && others().all(|other| !other.has_worker))
    };
    let last = *places.last().expect("the list is too long, so it is not empty");
    places.iter().copied().rfind(|place| !stays(*place)).unwrap_or(last)
}
