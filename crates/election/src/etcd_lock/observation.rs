//! Finds out who holds the lock: with a read, and then with a watch from that revision on. The read is repeated at least
//! every TTL, because a watch can become silent, or lose a delete after a compaction or on an old server. Whatever shows
//! the lock key ends in `on_lock_observed`.

use bellwether_types::ids::{Priority, Revision};
use bellwether_types::time::ClockReading;

use super::facts::{Ahead, Registration};
use super::line::{Rank, SkippableReads, candidate_ahead, watch_targets};
use super::requests::WatchPurpose;
use super::{EtcdLock, deputy, queue, switchover};
use crate::contract::{DesiredState, StandbySearch};
use crate::etcd::{Call, CandidateKey, Header, LockKey, Operation, Place, WatchTarget};
use crate::notice::Notice;
use crate::reason::Reason;

impl EtcdLock {
    pub(super) fn advance_observation(&mut self, now: ClockReading) {
        let facts = &self.facts;
        let must_find_ahead =
            facts.link.is_follower() && facts.place().is_some() && *facts.line.ahead() == Ahead::Unknown;
        let is_needed = !facts.observed_lock.is_known() || must_find_ahead;
        if self.reads.is_due(now.boot, is_needed) && !self.requests.is_pending(Operation::Observe) {
            let place = facts.place().map(|at| Place {
                at,
                // A candidate that registered later may be ahead of this one, unless an older one is ahead anyway.
                last: facts.pod_revision().is_some() && !facts.line.ahead().registered_before(at),
                unless: self.skippable_reads.keys_to_check(facts, at),
            });
            self.request(now, Call::Observe { place });
        }
        if !self.reads.is_backing_off() {
            self.start_watches(now);
        }
    }

    fn start_watches(&mut self, now: ClockReading) {
        let Some(endpoint) = self.requests.endpoints.preferred() else { return };
        let acknowledge_by = self.requests.timeouts().overdue_at(now.boot);
        let (facts, watches, out) = (&self.facts, &mut self.requests.watches, &mut self.out);
        let target = watch_targets::for_lock(facts, self.successor.is(&facts.settings.identity));
        watches.close_unless(WatchPurpose::Lock, &target, out);
        if let Some(at) = facts.observed_lock.at() {
            watches.open(WatchPurpose::Lock, endpoint, target, at, acknowledge_by, out);
            if facts.lease.held().is_some() && !facts.layout().is_queue() {
                let own = WatchTarget::Candidate(facts.key_name());
                watches.open(WatchPurpose::OwnKey, endpoint, own, at, acknowledge_by, out);
            }
        }
        match self.deleted_lock.watch_after() {
            Some(at) => watches.open(WatchPurpose::Held, endpoint, WatchTarget::Held, at, acknowledge_by, out),
            None => watches.close(WatchPurpose::Held, out),
        }
        if !facts.link.is_follower() {
            watches.close(WatchPurpose::Ahead, out);
        } else if let Some(target) = watch_targets::for_candidate_ahead(facts) {
            watches.open(WatchPurpose::Ahead, endpoint, target, facts.line.ahead_revision(), acknowledge_by, out);
        }
    }

    /// Handles a read of the lock key and the line. `around` has this candidate's neighbours, if they were requested.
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
        let total = total.saturating_sub(queue::drop_second_keys(&mut candidates));
        let candidates = &candidates[..];
        self.skippable_reads =
            around.as_ref().zip(self.facts.place()).map_or_else(SkippableReads::default, |(around, place)| {
                SkippableReads::after_read(around, place, self.facts.etcd.front, total)
            });
        let mut known = around.map(|around| [candidates, &around].concat());
        known.as_mut().map(queue::drop_second_keys);
        self.facts.line.on_read(candidates, total);
        self.announcement.on_line_read(&self.facts);
        self.on_lock_key_read(now, header, lock);
        self.leader_address.on_keys_read(&self.facts, candidates);
        if self.facts.link.desired.search == StandbySearch::Passive {
            self.facts.link.notify(switchover::standbys(&self.facts, candidates));
        }
        // This comes after `on_lock_key_read`, which forgets the candidate ahead if that candidate leads now.
        if let Some((known, place)) = known.zip(self.facts.place()) {
            let DesiredState { readiness, has_worker, .. } = self.facts.link.desired;
            let unlisted = Rank { readiness, revision: self.facts.pod_revision(), has_worker, priority: Priority(0) };
            let ahead = candidate_ahead(place, unlisted, &known, self.facts.lock_key(), self.facts.etcd.front);
            self.set_ahead(ahead, header.revision);
        }
    }

    /// Handles a read that has skipped the line, because the keys before this candidate's still exist.
    pub(super) fn on_line_read_skipped(&mut self, now: ClockReading, header: Header, lock: Option<LockKey>) {
        self.skippable_reads.on_skipped();
        self.plan_next_read(now, lock.as_ref());
        // A watch that is opened again starts at this revision. An older one may have been compacted.
        self.facts.line.set_ahead(self.facts.line.ahead().clone(), header.revision);
        self.on_lock_key_read(now, header, lock);
        if !self.facts.link.is_follower() {
            // This candidate has become the leader meanwhile, and its announcement may wait for a read of the line.
            self.reads.read_at(now.boot);
        }
    }

    /// Plans the next regular read. If this read contradicts the watch, the watch has missed a change and is replaced.
    fn plan_next_read(&mut self, now: ClockReading, lock: Option<&LockKey>) {
        let (is_known, is_same) = (self.facts.observed_lock.is_known(), self.facts.lock_key() == lock);
        if is_known && !is_same {
            self.requests.watches.close(WatchPurpose::Lock, &mut self.out);
        }
        self.reads.on_read(is_known && is_same, now.boot.after(self.facts.settings.timings.of_standby().lease_ttl()));
        self.leader_address.repeat_missed_lookup();
    }

    fn on_lock_key_read(&mut self, now: ClockReading, header: Header, lock: Option<LockKey>) {
        if lock.is_none() && self.successor.on_lock_read_as_free(&self.facts, header.revision) {
            self.requests.give_up(Operation::ReadSuccessor);
        }
        self.on_lock_observed(now, header.revision, lock);
        self.term_ends.on_lock_read(now.boot, &self.facts);
        if !self.facts.observed_lock.is_known() {
            // The read is older than the last release, so it was ignored.
            self.reads.back_off(now.boot, &mut self.out.random);
        }
    }

    /// Stores the lock key as of the revision `at`, unless a newer state is known. A leader without its key stops here.
    pub(super) fn on_lock_observed(&mut self, now: ClockReading, at: Revision, lock: Option<LockKey>) {
        self.note_moved_lock(now, lock.as_ref());
        if !self.facts.observed_lock.update(now.boot, at, lock) || self.detect_store_restore(now, at) {
            return;
        }
        if self.deleted_lock.on_lock_observed(now.boot, &self.facts) {
            self.reads.read_by(now.boot);
        }
        if let Some(create_revision) = self.deleted_lock.new_own_held_key(&self.facts) {
            self.facts.lease.change(|lease| lease.on_held_key_seen(create_revision));
        }
        if let Some(lock) = self.facts.lock_key() {
            if lock.lease.is_none() {
                let (key, holder) = (queue::lock_target(&self.facts), lock.holder.clone());
                self.out.report(Notice::LockWithoutLease { key, holder });
            }
            if queue::is_ahead_leading(&self.facts, lock) {
                self.set_ahead(Ahead::Unknown, at);
            }
            self.campaign.on_lock_held();
            // If the watch shows this candidate's own claim first, its response is still awaited: it saves a renewal.
            if !self.facts.holds_lock() {
                self.requests.give_up(Operation::Claim);
            }
        }
        if self.successor.on_lock_observed(&self.facts) {
            self.requests.give_up(Operation::ReadSuccessor);
        }
        self.end_term_if_lock_lost();
        self.note_unused_lock(now);
    }

    /// A leader stops leading at once if its key was deleted or overwritten.
    fn end_term_if_lock_lost(&mut self) {
        let Some(term) = self.facts.link.term() else { return };
        let reason = match self.facts.lock_key() {
            None => Reason::LockDeleted,
            Some(lock) if lock.create_revision != term.token => Reason::LockDeleted,
            Some(lock) if self.facts.is_own_lock_key(lock) => return,
            Some(_) => Reason::LockOverwritten,
        };
        // A user or program that removes a leader's key wants another leader. So this candidate leaves the line,
        // because an heir that does not claim would delay the others. In jeopardy, the key has most likely expired.
        if self.facts.link.is_in_jeopardy() {
            // Whatever has cut this leader off may have silenced its watches, and a later read would not reveal that.
            self.requests.watches.close_all(&mut self.out);
        } else {
            self.facts.leave_line();
        }
        self.forget_ahead();
        self.facts.link.report_lost(reason);
    }

    /// Also runs in every `advance`, because if etcd responds to nothing but keep-alives, no read triggers it.
    pub(super) fn note_unused_lock(&mut self, now: ClockReading) {
        if let Some(renew_at) = self.unused_lock.update(now.boot, &self.facts, &self.requests) {
            self.facts.lease.renew_by(renew_at);
        }
    }

    /// Handles a version of the key with this candidate's name, whoever has written it.
    pub(super) fn on_own_key_seen(&mut self, key: &CandidateKey) {
        // Old versions do not count: until a restarted process writes the key, it has the earlier process's nonce.
        if self.facts.lease.has_key(key) && self.facts.own_key.is_current(key) && self.facts.is_superseded(Some(key)) {
            self.on_superseded();
        } else if self.facts.place() == Some(key.create_revision) {
            self.facts.own_key.on_read(key);
        }
    }

    /// Handles the lock key and this candidate's key from one revision, which a leader with a deputy depends on.
    pub(super) fn on_own_keys_read(&mut self, at: Revision, lock: Option<&LockKey>, key: Option<CandidateKey>) {
        let Some(token) = deputy::appointing_token(&self.facts) else { return };
        if let Some(named) = self.appointment.named(token, at, lock, key.as_ref()) {
            self.facts.link.notify(named);
        }
        if self.facts.own_key.stored().is_some_and(|known| known.mod_revision <= at) {
            self.facts.on_own_key_returned(key);
        }
    }

    /// Notices when another writer has changed or deleted this candidate's own key.
    fn check_registration(&mut self, at: Revision, listed: &[CandidateKey], total: u64) {
        let name = self.facts.key_name();
        let mine = listed.iter().find(|candidate| candidate.identity == name);
        if let Some(key) = mine {
            if key.is_invited()
                && self.facts.own_key.stored().is_some_and(|known| known.mod_revision < key.mod_revision)
            {
                // The watch has missed a leader's invitation to a switchover, so it is opened again.
                self.requests.watches.close(WatchPurpose::OwnKey, &mut self.out);
            }
            self.on_own_key_seen(key);
        }
        let is_blocked = self.facts.layout().is_queue()
            && self.facts.link.is_follower()
            && self.is_blocked()
            && !self.facts.must_keep_keys();
        if self.facts.own_key.state() == Registration::None && (!self.belongs_in_line() || is_blocked) {
            self.remove_late_key(listed);
        }
        let Some(create_revision) = self.facts.place() else { return };
        if at < create_revision {
            return;
        }
        let complete = u64::try_from(listed.len()).is_ok_and(|listed| listed == total);
        if mine.map_or(complete, |key| key.create_revision != create_revision) {
            self.facts.own_key.forget();
        }
    }

    /// Deletes a candidate key that a delayed claim has written after this candidate had left the line.
    fn remove_late_key(&mut self, listed: &[CandidateKey]) {
        let Some(lease) = self.facts.lease.id() else { return };
        let name = self.facts.key_name();
        let mine = |key: &&CandidateKey| key.identity == name && key.lease == Some(lease);
        if let Some(create_revision) = listed.iter().find(mine).map(|key| key.create_revision) {
            self.facts.own_key.leave(create_revision);
        }
    }
}
