//! When a request to etcd is overdue, and when its response no longer counts.

use std::time::Duration;

use crate::response_time::{ResponseTime, response_limit};
use crate::time::Instant;

#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    pub overdue_after: Duration,
    limit: Duration,
}

impl Timeouts {
    pub fn new(attempt_timeout: Duration, response_time: ResponseTime) -> Self {
        Self { overdue_after: response_time.overdue_after(attempt_timeout), limit: response_limit(attempt_timeout) }
    }

    pub fn overdue_at(self, sent: Instant) -> Instant {
        sent.after(self.overdue_after)
    }

    pub fn given_up_at(self, sent: Instant) -> Instant {
        sent.after(self.limit)
    }
}
