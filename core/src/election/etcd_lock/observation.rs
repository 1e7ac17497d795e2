//! Finds out who holds the lock: with a read, then with a watch from that revision on. The read is repeated at least
//! every TTL, because deletes can be lost (old servers, compaction) and watches can become silent.

use super::line::{self, Rank};
use super::line_check::LineCheck;
use super::observed_state::Ahead;
use super::queue::drop_second_keys;
use super::watches::Watched;
use super::{EtcdLock, failure, timeout_error};
use crate::election::contract::{DesiredState, Search};
use crate::election::effect::Effect;
use crate::election::etcd::{
    Call, CallError, CandidateKey, EtcdEffect, Header, LockKey, Operation, Place, WatchTarget, WatchedChange,
};
use crate::election::notice::Notice;
use crate::election::readiness::Readiness;
use crate::election::reason::Reason;
use crate::election::settings::Participation;
use crate::ids::{Priority, Revision, WatchId};
use crate::time::{ClockReading, Instant};

impl EtcdLock {
    pub(super) fn advance_observation(&mut self, now: ClockReading) {
        let is_needed = !self.observed_lock.is_known() || self.must_find_ahead();
        if self.reads.is_due(now.boot, is_needed) && !self.pending.is_pending(Operation::Observe) {
            let place =
                self.place().map(|at| Place { at, last: self.must_know_last(at), unless: self.keys_to_check(at) });
            self.request(now, Call::Observe { place });
        }
        if !self.reads.is_backing_off() {
            self.start_watches(now);
        }
    }

    /// Reads again within one keep-alive interval.
    pub(super) fn observe_soon(&mut self, now: ClockReading) {
        self.reads.read_by(now.boot.after(self.settings.timings.keepalive_interval()));
    }

    /// Whether this candidate is in line but does not know which candidate is ahead of it.
    fn must_find_ahead(&self) -> bool {
        self.link.is_follower() && self.place().is_some() && *self.line.ahead() == Ahead::Unknown
    }

    /// Whether a candidate that registered later may be ahead of this one in the line. This does not matter if an older
    /// candidate is ahead anyway.
    fn must_know_last(&self, place: Revision) -> bool {
        self.pod_revision().is_some() && !self.line.ahead().registered_before(place)
    }

    /// `around` contains the candidates next to this one in the line, if they were requested.
    pub(super) fn on_observed(
        &mut self,
        now: ClockReading,
        header: Header,
        lock: Option<LockKey>,
        around: Option<Vec<CandidateKey>>,
        candidates: &[CandidateKey],
        total: u64,
    ) {
        self.plan_next_read(now, lock.as_ref());
        self.check_registration(header.revision, candidates, total);
        let mut candidates = candidates.to_vec();
        let total = total.saturating_sub(drop_second_keys(&mut candidates));
        let candidates = &candidates[..];
        self.line_check = around.as_ref().zip(self.place()).map_or_else(LineCheck::default, |(around, place)| {
            LineCheck::after_read(around, place, self.keys.front, total)
        });
        let mut known = around.map(|around| [candidates, &around].concat());
        known.as_mut().map(drop_second_keys);
        self.line.on_read(candidates, total);
        self.on_candidates_counted();
        self.on_lock_read(now, header, lock);
        self.note_leader_address(candidates);
        if self.link.desired.search == Search::Passive {
            self.report_standbys(candidates);
        }
        // After `on_lock_read`, which forgets the candidate ahead if that one leads now. The read shows the new one.
        if let Some((known, place)) = known.zip(self.place()) {
            let DesiredState { readiness, has_worker, .. } = self.link.desired;
            let unlisted = Rank { readiness, revision: self.pod_revision(), has_worker, priority: Priority(0) };
            let ahead = line::ahead(place, unlisted, &known, self.observed_lock.lock(), self.keys.front);
            self.set_ahead(ahead, header.revision);
        }
    }

    /// `lock` is what a read has just shown.
    pub(super) fn plan_next_read(&mut self, now: ClockReading, lock: Option<&LockKey>) {
        let (is_known, is_same) = (self.observed_lock.is_known(), self.observed_lock.lock() == lock);
        if is_known && !is_same {
            // The watch has missed a change.
            self.watches.close(Watched::Lock, &mut self.out);
        }
        self.reads.on_read(is_known && is_same, now.boot.after(self.settings.timings.of_standby().lease_ttl()));
        self.repeat_missed_lookup();
    }

    pub(super) fn on_lock_read(&mut self, now: ClockReading, header: Header, lock: Option<LockKey>) {
        if lock.is_none() {
            self.note_free_lock_for_successor(header.revision);
        }
        self.on_lock_observed(now, header.revision, lock);
        self.note_term_read(now.boot);
        if !self.observed_lock.is_known() {
            // The read is older than the last release, so it was ignored.
            self.reads.back_off(now.boot, &mut self.out.random);
        }
    }

    /// Forgets which candidate is ahead, so that the next observation finds it out.
    pub(super) fn forget_ahead(&mut self) {
        self.set_ahead(Ahead::Unknown, self.line.ahead_revision());
    }

    fn set_ahead(&mut self, ahead: Ahead, at: Revision) {
        if self.line.set_ahead(ahead, at) {
            self.watches.close(Watched::Ahead, &mut self.out);
        }
    }

    /// Stores the state of the lock key at a revision, and reacts to it if this candidate holds the lock.
    pub(super) fn on_lock_observed(&mut self, now: ClockReading, at: Revision, lock: Option<LockKey>) {
        self.note_moved_lock(now, lock.as_ref());
        if !self.observed_lock.update(now.boot, at, lock) || self.detect_store_restore(now, at) {
            return;
        }
        self.note_other_term(now);
        self.note_own_claim();
        if let Some(holder) =
            self.observed_lock.lock().filter(|lock| lock.lease.is_none()).map(|lock| lock.holder.clone())
        {
            self.report(Notice::LockWithoutLease { key: self.lock_target(), holder });
        }
        if let Some(lock) = self.observed_lock.lock() {
            let mine = self.held_lease().is_some_and(|lease| lock.lease == Some(lease.id()));
            if self.is_ahead_leading(lock) {
                self.set_ahead(Ahead::Unknown, at);
            }
            self.campaign.forget_claim_delay();
            // The watch may show my own claim before the claim's answer arrives. Keep waiting for the answer, because
            // it can save a renewal.
            if !mine {
                self.pending.give_up(Operation::Claim);
            }
        }
        self.note_lock_for_successor();
        self.react_as_holder();
        self.note_idle_lock(now);
    }

    /// Detects a restored store by the token of its lock key. Each new lock key has a higher token than the one before.
    /// Any other token shows that the store was restored and has since reached every revision that this candidate knew.
    /// Nothing else shows this.
    fn detect_store_restore(&mut self, now: ClockReading, at: Revision) -> bool {
        let Some(lock) = self.observed_lock.lock() else { return false };
        let Err(newest) = self.history.note_lock(at, lock) else { return false };
        self.report(Notice::StoreReset { seen: newest, now: lock.create_revision });
        self.bar(now);
        true
    }

    /// A leader stops leading at once if its key was deleted or overwritten.
    fn react_as_holder(&mut self) {
        let Some(term) = self.link.term() else { return };
        let reason = match self.observed_lock.lock() {
            None => Reason::LockDeleted,
            Some(lock) if lock.create_revision != term.token => Reason::LockDeleted,
            Some(lock) if self.is_as_claimed(lock) => return,
            Some(_) => Reason::LockOverwritten,
        };
        // A user or program that removes a leader's key wants another leader. So this candidate leaves the line,
        // because an heir that does not claim would delay the others. In jeopardy, the key has most likely expired.
        if !self.link.is_in_jeopardy() {
            self.leave_line();
        }
        self.forget_ahead();
        self.link.lose(reason);
    }

    fn start_watches(&mut self, now: ClockReading) {
        let Some(endpoint) = self.endpoints.preferred() else { return };
        let acknowledge_by = self.timeouts().overdue_at(now.boot);
        let target = self.lock_watch_target();
        self.watches.close_unless(Watched::Lock, &target, &mut self.out);
        if let Some(at) = self.observed_lock.at() {
            self.watches.open(Watched::Lock, endpoint, target, at, acknowledge_by, &mut self.out);
            if self.held_lease().is_some() && !self.is_queue() {
                let own = WatchTarget::Candidate(self.key_name());
                self.watches.open(Watched::OwnKey, endpoint, own, at, acknowledge_by, &mut self.out);
            }
        }
        self.watch_held_key(endpoint, acknowledge_by);
        if !self.link.is_follower() {
            self.watches.close(Watched::Ahead, &mut self.out);
        } else if let Some(target) = self.ahead_watch_target() {
            let at = self.line.ahead_revision();
            self.watches.open(Watched::Ahead, endpoint, target, at, acknowledge_by, &mut self.out);
        }
    }

    /// What to watch to notice that another candidate is directly ahead of this one. The heir watches all keys,
    /// because the first pod of a newer revision gets ahead of it, and so can a higher priority and a ready pod.
    fn ahead_watch_target(&self) -> Option<WatchTarget> {
        match self.line.ahead() {
            Ahead::Unknown => None,
            Ahead::Nobody => {
                let says_readiness = !self.is_queue() && self.link.desired.readiness != Readiness::Unknown;
                let can_be_passed = self.pod_revision().is_some() || self.has_room_in_front() || says_readiness;
                can_be_passed.then_some(WatchTarget::Line)
            }
            Ahead::Candidate { identity, .. } => Some(WatchTarget::Candidate(identity.clone())),
        }
    }

    /// Whether the priority of the next candidate to register may count.
    fn has_room_in_front(&self) -> bool {
        !self.is_queue() && !self.line.is_longer_than(self.keys.front)
    }

    pub(super) fn on_watch_created(&mut self, now: ClockReading, watch: WatchId, header: Header) {
        self.accept_watch_header(now, watch, header);
    }

    /// Returns what the watch is for, if its answer may be used.
    fn accept_watch_header(&mut self, now: ClockReading, watch: WatchId, header: Header) -> Option<Watched> {
        let (purpose, endpoint) = self.watches.find(watch)?;
        if !self.accept_header(now, endpoint, header, None) {
            self.give_up_watch(now, watch);
            return None;
        }
        self.watches.note_answer(watch);
        Some(purpose)
    }

    pub(super) fn on_watch_changed(
        &mut self,
        now: ClockReading,
        watch: WatchId,
        header: Header,
        change: WatchedChange,
    ) {
        let Some(purpose) = self.accept_watch_header(now, watch, header) else { return };
        let is_of_lock = purpose == Watched::Lock;
        if is_of_lock && self.is_queue() {
            self.on_front_changed(now, &change);
        } else if is_of_lock {
            if self.settings.part == Participation::Observer && !matches!(change, WatchedChange::Announced(..)) {
                // An observer has no place in the line to find, so nothing else makes it read the line before the next
                // TTL.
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
        } else if purpose == Watched::Ahead {
            self.on_ahead_changed(&change);
        } else if let WatchedChange::CandidatePut(key) = change {
            self.on_own_key_seen(&key);
        } else if purpose == Watched::Held {
            self.on_held_key_read(now, change.revision(), None);
        } else {
            self.on_own_key_gone(change.revision());
        }
    }

    /// Finds the place again if the candidate ahead was deleted or has registered again, if a key was amended, or
    /// if a pod has registered that may claim before the heir.
    fn on_ahead_changed(&mut self, change: &WatchedChange) {
        let still_ahead = match (change, self.line.ahead()) {
            (WatchedChange::CandidatePut(key), _) if key.is_amended() => false,
            (WatchedChange::CandidatePut(key), Ahead::Nobody) => {
                let is_later = self.place().is_none_or(|place| key.create_revision > place);
                let is_other_revision =
                    key.pod_revision().zip(self.pod_revision()).is_some_and(|(new, own)| new != own);
                let may_be_higher = key.priority() > self.own_key.priority() && self.has_room_in_front();
                let is_readier = key.readiness().turn() < self.link.desired.readiness.turn();
                let has_only_worker = key.has_worker() && !self.link.desired.has_worker;
                !(is_later && (is_other_revision || may_be_higher || is_readier || has_only_worker))
            }
            (WatchedChange::CandidatePut(key), Ahead::Candidate { create_revision, .. }) => {
                key.create_revision == *create_revision
            }
            (
                WatchedChange::CandidatePut(_)
                | WatchedChange::Deleted(_)
                | WatchedChange::LockPut(_)
                | WatchedChange::Announced(..),
                _,
            ) => false,
        };
        if !still_ahead {
            self.forget_ahead();
        }
    }

    pub(super) fn on_watch_ended(&mut self, now: ClockReading, watch: WatchId, error: CallError) {
        if let Some((_, endpoint)) = self.watches.find(watch) {
            self.report(failure(endpoint, Operation::Watch, error));
            self.on_watch_gone(now, watch);
        }
    }

    /// Cancels a watch that cannot be trusted.
    fn give_up_watch(&mut self, now: ClockReading, watch: WatchId) {
        self.out.push(Effect::Etcd(EtcdEffect::Unwatch(watch)));
        self.on_watch_gone(now, watch);
    }

    /// After a watch has ended: read again, then watch from that revision on.
    fn on_watch_gone(&mut self, now: ClockReading, gone: WatchId) {
        if self.watches.forget(gone) == Some(Watched::Ahead) {
            self.forget_ahead();
        }
        self.reads.back_off(now.boot, &mut self.out.random);
    }

    pub(super) fn expire_watches(&mut self, now: ClockReading) {
        for (watch, endpoint) in self.watches.overdue(now.boot) {
            self.note_failure(now, endpoint, Operation::Watch, timeout_error());
            self.give_up_watch(now, watch);
        }
    }

    pub(super) fn observation_deadline(&self) -> Option<Instant> {
        let read = (!self.pending.is_pending(Operation::Observe)).then_some(self.reads.due_at());
        self.watches.deadline().into_iter().chain(read).min()
    }
}
