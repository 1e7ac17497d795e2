//! Which standbys call the leader, and which of them becomes the deputy.

use std::time::Duration;

use bellwether_election::{
    CALLERS_MAX, DeputyState, Dismissal, Effect, Event, Fitness, HeartbeatEffect, HeartbeatEvent, HeartbeatKey,
    LockKind, Notice, Offer, Peer, StandbyMessage, StoreContact,
};
use bellwether_types::ids::{CallerId, Identity, MachineId};

use super::stage::{A, B, C, CALL_DELAY, K, LEASE, MOMENT, P, ROW, SESSION, STORES, Stage, T};

fn state(stage: &Stage) -> DeputyState {
    DeputyState::of(stage.replicas[A].view().deputy.as_ref())
}

/// A caller that is no replica offers itself to A, and then says nothing more.
fn offer(stage: &mut Stage, number: usize) -> CallerId {
    let (caller, identity) = (CallerId(1_000 + number as u64), Identity::new(&format!("caller-{number}")));
    let offer = Offer { token: stage.term().token, identity, machine: MachineId(99), fitness: Fitness::Fit };
    stage.event(A, Event::Heartbeat(HeartbeatEvent::Heard(caller, StandbyMessage::Offer(offer))));
    caller
}

fn is_hung_up(stage: &Stage, caller: CallerId) -> bool {
    stage.replicas[A].effects.contains(&Effect::Heartbeat(HeartbeatEffect::HangUp(caller)))
}

fn listed(stage: &Stage) -> Vec<&str> {
    stage
        .store
        .record()
        .expect("the record exists")
        .note
        .standbys
        .iter()
        .map(|standby| standby.identity.as_str())
        .collect()
}

#[test]
fn a_standby_on_another_machine_replaces_one_on_the_leaders() {
    for store in STORES {
        let mut stage = Stage::new(store);
        stage.join_on(A);
        stage.join_on(A);
        assert_eq!((stage.store.deputy(), state(&stage)), (Some("b"), DeputyState::SameMachine));
        stage.join();
        assert_eq!((stage.store.deputy(), state(&stage), stage.gap), (Some("d"), DeputyState::Ready, Duration::ZERO));
        let is_replacement =
            |it: &Effect| matches!(it, Effect::Tell(Notice::DeputyDismissed { why: Dismissal::Replaced, .. }));
        assert_eq!(stage.replicas[A].count(is_replacement), 1);
    }
}

#[test]
fn an_unfit_deputy_stays_only_until_a_fit_standby_calls_from_any_machine() {
    let loses_store: fn(&mut Stage) = |stage| stage.set_reaches_store(B, false);
    let is_deleted: fn(&mut Stage) = |stage| stage.event(B, Event::PodDeleted { deadline: stage.now().boot.after(T) });
    let is_of_job: fn(&mut Stage) = |stage| stage.event(B, Event::PodLife { ends_by: None, is_of_job: true });
    for (store, fault) in
        STORES.into_iter().flat_map(|store| [loses_store, is_deleted, is_of_job].map(|it| (store, it)))
    {
        let mut stage = Stage::with_standbys(store, 1);
        fault(&mut stage);
        stage.live(K * 3);
        assert_eq!((stage.store.deputy(), state(&stage)), (Some("b"), DeputyState::Unfit));
        let warnings = stage.replicas[A].count(|it| matches!(it, Effect::Tell(Notice::DeputyWithoutStore(_))));
        assert_eq!(warnings, usize::from(stage.replicas[B].view().contact != StoreContact::Connected));
        stage.join_on(A);
        assert_eq!((stage.store.deputy(), stage.gap), (Some("c"), Duration::ZERO));
    }
}

#[test]
fn surplus_callers_are_closed_at_once_and_silent_ones_later() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        let callers: Vec<_> = (0..=CALLERS_MAX).map(|number| offer(&mut stage, number)).collect();
        assert_eq!(callers.iter().position(|caller| is_hung_up(&stage, *caller)), Some(CALLERS_MAX));
        stage.live(SESSION);
        assert!(callers.iter().all(|caller| is_hung_up(&stage, *caller)));
        assert_eq!((stage.store.deputy(), stage.gap), (Some("b"), Duration::ZERO));
    }
}

#[test]
fn a_caller_that_answers_no_ping_costs_no_write_and_does_not_limit_the_leader() {
    for store in STORES {
        let mut stage = Stage::new(store);
        let lead = stage.replicas[A].view().lead;
        let caller = offer(&mut stage, 0);
        stage.live(MOMENT);
        assert!(stage.replicas[A].pings() > 0 && is_hung_up(&stage, caller));
        assert_eq!((stage.replicas[A].writes(), stage.replicas[A].view().lead), (0, lead));
    }
}

#[test]
fn a_standby_behind_the_front_calls_only_while_it_is_needed() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 5);
        stage.live(K);
        assert_eq!(stage.callers(), [1, 2, 3]);
        (1..=3).for_each(|replica| stage.kill(replica));
        stage.live_until(K * 2, |stage| matches!(stage.store.deputy(), Some("e" | "f"))).expect("one of them calls");
        assert_eq!(stage.gap, Duration::ZERO);
    }
}

#[test]
fn a_standby_behind_the_front_calls_if_the_deputy_shares_the_leaders_machine() {
    for store in STORES {
        let mut stage = Stage::new(store);
        (0..3).for_each(|_| stage.join_on(A));
        stage.join();
        stage.live(CALL_DELAY);
        assert_eq!(stage.store.deputy(), Some("e"));
    }
}

#[test]
fn a_dead_standby_leaves_the_list() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::with_standbys(store, 2);
        stage.kill(C);
        stage.live(SESSION - MOMENT);
        assert_eq!(listed(&stage), ["b", "c"]);
        stage.live(K * 2 + MOMENT);
        assert_eq!(listed(&stage), ["b"]);
    }
}

#[test]
fn a_live_standby_that_cannot_call_keeps_its_place_with_one_write() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::with_standbys(store, 1);
        stage.replicas[A].is_blocked = true;
        stage.join();
        stage.forget();
        assert_eq!(stage.live_until(T * 2, |stage| listed(stage) != ["b", "c"]), None);
        assert_eq!(stage.replicas[C].writes(), 1);
    }
}

fn lacks_a_nonce(stage: &Stage) -> bool {
    stage.store.record().is_some_and(|record| record.note.standbys.iter().any(|entry| entry.nonce.is_none()))
}

#[test]
fn an_outage_of_the_store_does_not_use_up_a_standbys_time_to_respond() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::with_standbys(store, 1);
        stage.replicas[A].is_blocked = true;
        stage.join();
        stage.set_reaches_store(C, false);
        stage.live_until(T, lacks_a_nonce).expect("the leader asks");
        stage.set_reaches_store(A, false);
        stage.live(K * 3);
        stage.set_reaches_store(A, true);
        stage.live(P);
        assert_eq!(listed(&stage), ["b", "c"]);
    }
}

#[test]
fn no_leader_hands_over_to_a_dead_standby_whose_nonce_was_removed() {
    for (store, leader) in [(LEASE, A), (LEASE, B), (ROW, A), (ROW, B)] {
        let mut stage = Stage::with_standbys(store, 2);
        stage.kill(C);
        stage.live_until(T, lacks_a_nonce).expect("the leader asks");
        if leader == B {
            stage.kill(A);
            stage.live(P + MOMENT);
        }
        stage.event(leader, Event::HandOver { request: 1, to: Identity::new("c"), cooldown: T });
        assert_eq!(stage.live_until(P, |stage| stage.leader() != Some(leader)), None);
    }
}

#[test]
fn debug_never_shows_the_key() {
    let peer = |byte| Peer { address: "a:4043".into(), key: HeartbeatKey([byte; 16]), machine: MachineId(1) };
    assert_ne!(peer(1), peer(2));
    assert_eq!(format!("{0:?} {0:#?} {0:x?}", peer(1)), format!("{0:?} {0:#?} {0:x?}", peer(2)));
}

fn dismissals(stage: &Stage) -> usize {
    stage.replicas[A].count(|it| matches!(it, Effect::Tell(Notice::DeputyDismissed { .. })))
}

/// It misses one ping, and is healthy afterwards.
fn pause(stage: &mut Stage, deputy: usize) {
    let name = stage.store.deputy().map(str::to_owned);
    stage.replicas[deputy].hears_no_heartbeat = true;
    stage.live_until(P, |stage| stage.store.deputy() != name.as_deref()).expect("it is dismissed");
    stage.replicas[deputy].hears_no_heartbeat = false;
}

#[test]
fn a_better_standby_on_a_bad_link_displaces_the_deputy_ever_more_seldom() {
    for (store, is_of_job) in STORES.into_iter().flat_map(|store| [(store, false), (store, true)]) {
        let mut stage = Stage::new(store);
        stage.join_on(A);
        stage.event(B, Event::PodLife { ends_by: None, is_of_job });
        stage.join_as(C, |replica| replica.hears_no_heartbeat = true);
        stage.live(T * 2);
        stage.forget();
        stage.live(T);
        assert!(dismissals(&stage) <= 1);
        stage.replicas[C].hears_no_heartbeat = false;
        assert!(stage.live_until(T + K, |stage| stage.store.deputy() == Some("c")).is_some());
    }
}

#[test]
fn a_standby_is_passed_over_for_seconds_after_one_pause_and_for_a_minute_after_many() {
    for store in STORES {
        let mut stage = Stage::new(store);
        stage.join_on(A);
        stage.join();
        let waits = [(); 7].map(|()| {
            pause(&mut stage, C);
            stage.live_until(T + K, |stage| stage.store.deputy() == Some("c")).expect("it is tried again")
        });
        assert!(waits[0] < P && waits[6] > T - P, "{waits:?}");
        assert_eq!(stage.replicas[A].count(|it| matches!(it, Effect::Tell(Notice::StandbySlow { .. }))), 7);
    }
}

#[test]
fn any_standby_with_the_store_replaces_a_deputy_without_it() {
    let is_of_job: fn(&mut Stage) = |stage| stage.event(B, Event::PodLife { ends_by: None, is_of_job: true });
    let was_slow: fn(&mut Stage) = |stage| {
        for _ in 0..7 {
            stage.live_until(T + K, |stage| stage.store.deputy() == Some("b")).expect("it is the better one");
            pause(stage, B);
        }
    };
    for (store, fault) in STORES.into_iter().flat_map(|store| [(store, is_of_job), (store, was_slow)]) {
        let mut stage = Stage::with_standbys(store, 1);
        stage.join_on(A);
        fault(&mut stage);
        stage.live_until(P, |stage| stage.store.deputy() == Some("c")).expect("C is preferred");
        stage.set_reaches_store(C, false);
        assert!(stage.live_until(K * 2, |stage| stage.store.deputy() == Some("b")).is_some());
    }
}

/// A dismissal would wait in the store. If the leader is then lost, nobody could release.
#[test]
fn a_deputy_that_is_the_first_to_notice_an_outage_stays() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(B, false);
        stage.replicas[A].hears_no_store = true;
        stage.live(K * 2);
        assert_eq!((stage.store.deputy(), dismissals(&stage)), (Some("b"), 0));
    }
}

/// B, C and D are listed, and share the leader's machine. E is the deputy, and F is on another machine too.
fn with_unlisted_deputy(store: LockKind) -> Stage {
    let mut stage = Stage::new(store);
    for machine in [A, A, A, 4, 5] {
        stage.join_on(machine);
    }
    stage.live_until(SESSION * 2, |stage| stage.store.deputy() == Some("e")).expect("it is on another machine");
    stage
}

#[test]
fn a_standby_behind_the_front_replaces_a_deputy_if_all_before_it_lack_the_store() {
    for store in STORES {
        for (mut stage, last) in [(Stage::with_standbys(store, 4), 4), (with_unlisted_deputy(store), 5)] {
            (B..last).for_each(|standby| stage.set_reaches_store(standby, false));
            let name = &"abcdef"[last..=last];
            assert!(stage.live_until(SESSION * 2, |stage| stage.store.deputy() == Some(name)).is_some());
        }
    }
}

#[test]
fn an_unlisted_deputy_notices_a_store_that_hangs() {
    for store in STORES {
        let mut stage = with_unlisted_deputy(store);
        stage.replicas[4].hears_no_store = true;
        assert!(stage.live_until(K * 2, |stage| stage.store.deputy() != Some("e")).is_some());
    }
}

#[test]
fn a_deputy_that_alone_lacks_the_store_is_replaced_as_soon_as_it_says_so() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 2);
        stage.set_reaches_store(B, false);
        let has_noticed = |stage: &Stage| stage.replicas[B].view().contact != StoreContact::Connected;
        stage.live_until(K * 2, has_noticed).expect("its requests fail");
        assert!(stage.live_until(MOMENT, |stage| stage.store.deputy() == Some("c")).is_some());
    }
}

#[test]
fn a_standby_that_gets_the_store_back_replaces_a_deputy_without_it_at_once() {
    for (store, standbys) in STORES.into_iter().flat_map(|store| [(store, 2), (store, 3)]) {
        let mut stage = Stage::with_standbys(store, standbys);
        (B..=standbys).rev().for_each(|standby| stage.set_reaches_store(standby, false));
        stage.live(T);
        stage.set_reaches_store(C, true);
        stage.live_until(K, |stage| stage.replicas[C].view().contact == StoreContact::Connected).expect("it is back");
        assert!(stage.live_until(MOMENT, |stage| stage.store.deputy() == Some("c")).is_some());
    }
}
