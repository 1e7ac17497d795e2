//! Requests in flight that are about one endpoint. They are not repeated on another one.

use super::pending_requests::SentRequest;
use super::timeouts::Timeouts;
use crate::ids::{EndpointId, OpId};
use crate::time::Instant;

/// What such a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direct {
    /// It asks for the endpoint's cluster, version and alarms.
    Probe,
    /// It checks whether the endpoint belongs to the store in which this candidate is registered.
    StoreCheck,
    /// It marks the store as reset. The next read shows whether that worked, so it needs no timeout.
    Mark,
}

/// At most one probe and one check for each endpoint, and the last mark.
#[derive(Clone, Debug, Default)]
pub(super) struct DirectRequests {
    probes: Vec<SentRequest>,
    /// Their responses still count. No other request is sent before the first one, so nothing else shows that etcd is slow.
    overdue_probes: Vec<SentRequest>,
    store_checks: Vec<SentRequest>,
    mark: Option<SentRequest>,
}

impl DirectRequests {
    pub(super) fn add(&mut self, purpose: Direct, sent: SentRequest) {
        match purpose {
            Direct::Probe => self.probes.push(sent),
            Direct::StoreCheck => self.store_checks.push(sent),
            Direct::Mark => self.mark = Some(sent),
        }
    }

    pub(super) fn is_probing(&self, endpoint: EndpointId) -> bool {
        self.probes.iter().any(|sent| sent.endpoint == endpoint)
    }

    pub(super) fn is_checking(&self, endpoint: EndpointId) -> bool {
        self.store_checks.iter().any(|sent| sent.endpoint == endpoint)
    }

    pub(super) const fn is_checking_any(&self) -> bool {
        !self.store_checks.is_empty()
    }

    /// The endpoint of the probe or check `id`, if its answer is still expected.
    pub(super) fn endpoint_of(&self, id: OpId) -> Option<EndpointId> {
        self.probes
            .iter()
            .chain(&self.overdue_probes)
            .chain(&self.store_checks)
            .find(|sent| sent.id == id)
            .map(|sent| sent.endpoint)
    }

    /// Removes and returns the request `id`, if its answer is still expected.
    pub(super) fn finish(&mut self, id: OpId, is_timeout: bool) -> Option<(Direct, SentRequest)> {
        if let Some(sent) = self.overdue_probes.extract_if(.., |sent| sent.id == id).next() {
            // Its timeout has been reported.
            return (!is_timeout).then_some((Direct::Probe, sent));
        }
        for (purpose, list) in [(Direct::Probe, &mut self.probes), (Direct::StoreCheck, &mut self.store_checks)] {
            if let Some(place) = list.iter().position(|sent| sent.id == id) {
                return Some((purpose, list.swap_remove(place)));
            }
        }
        self.mark.take_if(|sent| sent.id == id).map(|sent| (Direct::Mark, sent))
    }

    /// Removes and returns the requests that have timed out.
    pub(super) fn take_overdue(&mut self, now: Instant, timeouts: Timeouts) -> Vec<(Direct, SentRequest)> {
        let is_overdue = |sent: &mut SentRequest| now >= timeouts.overdue_at(sent.at.boot);
        let probes: Vec<_> = self.probes.extract_if(.., is_overdue).collect();
        self.overdue_probes.extend_from_slice(&probes);
        self.overdue_probes.retain(|sent| now < timeouts.given_up_at(sent.at.boot));
        let probes = probes.into_iter().map(|sent| (Direct::Probe, sent));
        probes.chain(self.store_checks.extract_if(.., is_overdue).map(|sent| (Direct::StoreCheck, sent))).collect()
    }

    pub(super) fn deadline(&self, timeouts: Timeouts) -> Option<Instant> {
        self.probes.iter().chain(&self.store_checks).map(|sent| timeouts.overdue_at(sent.at.boot)).min()
    }

    pub(super) fn give_up_check(&mut self, endpoint: EndpointId) {
        self.store_checks.retain(|sent| sent.endpoint != endpoint);
    }

    pub(super) fn give_up_checks(&mut self) {
        self.store_checks.clear();
    }

    pub(super) fn give_up_probes(&mut self) {
        self.probes.clear();
        self.overdue_probes.clear();
    }
}
