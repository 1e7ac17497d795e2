//! The lease, its renewals, and how long answers are valid.

use std::time::Duration;

use bellwether_process::input::{
    AlreadyReported, Faults, Flag, Flags as _, HumanDuration, Setting, Takes, flags, parse_duration,
};
use bellwether_store::{LockAddress, StoreDescription};
use bellwether_types::timings::{
    ANSWER_VALIDITY_DEFAULT, ETCD_ELECTION_SAFE_TTL, LEASE_TTL_DEFAULT, StopTime, TimingFault, Timings, TimingsRequest,
};

use super::environment::{ProcessEnvironment, SESSION_TTL_VARIABLE};

/// Standbys that use client-go tell two renewals of a Lease apart only if their times differ by a second.
const LEASE_RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

flags! {
    pub struct TimingFlags under "Timings (written as 15s, 500ms, 1m30s)" {
        /// How long the leader lock lasts without a renewal: whole seconds from 2s to 1h. Without a deputy,
        /// replacing a crashed leader takes up to this long. With etcd, a TTL below 8s can expire while the etcd
        /// members elect their own leader [default: 15s]
        lease_ttl: Flag<Duration> = Takes::duration().alias("ttl"),
        /// How long this sidecar's named locks and shards last without a renewal. With --failover-time, this TTL also
        /// applies to a standby's registration in the store [default: --lease-ttl, but at most 15s with
        /// --failover-time]
        session_ttl: Flag<Duration> = Takes::duration(),
        /// The time between renewals of the leader lock. This interval + 2 × --attempt-timeout + --safety-margin
        /// (+ --stop-timeout with a command or hook) must not exceed --lease-ttl [default: a third of the lease TTL (at
        /// most 10s with --failover-time), so normally 5s]
        keepalive_interval: Flag<Duration> = Takes::duration(),
        /// How long to wait for the store before trying another connection. A late response counts for four times as long
        /// [default: a sixth of the lease TTL (at most 3s), so normally 2s500ms]
        attempt_timeout: Flag<Duration> = Takes::duration(),
        /// A leader that cannot renew the leader lock stops leading this long before the lock expires, to allow for
        /// clocks that run at different rates. A margin that you set also applies to --failover-time and --session-ttl
        /// [default: a fifth of the lease TTL (at least 500ms), so normally 3s]
        safety_margin: Flag<Duration> = Takes::duration(),
        /// How long a leader keeps leading after its connection to etcd breaks, though never beyond the lease TTL. With
        /// 0s, the leader stops at once. If you set --failover-time, the window does not apply while the leader has a deputy
        /// [default: 5s]
        reconnect_window: Flag<Duration> = Takes::duration(),
        /// The longest time for which the application may rely on a 200 response from /leader. A leader that steps down
        /// releases the leader lock only after its last 200 response has expired [default: 1s]
        answer_validity: Flag<Duration> = Takes::duration(),
        /// The time limit of a planned stop, such as SIGTERM or resign. Work in progress, under a client library or
        /// bellwether exec, has 2s less than this to finish before the leader lock is released. Work under a client
        /// library also has that time after a failed health check. On SIGTERM with --app-health (other than pod),
        /// bellwether run also waits this long for the application to stop [default: 10s]
        drain_timeout: Flag<Duration> = Takes::duration(),
    }
}

/// `--stop-timeout` and `--failover-time`, which only a sidecar has.
type SidecarFlags<'a> = Option<(&'a Setting, &'a Flag<Option<Duration>>)>;

pub(super) fn parse_timings(
    flags: &TimingFlags,
    stop_time: StopTime,
    of_sidecar: SidecarFlags<'_>,
    faults: &mut Faults,
) -> Option<Timings> {
    let mut unread: Vec<Setting> = Vec::new();
    let failover_time = of_sidecar.and_then(|(_, flag)| {
        faults.read(flag).inspect_err(|AlreadyReported| unread.push(Setting::clone(flag))).ok()??
    });
    let mut read = |flag: &Flag<Duration>| {
        faults.read(flag).inspect_err(|AlreadyReported| unread.push(Setting::clone(flag))).ok()?
    };
    let mut request = TimingsRequest {
        lease_ttl: read(&flags.lease_ttl),
        keepalive_interval: read(&flags.keepalive_interval),
        attempt_timeout: read(&flags.attempt_timeout),
        safety_margin: read(&flags.safety_margin),
        reconnect_window: read(&flags.reconnect_window),
        answer_validity: read(&flags.answer_validity),
        drain_timeout: read(&flags.drain_timeout),
        stop_time,
        failover_time,
        session_ttl: read(&flags.session_ttl),
        least_margin: Duration::ZERO,
    };
    // Clients that act until their next poll depend on a margin that is given.
    request.least_margin = request.safety_margin.unwrap_or_default();
    match Timings::new(request) {
        Ok(timings) => {
            check_validity_with_deputy(flags, &timings, faults);
            unread.is_empty().then_some(timings)
        }
        Err(found) => {
            // If one of the compared timings could not be read, the result of the comparison means nothing to the user.
            for fault in found {
                let compared = flags_of(&fault, flags, of_sidecar);
                if !compared.iter().any(|flag| unread.contains(flag)) {
                    faults.push(&compared, fault.to_string());
                }
            }
            None
        }
    }
}

/// No answer outlasts the deputy's promise. A client that does not read `valid_for_ms` would not notice a shorter one.
fn check_validity_with_deputy(flags: &TimingFlags, timings: &Timings, faults: &mut Faults) {
    let Some(promise) = timings.promise().filter(|_| flags.answer_validity.is_set()) else { return };
    let most = promise.failover_time.saturating_sub(promise.margin + promise.stop_time + promise.ping_interval());
    let within_margin = if flags.safety_margin.is_set() { most } else { promise.margin.max(ANSWER_VALIDITY_DEFAULT) };
    if timings.answer_validity() > most {
        let why = format!(
            "{} does not fit into --failover-time {}, because each answer must have expired before the deputy releases \
             the lock; raise --failover-time, or choose at most {}",
            HumanDuration(timings.answer_validity()),
            HumanDuration(promise.failover_time),
            HumanDuration(most.min(within_margin))
        );
        faults.refuse(&[&flags.answer_validity], &why);
    } else if timings.answer_validity() > within_margin {
        // The margin would grow to the validity, and the failover time must hold both.
        let validity = timings.answer_validity();
        let fix = if validity * 2 <= most + promise.margin {
            format!(
                "add --safety-margin {}, or a shorter one if all clients read valid_for_ms",
                HumanDuration(validity)
            )
        } else {
            format!("choose at most {}, or raise --failover-time", HumanDuration(within_margin))
        };
        let why = format!(
            "{} is above the margin of {} that --failover-time leaves, so a client that acts until its next poll could \
             overlap the next leader; {fix}",
            HumanDuration(validity),
            HumanDuration(promise.margin),
        );
        faults.refuse(&[&flags.answer_validity], &why);
    }
}

/// The timings of `lock` and `once`, which have no deputy. They often inherit the variables of a sidecar, whose long lease
/// would block a lock or a run for minutes after a crash.
pub(super) fn parse_timings_of_command(
    lease_ttl: &Flag<Duration>,
    stop_time: StopTime,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<Timings> {
    let mut flags = TimingFlags { lease_ttl: lease_ttl.clone(), ..TimingFlags::default() };
    let is_long = lease_ttl.text().is_some_and(|text| parse_duration(text).is_ok_and(|it| it > LEASE_TTL_DEFAULT));
    match &environment.session_ttl {
        _ if lease_ttl.is_typed() => {}
        Some(text) => flags.lease_ttl.set_by(SESSION_TTL_VARIABLE, text),
        None if environment.has_failover_time && is_long => flags.lease_ttl.unset(),
        None => {}
    }
    parse_timings(&flags, stop_time, None, faults)
}

/// The flags whose values were compared.
fn flags_of<'a>(fault: &TimingFault, flags: &'a TimingFlags, of_sidecar: SidecarFlags<'a>) -> Vec<&'a Setting> {
    let (stop_timeout, failover_time) = of_sidecar.map(|(stop, failover)| (stop, &**failover)).unzip();
    let renewal = [&*flags.lease_ttl, &flags.keepalive_interval, &flags.attempt_timeout, &flags.safety_margin];
    match fault {
        TimingFault::LeaseTtlRange(_) | TimingFault::LeaseTtlFraction(..) => vec![&flags.lease_ttl],
        TimingFault::SessionTtl(_) => vec![&flags.session_ttl],
        TimingFault::MarginOutlastsSession { .. } => vec![&flags.safety_margin, &flags.session_ttl],
        TimingFault::FailoverTooShort(_) => failover_time.into_iter().collect(),
        TimingFault::FailoverOutlastsLease { .. } => failover_time.into_iter().chain([&*flags.lease_ttl]).collect(),
        TimingFault::MarginOutlastsPromise { .. } => [&*flags.safety_margin].into_iter().chain(failover_time).collect(),
        TimingFault::StopOutlastsPromise { .. } => stop_timeout.into_iter().chain(failover_time).collect(),
        TimingFault::TooShort { flag, .. } => {
            flags.settings().into_iter().chain(stop_timeout).filter(|it| it.name() == *flag).collect()
        }
        TimingFault::RenewalDoesNotFit { .. } => renewal.to_vec(),
        TimingFault::StopDoesNotFit { .. } => stop_timeout.into_iter().chain(renewal).collect(),
        TimingFault::ValidityOutlastsDrain { .. } => vec![&flags.answer_validity, &flags.drain_timeout],
    }
}

/// Refuses timings that this store does not support, and warns of those that may cost a leadership.
pub(super) fn check_timings(flags: &TimingFlags, lock: &StoreDescription, timings: &Timings, faults: &mut Faults) {
    let interval = timings.keepalive_interval();
    let election_in_store = match lock.address {
        LockAddress::Key { .. } => Some("an election inside etcd"),
        LockAddress::Lease { .. } => Some("a change of leader in the API server's store"),
        LockAddress::Record { .. } => None,
    };
    if let Some(election) = election_in_store.filter(|_| !timings.survives_etcd_election()) {
        faults.warn_last(format!(
            "{} {}: below {} a leader cannot keep its lease through {election}, which takes 2 to 3 s",
            flags.lease_ttl,
            HumanDuration(timings.lease_ttl()),
            HumanDuration(ETCD_ELECTION_SAFE_TTL),
        ));
    }
    if matches!(lock.address, LockAddress::Lease { .. }) && interval < LEASE_RENEWAL_INTERVAL_MIN {
        let why = format!(
            "{} is too short for --lock lease, whose renewals are at least {} apart; raise it, or --lease-ttl to 3s or \
             more",
            HumanDuration(interval),
            HumanDuration(LEASE_RENEWAL_INTERVAL_MIN)
        );
        faults.refuse(&[&flags.keepalive_interval, &flags.lease_ttl], &why);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::{config, fault, outside_a_cluster};

    #[test]
    fn a_given_margin_and_validity_also_hold_with_a_deputy() {
        let polls = "--lease-ttl 5m --safety-margin 5s --answer-validity 5s";
        assert!(fault(&format!("{polls} --failover-time 3s")).contains("5s does not fit into --failover-time 3s"));
        assert!(fault(&format!("{polls} --failover-time 10s")).contains("or choose at most 4s750ms"));
        let timings = config(&format!("{polls} --failover-time 11s")).election.timings;
        assert_eq!(timings.promise().map(|it| it.margin), Some(Duration::from_secs(5)));
        assert_eq!(timings.of_sessions().safety_margin(), Duration::from_secs(5));
        assert!(fault(&format!("{polls} --session-ttl 5s")).ends_with("raise --session-ttl"));
    }

    #[test]
    fn the_advice_for_a_long_validity_is_accepted() {
        for (refused, advice, followed) in [
            ("3s --answer-validity 2s", "choose at most 1s,", "3s --answer-validity 1s"),
            ("3s --answer-validity 3s", "choose at most 1s", "3s --answer-validity 1s"),
            ("5s --answer-validity 2s", "add --safety-margin 2s", "5s --answer-validity 2s --safety-margin 2s"),
        ] {
            let said = fault(&format!("--advertise a --failover-time {refused}"));
            assert!(said.contains(advice), "{said}");
            config(&format!("--advertise a --failover-time {followed}"));
        }
    }

    #[test]
    fn a_command_does_not_inherit_the_long_lease_of_a_deputy() {
        for (is_typed, lease, has_failover_time, session_ttl, seconds) in [
            (false, "5m", false, None, 300),
            (false, "5m", true, None, 15),
            (false, "5s", true, None, 5),
            (false, "5m", true, Some("30s"), 30),
            (true, "5m", true, Some("30s"), 300),
        ] {
            let session_ttl = session_ttl.map(String::from);
            let environment = ProcessEnvironment { has_failover_time, session_ttl, ..outside_a_cluster() };
            let mut flag = TimingFlags::default().lease_ttl;
            if is_typed {
                flag.set(lease);
            } else {
                flag.set_by("BELLWETHER_LEASE_TTL", lease);
            }
            let timings = parse_timings_of_command(&flag, StopTime::NoWork, &environment, &mut Faults::default());
            assert_eq!(timings.map(|it| it.lease_ttl().as_secs()), Some(seconds), "{lease}, typed: {is_typed}");
        }
    }
}
