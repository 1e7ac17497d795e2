//! Checks that each response comes from this candidate's store, and that this store has lost nothing. `damaged_store/`
//! decides what a response means, and this file changes the lock accordingly.

use bellwether_types::ids::{EndpointId, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::EtcdLock;
use super::damaged_store::{KnownBlocker, Recheck, can_compare_stores, has_rival, is_own_key};
use super::requests::SentRequest;
use crate::contract::LockUpdate;
use crate::effect::Effect;
use crate::etcd::{Blockers, Body, EtcdEffect, Header, HeldKey, Operation, Response};
use crate::notice::Notice;
use crate::reason::Reason;

impl EtcdLock {
    /// Returns `false` if a response comes from another store, or shows that the store was reset. `min_revision` is
    /// present for a linearizable response, which cannot be older than what was known before its request.
    pub(super) fn accept_header(
        &mut self,
        now: ClockReading,
        endpoint: EndpointId,
        header: Header,
        min_revision: Option<Revision>,
    ) -> bool {
        if self.requests.endpoints.is_refused(endpoint) {
            return false;
        }
        if !self.requests.endpoints.note_response(endpoint, header.cluster) {
            self.on_other_store(now, endpoint, header);
            return false;
        }
        if self.has_no_recent_response(now) {
            self.facts.lease.renew_by(now.boot);
        }
        self.requests.reachability.note_response(now.boot);
        min_revision.is_none_or(|min| header.revision >= min || self.on_store_reset(now, min, header.revision))
    }

    /// Whether etcd has sent no response for one lease TTL. Keep-alives then pause until a read succeeds. If etcd is
    /// down, it keeps the lease until it is back, and if it has expired the lease, they are useless. But if only etcd's
    /// responses are lost, each keep-alive would hold the lock although no candidate leads.
    pub(super) fn has_no_recent_response(&self, now: ClockReading) -> bool {
        self.requests.reachability.is_silent_for(now.boot, self.facts.lease_ttl())
    }

    /// Remembers the revision of each response from this candidate's store, even of one that was given up. If the store
    /// shows a lower revision later, it was reset, and a candidate that knew the higher one must not lead in it.
    pub(super) fn note_revision(&mut self, source: Option<EndpointId>, header: Header) {
        if !self.requests.endpoints.is_pinned_cluster(header.cluster) {
            return;
        }
        if let Some(endpoint) = source {
            self.requests.endpoints.note_revision(endpoint, header.revision);
        }
        if self.stores.is_from_own_store(&self.facts, &self.requests.endpoints, source) {
            self.facts.history.note_revision(header.revision);
        }
    }

    /// Handles a linearizable response with a lower revision than was known before its request: the store was reset.
    /// Returns whether the response may be used. Only a candidate that has seen a reset before may use it, because that
    /// candidate cannot lead.
    fn on_store_reset(&mut self, now: ClockReading, seen: Revision, shows: Revision) -> bool {
        let had_seen_reset = self.facts.has_seen_reset();
        if had_seen_reset {
            self.facts.observed_lock.forget(Revision(0));
        } else {
            self.out.report(Notice::StoreReset { seen, now: shows });
            self.give_up_store(now);
        }
        self.facts.history.restart_at(shows);
        self.requests.endpoints.forget_revisions();
        had_seen_reset
    }

    /// Detects a restored store by the token of its lock key. Each new lock key has a higher token than the one before.
    /// Any other token shows that the store was restored and has since reached every revision that this candidate knew.
    /// Nothing else shows this.
    pub(super) fn detect_store_restore(&mut self, now: ClockReading, at: Revision) -> bool {
        let Some(lock) = self.facts.observed_lock.lock() else { return false };
        let Err(newest) = self.facts.history.note_lock(at, lock) else { return false };
        self.out.report(Notice::StoreReset { seen: newest, now: lock.create_revision });
        self.give_up_store(now);
        true
    }

    /// Keeps this candidate from leading until its process is restarted. It releases everything and only follows the
    /// leader. If clients may still rely on its 200 responses, it lets the lease expire instead of revoking it.
    fn give_up_store(&mut self, now: ClockReading) {
        self.facts.history.lose(self.requests.endpoints.revisions());
        self.blocker.clear();
        self.deleted_lock.forget_store();
        let must_expire = self.facts.must_keep_keys()
            || self.facts.link.term().is_some()
            || (self.facts.link.is_follower() && self.recovery.is_resuming());
        if self.facts.link.term().is_some() {
            self.facts.link.report_lost(Reason::StoreReset);
        }
        self.requests.pending.give_up_all();
        self.requests.watches.close_all(&mut self.out);
        // The revisions of a reset store start again from a lower number.
        self.facts.observed_lock.forget(Revision(0));
        self.forget_ahead();
        self.facts.own_key.forget();
        if must_expire {
            self.drop_lease();
        } else {
            self.revoke_lease(now);
        }
        self.reads.read_at(now.boot);
    }

    pub(super) fn on_blockers_read(&mut self, now: ClockReading, at: Revision, blockers: Blockers) {
        if self.facts.has_seen_reset() || !self.blocker.update(at, blockers, self.facts.settings.epoch) {
            return;
        }
        self.on_held_key_read(now, at, blockers.held);
        if let Some(blocker) = self.blocker.get() {
            self.out.report(blocker.notice());
        }
    }

    pub(super) fn on_held_key_read(&mut self, now: ClockReading, at: Revision, held: Option<HeldKey>) {
        if self.deleted_lock.on_held_key_read(now.boot, at, held)
            && let Some((held, lease)) = held.zip(self.facts.lease.held_mut())
            && held.lease == Some(lease.id())
        {
            lease.on_held_key_seen(held.create_revision);
        }
    }

    /// A leader resigns, so it keeps the lock until its responses have expired. No watch reports the end of a blocker,
    /// so the candidate reads more often meanwhile.
    pub(super) fn resign_if_blocked(&mut self, now: ClockReading) {
        let Some(blocker) = self.blocker.get() else { return };
        self.campaign.note_ineligible(now.boot);
        self.reads.read_soon(now.boot);
        if self.facts.link.leading_term().is_some() {
            self.facts.link.notify(LockUpdate::MustResign(blocker.reason_to_resign()));
        }
    }

    /// Reads this candidate's key from each endpoint whose store is not known, and acts on the result so far.
    pub(super) fn compare_stores(&mut self, now: ClockReading) {
        self.stores.update(now.boot, &self.facts, &self.requests.endpoints);
        if Sabotage::NoStoreCheck.is_on() {
            return;
        }
        if can_compare_stores(&self.facts) {
            for endpoint in self.requests.endpoints.unchecked() {
                self.check_store(now, endpoint);
            }
            match Recheck::due(now.boot, &self.facts, &self.requests) {
                None => {}
                Some(Recheck::At(endpoint)) => self.check_store(now, endpoint),
                Some(Recheck::RegisterAgain) => {
                    self.requests.endpoints.forget_own_store();
                    self.facts.own_key.forget();
                    self.forget_ahead();
                }
            }
        }
        if self.stores.take_due_start_over(now.boot, &self.facts, &self.requests.endpoints) {
            self.start_over(now);
        }
        if self.queue.on_stores_compared(now.boot, &self.facts, &self.requests, self.stores.agreement()) {
            self.facts.leave_line();
        }
    }

    pub(super) fn check_store(&mut self, now: ClockReading, endpoint: EndpointId) {
        self.requests.check_store(self.send_rules(now), endpoint, &mut self.out);
    }

    pub(super) fn on_store_checked(
        &mut self,
        now: ClockReading,
        sent: &SentRequest,
        Response { header, body }: Response,
    ) {
        let Body::Confirmed { lock, candidate, blockers: _ } = body else {
            unreachable!("a store check got the response {body:?}")
        };
        let (endpoint, endpoints) = (sent.endpoint, &mut self.requests.endpoints);
        endpoints.end_silence(endpoint);
        if !candidate.is_some_and(|key| is_own_key(&self.facts, &key)) {
            endpoints.note_own_key_missing(now.boot, endpoint);
            if has_rival(now.boot, &self.facts, endpoints, endpoint, lock.as_ref()) {
                self.facts.link.notify(LockUpdate::MustResign(Reason::SeveralClusters));
            }
            return;
        }
        if header.revision < sent.min_revision {
            self.on_store_reset(now, sent.min_revision, header.revision);
            return;
        }
        if endpoints.is_refused(endpoint) {
            self.out.report(Notice::EndpointReadmitted { endpoint });
        }
        for other in endpoints.note_own_key_found(endpoint, sent.at.boot) {
            self.on_other_store(now, other, header);
            if self.facts.link.leading_term().is_some() {
                // Another candidate may lead in that store.
                self.check_store(now, other);
            }
        }
        self.facts.history.note_revision(self.requests.endpoints.revision(endpoint));
    }

    /// An endpoint that stays refused gets a new connection, because the open one may reach the other store for ever.
    pub(super) fn on_probed(&mut self, now: ClockReading, endpoint: EndpointId, Response { header, body }: Response) {
        let endpoints = &mut self.requests.endpoints;
        if endpoints.is_refused(endpoint) {
            endpoints.end_silence(endpoint);
            if self.stores.readmits_by_key(now.boot, &self.facts, endpoints)
                || !endpoints.is_pinned_cluster(header.cluster)
            {
                self.out.push(Effect::Etcd(EtcdEffect::Redial(endpoint)));
                if can_compare_stores(&self.facts) {
                    self.check_store(now, endpoint);
                }
                return;
            }
            endpoints.readmit(endpoint);
            self.out.report(Notice::EndpointReadmitted { endpoint });
        }
        if self.accept_header(now, endpoint, header, None) {
            self.requests.note_probe(endpoint, body, &mut self.out);
        }
    }

    /// Handles an endpoint that belongs to another store and that `EndpointPool` has already refused.
    fn on_other_store(&mut self, now: ClockReading, endpoint: EndpointId, found: Header) {
        let pinned = self.requests.endpoints.cluster().unwrap_or(found.cluster);
        let found = found.cluster;
        self.requests.watches.close_on(endpoint, &mut self.out);
        if self.facts.link.is_starting() {
            self.out.report(Notice::SeveralClusters { endpoint, pinned, found });
            return;
        }
        self.out.report(Notice::EndpointRefused { endpoint, pinned, found });
        self.out.push(Effect::Etcd(EtcdEffect::Redial(endpoint)));
        self.requests.note_failure_if_no_endpoint_is_left(now.boot, true);
    }

    /// The first registration decides which store is this candidate's. Earlier reads may have come from another one.
    pub(super) fn bind_to_store(&mut self, registration: Header) {
        if self.facts.link.is_starting() && self.facts.etcd.endpoints > 1 {
            self.forget_store();
            self.requests.give_up(Operation::Observe);
            self.facts.history.note_revision(registration.revision);
        }
    }

    fn start_over(&mut self, now: ClockReading) {
        if let Some((lease, endpoint)) = self.facts.lease.id().zip(self.requests.endpoints.preferred()) {
            self.revoke_once(now, endpoint, lease);
        }
        self.drop_lease();
        self.requests.pending.give_up_all();
        self.requests.direct.give_up_probes();
        self.requests.direct.give_up_store_checks();
        self.requests.endpoints.start_over(now.boot);
        // A standby has followed its store. If the larger one is behind, it may have replaced that store.
        let history = self.facts.link.is_standing_by().then(|| self.facts.history.clone());
        self.forget_store();
        if let Some(history) = history {
            self.facts.history = history;
        }
        self.reads.read_at(now.boot);
    }

    /// Forgets everything that may come from another store.
    fn forget_store(&mut self) {
        self.requests.watches.close_all(&mut self.out);
        self.forget_ahead();
        self.facts.own_key.forget_store();
        self.facts.observed_lock.forget(Revision(0));
        self.facts.history.forget_store();
        self.blocker = KnownBlocker::default();
        self.deleted_lock.forget_store();
    }
}
