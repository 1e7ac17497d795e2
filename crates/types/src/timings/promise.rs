//! The timings of the heartbeat between a leader and its deputy. They all follow from the failover time.

use std::time::Duration;

use super::fault::TimingFault;
use super::limits::FAILOVER_TIME_MIN;

/// The failover time of the default deputy. After the margin it leaves a leader 3 s to dismiss a deputy that was lost
/// together with etcd's own leader, whose election takes up to 2 s.
pub const FAILOVER_TIME_DEFAULT: Duration = Duration::from_secs(4);
/// A failover comes up to one ping earlier than the failover time, and the leader's right is up to one ping shorter.
pub const PING_INTERVAL_MAX: Duration = Duration::from_millis(250);
/// A short promise must hold this many ping intervals: two for its margin, three until a silent deputy is dismissed, and
/// the rest for that write and the stop of the work.
const PINGS_PER_PROMISE_MIN: u32 = 8;

/// For how long a deputy's promise lets a leader lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PromiseTimings {
    /// P: `--failover-time`
    pub failover_time: Duration,
    /// Subtracted from each promise, because clocks run at different rates.
    pub margin: Duration,
    /// G: subtracted too, so that the work has ended before the release.
    pub stop_time: Duration,
    /// The limit of a promise while the store is slow.
    longest: Duration,
}

impl PromiseTimings {
    pub(super) fn new(failover_time: Duration, least_margin: Duration, stop_time: Duration, longest: Duration) -> Self {
        let promise = Self { failover_time, margin: least_margin, stop_time, longest: longest.max(failover_time) };
        Self { margin: least_margin.max(failover_time / 5).max(promise.ping_interval() * 2), ..promise }
    }

    /// The time between two pings.
    #[must_use]
    pub fn ping_interval(self) -> Duration {
        PING_INTERVAL_MAX.min(self.failover_time / PINGS_PER_PROMISE_MIN)
    }

    /// How long a ping may wait for its answer. The rest of the last promise is left for the dismissal. It counts from
    /// a ping, so that a leader that was paused does not blame its deputy.
    pub fn answer_timeout(self) -> Duration {
        self.ping_interval() * 2
    }

    /// When a ping has waited this long, the leader reads the lock. The response usually arrives before the ping's
    /// timeout, and then does not delay the dismissal.
    pub fn store_test_delay(self) -> Duration {
        self.ping_interval()
    }

    /// The length of a promise that leaves `requests` for the dismissal of a deputy that is lost right after it. That is
    /// the failover time, unless the store is slow.
    /// A failover takes as long as the last promise, and a long one outlasts the store's recovery.
    pub fn length_for(self, requests: Duration) -> Duration {
        let needed = requests.saturating_add(self.ping_interval() + self.store_test_delay() + self.stop_time);
        let usual = self.failover_time.saturating_sub(self.margin);
        if needed <= usual {
            return self.failover_time;
        }
        self.failover_time.mul_f64(needed.div_duration_f64(usual)).min(self.longest)
    }

    /// The margin of a promise of this length. Clocks drift in proportion to the time.
    pub fn margin_of(self, length: Duration) -> Duration {
        let nanos = (self.margin.as_nanos() * length.as_nanos()).div_ceil(self.failover_time.as_nanos());
        Duration::from_nanos_u128(nanos)
    }

    pub(super) fn fault(self, lease_ttl: Duration) -> Option<TimingFault> {
        let Self { failover_time, margin, stop_time, .. } = self;
        // The leader needs three ping intervals until it dismisses a silent deputy, and one for that write.
        let right_min = self.ping_interval() * 4;
        let most = failover_time.saturating_sub(margin.saturating_add(right_min));
        if failover_time < FAILOVER_TIME_MIN {
            Some(TimingFault::FailoverTooShort(failover_time))
        } else if failover_time >= lease_ttl {
            Some(TimingFault::FailoverOutlastsLease { failover_time, lease_ttl })
        } else if margin.saturating_add(right_min) > failover_time {
            let most = failover_time.saturating_sub(right_min);
            Some(TimingFault::MarginOutlastsPromise { failover_time, margin, most })
        } else {
            (stop_time > most).then_some(TimingFault::StopOutlastsPromise { failover_time, stop_time, most })
        }
    }
}
