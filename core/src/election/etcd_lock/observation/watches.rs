//! Chooses what to watch, and handles the events of the watches. A candidate watches the lock key or the announcement,
//! its own key, and as a standby the candidate directly ahead of it.

use crate::election::effect::Effect;
use crate::election::etcd::{CallError, CandidateKey, EtcdEffect, Header, Operation, WatchTarget, WatchedChange};
use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::line::Ahead;
use crate::election::etcd_lock::requests::{WatchPurpose, failure_notice, timeout_error};
use crate::election::readiness::Readiness;
use crate::election::settings::Participation;
use crate::ids::WatchId;
use crate::time::ClockReading;

impl EtcdLock {
    pub(super) fn start_watches(&mut self, now: ClockReading) {
        let Some(endpoint) = self.endpoints.preferred() else { return };
        let acknowledge_by = self.timeouts().overdue_at(now.boot);
        let target = self.lock_watch_target();
        self.watches.close_unless(WatchPurpose::Lock, &target, &mut self.out);
        if let Some(at) = self.observed_lock.at() {
            self.watches.open(WatchPurpose::Lock, endpoint, target, at, acknowledge_by, &mut self.out);
            if self.held_lease().is_some() && !self.is_queue() {
                let own = WatchTarget::Candidate(self.key_name());
                self.watches.open(WatchPurpose::OwnKey, endpoint, own, at, acknowledge_by, &mut self.out);
            }
        }
        self.watch_held_key(endpoint, acknowledge_by);
        if !self.link.is_follower() {
            self.watches.close(WatchPurpose::Ahead, &mut self.out);
        } else if let Some(target) = self.ahead_watch_target() {
            let at = self.line.ahead_revision();
            self.watches.open(WatchPurpose::Ahead, endpoint, target, at, acknowledge_by, &mut self.out);
        }
    }

    /// The key whose watch tells this candidate who leads. Only a standby that knows that it is at the back of the line
    /// uses the announcement, and not even that standby if it is the heir or the named successor.
    fn lock_watch_target(&self) -> WatchTarget {
        let is_next = self.line.is_heir() || self.switchover.successor().is(&self.settings.identity);
        let is_at_back = self.place().is_some() && !self.is_at_front();
        if self.is_queue() {
            self.oldest_key_watch_target()
        } else if self.link.is_follower() && !is_next && is_at_back {
            WatchTarget::Announcement
        } else {
            WatchTarget::Lock
        }
    }

    /// What to watch to notice a change of the candidate ahead. The heir watches all candidate keys, because a pod of a
    /// newer revision, a higher priority or a ready pod can overtake it.
    fn ahead_watch_target(&self) -> Option<WatchTarget> {
        match self.line.ahead() {
            Ahead::Unknown => None,
            Ahead::Nobody => {
                let says_readiness = !self.is_queue() && self.link.desired.readiness != Readiness::Unknown;
                let can_be_passed = self.pod_revision().is_some() || self.has_room_at_front() || says_readiness;
                can_be_passed.then_some(WatchTarget::Line)
            }
            Ahead::Candidate { identity, .. } => Some(WatchTarget::Candidate(identity.clone())),
        }
    }

    /// Whether the priority of the next candidate to register may count.
    fn has_room_at_front(&self) -> bool {
        !self.is_queue() && !self.line.is_longer_than(self.etcd.front)
    }

    pub fn on_watch_created(&mut self, now: ClockReading, watch: WatchId, header: Header) {
        self.accept_watch_header(now, watch, header);
    }

    /// Returns what the watch is for, if its response may be used.
    fn accept_watch_header(&mut self, now: ClockReading, watch: WatchId, header: Header) -> Option<WatchPurpose> {
        let (purpose, endpoint) = self.watches.find(watch)?;
        if !self.accept_header(now, endpoint, header, None) {
            self.give_up_watch(now, watch);
            return None;
        }
        self.watches.note_response(watch);
        Some(purpose)
    }

    pub fn on_watch_changed(&mut self, now: ClockReading, watch: WatchId, header: Header, change: WatchedChange) {
        let Some(purpose) = self.accept_watch_header(now, watch, header) else { return };
        let is_of_lock = purpose == WatchPurpose::Lock;
        if is_of_lock && self.is_queue() {
            self.on_oldest_key_changed(now, &change);
        } else if is_of_lock {
            if self.settings.part == Participation::Observer && !matches!(change, WatchedChange::Announced(..)) {
                // An observer is not in line, so nothing else would make it read the line before the next TTL.
                self.reads.read_at(now.boot);
            }
            let lock = match change {
                WatchedChange::LockPut(lock) => return self.on_lock_observed(now, lock.mod_revision, Some(lock)),
                WatchedChange::Announced(at, lock, successor) => {
                    let token = lock.create_revision;
                    self.on_lock_observed(now, at, Some(lock));
                    if successor.is_some() && self.observed_lock.at() == Some(at) {
                        self.on_successor_read(token, successor);
                    }
                    return;
                }
                WatchedChange::Deleted(revision) => revision,
                WatchedChange::CandidatePut(_) => unreachable!("the lock watch is not on a candidate key"),
            };
            self.on_lock_observed(now, lock, None);
        } else if purpose == WatchPurpose::Ahead {
            self.on_ahead_changed(&change);
        } else if let WatchedChange::CandidatePut(key) = change {
            self.on_own_key_seen(&key);
        } else if purpose == WatchPurpose::Held {
            self.on_held_key_read(now, change.revision(), None);
        } else {
            self.on_own_key_gone(change.revision());
        }
    }

    /// Forgets the candidate ahead, so that the line is read again, if that candidate was deleted or has registered
    /// again, if a key has a new value, or if a new candidate may overtake the heir.
    fn on_ahead_changed(&mut self, change: &WatchedChange) {
        let WatchedChange::CandidatePut(key) = change else { return self.forget_ahead() };
        let is_unchanged = match self.line.ahead() {
            Ahead::Unknown => false,
            Ahead::Nobody => !self.may_overtake_heir(key),
            Ahead::Candidate { create_revision, .. } => key.create_revision == *create_revision,
        };
        if key.is_amended() || !is_unchanged {
            self.forget_ahead();
        }
    }

    fn may_overtake_heir(&self, key: &CandidateKey) -> bool {
        let is_later = self.place().is_none_or(|place| key.create_revision > place);
        let is_other_revision = key.pod_revision().zip(self.pod_revision()).is_some_and(|(new, own)| new != own);
        let may_be_higher = key.priority() > self.own_key.priority() && self.has_room_at_front();
        let is_readier = key.readiness().turn() < self.link.desired.readiness.turn();
        let has_only_worker = key.has_worker() && !self.link.desired.has_worker;
        is_later && (is_other_revision || may_be_higher || is_readier || has_only_worker)
    }

    pub fn on_watch_ended(&mut self, now: ClockReading, watch: WatchId, error: CallError) {
        if let Some((_, endpoint)) = self.watches.find(watch) {
            self.report(failure_notice(endpoint, Operation::Watch, error));
            self.on_watch_gone(now, watch);
        }
    }

    /// Cancels a watch that cannot be trusted.
    fn give_up_watch(&mut self, now: ClockReading, watch: WatchId) {
        self.out.push(Effect::Etcd(EtcdEffect::Unwatch(watch)));
        self.on_watch_gone(now, watch);
    }

    /// After a watch has ended, the lock is read again, and a new watch starts from the revision of that read.
    fn on_watch_gone(&mut self, now: ClockReading, gone: WatchId) {
        if self.watches.forget(gone) == Some(WatchPurpose::Ahead) {
            self.forget_ahead();
        }
        self.reads.back_off(now.boot, &mut self.out.random);
    }

    pub fn expire_watches(&mut self, now: ClockReading) {
        for (watch, endpoint) in self.watches.overdue(now.boot) {
            self.note_failure(now, endpoint, Operation::Watch, timeout_error());
            self.give_up_watch(now, watch);
        }
    }
}
