//! Finds out who holds the lock: with a read, and then with a watch from that revision on (`watches.rs`). The read is
//! repeated at least every TTL, because a watch can become silent, or lose a delete after a compaction or on an old
//! server. Whatever shows the lock key ends in `on_lock_observed`.

mod observed_lock;
mod read_schedule;
mod watches;

use super::EtcdLock;
use super::line::{Ahead, Rank, SkippableReads, candidate_ahead};
use super::queue::drop_second_keys;
use super::requests::WatchPurpose;
use crate::election::contract::{DesiredState, StandbySearch};
use crate::election::etcd::{Call, CandidateKey, Header, LockKey, Operation, Place};
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::ids::{Priority, Revision};
use crate::time::{ClockReading, Instant};
pub use observed_lock::ObservedLock;
pub use read_schedule::ReadSchedule;

impl EtcdLock {
    pub(super) fn advance_observation(&mut self, now: ClockReading) {
        let is_needed = !self.observed_lock.is_known() || self.must_find_ahead();
        if self.reads.is_due(now.boot, is_needed) && !self.pending.is_pending(Operation::Observe) {
            let place = self.place().map(|at| Place {
                at,
                last: self.must_read_newest_candidate(at),
                unless: self.keys_to_check(at),
            });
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
    fn must_read_newest_candidate(&self, place: Revision) -> bool {
        self.pod_revision().is_some() && !self.line.ahead().registered_before(place)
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
        let total = total.saturating_sub(drop_second_keys(&mut candidates));
        let candidates = &candidates[..];
        self.skippable_reads =
            around.as_ref().zip(self.place()).map_or_else(SkippableReads::default, |(around, place)| {
                SkippableReads::after_read(around, place, self.etcd.front, total)
            });
        let mut known = around.map(|around| [candidates, &around].concat());
        known.as_mut().map(drop_second_keys);
        self.line.on_read(candidates, total);
        self.on_candidates_counted();
        self.on_lock_key_read(now, header, lock);
        self.note_leader_address(candidates);
        if self.link.desired.search == StandbySearch::Passive {
            self.report_standbys(candidates);
        }
        // This comes after `on_lock_key_read`, which forgets the candidate ahead if that candidate leads now.
        if let Some((known, place)) = known.zip(self.place()) {
            let DesiredState { readiness, has_worker, .. } = self.link.desired;
            let unlisted = Rank { readiness, revision: self.pod_revision(), has_worker, priority: Priority(0) };
            let ahead = candidate_ahead(place, unlisted, &known, self.observed_lock.lock(), self.etcd.front);
            self.set_ahead(ahead, header.revision);
        }
    }

    /// Plans the next regular read. If this read contradicts the watch, the watch has missed a change and is replaced.
    pub(super) fn plan_next_read(&mut self, now: ClockReading, lock: Option<&LockKey>) {
        let (is_known, is_same) = (self.observed_lock.is_known(), self.observed_lock.lock() == lock);
        if is_known && !is_same {
            self.watches.close(WatchPurpose::Lock, &mut self.out);
        }
        self.reads.on_read(is_known && is_same, now.boot.after(self.settings.timings.of_standby().lease_ttl()));
        self.repeat_missed_lookup();
    }

    pub(super) fn on_lock_key_read(&mut self, now: ClockReading, header: Header, lock: Option<LockKey>) {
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
            self.watches.close(WatchPurpose::Ahead, &mut self.out);
        }
    }

    /// Stores the lock key as of the revision `at`, unless a newer state is known. A leader without its key stops here.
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
            let is_own = self.holds_lock();
            if self.is_ahead_leading(lock) {
                self.set_ahead(Ahead::Unknown, at);
            }
            self.campaign.forget_claim_delay();
            // If the watch shows this candidate's own claim first, its response is still awaited: it saves a renewal.
            if !is_own {
                self.pending.give_up(Operation::Claim);
            }
        }
        self.note_lock_for_successor();
        self.end_term_if_lock_lost();
        self.note_unused_lock(now);
    }

    /// A leader stops leading at once if its key was deleted or overwritten.
    fn end_term_if_lock_lost(&mut self) {
        let Some(term) = self.link.term() else { return };
        let reason = match self.observed_lock.lock() {
            None => Reason::LockDeleted,
            Some(lock) if lock.create_revision != term.token => Reason::LockDeleted,
            Some(lock) if self.is_own_lock_key(lock) => return,
            Some(_) => Reason::LockOverwritten,
        };
        // A user or program that removes a leader's key wants another leader. So this candidate leaves the line,
        // because an heir that does not claim would delay the others. In jeopardy, the key has most likely expired.
        if self.link.is_in_jeopardy() {
            // Whatever has cut this leader off may have silenced its watches, and a later read would not reveal that.
            self.watches.close_all(&mut self.out);
        } else {
            self.leave_line();
        }
        self.forget_ahead();
        self.link.report_lost(reason);
    }

    pub(super) fn observation_deadline(&self) -> Option<Instant> {
        let read = (!self.pending.is_pending(Operation::Observe)).then_some(self.reads.due_at());
        self.watches.deadline().into_iter().chain(read).min()
    }
}
