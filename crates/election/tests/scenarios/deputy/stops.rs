//! A deputy that is told to stop, and its leader.

use std::time::Duration;

use bellwether_election::{
    Effect, Event, HeartbeatEffect, HeartbeatEvent, NotLeading, Notice, Ping, PublicState, StandbyMessage,
};
use bellwether_types::timings::PING_INTERVAL_MAX;

use super::stage::{A, B, C, ETCD, K, LEASE, MOMENT, P, ROW, SESSION, STORES, Stage, T};

/// The default of `--drain-timeout`.
const DRAIN: Duration = Duration::from_secs(10);
/// The time limit of one request.
const ATTEMPT: Duration = Duration::from_secs(3);

fn has_stopped(stage: &Stage) -> bool {
    stage.replicas[B].view().state == PublicState::Stopped
}

#[test]
fn it_releases_the_lock_of_a_lost_leader_first_and_does_not_lead() {
    for (store, is_killed) in STORES.into_iter().flat_map(|store| [(store, false), (store, true)]) {
        for lost_for in [Duration::ZERO, P / 2] {
            let mut stage = Stage::with_standbys(store, 2);
            stage.replicas[A].is_frozen = true;
            if is_killed {
                stage.kill(A);
            }
            stage.live(lost_for);
            stage.event(B, Event::Stop);
            stage.live_until(P, has_stopped).expect("it stops after its release");
            stage.live_until(MOMENT * 2, |stage| stage.leader() == Some(C)).expect("C need not wait for the lease");
            assert_eq!(stage.replicas[B].count(|effect| matches!(effect, Effect::StartWork { .. })), 0);
        }
    }
}

#[test]
fn it_stops_when_the_leader_has_dismissed_it() {
    for (store, is_behind_pooler) in [(ETCD, false), (LEASE, false), (ROW, false), (ROW, true)] {
        let mut stage = Stage::new(store);
        stage.join_as(B, |it| it.is_behind_pooler = is_behind_pooler);
        stage.event(B, Event::Stop);
        stage.live_until(PING_INTERVAL_MAX, has_stopped).expect("the leader is alive");
        stage.live(P * 2);
        assert_eq!((stage.store.deputy(), stage.gap), (None, Duration::ZERO));
    }
}

/// Such a leader still pings. But it cannot dismiss its deputy, and so cannot lead without it.
#[test]
fn it_releases_the_lock_of_a_leader_that_cannot_write() {
    for (store, is_refused) in STORES.into_iter().flat_map(|store| [(store, false), (store, true)]) {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(A, is_refused);
        stage.replicas[A].is_refused = is_refused;
        stage.event(B, Event::Stop);
        stage.live_until(DRAIN, has_stopped).expect("it stops after its release");
        stage.live_until(P, |stage| stage.leader() == Some(C)).expect("C need not wait for the lease");
    }
}

#[test]
fn it_promises_on_until_a_restart_of_the_store_is_over() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.stop_store();
        stage.event(B, Event::Stop);
        stage.live(DRAIN / 2);
        stage.start_store();
        stage.live_until(DRAIN / 2, has_stopped).expect("the leader has dismissed it");
        stage.live(DRAIN);
        assert_eq!((stage.store.deputy(), stage.gap), (Some("c"), Duration::ZERO));
        assert!(!stage.replicas[B].has_told(|notice| *notice == Notice::DeputyGivesUp));
    }
}

#[test]
fn it_outlasts_its_last_promise_if_the_store_returns_late() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(A, false);
        stage.set_reaches_store(B, false);
        stage.event(B, Event::Stop);
        stage.live(DRAIN - P + MOMENT);
        stage.set_reaches_store(B, true);
        assert!(stage.live_until(DRAIN, |stage| stage.leader() == Some(C)).is_some());
    }
}

#[test]
fn it_promises_on_while_the_store_answers_only_reads() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.replicas[A].is_refused = true;
        stage.event(B, Event::Stop);
        stage.live(DRAIN / 2);
        stage.replicas[A].is_refused = false;
        stage.live(DRAIN);
        assert!(has_stopped(&stage) && stage.gap.is_zero());
    }
}

#[test]
fn it_promises_on_if_the_store_goes_down_after_its_first_read() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(A, false);
        stage.event(B, Event::Stop);
        stage.live(P);
        stage.stop_store();
        stage.live(DRAIN - P - MOMENT);
        assert!(stage.gap.is_zero());
    }
}

#[test]
fn it_releases_within_the_grace_period_of_its_pod() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(A, false);
        stage.event(B, Event::Stop);
        stage.event(B, Event::PodLife { ends_by: Some(stage.now().boot.after(DRAIN / 2)), is_of_job: false });
        stage.live(DRAIN / 2);
        stage.kill(B);
        assert!(stage.live_until(P, |stage| stage.leader() == Some(C)).is_some());
    }
}

#[test]
fn in_a_pod_that_has_time_it_waits_for_a_slow_read() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(A, false);
        stage.event(B, Event::PodLife { ends_by: Some(stage.now().boot.after(DRAIN * 3)), is_of_job: false });
        stage.event(B, Event::Stop);
        stage.live(DRAIN - MOMENT * 3);
        stage.replicas[B].hears_no_store = true;
        stage.live(MOMENT * 4);
        stage.replicas[B].hears_no_store = false;
        assert!(stage.live_until(DRAIN, |stage| stage.leader() == Some(C)).is_some());
    }
}

#[test]
fn a_leader_that_stands_down_replaces_it() {
    for (store, is_killed) in STORES.into_iter().flat_map(|store| [(store, false), (store, true)]) {
        let mut stage = Stage::with_standbys(store, 2);
        stage.replicas[A].has_slow_work = true;
        stage.event(A, Event::Stop);
        if is_killed {
            stage.kill(B);
        } else {
            stage.event(B, Event::Stop);
        }
        assert_eq!(stage.live_until(DRAIN * 2, |stage| stage.leader().is_some()), None, "its work has not ended");
        stage.kill(A);
        assert!(stage.live_until(P * 2, |stage| stage.leader() == Some(C)).is_some());
    }
}

#[test]
fn it_stays_with_a_leader_that_stands_down_and_has_no_other_standby() {
    for (store, grace) in STORES.into_iter().flat_map(|store| [(store, None), (store, Some(DRAIN * 3))]) {
        let mut stage = Stage::with_standbys(store, 1);
        stage.event(B, Event::PodLife { ends_by: grace.map(|it| stage.now().boot.after(it)), is_of_job: false });
        stage.replicas[A].has_slow_work = true;
        stage.event(A, Event::Stop);
        stage.event(B, Event::Stop);
        stage.live(if grace.is_some() { DRAIN - MOMENT * 2 } else { DRAIN / 2 });
        stage.kill(A);
        stage.join();
        assert!(stage.live_until(P * 2, |stage| stage.leader() == Some(C)).is_some());
    }
}

#[test]
fn it_warns_if_it_leaves_a_living_leader_during_an_outage() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.stop_store();
        stage.event(B, Event::Stop);
        stage.live(DRAIN);
        assert!(stage.replicas[B].has_told(|notice| *notice == Notice::DeputyGivesUp));
        stage.live_until(ATTEMPT * 2, has_stopped).expect("pings do not keep it for ever");
    }
}

#[test]
fn it_stops_at_once_if_it_was_dismissed_or_the_leader_has_released() {
    let is_replaced: fn(&mut Stage) = |stage| {
        let deadline = stage.now().boot.after(P * 10);
        stage.event(B, Event::PodDeleted { deadline });
        stage.live_until(MOMENT, |stage| stage.store.deputy() == Some("c")).expect("a deleted pod is not fit");
    };
    let leader_stops: fn(&mut Stage) = |stage| stage.event(A, Event::Stop);
    for (store, before) in STORES.into_iter().flat_map(|store| [(store, is_replaced), (store, leader_stops)]) {
        let mut stage = Stage::with_standbys(store, 2);
        before(&mut stage);
        stage.event(B, Event::Stop);
        stage.live_until(Duration::ZERO, has_stopped).expect("it has nothing to release");
    }
}

#[test]
fn it_waits_for_the_store_until_the_drain_timeout_and_says_so() {
    for (store, returns) in STORES.into_iter().flat_map(|store| [(store, false), (store, true)]) {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(B, false);
        stage.kill(A);
        stage.event(B, Event::Stop);
        assert!(stage.replicas[B].has_told(|notice| *notice == Notice::DeputyDelaysStop(DRAIN)));
        assert_eq!(stage.replicas[B].view().not_leading, Some(NotLeading::StandingDown));
        stage.live(DRAIN / 2);
        stage.set_reaches_store(B, returns);
        let stands_down = |stage: &Stage| stage.replicas[B].view().state != PublicState::Standby;
        stage.live_until(DRAIN / 2, stands_down).expect("its time is over");
        assert_eq!(stage.replicas[B].has_told(|notice| *notice == Notice::DeputyGivesUp), !returns);
        assert_eq!(stage.live_until(P, |stage| stage.leader() == Some(C)).is_some(), returns);
    }
}

/// A rollout may have raised the leader's failover time. And the first read after the promise gets no answer.
#[test]
fn it_waits_for_a_promise_that_is_longer_than_its_own_timings() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.live(PING_INTERVAL_MAX);
        let last = stage.replicas[B].effects.iter().rev().find_map(|effect| match effect {
            Effect::Heartbeat(HeartbeatEffect::Send(dial, StandbyMessage::Promise { ping, .. })) => {
                Some((*dial, *ping))
            }
            _ => None,
        });
        let (dial, ping) = last.expect("B is the deputy");
        stage.replicas[A].is_frozen = true;
        stage.event(B, Event::Heartbeat(HeartbeatEvent::Pinged(dial, Ping { promise: DRAIN * 2, ..ping })));
        stage.event(B, Event::Stop);
        stage.replicas[B].hears_no_store = true;
        stage.live(DRAIN * 2 + ATTEMPT);
        stage.replicas[B].hears_no_store = false;
        assert!(stage.live_until(P, |stage| stage.leader() == Some(C)).is_some());
    }
}

/// The deputy is killed during its stop, so only the leader can release.
#[test]
fn a_leader_that_stops_with_it_waits_for_the_store() {
    for (store, is_silent) in STORES.into_iter().flat_map(|store| [(store, false), (store, true)]) {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(A, is_silent);
        stage.replicas[A].hears_no_store = is_silent;
        stage.event(B, Event::Stop);
        stage.event(A, Event::Stop);
        stage.kill(B);
        stage.live(DRAIN - ATTEMPT);
        stage.set_reaches_store(A, true);
        stage.replicas[A].hears_no_store = false;
        assert!(stage.live_until(DRAIN, |stage| stage.leader() == Some(C)).is_some(), "{store:?}");
    }
}

#[test]
fn it_does_not_wait_for_a_stopping_leader_without_the_store() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.set_reaches_store(A, false);
        stage.event(A, Event::Stop);
        stage.live_until(P + MOMENT * 2, |stage| stage.leader() == Some(B)).expect("the pings end with the term");
        let has_ended = |stage: &Stage| stage.replicas[A].view().state == PublicState::Stopped;
        stage.live_until(DRAIN + ATTEMPT, has_ended).expect("it gives the release up");
    }
}

#[test]
fn a_standby_that_stops_releases_a_claim_whose_answer_was_lost() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::with_standbys(store, 2);
        stage.kill(A);
        stage.kill(B);
        stage.live(T - K);
        let holder = |stage: &Stage| stage.store.record().and_then(|record| record.spec.holder.clone());
        let lost = holder(&stage);
        stage.replicas[C].hears_no_store = true;
        stage.live_until(T, |stage| holder(stage) != lost).expect("C claims when the lease is over");
        stage.live(ATTEMPT);
        stage.event(C, Event::Stop);
        stage.live(ATTEMPT);
        stage.replicas[C].hears_no_store = false;
        assert!(stage.live_until(DRAIN, |stage| holder(stage).is_none()).is_some(), "{store:?}");
    }
}

/// A stops without the store, and C joins later.
fn assert_waits_for_the_store_or_warns(stage: &mut Stage, returns: bool) {
    stage.event(A, Event::Stop);
    stage.live(DRAIN - ATTEMPT);
    stage.set_reaches_store(A, returns);
    stage.live(DRAIN);
    let has_warned = stage.replicas[A].has_told(|it| *it == Notice::Released { confirmed: false });
    assert_eq!(has_warned, !returns);
    stage.join();
    assert_eq!(stage.live_until(DRAIN, |stage| stage.leader() == Some(C)).is_some(), returns);
}

#[test]
fn a_restarted_leader_that_stops_waits_for_the_store_and_warns_if_it_stays_away() {
    for (store, returns) in STORES.into_iter().flat_map(|store| [(store, true), (store, false)]) {
        let mut stage = Stage::with_standbys(store, 1);
        stage.kill(B);
        stage.set_reaches_store(A, false);
        stage.restart(A);
        assert_waits_for_the_store_or_warns(&mut stage, returns);
    }
}

#[test]
fn a_process_that_stops_during_the_release_of_an_inherited_lock_waits_or_warns() {
    for (store, returns) in STORES.into_iter().flat_map(|store| [(store, true), (store, false)]) {
        let mut stage = Stage::with_standbys(store, 1);
        stage.kill(B);
        stage.restart_to_release(A, P);
        stage.live(P / 2);
        stage.set_reaches_store(A, false);
        stage.live(P);
        assert_waits_for_the_store_or_warns(&mut stage, returns);
    }
}

#[test]
fn a_leader_that_has_given_up_for_a_refused_login_waits_or_warns_when_it_stops() {
    for returns in [true, false] {
        let mut stage = Stage::with_standbys(ETCD, 1);
        stage.replicas[A].is_refused = true;
        stage.kill(B);
        stage.live(SESSION * 2);
        stage.set_reaches_store(A, false);
        stage.replicas[A].is_refused = false;
        assert_waits_for_the_store_or_warns(&mut stage, returns);
    }
}

#[test]
fn a_process_that_releases_what_it_inherited_blames_no_other_process() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.restart_to_release(A, MOMENT);
        stage.live(MOMENT / 2);
        assert_eq!(stage.replicas[A].view().not_leading, Some(NotLeading::Starting));
    }
}
