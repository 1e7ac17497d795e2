//! When a candidate keeps no key in the queue: its key would become the lock while it may not lead.

use crate::election::etcd_lock::EtcdLock;
use crate::election::etcd_lock::campaign::UNCLAIMED_TIMEOUT;
use crate::election::etcd_lock::requests::StoreAgreement;
use crate::time::{ClockReading, Instant};

/// Why this candidate keeps no key in the queue, apart from a cool-down.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueueAbsence {
    /// Its pod belongs to a Kubernetes Job, and other candidates may want the lock.
    yields_as_job: bool,
    /// Its endpoints lead to several stores. At this instant it registers to compare them again.
    compare_again_at: Option<Instant>,
}

impl QueueAbsence {
    pub const fn yields_as_job(&self) -> bool {
        self.yields_as_job
    }
}

impl EtcdLock {
    /// Until when this candidate stays out of the queue after a resignation. It may return earlier if the queue stays
    /// empty, because then no other candidate wants to lead.
    fn absent_until(&self) -> Option<Instant> {
        let until = self.link.cool_down_end().filter(|_| self.is_queue())?;
        let free = self.counts_as_empty_from().map(|since| since.after(UNCLAIMED_TIMEOUT));
        Some(free.map_or(until, |free| until.min(free)))
    }

    /// `None` while the queue has a key. A Job's pod first leaves an empty queue to the others.
    fn counts_as_empty_from(&self) -> Option<Instant> {
        self.observed_lock.free_since().map(|since| since.after(self.link.desired.readiness.job_delay()))
    }

    /// A key in a queue cannot say that its pod is a Job's. So such a pod joins only a queue that has stayed empty, and leaves
    /// it again unless it is in front. Then a leader knows that no Job's pod waits behind it.
    pub fn update_absence(&mut self, now: ClockReading) {
        let is_waiting_job = self.is_queue() && self.link.desired.readiness.is_of_job() && self.link.is_follower();
        self.queue.yields_as_job =
            is_waiting_job && !self.holds_lock() && self.counts_as_empty_from().is_none_or(|at| now.boot < at);
        if self.absent_until().is_some_and(|until| now.boot >= until) {
            self.link.end_cool_down();
        }
    }

    /// Keeps this candidate out of the queue while its endpoints lead to several stores. Only its key can show that this
    /// has ended. So it registers once per lease TTL, for as long as the checks of the endpoints take.
    pub fn stay_out_of_several_stores(&mut self, now: ClockReading) {
        let applies =
            self.is_queue() && self.link.is_follower() && self.damage.agreement() == StoreAgreement::Disagreed;
        self.queue.compare_again_at = self.queue.compare_again_at.filter(|at| applies && now.boot < *at);
        let is_compared = self.place().is_some() && !self.direct.has_store_checks() && self.endpoints.are_all_tried();
        if applies && is_compared {
            self.queue.compare_again_at = self.queue.compare_again_at.or(Some(now.boot.after(self.lease_ttl())));
            self.leave_line();
        }
    }

    /// Whether this candidate must have no key, although it wants to lead.
    pub fn must_stay_out(&self) -> bool {
        let waits =
            self.link.desired.work_is_running || self.link.cool_down_end().is_some() || self.queue.yields_as_job;
        self.is_queue() && (waits || self.is_blocked())
    }

    /// Whether what this candidate has found in the store forbids it to take the lock.
    pub fn is_blocked(&self) -> bool {
        self.damage.blocker().get().is_some() || self.queue.compare_again_at.is_some()
    }

    /// Whether this candidate may create its key. In a queue it reads the blockers first, because its key would end the
    /// term of a leader with the other layout.
    pub fn may_register(&self) -> bool {
        !self.must_stay_out() && (!self.is_queue() || self.damage.blocker().was_read())
    }

    pub fn queue_deadline(&self) -> Option<Instant> {
        let job_returns_at = self.counts_as_empty_from().filter(|_| self.queue.yields_as_job);
        [self.absent_until(), job_returns_at, self.queue.compare_again_at].into_iter().flatten().min()
    }
}
