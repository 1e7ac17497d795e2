//! The timings of an election. Every value of [`Timings`] is consistent, because its constructor checks the relations.

mod fault;
mod limits;
mod promise;

use std::time::Duration;

pub use self::fault::TimingFault;
use self::limits::TIMING_MIN;
pub use self::limits::{FAILOVER_TIME_MIN, LEASE_TTL_MAX, LEASE_TTL_MIN};
pub use self::promise::{FAILOVER_TIME_DEFAULT, PING_INTERVAL_MAX, PromiseTimings};

/// With a shorter lease TTL, a candidate can lose its lease while etcd elects its own leader. That takes 2 to 3 s; one
/// of twelve elections took 3.03 s.
pub const ETCD_ELECTION_SAFE_TTL: Duration = Duration::from_secs(8);
/// What a shortened lease must leave for a renewal and its two attempts: 200 ms each.
const RENEWAL_TIME_MIN: Duration = Duration::from_millis(600);

/// The default of `--lease-ttl`.
pub const LEASE_TTL_DEFAULT: Duration = Duration::from_secs(15);
const ATTEMPT_TIMEOUT_DEFAULT_MAX: Duration = Duration::from_secs(3);
const SAFETY_MARGIN_DEFAULT_MIN: Duration = Duration::from_millis(500);
const RECONNECT_WINDOW_DEFAULT: Duration = Duration::from_secs(5);
/// The default of `--answer-validity`.
pub const ANSWER_VALIDITY_DEFAULT: Duration = Duration::from_secs(1);
const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// A drain ends this long before the process may be killed, so that the lock is still released. Docker kills after 10 s,
/// which is the default drain timeout.
pub const RELEASE_RESERVE: Duration = Duration::from_secs(2);
/// The longest default of `--stop-timeout`. Kubernetes gives a pod 30 s in all.
const STOP_TIME_DEFAULT_MAX: Duration = Duration::from_secs(10);
/// The shortest default of `--stop-timeout`. Work cannot end in order in less time, so a user must choose that.
const STOP_TIME_DEFAULT_MIN: Duration = Duration::from_millis(100);
/// A hedge (the same request to another endpoint) is sent after this, or after R/2 if that is shorter.
const HEDGE_DELAY_MAX: Duration = Duration::from_millis(500);
/// With a deputy, the longest default of `--keepalive-interval`. An outage of the store may begin just before a renewal,
/// so each second here is one less that the leader outlasts.
const KEEPALIVE_INTERVAL_DEFAULT_MAX: Duration = Duration::from_secs(10);

/// The default of `--keepalive-interval`.
#[must_use]
pub fn default_keepalive_interval(lease_ttl: Duration, wants_deputy: bool) -> Duration {
    (lease_ttl / 3).min(if wants_deputy { KEEPALIVE_INTERVAL_DEFAULT_MAX } else { Duration::MAX })
}

/// What the user set. `None`: the default, which for most timings follows from the lease TTL.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimingsRequest {
    /// `--lease-ttl`
    pub lease_ttl: Option<Duration>,
    /// `--keepalive-interval`
    pub keepalive_interval: Option<Duration>,
    /// `--attempt-timeout`
    pub attempt_timeout: Option<Duration>,
    /// `--safety-margin`
    pub safety_margin: Option<Duration>,
    /// `--reconnect-window`
    pub reconnect_window: Option<Duration>,
    /// `--answer-validity`
    pub answer_validity: Option<Duration>,
    /// `--drain-timeout`
    pub drain_timeout: Option<Duration>,
    /// `--stop-timeout`
    pub stop_time: StopTime,
    /// `--failover-time`; `None`: no deputy.
    pub failover_time: Option<Duration>,
    /// The least margin of a deputy's promise and of a session.
    pub least_margin: Duration,
    /// `--session-ttl`
    pub session_ttl: Option<Duration>,
}

/// How long the work may take to end after it was told to stop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StopTime {
    /// There is no work: zero.
    #[default]
    NoWork,
    /// What the other timings leave of the lease TTL, but 100 ms to 10 s. With a deputy, a sixth of the failover time at
    /// most.
    Default,
    /// The value of `--stop-timeout`.
    Given(Duration),
}

/// Consistent timings. The fields are private, so that no other code can make them inconsistent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Timings {
    lease_ttl: Duration,
    keepalive_interval: Duration,
    attempt_timeout: Duration,
    safety_margin: Duration,
    reconnect_window: Duration,
    answer_validity: Duration,
    drain_timeout: Duration,
    stop_time: Duration,
    drains_command: bool,
    failover_time: Option<Duration>,
    /// The deputy is the default one, so nobody has asked for it.
    is_deputy_default: bool,
    session_ttl: Duration,
    least_margin: Duration,
}

impl Timings {
    /// Fills in the defaults and checks every relation; returns all faults at once.
    ///
    /// # Errors
    /// One [`TimingFault`] per relation that fails. Nothing is adjusted.
    pub fn new(request: TimingsRequest) -> Result<Self, Vec<TimingFault>> {
        let lease_ttl = request.lease_ttl.unwrap_or(LEASE_TTL_DEFAULT);
        let with_deputy = |most: Duration| request.failover_time.map_or(Duration::MAX, |_| most);
        let keepalive_default = default_keepalive_interval(lease_ttl, request.failover_time.is_some());
        let mut timings = Self {
            lease_ttl,
            keepalive_interval: request.keepalive_interval.unwrap_or(keepalive_default),
            attempt_timeout: request.attempt_timeout.unwrap_or((lease_ttl / 6).min(ATTEMPT_TIMEOUT_DEFAULT_MAX)),
            safety_margin: request.safety_margin.unwrap_or((lease_ttl / 5).max(SAFETY_MARGIN_DEFAULT_MIN)),
            reconnect_window: request.reconnect_window.unwrap_or(RECONNECT_WINDOW_DEFAULT),
            answer_validity: request.answer_validity.unwrap_or(ANSWER_VALIDITY_DEFAULT),
            drain_timeout: request.drain_timeout.unwrap_or(DRAIN_TIMEOUT_DEFAULT),
            stop_time: Duration::ZERO,
            drains_command: match request.stop_time {
                StopTime::NoWork => false,
                StopTime::Default => true,
                // This user has set only one limit, and expects it of every stop.
                StopTime::Given(_) => request.drain_timeout.is_some(),
            },
            failover_time: request.failover_time,
            is_deputy_default: false,
            least_margin: request.least_margin,
            session_ttl: request.session_ttl.unwrap_or(lease_ttl.min(with_deputy(LEASE_TTL_DEFAULT))),
        };
        timings.stop_time = match request.stop_time {
            StopTime::NoWork => Duration::ZERO,
            StopTime::Given(stop_time) => stop_time,
            StopTime::Default => {
                let left = lease_ttl.saturating_sub(timings.renewal_sum());
                let left = request.failover_time.map_or(left, |failover_time| left.min(failover_time / 6));
                left.clamp(STOP_TIME_DEFAULT_MIN, STOP_TIME_DEFAULT_MAX)
            }
        };
        let faults = timings.faults();
        if faults.is_empty() { Ok(timings) } else { Err(faults) }
    }

    /// The same with the default deputy, which changes no other timing.
    ///
    /// # Errors
    /// Which timing conflicts with it, as a clause for people. A long lease does, because its user may rely on it to outlast a pause.
    pub fn with_default_deputy(self) -> Result<Self, &'static str> {
        let conflicts = [
            (
                "--lease-ttl is not between 8s and 15s",
                !(FAILOVER_TIME_DEFAULT * 2..=LEASE_TTL_DEFAULT).contains(&self.lease_ttl),
            ),
            ("--answer-validity is above 1s", self.answer_validity > ANSWER_VALIDITY_DEFAULT),
            ("--safety-margin is above 1s", self.least_margin > ANSWER_VALIDITY_DEFAULT),
            ("the work needs time to stop", !self.stop_time.is_zero()),
        ];
        let with_deputy = Self { failover_time: Some(FAILOVER_TIME_DEFAULT), is_deputy_default: true, ..self };
        conflicts.into_iter().find(|(_, conflicts)| *conflicts).map_or(Ok(with_deputy), |(why, _)| Err(why))
    }

    /// The same without a deputy.
    #[must_use]
    pub const fn without_deputy(self) -> Self {
        Self { failover_time: None, is_deputy_default: false, ..self }
    }

    /// Whether the user has asked for a deputy. Only then is a missing one a fault, and only then does its promise
    /// replace the reconnect window.
    #[must_use]
    pub const fn asks_for_deputy(&self) -> bool {
        self.failover_time.is_some() && !self.is_deputy_default
    }

    /// Whether the lease is long because a deputy makes the failovers fast. A lock that is left behind then costs more
    /// than a slow stop does.
    pub fn has_long_lease(&self) -> bool {
        self.failover_time.is_some() && self.lease_ttl > LEASE_TTL_DEFAULT
    }

    /// The timings for a shorter lease. The time to stop the work stays the same, because the user has promised it to
    /// the work. `None` if the rest is too short to renew in.
    pub fn shortened_to(self, lease_ttl: Duration) -> Option<Self> {
        let safety_margin =
            self.margin_of(lease_ttl).max(self.failover_time.map_or(Duration::ZERO, |_| self.least_margin));
        let rest = lease_ttl.checked_sub(safety_margin + self.stop_time).filter(|rest| *rest >= RENEWAL_TIME_MIN)?;
        let keepalive_interval = self.keepalive_interval.min(rest / 3);
        let attempt_timeout = self.attempt_timeout.min(rest / 3);
        Some(Self { lease_ttl, keepalive_interval, attempt_timeout, safety_margin, ..self })
    }

    /// The margin in proportion to another lease.
    fn margin_of(&self, lease_ttl: Duration) -> Duration {
        let in_proportion = self.safety_margin.mul_f64(lease_ttl.div_duration_f64(self.lease_ttl));
        in_proportion.max(self.safety_margin.min(SAFETY_MARGIN_DEFAULT_MIN))
    }

    /// The timings of named locks and shards, which have no deputy. Their lease is `--session-ttl`.
    #[must_use]
    pub fn of_sessions(self) -> Self {
        let (lease_ttl, safety_margin) = (self.session_ttl, self.margin_of(self.session_ttl).max(self.least_margin));
        if lease_ttl == self.lease_ttl {
            return self.without_deputy();
        }
        let rest = lease_ttl.saturating_sub(safety_margin);
        Self {
            lease_ttl,
            keepalive_interval: self.keepalive_interval.min(lease_ttl / 3).min(rest / 2),
            attempt_timeout: self.attempt_timeout.min(lease_ttl / 6).min(rest / 4),
            safety_margin,
            stop_time: Duration::ZERO,
            drains_command: false,
            ..self.without_deputy()
        }
    }

    /// The timings by which a standby shows that it lives, and waits for its turn. A deputy's long lease is only for the
    /// leader.
    #[must_use]
    pub fn of_standby(self) -> Self {
        if self.asks_for_deputy() && self.session_ttl < self.lease_ttl { self.of_sessions() } else { self }
    }

    /// The same for a session of named locks, which has no work to stop.
    pub fn shortened_for_session(self, lease_ttl: Duration) -> Option<Self> {
        Self { stop_time: Duration::ZERO, ..self }.shortened_to(lease_ttl)
    }

    /// How long a leader may lead after it has sent a renewal.
    #[must_use]
    pub fn right(&self) -> Duration {
        self.lease_ttl.saturating_sub(self.safety_margin + self.stop_time)
    }

    /// How long a process that ends tries to release its lock. With a long lease it tries longer, because its
    /// deputy may be stopping too, and the first attempt may meet a dead connection.
    /// With `--failover-time 3s` and a long lease, a stop during an outage can take 24 s in all. An earlier kill is
    /// safe.
    pub fn last_release_time(&self) -> Duration {
        if self.has_long_lease() { self.drain_timeout.max(self.attempt_timeout * 2) } else { self.attempt_timeout }
    }

    fn faults(&self) -> Vec<TimingFault> {
        let mut faults = Vec::new();
        if !(LEASE_TTL_MIN..=LEASE_TTL_MAX).contains(&self.lease_ttl) {
            faults.push(TimingFault::LeaseTtlRange(self.lease_ttl));
            return faults;
        }
        if self.lease_ttl.subsec_nanos() != 0 {
            let below = self.lease_ttl.as_secs();
            faults.push(TimingFault::LeaseTtlFraction(self.lease_ttl, below, below + 1));
        }
        for (flag, value) in [
            ("--keepalive-interval", self.keepalive_interval),
            ("--attempt-timeout", self.attempt_timeout),
            ("--safety-margin", self.safety_margin),
        ] {
            if value < TIMING_MIN {
                faults.push(TimingFault::TooShort { flag, value });
            }
        }
        let sum = self.renewal_sum();
        let stopped = sum.saturating_add(self.stop_time);
        if sum > self.lease_ttl {
            faults.push(TimingFault::RenewalDoesNotFit {
                lease_ttl: self.lease_ttl,
                keepalive_interval: self.keepalive_interval,
                attempt_timeout: self.attempt_timeout,
                safety_margin: self.safety_margin,
                sum,
            });
        } else if stopped > self.lease_ttl {
            faults.push(TimingFault::StopDoesNotFit {
                lease_ttl: self.lease_ttl,
                keepalive_interval: self.keepalive_interval,
                attempt_timeout: self.attempt_timeout,
                safety_margin: self.safety_margin,
                stop_time: self.stop_time,
                sum: stopped,
            });
        }
        faults.extend(self.promise().and_then(|promise| promise.fault(self.lease_ttl)));
        faults.extend(self.session_fault().filter(|_| self.session_ttl != self.lease_ttl));
        if self.answer_validity > self.drain_timeout {
            faults.push(TimingFault::ValidityOutlastsDrain {
                answer_validity: self.answer_validity,
                drain_timeout: self.drain_timeout,
            });
        }
        faults
    }

    fn session_fault(&self) -> Option<TimingFault> {
        let Self { session_ttl, least_margin: margin, .. } = *self;
        if !(LEASE_TTL_MIN..=LEASE_TTL_MAX).contains(&session_ttl) || session_ttl.subsec_nanos() != 0 {
            return Some(TimingFault::SessionTtl(session_ttl));
        }
        let is_too_short = session_ttl.saturating_sub(margin) < RENEWAL_TIME_MIN;
        is_too_short.then_some(TimingFault::MarginOutlastsSession { session_ttl, margin })
    }

    /// K + 2R + M: the part of a lease that two renewal attempts need.
    const fn renewal_sum(&self) -> Duration {
        self.keepalive_interval
            .saturating_add(self.attempt_timeout.saturating_mul(2))
            .saturating_add(self.safety_margin)
    }

    /// T: how long etcd keeps the lock after the last keep-alive. Whole seconds.
    #[must_use]
    pub const fn lease_ttl(&self) -> Duration {
        self.lease_ttl
    }

    /// K: from the sending of one keep-alive to the sending of the next.
    #[must_use]
    pub const fn keepalive_interval(&self) -> Duration {
        self.keepalive_interval
    }

    /// K, if it is longer than its default. The lock then states it, so that readers do not take its holder for silent.
    #[must_use]
    pub fn slow_keepalive_interval(&self) -> Option<Duration> {
        let default = default_keepalive_interval(self.lease_ttl, self.failover_time.is_some());
        // The stores keep milliseconds.
        let stored = Duration::from_millis(self.keepalive_interval.as_millis().try_into().ok()?);
        (stored > default).then_some(stored)
    }

    /// R: how long one attempt (keep-alive and confirm together) may take.
    #[must_use]
    pub const fn attempt_timeout(&self) -> Duration {
        self.attempt_timeout
    }

    /// M: subtracted from every lease, because clocks run at different rates.
    #[must_use]
    pub const fn safety_margin(&self) -> Duration {
        self.safety_margin
    }

    /// G: how long the work may take to end. `until` is earlier by this time, so that the work has ended when another
    /// candidate may lead. Zero without work.
    #[must_use]
    pub const fn stop_time(&self) -> Duration {
        self.stop_time
    }

    /// The part of the drain timeout in which work can finish.
    #[must_use]
    pub const fn drain_time(&self) -> Duration {
        self.drain_timeout.saturating_sub(RELEASE_RESERVE)
    }

    /// How long the command may take to end in a planned stop. `None` if such a stop is like any other.
    #[must_use]
    pub fn command_drain_time(&self) -> Option<Duration> {
        let time = self.drain_time();
        (self.drains_command && !time.is_zero()).then(|| time.max(self.stop_time))
    }

    /// `None` without a deputy.
    #[must_use]
    pub fn promise(&self) -> Option<PromiseTimings> {
        // An application that ignores `valid_for_ms` gets the same slack from the default as from a switchover.
        let slack = if self.is_deputy_default { self.answer_validity } else { Duration::ZERO };
        // So a failover with a slow store is no slower than it is by default without a deputy.
        let longest = self.lease_ttl.min(LEASE_TTL_DEFAULT);
        Some(PromiseTimings::new(self.failover_time?, self.least_margin.max(slack), self.stop_time, longest))
    }

    /// How long a leader may continue to lead after its keep-alive stream has ended, but never beyond `until`.
    #[must_use]
    pub const fn reconnect_window(&self) -> Duration {
        self.reconnect_window
    }

    /// V: the longest `valid_for_ms` an answer carries.
    #[must_use]
    pub const fn answer_validity(&self) -> Duration {
        self.answer_validity
    }

    /// The longest wait before a voluntary release, until earlier answers have expired and the application has ended.
    #[must_use]
    pub const fn drain_timeout(&self) -> Duration {
        self.drain_timeout
    }

    /// After this time without an answer, the request is also sent to another endpoint: min(500 ms, R/2).
    #[must_use]
    pub fn hedge_delay(&self) -> Duration {
        HEDGE_DELAY_MAX.min(self.attempt_timeout / 2)
    }

    /// Whether an etcd leader election can pass without this candidate losing its lease.
    #[must_use]
    pub fn survives_etcd_election(&self) -> bool {
        self.lease_ttl >= ETCD_ELECTION_SAFE_TTL
    }
}

#[cfg(test)]
mod tests;
