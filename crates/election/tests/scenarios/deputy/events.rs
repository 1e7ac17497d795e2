//! What each loss costs.

use std::time::Duration;

use bellwether_election::{Dismissal, Effect, HeartbeatEffect, LockKind, NotLeading, Notice, PublicState, TermEnd};
use bellwether_types::timings::PING_INTERVAL_MAX;

use super::stage::{A, B, C, CALL_DELAY, ETCD, K, LEASE, M, MOMENT, P, ROW, SESSION, STORES, Stage, T};

type Fault = fn(&mut Stage, usize);

const LOSE_MACHINE: Fault = |stage, replica| stage.replicas[replica].is_frozen = true;
const CUT_OFF: Fault = |stage, replica| stage.replicas[replica].is_cut_off = true;

fn has_fit_deputy(stage: &Stage) -> bool {
    stage.replicas[A].view().deputy.as_ref().is_some_and(|deputy| !deputy.is_unfit)
}

fn has_leader(stage: &Stage) -> bool {
    stage.leader().is_some()
}

#[test]
fn a_lost_or_dead_leader_is_replaced_after_the_failover_time() {
    for (store, fault) in STORES.into_iter().flat_map(|store| [(store, LOSE_MACHINE), (store, Stage::kill)]) {
        let mut stage = Stage::with_standbys(store, 2);
        let term = stage.term();
        fault(&mut stage, A);
        let waited = stage.live_until(P, has_leader).expect("the last ping was before the loss");
        assert!(waited >= P - PING_INTERVAL_MAX && stage.term() > term, "{waited:?}");
        assert!(stage.replicas[B].has_told(|notice| matches!(notice, Notice::ReleasingForLeader(_))));
        stage.live(CALL_DELAY);
        assert_eq!((stage.leader(), stage.store.deputy()), (Some(B), Some("c")));
    }
}

#[test]
fn a_leader_that_continues_after_the_release_becomes_the_next_deputy() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        LOSE_MACHINE(&mut stage, A);
        stage.live(P);
        stage.replicas[A].is_frozen = false;
        stage.live(CALL_DELAY * 2);
        assert_eq!((stage.leader(), stage.store.deputy()), (Some(B), Some("a")));
    }
}

#[test]
fn an_outage_of_the_store_within_the_lease_has_no_effect() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        let term = stage.term();
        stage.stop_store();
        stage.live(T - M - K);
        stage.start_store();
        stage.live(T);
        assert_eq!((stage.gap, stage.term(), stage.store.deputy()), (Duration::ZERO, term, Some("b")));
        assert_eq!(stage.replicas[A].count(|effect| matches!(effect, Effect::StopWork { .. })), 0);
    }
}

#[test]
fn a_deputy_that_dies_or_is_cut_off_costs_one_write_and_no_gap() {
    let faults =
        [(Stage::kill as Fault, Dismissal::Closed), (LOSE_MACHINE, Dismissal::Silent), (CUT_OFF, Dismissal::Silent)];
    for (store, (fault, reason)) in STORES.into_iter().flat_map(|store| faults.map(|fault| (store, fault))) {
        let mut stage = Stage::with_standbys(store, 1);
        fault(&mut stage, B);
        stage.live_until(PING_INTERVAL_MAX * 3, |stage| stage.store.deputy().is_none()).expect("it is dismissed");
        stage.live(P * 2);
        assert_eq!((stage.gap, stage.leader(), stage.replicas[A].writes()), (Duration::ZERO, Some(A), 1));
        assert!(stage.replicas[A].has_told(|it| matches!(it, Notice::DeputyDismissed { why, .. } if *why == reason)));
    }
}

#[test]
fn a_leader_that_receives_nothing_keeps_its_deputy_which_releases_the_lock() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        (stage.replicas[A].hears_no_store, stage.replicas[A].hears_no_heartbeat) = (true, true);
        // Four more pings reach the deputy.
        assert!(stage.live_until(PING_INTERVAL_MAX * 4 + P, |stage| stage.leader() == Some(B)).is_some());
    }
}

/// Whether the leader works on, if its deputy is lost just before a ping and each request takes `latency`.
fn survives(store: LockKind, fault: Fault, latency: Duration) -> bool {
    let mut stage = Stage::with_standbys(store, 1);
    stage.replicas[A].latency = latency;
    stage.live_until(P, |stage| stage.replicas[A].pings() == 1).expect("it pings");
    stage.live(PING_INTERVAL_MAX - Duration::from_nanos(1));
    fault(&mut stage, B);
    stage.live(P);
    stage.gap.is_zero()
}

/// The manual states these limits.
#[test]
fn a_lost_deputy_costs_no_gap_unless_the_store_is_slow() {
    for store in STORES {
        for (fault, limit) in [(Stage::kill as Fault, 1_650), (LOSE_MACHINE, 700)] {
            let limit = Duration::from_millis(limit);
            assert!(survives(store, fault, limit) && !survives(store, fault, limit + Duration::from_millis(10)));
        }
    }
}

#[test]
fn the_next_standby_replaces_a_deputy_that_restarts() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.restart(B);
        stage.live(MOMENT);
        assert_eq!((stage.store.deputy(), stage.replicas[A].writes()), (Some("c"), 2));
        stage.live(P * 2);
        assert_eq!((stage.gap, stage.leader()), (Duration::ZERO, Some(A)));
    }
}

#[test]
fn a_leader_that_restarts_keeps_its_term_and_names_a_deputy_again() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        let term = stage.term();
        stage.restart(A);
        stage.live(P * 2);
        assert_eq!((stage.gap, stage.term(), stage.store.deputy()), (Duration::ZERO, term, Some("b")));
        LOSE_MACHINE(&mut stage, A);
        assert!(stage.live_until(P, has_leader).is_some());
    }
}

/// The store is down, and the last promise has ended.
fn without_store_and_deputy(mut stage: Stage) -> Stage {
    stage.stop_store();
    stage.kill(B);
    stage.live_until(P, |stage| !has_leader(stage)).expect("the promise ends");
    assert_eq!(stage.live_until(K, has_leader), None);
    stage
}

#[test]
fn without_the_store_and_the_deputy_nobody_leads_until_the_store_is_back() {
    for store in STORES {
        let stage = Stage::with_standbys(store, 2);
        let term = stage.term();
        let mut stage = without_store_and_deputy(stage);
        if store == ROW {
            for replica in [A, C] {
                stage.set_reaches_store(replica, true);
            }
        } else {
            stage.start_store();
        }
        stage.live_until(P, has_leader).expect("the dismissal frees the leader");
        assert_eq!(stage.term(), term);
    }
}

#[test]
fn after_a_restart_of_postgres_that_takes_a_whole_lease_more() {
    let mut stage = without_store_and_deputy(Stage::with_standbys(ROW, 2));
    stage.start_store();
    assert!(stage.live_until(T + P, has_leader).expect("the wait for an old row ends") >= T);
    let successor = &stage.replicas[stage.leader().unwrap()];
    assert!(successor.has_told(|it| matches!(it, Notice::TermEnded { how: TermEnd::Expired, .. })));
}

#[test]
fn without_the_leader_and_the_deputy_nobody_leads_for_the_whole_lease() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        for replica in [A, B] {
            LOSE_MACHINE(&mut stage, replica);
        }
        assert!(stage.live_until(T + MOMENT, has_leader).expect("the lease ends") >= T - K);
        assert_eq!(stage.leader(), Some(C));
    }
}

#[test]
fn the_deputy_does_not_release_a_row_from_before_a_restart_of_postgres() {
    let mut stage = Stage::with_standbys(ROW, 1);
    stage.stop_store();
    LOSE_MACHINE(&mut stage, A);
    stage.live(MOMENT);
    stage.start_store();
    assert_eq!((stage.live_until(T, has_leader), stage.replicas[B].writes()), (None, 0));
    assert!(stage.live_until(P, has_leader).is_some());
}

#[test]
fn behind_a_pooler_the_deputy_can_release_soon_after_a_restart_of_postgres() {
    let mut stage = Stage::with_standbys(ROW, 1);
    stage.replicas.iter_mut().for_each(|replica| replica.is_behind_pooler = true);
    stage.stop_store();
    stage.start_store();
    stage.live(T);
    stage.forget();
    stage.live_until(K, |stage| stage.replicas[A].writes() > 0).expect("the leader renews");
    stage.store.restart(stage.now());
    stage.live(P / 2);
    LOSE_MACHINE(&mut stage, A);
    assert!(stage.live_until(P + P, |stage| stage.leader() == Some(B)).is_some());
}

#[test]
fn with_a_blocked_port_the_leader_has_no_deputy_and_both_sides_say_so() {
    for store in STORES {
        let mut stage = Stage::new(store);
        stage.replicas[A].is_blocked = true;
        stage.join();
        stage.live(T / 2);
        assert_eq!((stage.gap, stage.store.deputy(), &stage.replicas[A].view().deputy), (Duration::ZERO, None, &None));
        assert_eq!(stage.replicas[A].count(|it| matches!(it, Effect::Tell(Notice::DeputyMissing { .. }))), 1);
        assert_eq!(stage.replicas[B].count(|it| matches!(it, Effect::Tell(Notice::HeartbeatFailed { .. }))), 1);
        stage.replicas[A].is_blocked = false;
        assert!(stage.live_until(K, |stage| stage.store.deputy() == Some("b")).is_some());
    }
}

#[test]
fn a_standby_says_that_it_cannot_reach_a_leader_that_was_lost_with_its_deputy() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.kill(B);
        stage.kill(A);
        stage.live(T / 2);
        assert_eq!(stage.replicas[C].count(|it| matches!(it, Effect::Tell(Notice::HeartbeatFailed { .. }))), 1);
    }
}

#[test]
fn a_standby_says_that_it_cannot_reach_a_leader_that_has_a_deputy() {
    for store in STORES {
        let mut stage = Stage::new(store);
        stage.join_on(A);
        stage.replicas[A].is_blocked = true;
        stage.join();
        stage.live(T);
        assert_eq!(stage.store.deputy(), Some("b"));
        assert_eq!(stage.replicas[C].count(|it| matches!(it, Effect::Tell(Notice::HeartbeatFailed { .. }))), 1);
    }
}

#[test]
fn a_standby_that_may_only_read_is_an_unfit_deputy_until_it_may_write() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::new(store);
        stage.join_as(B, |replica| replica.is_refused = true);
        stage.live(K * 2);
        assert_eq!(stage.live_until(T * 2, has_fit_deputy), None);
        stage.replicas[B].is_refused = false;
        assert!(stage.live_until(K, has_fit_deputy).is_some());
    }
}

#[test]
fn a_restarted_leader_reports_its_own_name_only_when_it_leads_again() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.restart(A);
        stage.live(P);
        let mut leads = false;
        for effect in &stage.replicas[A].effects {
            leads |= matches!(effect, Effect::Tell(Notice::Transition { to: PublicState::Leading, .. }));
            assert!(leads || !matches!(effect, Effect::Tell(Notice::LeaderChanged { leader: Some(_), .. })));
        }
        assert!(stage.replicas[A].has_told(|it| matches!(it, Notice::LeaderChanged { leader: Some(_), .. })));
    }
}

#[test]
fn a_deputy_whose_login_etcd_refuses_is_unfit_although_its_keep_alives_are_answered() {
    let mut stage = Stage::with_standbys(ETCD, 1);
    stage.replicas[B].is_refused = true;
    stage.live(T);
    assert_eq!(stage.live_until(T * 2, has_fit_deputy), None);
    stage.replicas[B].is_refused = false;
    assert!(stage.live_until(K, has_fit_deputy).is_some());
}

#[test]
fn a_leader_whose_dismissal_etcd_refuses_does_not_renew_for_another_lease() {
    let mut stage = Stage::with_standbys(ETCD, 2);
    stage.replicas[A].is_refused = true;
    stage.restart(B);
    assert!(stage.live_until(P + SESSION + T, |stage| matches!(stage.leader(), Some(B | C))).is_some());
}

#[test]
fn a_process_that_waits_for_the_term_of_an_earlier_one_says_so() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::new(store);
        stage.replicas[A].saved = None;
        stage.restart(A);
        stage.live(K);
        assert!(stage.replicas[A].has_told(|it| *it == Notice::ClaimHindered(NotLeading::IdentityTaken)));
    }
}

#[test]
fn a_refused_leader_whose_work_still_stops_keeps_its_lease_and_can_go_on() {
    let mut stage = Stage::with_standbys(ETCD, 2);
    let term = stage.term();
    (stage.replicas[A].is_refused, stage.replicas[A].has_slow_work) = (true, true);
    stage.restart(B);
    stage.live(SESSION * 2);
    stage.replicas[A].is_refused = false;
    stage.live(K);
    assert_eq!(stage.replicas[A].view().lead.map(|lead| lead.term), Some(term));
}

#[test]
fn a_dismissed_deputy_closes_its_connection_although_no_hang_up_arrives() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.live(T);
        CUT_OFF(&mut stage, B);
        stage.live(K);
        assert!(stage.replicas[B].count(|it| matches!(it, Effect::Heartbeat(HeartbeatEffect::Dial(..)))) > 0);
    }
}

#[test]
fn a_dismissed_deputy_promises_on_until_the_leader_knows_that_it_is_free() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.replicas[B].hears_no_heartbeat = true;
        stage.live_until(P, |stage| stage.replicas[A].pings() == 2).expect("it pings again, and tests the store");
        stage.replicas[A].hears_no_store = true;
        stage.live_until(P, |stage| stage.store.deputy().is_none()).expect("it is dismissed");
        stage.replicas[B].hears_no_heartbeat = false;
        stage.live(K);
        assert_eq!((stage.store.deputy(), stage.gap), (None, Duration::ZERO));
    }
}

#[test]
fn standbys_stop_waiting_after_a_deletion_when_the_same_leader_has_claimed_again() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::with_standbys(store, 2);
        let before = stage.term();
        stage.store.delete_record();
        stage.live(K + CALL_DELAY);
        assert!(stage.leader() == Some(A) && stage.term() > before && has_fit_deputy(&stage));
        stage.kill(A);
        assert!(stage.live_until(P + MOMENT, has_leader).is_some());
    }
}

/// The server of the watch may have been lost with the leader's machine.
#[test]
fn a_deputy_with_a_silent_watch_claims_after_its_release() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.silence_watches(B);
        stage.kill(A);
        assert!(stage.live_until(P + MOMENT, |stage| stage.leader() == Some(B)).is_some());
    }
}
