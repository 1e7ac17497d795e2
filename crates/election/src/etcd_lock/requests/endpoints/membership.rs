//! Finds out to which store each endpoint belongs.
//!
//! All etcd clusters that were started with default flags have the same cluster id, so the id alone does not
//! distinguish two stores. This candidate's own key does: an endpoint that shows the key belongs to the store in which
//! the candidate is registered.

use std::time::Duration;

use bellwether_types::ids::EndpointId;
use bellwether_types::time::Instant;

use super::{EndpointPool, EndpointState, PROBE_INTERVAL_AT_START, PROBE_INTERVAL_FAILING};
use crate::view::EndpointHealth;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndpointStore {
    /// Not checked since the connection was made, or since this candidate registered.
    Unchecked,
    /// The store in which this candidate is registered: the endpoint has shown the candidate's key.
    Own,
    /// The endpoint did not show the key. Either the key was deleted, or this is another store. If another endpoint
    /// shows the key later, this is another store.
    Doubted {
        since: Instant,
    },
    Other,
}

/// Whether all endpoints that can be reached belong to one store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreAgreement {
    /// All endpoints belong to one store. Or more than half of them belong to this candidate's store, so that no other
    /// store can have as many.
    Agreed,
    /// Some endpoints have not been checked yet.
    Pending,
    /// There are several stores: another candidate may lead in the other store.
    Disagreed,
}

/// No endpoint can show whether this candidate's key still exists.
pub struct OwnStoreUnreachable;

impl EndpointPool {
    fn count(&self, store: EndpointStore) -> usize {
        self.list.iter().filter(|endpoint| endpoint.store == store).count()
    }

    /// Whether this endpoint belongs to the store in which the candidate is registered, as far as is known.
    pub fn is_trusted(&self, id: EndpointId) -> bool {
        self.list[id.0].store == EndpointStore::Own || self.count(EndpointStore::Own) == 0
    }

    /// Handles a new connection. It may reach another store than the one before.
    pub fn note_connection(&mut self, id: EndpointId) {
        let alone = self.list.len() == 1;
        let endpoint = &mut self.list[id.0];
        // A single endpoint cannot be compared with others. If its store was replaced, the revisions show it.
        if endpoint.store == EndpointStore::Own && !alone {
            endpoint.store = EndpointStore::Unchecked;
        }
    }

    /// This candidate has registered through `id`. The other endpoints must be checked again.
    pub fn registered_through(&mut self, id: EndpointId) {
        self.forget_own_store();
        self.list[id.0].store = EndpointStore::Own;
    }

    /// The endpoints that respond but whose store is not known.
    pub fn unchecked(&self) -> Vec<EndpointId> {
        let is_unchecked = |id: &EndpointId| {
            let endpoint = &self.list[id.0];
            endpoint.is_responding() && endpoint.store == EndpointStore::Unchecked
        };
        self.ids().filter(|_| self.list.len() > 1).filter(is_unchecked).collect()
    }

    /// The endpoint has shown this candidate's key to a request that was sent at `sent`. Returns the endpoints that did
    /// not show the key before that: they belong to another store.
    pub fn note_own_key_found(&mut self, id: EndpointId, sent: Instant) -> Vec<EndpointId> {
        let endpoint = &mut self.list[id.0];
        endpoint.store = EndpointStore::Own;
        endpoint.view.health = EndpointHealth::Answering;
        let is_other =
            |endpoint: &EndpointState| matches!(endpoint.store, EndpointStore::Doubted { since } if since <= sent);
        let others: Vec<EndpointId> = self.ids().filter(|id| is_other(&self.list[id.0])).collect();
        for id in &others {
            self.list[id.0].refuse();
            self.list[id.0].probe_by(sent.after(PROBE_INTERVAL_FAILING));
            self.avoid(*id);
        }
        others
    }

    /// The endpoint has not shown this candidate's key.
    pub fn note_own_key_missing(&mut self, now: Instant, id: EndpointId) {
        let endpoint = &mut self.list[id.0];
        if endpoint.store != EndpointStore::Other {
            endpoint.store = EndpointStore::Doubted { since: now };
        }
    }

    pub fn lacks_own_key_anywhere(&self) -> bool {
        self.list.iter().any(|endpoint| matches!(endpoint.store, EndpointStore::Doubted { .. }))
    }

    /// An endpoint that has shown this candidate's key and can be checked again now. `Ok(None)`: such endpoints exist,
    /// but do not respond at the moment. `Err`: none exists, or none has responded for `timeout`.
    pub fn own_store_endpoint(
        &self,
        now: Instant,
        timeout: Duration,
    ) -> Result<Option<EndpointId>, OwnStoreUnreachable> {
        let mut own = self.ids().filter(|id| self.list[id.0].store == EndpointStore::Own).peekable();
        if own.peek().is_none() {
            return Err(OwnStoreUnreachable);
        }
        let (responding, silent): (Vec<_>, Vec<_>) = own.partition(|id| self.list[id.0].is_responding());
        match responding.first() {
            Some(id) => Ok(Some(*id)),
            None if silent.iter().all(|id| self.list[id.0].is_silent_for(now, timeout)) => Err(OwnStoreUnreachable),
            None => Ok(None),
        }
    }

    /// Whether the endpoints that can be reached belong to the store in which the candidate is registered. An endpoint
    /// of another store counts until it has been silent for `timeout`, because a single failure does not prove that no
    /// candidate leads there.
    pub fn agreement(&self, now: Instant, timeout: Duration) -> StoreAgreement {
        if self.list.len() == 1 || self.count(EndpointStore::Own) * 2 > self.list.len() {
            return StoreAgreement::Agreed;
        }
        if self
            .list
            .iter()
            .any(|endpoint| endpoint.store == EndpointStore::Other && !endpoint.is_silent_for(now, timeout))
        {
            return StoreAgreement::Disagreed;
        }
        let is_open = |endpoint: &EndpointState| match endpoint.view.health {
            EndpointHealth::Unknown => true,
            EndpointHealth::Answering => endpoint.store != EndpointStore::Own,
            EndpointHealth::Failing { .. } | EndpointHealth::Refused | EndpointHealth::Unsupported(_) => false,
        };
        if self.list.iter().any(is_open) { StoreAgreement::Pending } else { StoreAgreement::Agreed }
    }

    /// Whether any endpoint is known to belong to another store.
    pub fn has_other_store(&self) -> bool {
        self.count(EndpointStore::Other) > 0
    }

    /// Whether more than half of the endpoints belong to another store than this candidate's.
    pub fn has_mostly_other_store(&self) -> bool {
        self.count(EndpointStore::Other) * 2 > self.list.len()
    }

    /// Whether more than half of the endpoints respond with the pinned cluster id, and are not known as another store's.
    pub fn has_mostly_pinned_cluster(&self) -> bool {
        self.list.iter().filter(|endpoint| endpoint.is_responding()).count() * 2 > self.list.len()
    }

    /// Allows the use of an endpoint that belonged to another store.
    pub fn readmit(&mut self, id: EndpointId) {
        let endpoint = &mut self.list[id.0];
        endpoint.store = EndpointStore::Unchecked;
        endpoint.view.health = EndpointHealth::Answering;
    }

    /// This candidate is not registered in any store now.
    pub fn forget_own_store(&mut self) {
        for endpoint in &mut self.list {
            if matches!(endpoint.store, EndpointStore::Own | EndpointStore::Doubted { .. }) {
                endpoint.store = EndpointStore::Unchecked;
            }
        }
    }

    /// Forgets everything about the endpoints, and turns to those of another store. They are probed first, because the
    /// first endpoint that responds is used, and an empty etcd with one member is the fastest.
    pub fn start_over(&mut self, now: Instant) {
        let is_other = |endpoint: &EndpointState| endpoint.store == EndpointStore::Other;
        let members =
            |of: &EndpointState| self.list.iter().filter(|it| is_other(it) && it.cluster == of.cluster).count();
        // Of equals, the last one wins. That is the next in the list, so that each gets its turn.
        let places = (1..=self.list.len()).rev().map(|step| (self.preferred + step) % self.list.len());
        let next = places.filter(|place| is_other(&self.list[*place])).max_by_key(|place| members(&self.list[*place]));
        self.preferred = next.unwrap_or(self.preferred);
        self.cluster = self.list[self.preferred].cluster;
        for endpoint in &mut self.list {
            *endpoint = EndpointState::new(if is_other(endpoint) { now } else { now.after(PROBE_INTERVAL_AT_START) });
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::ClusterId;
    use bellwether_types::random::Random;

    use super::*;
    use crate::etcd::{CallErrorKind, Operation};

    const TIMEOUT: Duration = Duration::from_secs(15);

    fn at(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * 1_000_000_000)
    }

    /// All endpoints respond, and the candidate has registered through the first one.
    fn registered(count: usize) -> EndpointPool {
        let mut endpoints = EndpointPool::new(at(0), count, &mut Random::from_seed(1));
        for id in endpoints.ids() {
            endpoints.mark_probed(at(0), id);
            endpoints.note_response(id, ClusterId(7));
        }
        endpoints.registered_through(EndpointId(0));
        endpoints
    }

    fn agreement(endpoints: &EndpointPool) -> StoreAgreement {
        endpoints.agreement(at(10), TIMEOUT)
    }

    fn fail(endpoints: &mut EndpointPool, now: u64, id: usize) {
        endpoints.note_failure(at(now), EndpointId(id), Operation::Probe, CallErrorKind::Unavailable);
    }

    #[test]
    fn an_endpoint_that_answers_must_show_the_key_and_one_that_is_down_need_not() {
        let mut endpoints = registered(2);
        assert_eq!((agreement(&endpoints), endpoints.unchecked()), (StoreAgreement::Pending, vec![EndpointId(1)]));
        fail(&mut endpoints, 1, 1);
        assert_eq!((agreement(&endpoints), endpoints.unchecked()), (StoreAgreement::Agreed, vec![]));
        endpoints.note_response(EndpointId(1), ClusterId(7));
        assert_eq!(agreement(&endpoints), StoreAgreement::Pending);
        endpoints.note_own_key_found(EndpointId(1), at(2));
        assert_eq!(agreement(&endpoints), StoreAgreement::Agreed);
        endpoints.note_connection(EndpointId(1));
        assert_eq!(agreement(&endpoints), StoreAgreement::Pending, "the new connection may lead to another store");
    }

    #[test]
    fn endpoints_agree_when_more_than_half_show_the_key() {
        let mut endpoints = registered(3);
        assert_eq!(agreement(&endpoints), StoreAgreement::Pending);
        endpoints.note_own_key_found(EndpointId(1), at(1));
        assert_eq!(agreement(&endpoints), StoreAgreement::Agreed);
    }

    #[test]
    fn an_endpoint_without_the_key_is_refused_once_another_has_shown_that_it_is_still_there() {
        let mut endpoints = registered(2);
        endpoints.note_own_key_missing(at(5), EndpointId(1));
        assert_eq!(agreement(&endpoints), StoreAgreement::Pending);
        assert!(matches!(endpoints.own_store_endpoint(at(5), TIMEOUT), Ok(Some(EndpointId(0)))));
        assert_eq!(endpoints.note_own_key_found(EndpointId(0), at(4)), [], "the key may have been deleted since");
        assert_eq!(endpoints.note_own_key_found(EndpointId(0), at(5)), [EndpointId(1)]);
        assert_eq!(agreement(&endpoints), StoreAgreement::Disagreed);
        assert!(endpoints.is_refused(EndpointId(1)) && !endpoints.is_trusted(EndpointId(1)));
    }

    #[test]
    fn another_store_counts_until_its_silence_timeout() {
        let mut endpoints = registered(2);
        endpoints.note_own_key_missing(at(5), EndpointId(1));
        endpoints.note_own_key_found(EndpointId(0), at(5));
        fail(&mut endpoints, 6, 1);
        fail(&mut endpoints, 11, 1);
        assert_eq!(endpoints.agreement(at(20), TIMEOUT), StoreAgreement::Disagreed);
        assert_eq!(endpoints.agreement(at(21), TIMEOUT), StoreAgreement::Agreed);
        endpoints.end_silence(EndpointId(1));
        assert_eq!(endpoints.agreement(at(21), TIMEOUT), StoreAgreement::Disagreed);
    }

    #[test]
    fn a_briefly_silent_endpoint_may_still_confirm_the_key() {
        let mut endpoints = registered(2);
        endpoints.note_own_key_missing(at(5), EndpointId(1));
        fail(&mut endpoints, 5, 0);
        assert!(matches!(endpoints.own_store_endpoint(at(19), TIMEOUT), Ok(None)));
        assert!(endpoints.own_store_endpoint(at(20), TIMEOUT).is_err());
    }
}
