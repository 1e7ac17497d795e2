//! What a promise allows, and for how long a leader asks for promises.

use std::time::Duration;

use bellwether_election::{Effect, Event, Notice, PublicState};
use bellwether_types::timings::PING_INTERVAL_MAX;

use super::stage::{A, B, ETCD, K, M, MOMENT, P, STORES, Stage, T};

/// The default of `--reconnect-window`.
const WINDOW: Duration = Duration::from_secs(5);

#[test]
fn a_promise_counts_from_its_ping_less_the_margin_and_the_stop_time() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.live_until(PING_INTERVAL_MAX, |stage| stage.replicas[A].pings() == 1).expect("it pings");
        stage.replicas[B].is_cut_off = true;
        stage.live_until(PING_INTERVAL_MAX, |stage| stage.replicas[A].pings() == 2).expect("it pings again");
        let sent = stage.now().boot;
        stage.live(PING_INTERVAL_MAX / 2);
        stage.replicas[B].is_cut_off = false;
        stage.live(Duration::ZERO);
        assert_eq!(stage.replicas[A].view().lead.unwrap().until.boot(), sent.after(P - P / 5 - P / 6));
    }
}

#[test]
fn the_reconnect_window_applies_only_without_a_promise() {
    for (mut stage, is_bound) in [(Stage::new(ETCD), false), (Stage::with_standbys(ETCD, 1), true)] {
        stage.set_reaches_store(A, false);
        let led = stage.live_until(T, |stage| stage.leader() != Some(A)).expect("the lease ends");
        assert!(if is_bound { led > T - M - K } else { led == WINDOW }, "{led:?}");
    }
}

#[test]
fn pings_stop_when_the_lease_has_ended_so_the_deputy_releases() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        stage.set_reaches_store(A, false);
        stage.live_until(T - M, |stage| stage.leader().is_none()).expect("promises do not extend the lease");
        stage.forget();
        stage.live_until(P + MOMENT, |stage| stage.leader() == Some(B)).expect("B need not wait for the margin");
        assert_eq!(stage.replicas[A].pings(), 0);
    }
}

#[test]
fn pings_go_on_until_the_work_has_stopped() {
    let resigns: fn(&mut Stage) = |stage| stage.event(A, Event::Resign { cooldown: T });
    let stops: fn(&mut Stage) = |stage| stage.event(A, Event::Stop);
    let loses_store: fn(&mut Stage) = |stage| stage.set_reaches_store(A, false);
    for (store, cause) in STORES.into_iter().flat_map(|store| [resigns, stops, loses_store].map(|it| (store, it))) {
        let mut stage = Stage::with_standbys(store, 1);
        stage.replicas[A].has_slow_work = true;
        cause(&mut stage);
        stage.live_until(T, |stage| stage.replicas[A].view().state != PublicState::Leading).expect("it stands down");
        let Some(Effect::DrainWork { id, .. } | Effect::StopWork { id, .. }) = stage.replicas[A]
            .effects
            .iter()
            .find(|effect| matches!(effect, Effect::DrainWork { .. } | Effect::StopWork { .. }))
            .cloned()
        else {
            panic!("the work is told to stop");
        };
        assert_eq!(stage.live_until(P * 2, |stage| stage.leader().is_some()), None);
        assert_eq!(stage.store.deputy(), Some("b"));
        stage.event(A, Event::WorkStopped { id });
        assert!(stage.live_until(P + MOMENT, |stage| stage.leader() == Some(B)).is_some());
    }
}

#[test]
fn a_deputy_whose_promise_ends_while_the_store_is_down_goes_on_when_the_pings_return() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        let term = stage.term();
        for replica in [A, B] {
            stage.set_reaches_store(replica, false);
        }
        stage.replicas[A].is_frozen = true;
        stage.live(P * 2);
        stage.replicas[A].is_frozen = false;
        stage.live(MOMENT);
        assert_eq!((stage.leader(), stage.term()), (Some(A), term));
    }
}

#[test]
fn a_leader_that_lacks_only_a_promise_does_not_renew_without_a_pause() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        for replica in [A, B] {
            stage.replicas[replica].is_frozen = true;
        }
        stage.live(P);
        stage.replicas[A].is_frozen = false;
        stage.live_until(MOMENT, |stage| stage.leader() == Some(A)).expect("it dismisses the silent deputy");
        assert!(stage.replicas[A].count(|it| matches!(it, Effect::Tell(Notice::Renewed(_)))) <= 2);
    }
}

#[test]
fn a_reconnect_window_that_has_passed_under_a_promise_does_not_stop_a_leader_that_becomes_free() {
    let mut stage = Stage::with_standbys(ETCD, 1);
    stage.set_reaches_store(A, false);
    stage.live(WINDOW * 2);
    stage.set_reaches_store(A, true);
    stage.kill(B);
    stage.live(P);
    assert_eq!((stage.store.deputy(), stage.replicas[A].view().jeopardy_episodes), (None, 0));
}
