//! With the default lease, a deputy must cost nothing where a leader without one would have gone on.

use std::time::Duration;

use bellwether_election::{Effect, Event, HeartbeatEffect, Notice, PublicState, Reason};
use bellwether_types::timings::{FAILOVER_TIME_DEFAULT, FAILOVER_TIME_MIN, LEASE_TTL_DEFAULT, PING_INTERVAL_MAX};

use super::stage::{A, B, ETCD, MOMENT, P, STORES, Stage};

/// The default deputy, and one that the user has asked for.
const FAILOVER_TIMES: [Option<Duration>; 2] = [None, Some(P)];
/// How often a candidate asks etcd for its alarms.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);

fn has_stopped(stage: &Stage, replica: usize) -> bool {
    stage.replicas[replica].view().state == PublicState::Stopped
}

#[test]
fn a_lost_leader_is_replaced_after_four_seconds_by_default_and_after_one_on_request() {
    for (asked, time) in [(None, FAILOVER_TIME_DEFAULT), (Some(FAILOVER_TIME_MIN), FAILOVER_TIME_MIN)] {
        for store in STORES {
            let mut stage = Stage::with_default_lease(store, asked, 2);
            stage.replicas[A].is_frozen = true;
            let waited = stage.live_until(time, |stage| stage.leader().is_some()).expect("the deputy releases");
            assert!(waited + PING_INTERVAL_MAX >= time, "{waited:?}");
        }
    }
}

#[test]
fn by_default_a_partitioned_leader_stops_one_answer_validity_before_the_next_one_starts() {
    for store in STORES {
        let mut stage = Stage::with_default_lease(store, None, 2);
        stage.replicas[A].is_cut_off = true;
        stage.set_reaches_store(A, false);
        stage.live_until(FAILOVER_TIME_DEFAULT, |stage| stage.leader().is_none()).expect("its promise ends");
        let slack = stage.live_until(FAILOVER_TIME_DEFAULT, |stage| stage.leader().is_some());
        assert_eq!(slack, Some(Duration::from_secs(1)));
    }
}

#[test]
fn only_a_deputy_that_was_asked_for_replaces_the_reconnect_window() {
    for asked in FAILOVER_TIMES {
        let mut stage = Stage::with_default_lease(ETCD, asked, 1);
        stage.stop_store();
        stage.live(Duration::from_secs(6));
        let has_stepped_down =
            stage.replicas[A].has_told(|it| matches!(it, Notice::Transition { reason: Reason::StreamEnded, .. }));
        assert_eq!((has_stepped_down, stage.leader().is_none()), (asked.is_none(), asked.is_none()));
    }
}

#[test]
fn a_deputy_that_is_lost_while_the_store_is_slow_costs_no_gap() {
    for (store, asked) in STORES.into_iter().flat_map(|store| FAILOVER_TIMES.map(|asked| (store, asked))) {
        // The loss comes at each point between two renewals.
        for tenths in 0..50 {
            let mut stage = Stage::with_default_lease(store, asked, 1);
            stage.replicas[A].latency = Duration::from_secs(2);
            stage.live(LEASE_TTL_DEFAULT + Duration::from_millis(100) * tenths);
            stage.replicas[B].is_frozen = true;
            stage.live(LEASE_TTL_DEFAULT);
            assert_eq!((stage.store.deputy(), stage.gap), (None, Duration::ZERO), "{asked:?}, {tenths}");
        }
    }
}

#[test]
fn failovers_are_fast_again_when_the_store_is() {
    for store in STORES {
        let mut stage = Stage::with_default_lease(store, None, 2);
        stage.replicas[A].latency = Duration::from_secs(2);
        stage.live(LEASE_TTL_DEFAULT);
        stage.replicas[A].latency = Duration::ZERO;
        stage.live(LEASE_TTL_DEFAULT * 2);
        stage.replicas[A].is_frozen = true;
        assert!(stage.live_until(FAILOVER_TIME_DEFAULT, |stage| stage.leader().is_some()).is_some());
    }
}

/// A deputy forgets its promises when it sees a key that does not name it, but the leader still relies on them.
#[test]
fn no_ping_asks_for_a_promise_that_ends_before_an_earlier_one() {
    let mut stage = Stage::with_default_lease(ETCD, None, 1);
    let mut ends = Vec::new();
    for latency in [Duration::from_secs(2), Duration::ZERO] {
        stage.replicas[A].latency = latency;
        for _ in 0..100 {
            stage.forget();
            stage.live_until(MOMENT, |stage| stage.replicas[A].pings() > 0).expect("it pings");
            ends.extend(stage.replicas[A].effects.iter().filter_map(|effect| match effect {
                Effect::Heartbeat(HeartbeatEffect::Ping(_, ping)) => Some(stage.now().boot.after(ping.promise)),
                _ => None,
            }));
        }
    }
    assert!(ends.is_sorted());
}

/// Its new process has a new key. Until a standby knows that, its leader port forwards nothing.
#[test]
fn all_standbys_call_a_restarted_leader_at_once() {
    for store in STORES {
        let mut stage = Stage::with_default_lease(store, None, 2);
        stage.kill(A);
        stage.live(Duration::from_millis(1_500));
        stage.restart(A);
        assert!(stage.live_until(MOMENT, |stage| stage.callers().len() == 2).is_some());
    }
}

/// The stage fails if the deputy releases after the short promise, while the leader relies on the long one.
#[test]
fn a_short_promise_does_not_take_back_a_long_one() {
    for store in STORES {
        let mut stage = Stage::with_default_lease(store, None, 2);
        stage.replicas[A].latency = Duration::from_secs(2);
        stage.live(LEASE_TTL_DEFAULT);
        stage.replicas[A].latency = Duration::ZERO;
        stage.live(Duration::from_secs(6));
        stage.replicas[A].is_cut_off = true;
        stage.set_reaches_store(A, false);
        assert!(stage.live_until(LEASE_TTL_DEFAULT + MOMENT, |stage| stage.leader() == Some(B)).is_some());
    }
}

#[test]
fn a_leader_that_was_released_behind_a_silent_watch_sees_the_next_release() {
    let mut stage = Stage::with_standbys(ETCD, 1);
    stage.silence_watches(A);
    stage.replicas[A].is_frozen = true;
    stage.live_until(P + MOMENT, |stage| stage.leader() == Some(B)).expect("the deputy releases");
    stage.replicas[A].is_frozen = false;
    stage.live(P);
    stage.event(B, Event::Resign { cooldown: LEASE_TTL_DEFAULT });
    assert!(stage.live_until(MOMENT, |stage| stage.leader() == Some(A)).is_some());
}

/// As in `helm uninstall`, which removes the store or the right to use it.
#[test]
fn a_deputy_that_stops_without_leader_and_store_does_not_wait_for_the_drain_timeout() {
    for (store, asked) in STORES.into_iter().flat_map(|store| FAILOVER_TIMES.map(|asked| (store, asked))) {
        let mut stage = Stage::with_default_lease(store, asked, 1);
        stage.set_reaches_store(B, false);
        stage.event(B, Event::Stop);
        stage.live(Duration::from_secs(3));
        assert!(!has_stopped(&stage, B), "the leader needs its promises");
        stage.kill(A);
        // It tries two connections for the release. On etcd it then tries to revoke its own lease.
        assert!(stage.live_until(Duration::from_secs(5), |it| has_stopped(it, B)).is_some(), "{store:?}, {asked:?}");
    }
}

/// A pod has 30 s by default, and its application may need half of that.
#[test]
fn both_replicas_stop_within_fifteen_seconds_although_the_store_is_frozen() {
    for (store, asked) in STORES.into_iter().flat_map(|store| FAILOVER_TIMES.map(|asked| (store, asked))) {
        let mut stage = Stage::with_default_lease(store, asked, 1);
        for replica in [A, B] {
            stage.replicas[replica].latency = Duration::from_hours(1);
            stage.event(replica, Event::Stop);
        }
        let leader = stage.live_until(Duration::from_secs(5), |stage| has_stopped(stage, A)).expect("the leader stops");
        assert!(stage.live_until(Duration::from_secs(13).saturating_sub(leader), |it| has_stopped(it, B)).is_some());
    }
}

#[test]
fn a_deputy_that_stops_while_etcd_is_corrupt_costs_no_gap() {
    for asked in FAILOVER_TIMES {
        let mut stage = Stage::with_default_lease(ETCD, asked, 2);
        stage.set_corrupt(true);
        stage.event(B, Event::Stop);
        stage.live_until(P + MOMENT, |stage| has_stopped(stage, B)).expect("it need not wait for a write");
        assert!(!stage.replicas[B].has_told(|notice| *notice == Notice::DeputyGivesUp));
        let writes = stage.replicas[A].writes();
        stage.live(PROBE_INTERVAL * 2);
        assert_eq!(stage.replicas[A].writes(), writes, "the leader does not repeat what etcd refuses");
        stage.set_corrupt(false);
        stage.live(PROBE_INTERVAL + MOMENT);
        assert_eq!((stage.store.deputy(), stage.gap), (Some("c"), Duration::ZERO));
    }
}

/// B is dismissed without a write. When etcd is repaired, the lock still names B, and nobody hears from the leader.
fn leads_on_after_a_dismissal_without_a_write() {
    let mut stage = Stage::with_default_lease(ETCD, None, 1);
    stage.set_corrupt(true);
    stage.live_until(PROBE_INTERVAL + MOMENT, |it| it.replicas[A].view().deputy.is_none()).expect("A sees the alarm");
    stage.replicas[A].is_cut_off = true;
    stage.set_corrupt(false);
    stage.live(LEASE_TTL_DEFAULT);
    assert_eq!((stage.leader(), stage.gap), (Some(A), Duration::ZERO));
}

#[test]
fn a_deputy_that_was_dismissed_without_a_write_never_releases() {
    leads_on_after_a_dismissal_without_a_write();
}

#[cfg(feature = "sabotage")]
#[test]
#[should_panic(expected = "two leaders")]
fn control_a_deputy_that_forgets_its_word_releases_the_lock_of_a_free_leader() {
    use bellwether_types::protections::Sabotage;
    Sabotage::turn_on(Some(Sabotage::ReleaseAfterDismissal));
    leads_on_after_a_dismissal_without_a_write();
}

#[test]
fn a_deputy_that_crashes_long_after_the_alarm_costs_no_gap() {
    let mut stage = Stage::with_default_lease(ETCD, None, 2);
    stage.set_corrupt(true);
    stage.live(PROBE_INTERVAL + MOMENT);
    stage.kill(B);
    stage.live(PROBE_INTERVAL);
    assert_eq!(stage.gap, Duration::ZERO);
}
