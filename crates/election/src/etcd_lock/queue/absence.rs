//! When a candidate keeps no key in the queue: its key would become the lock while it may not lead.

use bellwether_types::time::Instant;

use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::line::UNCLAIMED_TIMEOUT;
use crate::etcd_lock::requests::{Requests, StoreAgreement};

/// Why this candidate keeps no key in the queue, apart from a cool-down.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueueAbsence {
    /// Its pod belongs to a Kubernetes Job, and other candidates may want the lock.
    yields_as_job: bool,
    /// Its endpoints lead to several stores. At this instant it registers to compare them again.
    compare_again_at: Option<Instant>,
}

impl QueueAbsence {
    /// A key in a queue cannot say that its pod is a Job's. So such a pod joins only a queue that has stayed empty, and
    /// leaves it again unless it is in front. Then a leader knows that no Job's pod waits behind it.
    pub fn update_for_job(&mut self, now: Instant, facts: &Facts) {
        let is_job = facts.layout().is_queue() && facts.link.desired.readiness.is_of_job() && facts.link.is_follower();
        self.yields_as_job = is_job && !facts.holds_lock() && counts_as_empty_from(facts).is_none_or(|at| now < at);
    }

    pub const fn yields_as_job(&self) -> bool {
        self.yields_as_job
    }

    /// Returns whether this candidate must leave the queue, because its endpoints lead to several stores. Only its key
    /// can show that this has ended. So it registers once per lease TTL, for as long as the checks of the endpoints take.
    pub fn on_stores_compared(
        &mut self,
        now: Instant,
        facts: &Facts,
        requests: &Requests,
        agreement: StoreAgreement,
    ) -> bool {
        let applies = facts.layout().is_queue() && facts.link.is_follower() && agreement == StoreAgreement::Disagreed;
        self.compare_again_at.take_if(|at| !applies || now >= *at);
        let must_leave = applies
            && facts.place().is_some()
            && !requests.direct.has_store_checks()
            && requests.endpoints.are_all_tried();
        if must_leave {
            self.compare_again_at.get_or_insert(now.after(facts.lease_ttl()));
        }
        must_leave
    }

    pub const fn waits_for_one_store(&self) -> bool {
        self.compare_again_at.is_some()
    }

    /// Whether this candidate must have no key, although it wants to lead.
    pub fn must_stay_out(&self, facts: &Facts, is_blocked: bool) -> bool {
        let waits = facts.link.desired.work_is_running || facts.link.cool_down_end().is_some() || self.yields_as_job;
        facts.layout().is_queue() && (waits || is_blocked)
    }

    pub fn deadline(&self, facts: &Facts) -> Option<Instant> {
        let job_returns_at = counts_as_empty_from(facts).filter(|_| self.yields_as_job);
        [absent_until(facts), job_returns_at, self.compare_again_at].into_iter().flatten().min()
    }
}

/// Until when this candidate stays out of the queue after a resignation. It may return earlier if the queue stays
/// empty, because then no other candidate wants to lead.
pub fn absent_until(facts: &Facts) -> Option<Instant> {
    let until = facts.link.cool_down_end().filter(|_| facts.layout().is_queue())?;
    let free = counts_as_empty_from(facts).map(|since| since.after(UNCLAIMED_TIMEOUT));
    Some(free.map_or(until, |free| until.min(free)))
}

/// `None` while the queue has a key. A Job's pod first leaves an empty queue to the others.
fn counts_as_empty_from(facts: &Facts) -> Option<Instant> {
    facts.observed_lock.free_since().map(|since| since.after(facts.link.desired.readiness.job_delay()))
}
