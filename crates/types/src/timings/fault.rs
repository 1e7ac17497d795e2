//! Why timings are refused.

use std::time::Duration;

use thiserror::Error;

use super::limits::{FAILOVER_TIME_MIN, LEASE_TTL_MAX, LEASE_TTL_MIN, TIMING_MIN};
use crate::time::HumanDuration;

/// One relation that does not hold, with both sides in the text.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TimingFault {
    /// Too short or too long.
    #[error(
        "--lease-ttl: {given} is out of range; choose {LEASE_TTL_MIN:?} to {most}",
        given = HumanDuration(*.0),
        most = HumanDuration(LEASE_TTL_MAX)
    )]
    LeaseTtlRange(Duration),
    /// A session is a lease, and has the same limits.
    #[error(
        "--session-ttl: {given} is not possible; choose whole seconds, {LEASE_TTL_MIN:?} to {most}",
        given = HumanDuration(*.0),
        most = HumanDuration(LEASE_TTL_MAX)
    )]
    SessionTtl(Duration),
    /// A session could not be renewed in time.
    #[error(
        "--safety-margin: {margin} leaves too little of --session-ttl {session_ttl}; raise --session-ttl",
        margin = HumanDuration(*.margin),
        session_ttl = HumanDuration(*.session_ttl)
    )]
    MarginOutlastsSession {
        /// `--session-ttl`
        session_ttl: Duration,
        /// The margin of a session.
        margin: Duration,
    },
    /// Too short to replace a deputy in.
    #[error(
        "--failover-time: {given} is too short; choose at least {FAILOVER_TIME_MIN:?}",
        given = HumanDuration(*.0)
    )]
    FailoverTooShort(Duration),
    /// The lease would end first, so the deputy would gain nothing.
    #[error(
        "--failover-time: {failover_time} is not shorter than --lease-ttl {lease_ttl}, after which another replica \
         takes over anyway; lower --failover-time or raise --lease-ttl",
        failover_time = HumanDuration(*.failover_time),
        lease_ttl = HumanDuration(*.lease_ttl)
    )]
    FailoverOutlastsLease {
        /// P: `--failover-time`
        failover_time: Duration,
        /// T: `--lease-ttl`
        lease_ttl: Duration,
    },
    /// The margin leaves too little of a promise.
    #[error(
        "--safety-margin: {margin} does not fit into --failover-time {failover_time}, because the leader also stops \
         that long before its deputy releases the lock; choose at most {most}, or raise --failover-time",
        margin = HumanDuration(*.margin),
        failover_time = HumanDuration(*.failover_time),
        most = HumanDuration(*.most)
    )]
    MarginOutlastsPromise {
        /// P: `--failover-time`
        failover_time: Duration,
        /// The margin of a promise.
        margin: Duration,
        /// The longest margin that fits.
        most: Duration,
    },
    /// The work must be able to end before the deputy releases the lock.
    #[error(
        "--stop-timeout: {stop_time} does not fit into --failover-time {failover_time}, because the work must have \
         ended before the deputy releases the lock; choose at most {most}, or raise --failover-time",
        stop_time = HumanDuration(*.stop_time),
        failover_time = HumanDuration(*.failover_time),
        most = HumanDuration(*.most)
    )]
    StopOutlastsPromise {
        /// P: `--failover-time`
        failover_time: Duration,
        /// G: `--stop-timeout`
        stop_time: Duration,
        /// The longest G that fits.
        most: Duration,
    },
    /// etcd counts leases in whole seconds.
    #[error(
        "--lease-ttl: {given} is not a whole number of seconds, and etcd counts leases in seconds; choose {1}s or {2}s",
        given = HumanDuration(*.0)
    )]
    LeaseTtlFraction(Duration, u64, u64),
    /// An interval that is too short.
    #[error(
        "{flag}: {value} is too short; choose at least {TIMING_MIN:?}",
        value = HumanDuration(*.value)
    )]
    TooShort {
        /// The flag that set it.
        flag: &'static str,
        /// What was set.
        value: Duration,
    },
    /// K + 2R + M ≤ T fails: two attempts must fit between a renewal and `until`.
    #[error(
        "--lease-ttl: {lease_ttl} is too short for two renewal attempts: --keepalive-interval {keepalive_interval} + \
         2 × --attempt-timeout {attempt_timeout} + --safety-margin {safety_margin} = {sum} > {lease_ttl}; \
         raise --lease-ttl or lower one of the others",
        lease_ttl = HumanDuration(*.lease_ttl),
        keepalive_interval = HumanDuration(*.keepalive_interval),
        attempt_timeout = HumanDuration(*.attempt_timeout),
        safety_margin = HumanDuration(*.safety_margin),
        sum = HumanDuration(*.sum)
    )]
    RenewalDoesNotFit {
        /// T: `--lease-ttl`
        lease_ttl: Duration,
        /// K: `--keepalive-interval`
        keepalive_interval: Duration,
        /// R: `--attempt-timeout`
        attempt_timeout: Duration,
        /// M: `--safety-margin`
        safety_margin: Duration,
        /// K + 2R + M
        sum: Duration,
    },
    /// K + 2R + G + M ≤ T fails: the work must be able to end before another candidate may lead.
    #[error(
        "--stop-timeout: {stop_time} does not fit into the lease: --keepalive-interval {keepalive_interval} + 2 × \
         --attempt-timeout {attempt_timeout} + --stop-timeout {stop_time} + --safety-margin {safety_margin} = {sum} > \
         --lease-ttl {lease_ttl}; raise --lease-ttl or lower one of the others",
        stop_time = HumanDuration(*.stop_time),
        keepalive_interval = HumanDuration(*.keepalive_interval),
        attempt_timeout = HumanDuration(*.attempt_timeout),
        safety_margin = HumanDuration(*.safety_margin),
        sum = HumanDuration(*.sum),
        lease_ttl = HumanDuration(*.lease_ttl)
    )]
    StopDoesNotFit {
        /// T: `--lease-ttl`
        lease_ttl: Duration,
        /// K: `--keepalive-interval`
        keepalive_interval: Duration,
        /// R: `--attempt-timeout`
        attempt_timeout: Duration,
        /// M: `--safety-margin`
        safety_margin: Duration,
        /// G: `--stop-timeout`
        stop_time: Duration,
        /// K + 2R + G + M
        sum: Duration,
    },
    /// The last answer must be able to expire before a voluntary release.
    #[error(
        "--answer-validity: {answer_validity} > --drain-timeout {drain_timeout}: a release waits until the last \
         answer has expired, so --drain-timeout must be at least as long; lower --answer-validity or raise \
         --drain-timeout",
        answer_validity = HumanDuration(*.answer_validity),
        drain_timeout = HumanDuration(*.drain_timeout)
    )]
    ValidityOutlastsDrain {
        /// V: `--answer-validity`
        answer_validity: Duration,
        /// `--drain-timeout`
        drain_timeout: Duration,
    },
}
