use super::*;

#[expect(clippy::unnecessary_wraps, reason = "as a request wants it")]
fn seconds(seconds: u64) -> Option<Duration> {
    Some(Duration::from_secs(seconds))
}

fn faults(request: TimingsRequest) -> Vec<TimingFault> {
    Timings::new(request).err().unwrap_or_default()
}

#[test]
fn the_defaults_are_those_of_the_manual() {
    let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    assert_eq!(timings.lease_ttl(), Duration::from_secs(15));
    assert_eq!(timings.keepalive_interval(), Duration::from_secs(5));
    assert_eq!(timings.attempt_timeout(), Duration::from_millis(2500));
    assert_eq!(timings.safety_margin(), Duration::from_secs(3));
    assert_eq!(timings.reconnect_window(), Duration::from_secs(5));
    assert_eq!(timings.answer_validity(), Duration::from_secs(1));
    assert_eq!(timings.drain_timeout(), Duration::from_secs(10));
    assert_eq!(timings.hedge_delay(), Duration::from_millis(500));
    assert!(timings.survives_etcd_election());
}

#[test]
fn the_defaults_are_consistent_for_every_lease_ttl() {
    for ttl in 2..=3600 {
        let timings = Timings::new(TimingsRequest { lease_ttl: seconds(ttl), ..TimingsRequest::default() });
        let timings = timings.unwrap_or_else(|faults| panic!("{ttl} s: {faults:?}"));
        assert_eq!(timings.survives_etcd_election(), ttl >= 8);
    }
}

#[test]
fn two_renewal_attempts_must_fit_into_the_lease_ttl() {
    let fits = TimingsRequest {
        lease_ttl: seconds(10),
        keepalive_interval: seconds(3),
        attempt_timeout: seconds(2),
        safety_margin: seconds(3),
        ..TimingsRequest::default()
    };
    assert_eq!(faults(fits), []);
    let over = Duration::from_secs(3) + Duration::from_millis(1);
    let found = faults(TimingsRequest { safety_margin: Some(over), ..fits });
    assert!(matches!(found.as_slice(), [TimingFault::RenewalDoesNotFit { .. }]), "{found:?}");
    let text = found[0].to_string();
    assert!(text.contains("10s1ms > 10s") && text.contains("--attempt-timeout 2s"), "{text}");
}

#[test]
fn a_lease_ttl_outside_the_range_is_refused() {
    for (ttl, good) in [(1, false), (2, true), (3600, true), (3601, false)] {
        let found = faults(TimingsRequest { lease_ttl: seconds(ttl), ..TimingsRequest::default() });
        assert_eq!(found.is_empty(), good, "{ttl} s: {found:?}");
    }
    let found = faults(TimingsRequest { lease_ttl: Some(Duration::ZERO), ..TimingsRequest::default() });
    assert_eq!(found, [TimingFault::LeaseTtlRange(Duration::ZERO)]);
}

#[test]
fn a_fractional_lease_ttl_is_refused_with_the_nearest_whole_seconds() {
    let ttl = Duration::from_millis(10_500);
    let found = faults(TimingsRequest { lease_ttl: Some(ttl), ..TimingsRequest::default() });
    assert_eq!(found, [TimingFault::LeaseTtlFraction(ttl, 10, 11)]);
    assert!(found[0].to_string().ends_with("choose 10s or 11s"));
}

#[test]
fn too_short_timings_are_refused_by_flag() {
    let short = Some(Duration::from_millis(9));
    let request = TimingsRequest { keepalive_interval: short, safety_margin: short, ..TimingsRequest::default() };
    let flags: Vec<String> = faults(request).iter().map(ToString::to_string).collect();
    assert_eq!(flags.len(), 2);
    assert!(flags[0].starts_with("--keepalive-interval") && flags[1].starts_with("--safety-margin"));
    let least = Some(TIMING_MIN);
    assert_eq!(faults(TimingsRequest { attempt_timeout: least, ..TimingsRequest::default() }), []);
}

#[test]
fn the_answer_validity_must_not_exceed_the_drain_timeout() {
    let request =
        TimingsRequest { answer_validity: seconds(2), drain_timeout: seconds(2), ..TimingsRequest::default() };
    assert_eq!(faults(request), []);
    let found = faults(TimingsRequest { drain_timeout: seconds(1), ..request });
    assert!(matches!(found.as_slice(), [TimingFault::ValidityOutlastsDrain { .. }]));
}

#[test]
fn all_faults_are_reported_at_once_without_overflow() {
    let request = TimingsRequest {
        lease_ttl: Some(Duration::from_millis(2500)),
        keepalive_interval: Some(Duration::MAX),
        attempt_timeout: Some(Duration::MAX),
        safety_margin: Some(Duration::ZERO),
        answer_validity: Some(Duration::MAX),
        ..TimingsRequest::default()
    };
    assert_eq!(faults(request).len(), 4);
}

#[test]
fn the_hedge_delay_is_half_an_attempt_and_at_most_half_a_second() {
    let with = |attempt: u64| {
        let attempt_timeout = Some(Duration::from_millis(attempt));
        let timings = Timings::new(TimingsRequest { attempt_timeout, ..TimingsRequest::default() });
        timings.expect("the timings are valid").hedge_delay()
    };
    assert_eq!(with(999), Duration::from_micros(499_500));
    assert_eq!(with(1000), Duration::from_millis(500));
    assert_eq!(with(3000), Duration::from_millis(500));
}

fn with_deputy(failover_time: u64, lease_ttl: u64) -> TimingsRequest {
    let (failover_time, lease_ttl) = (seconds(failover_time), seconds(lease_ttl));
    TimingsRequest { failover_time, lease_ttl, stop_time: StopTime::Default, ..TimingsRequest::default() }
}

#[test]
fn with_a_deputy_a_long_lease_leaves_renewals_and_sessions_short() {
    let timings = Timings::new(with_deputy(3, 300)).expect("the timings of the manual are valid");
    assert_eq!(timings.keepalive_interval(), Duration::from_secs(10));
    let promise = timings.promise().expect("it has a deputy");
    assert_eq!((promise.margin.as_millis(), promise.stop_time.as_millis()), (600, 500));
    let usual = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    assert_eq!((timings.of_sessions(), timings.of_standby()), (usual, usual));
}

#[test]
fn without_a_deputy_only_sessions_follow_the_session_ttl() {
    let request = TimingsRequest { lease_ttl: seconds(60), ..TimingsRequest::default() };
    let timings = Timings::new(request).expect("the timings are valid");
    assert_eq!(timings.of_sessions(), timings);
    let timings = Timings::new(TimingsRequest { session_ttl: seconds(5), ..request }).expect("the timings are valid");
    assert_eq!((timings.of_sessions().lease_ttl(), timings.of_standby()), (Duration::from_secs(5), timings));
}

#[test]
fn the_timings_of_a_session_are_consistent_for_every_pair_of_leases() {
    for (lease, session) in [3, 15, 300, 3600].into_iter().flat_map(|lease| [2, 3, 15, 3600].map(|it| (lease, it))) {
        let timings = Timings::new(TimingsRequest { session_ttl: seconds(session), ..with_deputy(2, lease) });
        let timings = timings.unwrap_or_else(|faults| panic!("{lease} s, {session} s: {faults:?}"));
        assert_eq!(timings.of_sessions().faults(), [], "{lease} s, {session} s");
    }
}

#[test]
fn a_failover_time_must_hold_the_stop_and_be_shorter_than_the_lease() {
    let too_short = TimingsRequest { failover_time: Some(Duration::from_millis(999)), ..with_deputy(1, 300) };
    assert!(matches!(faults(too_short)[..], [TimingFault::FailoverTooShort(_)]));
    assert!(matches!(faults(with_deputy(15, 15))[..], [TimingFault::FailoverOutlastsLease { .. }]));
    let stopping =
        |millis| TimingsRequest { stop_time: StopTime::Given(Duration::from_millis(millis)), ..with_deputy(3, 300) };
    assert_eq!(faults(stopping(1400)), []);
    assert!(faults(stopping(1401))[0].to_string().ends_with("choose at most 1s400ms, or raise --failover-time"));
}

#[test]
fn below_two_seconds_the_heartbeat_scales_with_the_failover_time() {
    for (failover_time, expected) in [(1, [125, 250, 250]), (2, [250, 500, 500]), (10, [250, 500, 2000])] {
        let it = Timings::new(with_deputy(failover_time, 15)).expect("it is valid").promise().expect("it has a deputy");
        assert_eq!([it.ping_interval(), it.answer_timeout(), it.margin].map(|time| time.as_millis()), expected);
    }
}

#[test]
fn a_promise_grows_with_the_response_time_up_to_the_default_lease() {
    let promise = Timings::new(with_deputy(3, 300)).expect("it is valid").promise().expect("it has a deputy");
    for (requests, length, margin) in [(1, 3, 600), (7, 10, 2000), (60, 15, 3000)] {
        let asked = promise.length_for(Duration::from_secs(requests));
        assert_eq!((asked.as_secs_f64().round(), promise.margin_of(asked).as_millis()), (f64::from(length), margin));
    }
}

#[test]
fn a_session_ttl_has_the_limits_of_a_lease() {
    for ttl in [1000, 2500, 3_601_000].map(Duration::from_millis) {
        let request = TimingsRequest { session_ttl: Some(ttl), ..TimingsRequest::default() };
        assert_eq!(faults(request), [TimingFault::SessionTtl(ttl)]);
    }
}
