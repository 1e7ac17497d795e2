//! Chooses the endpoint for each request, and tracks the health of each endpoint.

mod membership;

use std::time::Duration;

use bellwether_types::ids::{ClusterId, EndpointId, Revision};
use bellwether_types::random::Random;
use bellwether_types::time::Instant;

use crate::etcd::{CallErrorKind, Operation, Unsupported};
use crate::view::{EndpointHealth, EndpointView};
use membership::EndpointStore;
pub use membership::{OwnStoreUnreachable, StoreAgreement};

/// How often an endpoint that responds is probed. This is often enough for an operator who watches `/status` during an
/// upgrade, and costs etcd almost nothing.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// How often an endpoint that cannot be used is probed. When it responds again, it may belong to another store, and
/// this candidate must notice that.
const PROBE_INTERVAL_FAILING: Duration = Duration::from_secs(5);
/// How often an endpoint is probed until it responds to a probe for the first time. etcd may start at the same time as
/// this process, and nothing can continue before that response.
const PROBE_INTERVAL_AT_START: Duration = Duration::from_millis(500);

/// The endpoints in the order of `--etcd-endpoints`.
#[derive(Clone, Debug)]
pub struct EndpointPool {
    list: Vec<EndpointState>,
    preferred: usize,
    cluster: Option<ClusterId>,
}

#[derive(Clone, Debug)]
struct EndpointState {
    view: EndpointView,
    store: EndpointStore,
    /// The cluster id in its last response.
    cluster: Option<ClusterId>,
    /// Whether the endpoint has ever responded to a probe. Before that, it gets no other requests.
    is_known: bool,
    /// Since when the endpoint has been failing; `None` if it responds.
    silent_since: Option<Instant>,
    probe_at: Instant,
    /// The highest revision in the endpoint's responses.
    revision: Revision,
}

impl EndpointState {
    const fn new(now: Instant) -> Self {
        Self {
            view: EndpointView { health: EndpointHealth::Unknown, version: None },
            store: EndpointStore::Unchecked,
            cluster: None,
            is_known: false,
            silent_since: None,
            probe_at: now,
            revision: Revision(0),
        }
    }

    const fn is_responding(&self) -> bool {
        matches!(self.view.health, EndpointHealth::Answering)
    }

    /// The endpoint with the lowest rank gets the next request. `None`: this endpoint gets only probes.
    const fn rank(&self) -> Option<u8> {
        if !self.is_known {
            return None;
        }
        match (&self.view.health, self.store) {
            (EndpointHealth::Unknown | EndpointHealth::Refused | EndpointHealth::Unsupported(_), _) => None,
            (EndpointHealth::Answering, EndpointStore::Own) => Some(0),
            (EndpointHealth::Answering, EndpointStore::Unchecked) => Some(1),
            (EndpointHealth::Failing { .. }, EndpointStore::Own | EndpointStore::Unchecked) => Some(2),
            (_, EndpointStore::Doubted { .. } | EndpointStore::Other) => Some(3),
        }
    }

    const fn probe_interval(&self) -> Duration {
        match self.view.health {
            EndpointHealth::Unsupported(_) => PROBE_INTERVAL_FAILING,
            _ if !self.is_known => PROBE_INTERVAL_AT_START,
            EndpointHealth::Answering => PROBE_INTERVAL,
            EndpointHealth::Unknown | EndpointHealth::Failing { .. } | EndpointHealth::Refused => {
                PROBE_INTERVAL_FAILING
            }
        }
    }

    fn is_silent_for(&self, now: Instant, timeout: Duration) -> bool {
        self.silent_since.is_some_and(|since| now >= since.after(timeout))
    }

    const fn refuse(&mut self) {
        self.view.health = EndpointHealth::Refused;
        self.store = EndpointStore::Other;
    }

    fn probe_by(&mut self, at: Instant) {
        self.probe_at = self.probe_at.min(at);
    }
}

impl EndpointPool {
    /// # Panics
    /// When `count` is 0. The settings guarantee at least one endpoint.
    pub fn new(now: Instant, count: usize, random: &mut Random) -> Self {
        assert!(count > 0, "a configuration has at least one endpoint");
        let preferred = usize::try_from(random.below(count as u64)).expect("below a usize");
        Self { list: vec![EndpointState::new(now); count], preferred, cluster: None }
    }

    pub fn views(&self) -> Vec<EndpointView> {
        self.list.iter().map(|endpoint| endpoint.view.clone()).collect()
    }

    pub fn ids(&self) -> impl Iterator<Item = EndpointId> + use<> {
        (0..self.list.len()).map(EndpointId)
    }

    pub fn is_refused(&self, id: EndpointId) -> bool {
        self.list[id.0].view.health == EndpointHealth::Refused
    }

    /// Whether each endpoint has responded or failed since the start.
    pub fn are_all_tried(&self) -> bool {
        self.list.iter().all(|endpoint| endpoint.view.health != EndpointHealth::Unknown)
    }

    /// If no endpoint can be used: why the first unsuitable server, such as a learner, cannot hold a lock.
    pub fn unsupported(&self) -> Option<Unsupported> {
        let unsupported = |endpoint: &EndpointState| {
            if let EndpointHealth::Unsupported(what) = endpoint.view.health { Some(what) } else { None }
        };
        self.list.iter().find_map(unsupported).filter(|_| self.preferred().is_none())
    }

    /// The endpoint for the next call. `None` until an endpoint has responded to a probe, and while none can be used.
    pub fn preferred(&self) -> Option<EndpointId> {
        self.best_endpoint_from(self.preferred, self.list.len())
    }

    pub const fn prefer(&mut self, id: EndpointId) {
        self.preferred = id.0;
    }

    /// The best endpoint other than `id`. Of several equally good ones, the next in the list.
    pub fn other_than(&self, id: EndpointId) -> Option<EndpointId> {
        self.best_endpoint_from(id.0 + 1, self.list.len() - 1)
    }

    /// The next endpoint of this store in the list, or `id` again. Past failures do not count: all members fail while
    /// etcd elects a leader, except the one that hangs.
    pub fn next_after(&self, id: EndpointId) -> Option<EndpointId> {
        let is_usable = |next: &EndpointId| {
            let it = &self.list[next.0];
            // An unchecked endpoint may lead to another store, so it gets only what a hedge would give it.
            let is_chosen = self.is_trusted(*next) || self.other_than(id) == Some(*next);
            is_chosen && it.rank().is_some() && matches!(it.store, EndpointStore::Own | EndpointStore::Unchecked)
        };
        let mut others = (1..=self.list.len()).map(|step| EndpointId((id.0 + step) % self.list.len()));
        others.find(is_usable).or_else(|| self.preferred())
    }

    /// The best of `count` endpoints from index `first` on. After the end of the list, it continues at the start.
    fn best_endpoint_from(&self, first: usize, count: usize) -> Option<EndpointId> {
        let places = (first..first + count).map(|place| place % self.list.len());
        let ranked = places.filter_map(|place| Some((self.list[place].rank()?, EndpointId(place))));
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, id)| id)
    }

    /// The endpoint has responded to a probe, and can hold a lock.
    pub fn mark_probed(&mut self, now: Instant, id: EndpointId) {
        let endpoint = &mut self.list[id.0];
        if !endpoint.is_known {
            endpoint.is_known = true;
            endpoint.probe_at = now.after(PROBE_INTERVAL);
        }
    }

    /// Returns whether the response comes from the pinned cluster. If not, its endpoint is refused from now on.
    pub fn note_response(&mut self, id: EndpointId, cluster: ClusterId) -> bool {
        let pinned = *self.cluster.get_or_insert(cluster);
        let endpoint = &mut self.list[id.0];
        (endpoint.silent_since, endpoint.cluster) = (None, Some(cluster));
        if pinned == cluster {
            endpoint.view.health = EndpointHealth::Answering;
        } else {
            endpoint.refuse();
        }
        pinned == cluster
    }

    /// The highest revision in this endpoint's responses. Its linearizable responses are never below it.
    pub fn revision(&self, id: EndpointId) -> Revision {
        self.list[id.0].revision
    }

    pub fn revisions(&self) -> Vec<Revision> {
        self.list.iter().map(|endpoint| endpoint.revision).collect()
    }

    pub fn note_revision(&mut self, id: EndpointId, revision: Revision) {
        let known = &mut self.list[id.0].revision;
        *known = revision.max(*known);
    }

    /// The store was wiped or restored, so its revisions start again from a lower number.
    pub fn forget_revisions(&mut self) {
        for endpoint in &mut self.list {
            endpoint.revision = Revision(0);
        }
    }

    /// Notes that the endpoint has responded, even if it belongs to another store.
    pub fn end_silence(&mut self, id: EndpointId) {
        self.list[id.0].silent_since = None;
    }

    /// The cluster id of the first response, which all later responses must have. `None` before that response.
    pub const fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Whether this is the cluster of the first response. The first call pins the cluster.
    pub fn is_pinned_cluster(&mut self, cluster: ClusterId) -> bool {
        *self.cluster.get_or_insert(cluster) == cluster
    }

    /// Notes a failure. If the preferred endpoint has failed, another one is preferred from now on.
    pub fn note_failure(&mut self, now: Instant, id: EndpointId, operation: Operation, kind: CallErrorKind) {
        let endpoint = &mut self.list[id.0];
        endpoint.silent_since.get_or_insert(now);
        endpoint.probe_by(now.after(PROBE_INTERVAL_FAILING));
        if endpoint.view.health == EndpointHealth::Refused {
            return;
        }
        endpoint.view.health = if let CallErrorKind::Unsupported(what) = kind {
            EndpointHealth::Unsupported(what)
        } else {
            EndpointHealth::Failing { operation, kind }
        };
        self.avoid(id);
    }

    /// Prefers another endpoint, if this one is preferred.
    pub fn avoid(&mut self, id: EndpointId) {
        if self.preferred == id.0
            && let Some(other) = self.other_than(id)
        {
            self.preferred = other.0;
        }
    }

    /// Stores the version that a server reports. Returns whether it has changed.
    pub(super) fn set_version(&mut self, id: EndpointId, version: &str) -> bool {
        let known = &mut self.list[id.0].view.version;
        if known.as_deref() == Some(version) {
            return false;
        }
        *known = Some(version.to_owned());
        true
    }

    /// Returns the endpoints that must be probed now, and plans the next probe of each.
    pub fn take_due(&mut self, now: Instant) -> Vec<EndpointId> {
        let due: Vec<EndpointId> = self.ids().filter(|id| now >= self.list[id.0].probe_at).collect();
        for id in &due {
            let endpoint = &mut self.list[id.0];
            endpoint.probe_at = now.after(endpoint.probe_interval());
        }
        due
    }

    pub(super) fn next_probe(&self) -> Option<Instant> {
        self.list.iter().map(|endpoint| endpoint.probe_at).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: ClusterId = ClusterId(7);
    const THEIRS: ClusterId = ClusterId(13);
    const NOW: Instant = Instant::from_nanos(1);

    /// All endpoints have responded.
    fn responding(count: usize, preferred: usize) -> EndpointPool {
        let mut endpoints = EndpointPool::new(NOW, count, &mut Random::from_seed(1));
        for id in endpoints.ids() {
            endpoints.mark_probed(NOW, id);
            endpoints.note_response(id, OURS);
        }
        endpoints.prefer(EndpointId(preferred));
        endpoints
    }

    fn fail(endpoints: &mut EndpointPool, id: usize) {
        endpoints.note_failure(NOW, EndpointId(id), Operation::KeepAlive, CallErrorKind::Unavailable);
    }

    #[test]
    #[should_panic(expected = "at least one endpoint")]
    fn a_pool_without_endpoints_panics() {
        let _ = EndpointPool::new(NOW, 0, &mut Random::from_seed(1));
    }

    #[test]
    fn candidates_spread_over_the_endpoints() {
        let first = |seed| {
            let mut endpoints = EndpointPool::new(NOW, 3, &mut Random::from_seed(seed));
            endpoints.ids().for_each(|id| endpoints.mark_probed(NOW, id));
            for id in endpoints.ids() {
                endpoints.note_response(id, OURS);
            }
            endpoints.preferred()
        };
        for wanted in 0..3 {
            assert!((0..50).any(|seed| first(seed) == Some(EndpointId(wanted))));
        }
    }

    #[test]
    fn an_endpoint_is_used_after_it_has_answered_a_probe() {
        let mut endpoints = EndpointPool::new(NOW, 3, &mut Random::from_seed(1));
        assert_eq!(endpoints.preferred(), None);
        let learner = CallErrorKind::Unsupported(Unsupported::Learner);
        endpoints.note_failure(NOW, EndpointId(0), Operation::Probe, learner);
        assert_eq!(endpoints.preferred(), None);
        assert_eq!(endpoints.unsupported(), Some(Unsupported::Learner));
        endpoints.mark_probed(NOW, EndpointId(1));
        endpoints.note_response(EndpointId(1), OURS);
        assert_eq!(endpoints.preferred(), Some(EndpointId(1)));
        assert_eq!(endpoints.other_than(EndpointId(1)), None);
        assert_eq!(endpoints.unsupported(), None, "one endpoint can be used");
        endpoints.mark_probed(NOW, EndpointId(0));
        endpoints.note_response(EndpointId(0), OURS);
        assert_eq!(endpoints.other_than(EndpointId(1)), Some(EndpointId(0)), "the member was promoted");
    }

    #[test]
    fn after_a_failure_another_endpoint_is_preferred() {
        let mut endpoints = responding(3, 0);
        fail(&mut endpoints, 1);
        assert_eq!(endpoints.preferred(), Some(EndpointId(0)), "only its own failure counts");
        assert_eq!(endpoints.other_than(EndpointId(0)), Some(EndpointId(2)), "the failing endpoint is not chosen");
        fail(&mut endpoints, 0);
        assert_eq!(endpoints.preferred(), Some(EndpointId(2)));
        fail(&mut endpoints, 2);
        assert!(endpoints.preferred().is_some(), "when all endpoints fail, each is tried in turn");
        assert_ne!(endpoints.preferred(), Some(EndpointId(2)));
    }

    #[test]
    fn the_first_answer_pins_the_cluster_and_other_clusters_are_refused() {
        let mut endpoints = responding(3, 1);
        assert!(!endpoints.note_response(EndpointId(1), THEIRS));
        assert!(endpoints.is_refused(EndpointId(1)));
        assert_eq!(endpoints.preferred(), Some(EndpointId(2)));
        fail(&mut endpoints, 1);
        assert!(endpoints.is_refused(EndpointId(1)), "a refused endpoint is still refused after a failure");
        for other in [0, 2] {
            assert_ne!(endpoints.other_than(EndpointId(other)), Some(EndpointId(1)));
        }
    }
}
