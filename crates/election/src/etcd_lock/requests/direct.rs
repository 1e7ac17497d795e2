//! The requests in flight that are about one particular endpoint, and so are never repeated on another one.

use bellwether_types::ids::{EndpointId, OpId};
use bellwether_types::response_time::Timeouts;
use bellwether_types::time::Instant;

use super::pending::SentRequest;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DirectPurpose {
    /// Asks for the endpoint's cluster, version and alarms.
    Probe,
    /// Checks whether the endpoint belongs to the store in which this candidate is registered.
    StoreCheck,
    /// Marks the store as reset. The next read shows whether that worked, so this request needs no timeout.
    ResetMark,
}

/// Holds at most one probe and one store check for each endpoint, and the last write of the reset mark.
#[derive(Clone, Debug, Default)]
pub struct DirectRequests {
    probes: Vec<SentRequest>,
    /// Probes that have timed out. Their responses still count, because the start waits for a first probe, and no other
    /// request could show that etcd is merely slow.
    overdue_probes: Vec<SentRequest>,
    store_checks: Vec<SentRequest>,
    mark: Option<SentRequest>,
}

impl DirectRequests {
    pub(super) fn add(&mut self, purpose: DirectPurpose, sent: SentRequest) {
        match purpose {
            DirectPurpose::Probe => self.probes.push(sent),
            DirectPurpose::StoreCheck => self.store_checks.push(sent),
            DirectPurpose::ResetMark => self.mark = Some(sent),
        }
    }

    pub(super) fn is_probing(&self, endpoint: EndpointId) -> bool {
        self.probes.iter().any(|sent| sent.endpoint == endpoint)
    }

    pub fn has_store_check(&self, endpoint: EndpointId) -> bool {
        self.store_checks.iter().any(|sent| sent.endpoint == endpoint)
    }

    pub const fn has_store_checks(&self) -> bool {
        !self.store_checks.is_empty()
    }

    /// The endpoint of the probe or check `id`, if its response is still expected.
    pub fn endpoint_of(&self, id: OpId) -> Option<EndpointId> {
        self.probes
            .iter()
            .chain(&self.overdue_probes)
            .chain(&self.store_checks)
            .find(|sent| sent.id == id)
            .map(|sent| sent.endpoint)
    }

    /// Removes and returns the request `id`, if its response is still expected.
    pub(super) fn finish(&mut self, id: OpId, is_timeout: bool) -> Option<(DirectPurpose, SentRequest)> {
        if let Some(sent) = self.overdue_probes.extract_if(.., |sent| sent.id == id).next() {
            // This probe has timed out before, and that is not reported twice.
            return (!is_timeout).then_some((DirectPurpose::Probe, sent));
        }
        for (purpose, list) in
            [(DirectPurpose::Probe, &mut self.probes), (DirectPurpose::StoreCheck, &mut self.store_checks)]
        {
            if let Some(place) = list.iter().position(|sent| sent.id == id) {
                return Some((purpose, list.swap_remove(place)));
            }
        }
        self.mark.take_if(|sent| sent.id == id).map(|sent| (DirectPurpose::ResetMark, sent))
    }

    /// Removes and returns the requests that have timed out.
    pub(super) fn take_overdue(&mut self, now: Instant, timeouts: Timeouts) -> Vec<SentRequest> {
        let is_overdue = |sent: &mut SentRequest| now >= timeouts.overdue_at(sent.at.boot);
        let mut probes: Vec<_> = self.probes.extract_if(.., is_overdue).collect();
        self.overdue_probes.extend_from_slice(&probes);
        self.overdue_probes.retain(|sent| now < timeouts.given_up_at(sent.at.boot));
        probes.extend(self.store_checks.extract_if(.., is_overdue));
        probes
    }

    pub fn deadline(&self, timeouts: Timeouts) -> Option<Instant> {
        self.probes.iter().chain(&self.store_checks).map(|sent| timeouts.overdue_at(sent.at.boot)).min()
    }

    pub fn give_up_store_check(&mut self, endpoint: EndpointId) {
        self.store_checks.retain(|sent| sent.endpoint != endpoint);
    }

    pub fn give_up_store_checks(&mut self) {
        self.store_checks.clear();
    }

    pub fn give_up_probes(&mut self) {
        self.probes.clear();
        self.overdue_probes.clear();
    }
}
