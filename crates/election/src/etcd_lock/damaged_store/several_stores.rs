//! Makes sure that all endpoints belong to one store before this candidate leads.
//!
//! If the list of endpoints names two stores, each store elects a leader. So this candidate reads its own key from each
//! endpoint with a linearizable read: after it has registered, and after each new connection. While an endpoint that
//! responds belongs to another store, no candidate claims the lock, unless more than half of the endpoints belong to
//! one store. Only endpoints that are down are left out.

use bellwether_types::ids::EndpointId;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::etcd::{CandidateKey, LockKey};
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::requests::{EndpointPool, OwnStoreUnreachable, Requests, StoreAgreement};

/// The result of the comparison, and how often it is repeated.
#[derive(Clone, Copy, Debug)]
pub struct StoreComparison {
    agreement: StoreAgreement,
    start_over_not_before: Instant,
    /// Whether a key of this candidate has ever shown that its store is the right one.
    has_agreed: bool,
}

/// What follows when an endpoint has not shown this candidate's key.
#[derive(Clone, Copy, Debug)]
pub enum Recheck {
    /// If this endpoint of its own store still shows the key, the other endpoint belongs to another store.
    At(EndpointId),
    /// No endpoint shows the key any more.
    RegisterAgain,
}

impl Recheck {
    pub fn due(now: Instant, facts: &Facts, requests: &Requests) -> Option<Self> {
        if !requests.endpoints.lacks_own_key_anywhere() || requests.direct.has_store_checks() {
            return None;
        }
        match requests.endpoints.own_store_endpoint(now, facts.lease_ttl()) {
            Ok(endpoint) => endpoint.map(Self::At),
            Err(OwnStoreUnreachable) => Some(Self::RegisterAgain),
        }
    }
}

impl StoreComparison {
    pub const fn new(now: Instant) -> Self {
        Self { agreement: StoreAgreement::Pending, start_over_not_before: now, has_agreed: false }
    }

    pub const fn agreement(&self) -> StoreAgreement {
        self.agreement
    }

    pub fn update(&mut self, now: Instant, facts: &Facts, endpoints: &EndpointPool) {
        let mut agreement = endpoints.agreement(now, facts.lease_ttl());
        // Without a key, the cluster ids are all that can be compared.
        let may_agree = self.has_never_registered(facts) && endpoints.has_mostly_pinned_cluster();
        if agreement == StoreAgreement::Disagreed && may_agree {
            agreement = StoreAgreement::Pending;
        }
        self.has_agreed |= agreement == StoreAgreement::Agreed && facts.place().is_some();
        self.agreement = if Sabotage::NoStoreCheck.is_on() { StoreAgreement::Agreed } else { agreement };
    }

    /// Returns whether this candidate starts over in another store. It is bound to a store only once its key has shown
    /// that this is the right one. Until then it starts over if most endpoints belong to another store. One that is still
    /// starting also leaves a store that has fallen silent.
    pub fn take_due_start_over(&mut self, now: Instant, facts: &Facts, endpoints: &EndpointPool) -> bool {
        let is_unbound = facts.link.is_starting() || (facts.link.is_standing_by() && !self.has_agreed);
        if !is_unbound || facts.etcd.endpoints == 1 || now < self.start_over_not_before || !endpoints.has_other_store()
        {
            return false;
        }
        let has_compared =
            facts.link.is_starting() && (can_compare_stores(facts) || self.has_found_several_stores(facts));
        let is_gone = has_compared && endpoints.own_store_endpoint(now, facts.lease_ttl()).is_err();
        let is_due = is_gone || endpoints.has_mostly_other_store();
        if is_due {
            self.start_over_not_before = now.after(facts.lease_ttl());
        }
        is_due
    }

    /// Whether this candidate has a key, or will have one, that shows whether a refused endpoint may be used again. If
    /// not, the cluster id must be enough.
    pub fn readmits_by_key(&self, now: Instant, facts: &Facts, endpoints: &EndpointPool) -> bool {
        can_compare_stores(facts)
            || (self.has_found_several_stores(facts) && endpoints.own_store_endpoint(now, facts.lease_ttl()).is_ok())
    }

    /// Whether data from this endpoint belongs to the store in which this candidate is registered. With several
    /// endpoints, the candidate cannot know this before it has registered for the first time. If it has to wait for
    /// that, it relies on the endpoint through which it will register.
    pub fn is_from_own_store(&self, facts: &Facts, endpoints: &EndpointPool, source: Option<EndpointId>) -> bool {
        if facts.link.is_starting() && facts.etcd.endpoints > 1 && facts.place().is_none() {
            return false;
        }
        if self.has_never_registered(facts) && source.is_some() && facts.etcd.endpoints > 1 {
            return source == endpoints.preferred();
        }
        source.map_or(!endpoints.has_other_store(), |endpoint| endpoints.is_trusted(endpoint))
    }

    /// An application that is still starting keeps its candidate out of the line.
    const fn has_never_registered(&self, facts: &Facts) -> bool {
        !facts.own_key.was_in_line() && !self.has_agreed
    }

    /// Whether this candidate has compared the stores with a key, and may have left the queue because they differ.
    fn has_found_several_stores(&self, facts: &Facts) -> bool {
        facts.layout().is_queue() && facts.own_key.was_in_line() && self.agreement == StoreAgreement::Disagreed
    }
}

/// Whether there are several endpoints to compare, and a key of this candidate to compare them with.
pub const fn can_compare_stores(facts: &Facts) -> bool {
    facts.etcd.endpoints > 1 && facts.place().is_some()
}

/// Whether this is the key that this candidate has registered. If the key was deleted and created again, it does not
/// prove to which store the endpoint belonged before. No other store has a key with this lease.
pub fn is_own_key(facts: &Facts, key: &CandidateKey) -> bool {
    Some(key.create_revision) == facts.place() && facts.lease.has_key(key)
}

/// Whether this lock key of this endpoint shows that another candidate leads in another store. Neither candidate knows
/// which store is the right one, so both step down, and no candidate claims the lock while both stores respond.
pub fn has_rival(
    now: Instant,
    facts: &Facts,
    endpoints: &EndpointPool,
    endpoint: EndpointId,
    lock: Option<&LockKey>,
) -> bool {
    lock.is_some_and(|lock| lock.lease.is_some())
        && endpoints.agreement(now, facts.lease_ttl()) == StoreAgreement::Disagreed
        && endpoints.is_refused(endpoint)
}
