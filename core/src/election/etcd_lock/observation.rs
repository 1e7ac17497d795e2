//! Finds out who holds the lock: with a read, then with a watch from that revision on. The read is repeated at least
//! every TTL, because deletes can be lost (old servers, compaction) and watches can become silent.

use std::time::Duration;

use super::calls::{Call, EtcdEffect, Operation, Place, WatchTarget};
use super::errors::CallError;
use super::keys::{CandidateKey, LockKey};
use super::line;
use super::observed_state::{ActiveWatch, Ahead, Registration};
use super::replies::{Header, WatchedChange};
use super::{EtcdLock, SeenLock, failure, timeout_error};
use crate::election::effect::Effect;
use crate::election::ids::{EndpointId, Revision, WatchId};
use crate::election::instant::{Instant, Reading};
use crate::election::notice::{Notice, Reason};
use crate::election::settings::Participation;
use crate::election::view::CandidateView;

/// How long a renewal waits for the answer to a claim. The watch may show this candidate's own claim before the answer
/// arrives. That answer usually allows the candidate to lead without another renewal. It will arrive soon, and a
/// renewal in between would only delay it.
const CLAIM_ANSWER_TIMEOUT: Duration = Duration::from_millis(100);

impl EtcdLock {
    pub(super) fn advance_observation(&mut self, now: Reading) {
        let due = !self.observed_lock.is_known() || self.must_find_ahead() || now.boot >= self.observe_at;
        if due && now.boot >= self.observe_not_before() && !self.pending.is_pending(Operation::Observe) {
            let place = self.place().map(|at| Place { at, last: self.must_know_last(at) });
            self.request(now, Call::Observe { place });
        }
        if self.is_observation_fresh {
            self.start_watches(now);
        }
    }

    /// Reads again within one keep-alive interval.
    pub(super) fn observe_soon(&mut self, now: Reading) {
        self.observe_at = self.observe_at.min(now.boot.after(self.settings.timings.keepalive_interval()));
    }

    /// The earliest time for the next read. After a watch has failed, `observe_at` contains a backoff.
    fn observe_not_before(&self) -> Instant {
        if self.is_observation_fresh { Instant::from_nanos(0) } else { self.observe_at }
    }

    /// This candidate's place in the line, if it is registered.
    pub(super) const fn place(&self) -> Option<Revision> {
        match self.registration {
            Registration::Registered { create_revision } => Some(create_revision),
            Registration::None | Registration::Taken { .. } | Registration::Leaving { .. } => None,
        }
    }

    /// Whether this candidate is in line but does not know which candidate is ahead of it.
    fn must_find_ahead(&self) -> bool {
        self.link.is_follower() && self.place().is_some() && self.ahead == Ahead::Unknown
    }

    /// Whether a candidate that registered later may be ahead of this one in the line. This does not matter if an older
    /// candidate is ahead anyway.
    fn must_know_last(&self, place: Revision) -> bool {
        self.pod_revision().is_some() && !self.ahead.registered_before(place)
    }

    /// `around` contains the candidates next to this one in the line, if they were requested.
    pub(super) fn on_observed(
        &mut self,
        now: Reading,
        header: Header,
        lock: Option<LockKey>,
        around: Option<Vec<CandidateKey>>,
        candidates: Vec<CandidateKey>,
        total: u64,
    ) {
        self.front_key = candidates.first().filter(|_| self.is_queue()).map(|first| first.identity.clone());
        self.observe_at = now.boot.after(self.lease_ttl());
        self.verify_watches(lock.as_ref());
        self.check_registration(header.revision, &candidates, total);
        let known = around.map(|around| [candidates.clone(), around].concat());
        self.candidates = candidates
            .into_iter()
            .map(|key| CandidateView { identity: key.owner().clone(), record: key.record })
            .collect();
        self.candidates_total = total;
        self.on_candidates_counted();
        self.is_observation_fresh = true;
        self.on_lock_observed(now, header.revision, lock);
        if !self.observed_lock.is_known() {
            // The read is older than the last release, so it was ignored. Read again, but after a backoff, so that
            // reads do not repeat as fast as etcd answers.
            self.is_observation_fresh = false;
            self.observe_at = now.boot.after(self.watch_backoff.next_random(&mut self.out.random));
        }
        // After `on_lock_observed`, which forgets the candidate ahead if that one leads now. The read shows the new one.
        if let Some((known, place)) = known.zip(self.place()) {
            let ahead = line::ahead(place, self.pod_revision(), &known, self.observed_lock.lock());
            self.set_ahead(ahead, header.revision);
        }
    }

    /// Compares what the watch has reported with a read of the same key. If they differ, the watch is replaced. If they
    /// agree, and no watch has failed since the read before, the watch works and its backoff is reset.
    fn verify_watches(&mut self, read: Option<&LockKey>) {
        if !self.observed_lock.is_known() {
            return;
        }
        if self.observed_lock.lock() != read {
            self.drop_lock_watch();
        } else if self.is_observation_fresh {
            self.watch_backoff.reset();
        }
    }

    /// Notices when another writer has deleted this candidate's own key.
    fn check_registration(&mut self, at: Revision, listed: &[CandidateKey], total: u64) {
        let is_kept_out = self.is_queue() && self.link.is_follower() && self.is_kept_out() && !self.must_keep_lock();
        if self.registration == Registration::None && (!self.belongs_in_line() || is_kept_out) {
            self.remove_late_key(listed);
        }
        let Registration::Registered { create_revision } = self.registration else { return };
        if at < create_revision {
            return;
        }
        let complete = u64::try_from(listed.len()).is_ok_and(|listed| listed == total);
        let name = self.key_name();
        let mine = listed.iter().find(|candidate| candidate.identity == name);
        match mine {
            Some(key) if key.create_revision == create_revision => {}
            Some(_) => self.registration = Registration::None,
            None if complete => self.registration = Registration::None,
            None => {}
        }
    }

    /// A late claim can write this candidate's key although the candidate is not in line any more. This deletes such a
    /// key.
    fn remove_late_key(&mut self, listed: &[CandidateKey]) {
        let Some(lease) = self.held_lease().map(|lease| lease.id) else { return };
        let name = self.key_name();
        let mine = |key: &&CandidateKey| key.identity == name && key.lease == Some(lease);
        if let Some(create_revision) = listed.iter().find(mine).map(|key| key.create_revision) {
            self.registration = Registration::Leaving { create_revision };
        }
    }

    /// Forgets which candidate is ahead, so that the next observation finds it out.
    pub(super) fn forget_ahead(&mut self) {
        self.set_ahead(Ahead::Unknown, self.ahead_revision);
    }

    fn set_ahead(&mut self, ahead: Ahead, at: Revision) {
        if self.ahead != ahead {
            self.drop_ahead_watch();
        }
        self.ahead = ahead;
        self.ahead_revision = at;
    }

    /// Stores the state of the lock key at a revision, and reacts to it if this candidate holds the lock.
    pub(super) fn on_lock_observed(&mut self, now: Reading, at: Revision, lock: Option<LockKey>) {
        if !self.observed_lock.update(now.boot, at, lock) || self.detect_store_restore(now, at) {
            return;
        }
        if let Some(holder) =
            self.observed_lock.lock().filter(|lock| lock.lease.is_none()).map(|lock| lock.holder.clone())
        {
            self.report(Notice::LockWithoutLease { key: self.lock_target(), holder });
        }
        if let Some(lock) = self.observed_lock.lock() {
            let mine = self.held_lease().is_some_and(|lease| lock.lease == Some(lease.id));
            if self.is_ahead_leading(&self.ahead, lock) {
                self.set_ahead(Ahead::Unknown, at);
            }
            self.claim_delay = None;
            // The watch may show my own claim before the claim's answer arrives. Keep waiting for the answer, because
            // it can save a renewal.
            if !mine {
                self.pending.give_up(Operation::Claim);
            }
        }
        self.react_as_holder();
        self.note_idle_lock(now);
    }

    /// Detects a restored store by the token of its lock key. Each new lock key has a higher token than the one before.
    /// Any other token shows that the store was restored and has since reached every revision that this candidate knew.
    /// Nothing else shows this.
    fn detect_store_restore(&mut self, now: Reading, at: Revision) -> bool {
        let Some(lock) = self.observed_lock.lock() else { return false };
        let (newest, token) = (self.newest_lock, lock.create_revision);
        // A late answer shows an earlier state.
        if at < newest.at {
            return false;
        }
        if !newest.contradicts(lock) || self.is_barred() {
            self.newest_lock = SeenLock { at, token, lease: lock.lease };
            return false;
        }
        self.report(Notice::StoreReset { seen: newest.token, now: token });
        self.bar(now, self.known_history());
        true
    }

    /// A leader stops leading at once if its key was deleted or overwritten.
    fn react_as_holder(&mut self) {
        let Some(term) = self.link.term() else { return };
        let lease = self.held_lease().map(|lease| lease.id);
        let reason = match self.observed_lock.lock() {
            None => Reason::LockDeleted,
            Some(lock) if lock.create_revision != term.token => Reason::LockDeleted,
            Some(lock) if lock.lease == lease && lock.is_unmodified() => return,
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

    /// Updates `idle_since`. Runs at every `advance`, because if etcd answers nothing but keep-alives, no read
    /// triggers it.
    pub(super) fn note_idle_lock(&mut self, now: Reading) {
        if !self.is_held() || !(self.link.is_standing_by() || self.link.is_in_jeopardy()) {
            self.idle_since = None;
        } else if self.idle_since.is_none() && !self.is_unreachable {
            self.idle_since = Some(now.boot);
            let delay = if self.pending.is_pending(Operation::Claim) { CLAIM_ANSWER_TIMEOUT } else { Duration::ZERO };
            if let Some(lease) = self.held_lease_mut() {
                lease.renew_by(now.boot.after(delay));
            }
        }
    }

    fn start_watches(&mut self, now: Reading) {
        let Some(endpoint) = self.endpoints.preferred() else { return };
        let target = self.lock_watch_target();
        if self.lock_watch.as_ref().is_some_and(|watch| watch.target != target) {
            self.drop_lock_watch();
        }
        if self.lock_watch.is_none()
            && let Some(at) = self.observed_lock.at()
        {
            self.lock_watch = Some(self.start_watch(now, endpoint, target, at));
        }
        if !self.link.is_follower() {
            self.drop_ahead_watch();
        } else if self.ahead_watch.is_none()
            && let Some(target) = self.ahead_watch_target()
        {
            self.ahead_watch = Some(self.start_watch(now, endpoint, target, self.ahead_revision));
        }
    }

    /// What to watch to notice that another candidate is directly ahead of this one. The heir watches all
    /// registrations, because the first pod of a newer revision gets ahead of it.
    fn ahead_watch_target(&self) -> Option<WatchTarget> {
        match &self.ahead {
            Ahead::Unknown => None,
            Ahead::Nobody => self.pod_revision().map(|_| WatchTarget::Line),
            Ahead::Candidate { identity, .. } => Some(WatchTarget::Candidate(identity.clone())),
        }
    }

    fn start_watch(&mut self, now: Reading, endpoint: EndpointId, target: WatchTarget, known: Revision) -> ActiveWatch {
        let id = self.out.next_watch();
        let from = Revision(known.0 + 1);
        self.out.push(Effect::Etcd(EtcdEffect::Watch { watch: id, endpoint, target: target.clone(), from }));
        ActiveWatch { id, endpoint, target, acknowledge_by: Some(now.boot.after(self.attempt_timeout())) }
    }

    pub(super) fn on_watch_created(&mut self, now: Reading, watch: WatchId, header: Header) {
        let Some(endpoint) = self.watch_mut(watch).map(|watch| watch.endpoint) else { return };
        if !self.accept_header(now, endpoint, header, None) {
            self.give_up_watch(now, watch);
            return;
        }
        if let Some(watch) = self.watch_mut(watch) {
            watch.acknowledge_by = None;
        }
    }

    pub(super) fn on_watch_changed(&mut self, now: Reading, watch: WatchId, header: Header, change: WatchedChange) {
        let Some(endpoint) = self.watch_mut(watch).map(|watch| watch.endpoint) else { return };
        if !self.accept_header(now, endpoint, header, None) {
            self.give_up_watch(now, watch);
            return;
        }
        let is_of_lock = self.lock_watch.as_ref().is_some_and(|lock_watch| lock_watch.id == watch);
        if is_of_lock && self.is_queue() {
            self.on_front_changed(now, &change);
        } else if is_of_lock {
            if self.settings.part == Participation::Observer && !matches!(change, WatchedChange::Announced(..)) {
                // An observer has no place in the line to find, so nothing else makes it read the line before the next
                // TTL.
                self.observe_at = now.boot;
            }
            let lock = match change {
                WatchedChange::LockPut(lock) => return self.on_lock_observed(now, lock.mod_revision, Some(lock)),
                WatchedChange::Announced(at, lock) => return self.on_lock_observed(now, at, Some(lock)),
                WatchedChange::Deleted(revision) => revision,
                WatchedChange::CandidatePut(_) => unreachable!("the lock watch is not on a candidate key"),
            };
            self.on_lock_observed(now, lock, None);
        } else {
            self.on_ahead_changed(&change);
        }
    }

    /// Finds the place again if the candidate ahead was deleted or has registered again, or if a pod of another
    /// revision has registered.
    fn on_ahead_changed(&mut self, change: &WatchedChange) {
        let still_ahead = match (change, &self.ahead) {
            (WatchedChange::CandidatePut(key), Ahead::Nobody) => {
                let is_later = self.place().is_none_or(|place| key.create_revision > place);
                !is_later || key.pod_revision().is_none() || key.pod_revision() == self.pod_revision()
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

    pub(super) fn on_watch_ended(&mut self, now: Reading, watch: WatchId, error: CallError) {
        if let Some(endpoint) = self.watch_mut(watch).map(|watch| watch.endpoint) {
            self.report(failure(endpoint, Operation::Watch, error));
            self.on_watch_gone(now, watch);
        }
    }

    /// Cancels a watch that cannot be trusted.
    fn give_up_watch(&mut self, now: Reading, watch: WatchId) {
        self.out.push(Effect::Etcd(EtcdEffect::Unwatch(watch)));
        self.on_watch_gone(now, watch);
    }

    /// After a watch has ended: read again, then watch from that revision on.
    fn on_watch_gone(&mut self, now: Reading, gone: WatchId) {
        if self.lock_watch.as_ref().is_some_and(|watch| watch.id == gone) {
            self.lock_watch = None;
        }
        if self.ahead_watch.as_ref().is_some_and(|watch| watch.id == gone) {
            self.ahead_watch = None;
            self.ahead = Ahead::Unknown;
        }
        if self.is_observation_fresh {
            self.is_observation_fresh = false;
            self.observe_at = now.boot.after(self.watch_backoff.next_random(&mut self.out.random));
        }
    }

    pub(super) fn expire_watches(&mut self, now: Reading) {
        let late = |watch: &ActiveWatch| watch.acknowledge_by.is_some_and(|by| now.boot >= by);
        let watches = self.lock_watch.iter().chain(&self.ahead_watch);
        let overdue: Vec<(WatchId, EndpointId)> =
            watches.filter(|watch| late(watch)).map(|watch| (watch.id, watch.endpoint)).collect();
        for (watch, endpoint) in overdue {
            self.note_failure(now, endpoint, Operation::Watch, timeout_error());
            self.give_up_watch(now, watch);
        }
    }

    /// Cancels the watches on this endpoint. If it does not answer in time, its watches may be silent too.
    pub(super) fn cancel_watches_on(&mut self, endpoint: EndpointId) {
        if self.lock_watch.as_ref().is_some_and(|watch| watch.endpoint == endpoint) {
            self.drop_lock_watch();
        }
        if self.ahead_watch.as_ref().is_some_and(|watch| watch.endpoint == endpoint) {
            self.drop_ahead_watch();
        }
    }

    pub(super) fn drop_watches(&mut self) {
        self.drop_lock_watch();
        self.drop_ahead_watch();
    }

    fn drop_lock_watch(&mut self) {
        if let Some(watch) = self.lock_watch.take() {
            self.out.push(Effect::Etcd(EtcdEffect::Unwatch(watch.id)));
        }
    }

    fn drop_ahead_watch(&mut self) {
        if let Some(watch) = self.ahead_watch.take() {
            self.out.push(Effect::Etcd(EtcdEffect::Unwatch(watch.id)));
        }
    }

    fn watch_mut(&mut self, id: WatchId) -> Option<&mut ActiveWatch> {
        self.lock_watch.as_mut().into_iter().chain(self.ahead_watch.as_mut()).find(|watch| watch.id == id)
    }

    pub(super) fn observation_deadline(&self) -> Option<Instant> {
        let watches = self.lock_watch.iter().chain(&self.ahead_watch);
        let acknowledge_by = watches.filter_map(|watch| watch.acknowledge_by);
        let observe = (!self.pending.is_pending(Operation::Observe)).then_some(self.observe_at);
        acknowledge_by.chain(observe).min()
    }
}
