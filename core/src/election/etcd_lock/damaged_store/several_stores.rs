//! Makes sure that all endpoints belong to one store before this candidate leads.
//!
//! If the list of endpoints names two stores, each store elects a leader. So this candidate reads its own key from each
//! endpoint with a linearizable read: after it has registered, and after each new connection. While an endpoint that
//! responds belongs to another store, no candidate claims the lock, unless more than half of the endpoints belong to
//! one store. Only endpoints that are down are left out.

use super::blockers::KnownBlocker;
use crate::election::contract::LockUpdate;
use crate::election::effect::Effect;
use crate::election::etcd::{Body, Call, CallResult, CandidateKey, EtcdEffect, EtcdEvent, Header, LockKey, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::requests::{DirectPurpose, OwnStoreUnreachable, SentRequest, StoreAgreement};
use crate::election::notice::Notice;
use crate::election::reason::Reason;
use crate::ids::{EndpointId, Revision};
use crate::protections::Sabotage;
use crate::time::{ClockReading, Instant};

/// The result of the comparison, and how often it is repeated.
#[derive(Clone, Copy, Debug)]
pub struct StoreComparison {
    agreement: StoreAgreement,
    start_over_not_before: Instant,
    /// Whether a key of this candidate has ever shown that its store is the right one.
    has_agreed: bool,
}

impl StoreComparison {
    pub const fn new(now: Instant) -> Self {
        Self { agreement: StoreAgreement::Pending, start_over_not_before: now, has_agreed: false }
    }

    pub const fn agreement(&self) -> StoreAgreement {
        self.agreement
    }
}

impl EtcdLock {
    /// Whether there are several endpoints to compare, and a key of this candidate to compare them with.
    pub fn can_compare_stores(&self) -> bool {
        self.etcd.endpoints > 1 && self.place().is_some()
    }

    pub fn compare_stores(&mut self, now: ClockReading) {
        let timeout = self.lease_ttl();
        let mut agreement = self.endpoints.agreement(now.boot, timeout);
        // Without a key, the cluster ids are all that can be compared.
        let may_agree = self.has_never_registered() && self.endpoints.has_mostly_pinned_cluster();
        if agreement == StoreAgreement::Disagreed && may_agree {
            agreement = StoreAgreement::Pending;
        }
        self.damage.comparison.agreement = agreement;
        self.damage.comparison.has_agreed |= agreement == StoreAgreement::Agreed && self.place().is_some();
        if Sabotage::NoStoreCheck.is_on() {
            self.damage.comparison.agreement = StoreAgreement::Agreed;
            return;
        }
        if self.can_compare_stores() {
            for endpoint in self.endpoints.unchecked() {
                self.check_store(now, endpoint);
            }
            if self.endpoints.lacks_own_key_anywhere() && !self.direct.has_store_checks() {
                match self.endpoints.own_store_endpoint(now.boot, timeout) {
                    Ok(Some(own_store_endpoint)) => self.check_store(now, own_store_endpoint),
                    Ok(None) => {}
                    Err(OwnStoreUnreachable) => self.lose_registration(),
                }
            }
        }
        self.choose_another_store(now);
        self.stay_out_of_several_stores(now);
    }

    /// An application that is still starting keeps its candidate out of the line.
    const fn has_never_registered(&self) -> bool {
        !self.own_key.was_in_line() && !self.damage.comparison.has_agreed
    }

    /// Whether this candidate has compared the stores with a key, and may have left the queue because they differ.
    pub fn has_found_several_stores(&self) -> bool {
        self.is_queue() && self.own_key.was_in_line() && self.damage.comparison.agreement == StoreAgreement::Disagreed
    }

    /// The first registration decides which store is this candidate's. Earlier reads may have come from another one.
    pub fn bind_to_store(&mut self, registration: Header) {
        if self.link.is_starting() && self.etcd.endpoints > 1 {
            self.forget_store();
            self.pending.give_up(Operation::Observe);
            self.damage.history.note_revision(registration.revision);
        }
    }

    /// This candidate has registered a new key through this endpoint. The checks in flight are about an older key.
    pub fn on_registered_through(&mut self, endpoint: EndpointId) {
        self.endpoints.registered_through(endpoint);
        self.direct.give_up_store_checks();
    }

    /// A check over an earlier connection shows nothing about the new one. But the connection to a refused endpoint is
    /// closed before its check, so that check has made the new connection.
    pub fn on_connected(&mut self, endpoint: EndpointId) {
        self.endpoints.note_connection(endpoint);
        if !self.endpoints.is_refused(endpoint) {
            self.direct.give_up_store_check(endpoint);
        }
    }

    /// Reads this candidate's key from this endpoint.
    pub fn check_store(&mut self, now: ClockReading, endpoint: EndpointId) {
        if !self.direct.has_store_check(endpoint) {
            let sent = self.send_once(now, endpoint, Call::ReadOwnKeys);
            self.direct.add(DirectPurpose::StoreCheck, sent);
        }
    }

    pub fn on_store_checked(&mut self, now: ClockReading, sent: &SentRequest, result: CallResult) {
        let endpoint = sent.endpoint;
        let response = match result {
            Ok(response) => response,
            Err(error) => return self.on_probe_failed(now, endpoint, Operation::Confirm, error),
        };
        let Body::Confirmed { lock, candidate, blockers: _ } = response.body else {
            unreachable!("a confirm answered with {:?}", response.body)
        };
        self.endpoints.end_silence(endpoint);
        if !candidate.is_some_and(|key| self.is_own_key(&key)) {
            self.endpoints.note_own_key_missing(now.boot, endpoint);
            self.step_down_for_rival(now, endpoint, lock.as_ref());
            return;
        }
        if response.header.revision < sent.min_revision {
            self.on_store_reset(now, sent.min_revision, response.header.revision);
            return;
        }
        if self.endpoints.is_refused(endpoint) {
            self.report(Notice::EndpointReadmitted { endpoint });
        }
        for other in self.endpoints.note_own_key_found(endpoint, sent.at.boot) {
            self.on_other_store(now, other, response.header);
            if self.link.leading_term().is_some() {
                // Another candidate may lead in that store.
                self.check_store(now, other);
            }
        }
        self.damage.history.note_revision(self.endpoints.revision(endpoint));
    }

    /// Whether this is the key that this candidate has registered. If the key was deleted and created again, it does
    /// not prove to which store the endpoint belonged before. No other store has a key with this lease.
    fn is_own_key(&self, key: &CandidateKey) -> bool {
        Some(key.create_revision) == self.place() && self.has_own_lease(key)
    }

    /// Handles an endpoint that belongs to another store and that `EndpointPool` has already refused.
    pub fn on_other_store(&mut self, now: ClockReading, endpoint: EndpointId, found: Header) {
        let pinned = self.endpoints.cluster().unwrap_or(found.cluster);
        let found = found.cluster;
        self.watches.close_on(endpoint, &mut self.out);
        if self.link.is_starting() {
            self.report(Notice::SeveralClusters { endpoint, pinned, found });
            return;
        }
        self.report(Notice::EndpointRefused { endpoint, pinned, found });
        self.out.push(Effect::Etcd(EtcdEffect::Redial(endpoint)));
        if self.endpoints.preferred().is_none() {
            // No endpoint gets requests any more, so no other failure will show that etcd does not respond.
            self.reachability.note_failure(now.boot);
        }
    }

    /// Steps down if another candidate leads in another store. Neither candidate knows which store is the right one, so
    /// both step down, and no candidate claims the lock while both stores respond.
    fn step_down_for_rival(&mut self, now: ClockReading, endpoint: EndpointId, lock: Option<&LockKey>) {
        let is_held = lock.is_some_and(|lock| lock.lease.is_some());
        let disagreed = self.endpoints.agreement(now.boot, self.lease_ttl()) == StoreAgreement::Disagreed;
        if is_held && disagreed && self.endpoints.is_refused(endpoint) {
            self.link.notify(LockUpdate::MustResign(Reason::SeveralClusters));
        }
    }

    /// No endpoint shows this candidate's key any more, so the candidate must register again.
    fn lose_registration(&mut self) {
        self.endpoints.forget_own_store();
        self.own_key.forget();
        self.forget_ahead();
    }

    /// A candidate is bound to a store only once its key has shown that this is the right one. Until then it starts over
    /// if most endpoints belong to another store. One that is still starting also leaves a store that has fallen silent.
    fn choose_another_store(&mut self, now: ClockReading) {
        let is_unbound = self.link.is_starting() || (self.link.is_standing_by() && !self.damage.comparison.has_agreed);
        let may = is_unbound && self.etcd.endpoints > 1 && now.boot >= self.damage.comparison.start_over_not_before;
        if !may || !self.endpoints.has_other_store() {
            return;
        }
        let has_compared = self.link.is_starting() && (self.can_compare_stores() || self.has_found_several_stores());
        let is_gone = has_compared && self.endpoints.own_store_endpoint(now.boot, self.lease_ttl()).is_err();
        if is_gone || self.endpoints.has_mostly_other_store() {
            self.start_over(now);
        }
    }

    fn start_over(&mut self, now: ClockReading) {
        self.damage.comparison.start_over_not_before = now.boot.after(self.lease_ttl());
        if let Some((lease, endpoint)) = self.lease_id().zip(self.endpoints.preferred()) {
            self.revoke_once(now, endpoint, lease);
        }
        self.drop_lease();
        self.pending.give_up_all();
        self.direct.give_up_probes();
        self.direct.give_up_store_checks();
        self.endpoints.start_over(now.boot);
        // A standby has followed its store. If the larger one is behind, it may have replaced that store.
        let history = self.link.is_standing_by().then(|| self.damage.history.clone());
        self.forget_store();
        if let Some(history) = history {
            self.damage.history = history;
        }
        self.reads.read_at(now.boot);
    }

    /// Forgets everything that may come from another store.
    pub(super) fn forget_store(&mut self) {
        self.watches.close_all(&mut self.out);
        self.forget_ahead();
        self.own_key.forget_store();
        self.observed_lock.forget(Revision(0));
        self.damage.history.forget_store();
        self.damage.blocker = KnownBlocker::default();
        self.damage.deleted.forget_store();
    }

    /// Whether data from this endpoint belongs to the store in which this candidate is registered. With several
    /// endpoints, the candidate cannot know this before it has registered for the first time. If it has to wait for
    /// that, it relies on the endpoint through which it will register.
    pub(super) fn is_from_own_store(&self, source_endpoint: Option<EndpointId>) -> bool {
        if self.link.is_starting() && self.etcd.endpoints > 1 && self.place().is_none() {
            return false;
        }
        if self.has_never_registered() && source_endpoint.is_some() && self.etcd.endpoints > 1 {
            return source_endpoint == self.endpoints.preferred();
        }
        source_endpoint.map_or(!self.endpoints.has_other_store(), |endpoint| self.endpoints.is_trusted(endpoint))
    }

    /// The endpoint from which an event comes, if the event is still expected.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only what etcd answers comes from an endpoint")]
    pub(super) fn source_endpoint(&self, event: &EtcdEvent) -> Option<EndpointId> {
        match event {
            EtcdEvent::Responded { id, .. } => self.direct.endpoint_of(*id).or_else(|| self.pending.endpoint_of(*id)),
            EtcdEvent::KeepAliveResponded { stream, .. } => {
                let streams = self.held_lease().map_or_default(|lease| lease.renewals.streams());
                streams.iter().find(|open| open.id == *stream).map(|open| open.endpoint)
            }
            EtcdEvent::WatchCreated { watch, .. } | EtcdEvent::WatchChanged { watch, .. } => {
                self.watches.find(*watch).map(|(_, endpoint)| endpoint)
            }
            _ => None,
        }
    }
}
