//! In etcd only the leader has the long lease.

use std::time::Duration;

use bellwether_election::etcd::{Call, EtcdEffect, Operation};
use bellwether_election::{Effect, Event, Notice};
use bellwether_types::ids::{Identity, LeaseId};
use models::OperatorAction;

use super::stage::{A, B, C, CALL_DELAY, ETCD, MOMENT, P, SESSION, Stage, T};

/// The lease of a candidate's key, and its TTL.
fn lease_of(stage: &Stage, name: &str) -> Option<(LeaseId, Duration)> {
    let etcd = stage.store.etcd();
    etcd.candidate(&Identity::new(name))?.lease.map(|lease| (lease, etcd.leases[&lease]))
}

#[test]
fn the_key_of_a_dead_standby_ends_with_its_short_lease() {
    let mut stage = Stage::with_standbys(ETCD, 2);
    assert_eq!(["a", "b", "c"].map(|name| lease_of(&stage, name).unwrap().1), [T, SESSION, SESSION]);
    stage.kill(C);
    stage.live(SESSION);
    assert_eq!((lease_of(&stage, "b").is_some(), lease_of(&stage, "c")), (true, None));
}

#[test]
fn a_standby_claims_with_its_short_lease_and_leads_only_after_the_move() {
    let mut stage = Stage::with_standbys(ETCD, 1);
    let (short, _) = lease_of(&stage, "b").unwrap();
    stage.kill(A);
    stage.live(P + MOMENT);
    let (long, ttl) = lease_of(&stage, "b").unwrap();
    let place = |is_meant: &dyn Fn(&Effect) -> bool| stage.replicas[B].effects.iter().position(is_meant).unwrap();
    let call = |is_meant: &dyn Fn(&Call) -> bool| {
        place(&|effect| matches!(effect, Effect::Etcd(EtcdEffect::Request(request)) if is_meant(&request.call)))
    };
    let steps = [
        call(&|call| call.operation() == Operation::ReleaseFor),
        call(&|call| matches!(call, Call::Claim { lease, .. } if *lease == short)),
        call(&|call| matches!(call, Call::Move { from, to, .. } if (*from, *to) == (short, long))),
        place(&|effect| matches!(effect, Effect::Etcd(EtcdEffect::KeepAlive { lease, .. }) if *lease == long)),
        place(&|effect| matches!(effect, Effect::StartWork { .. })),
    ];
    assert!(steps.is_sorted(), "{steps:?}");

    let etcd = stage.store.etcd();
    let held = etcd.blockers.held.unwrap();
    assert_eq!((ttl, etcd.lock().unwrap().lease, held.lease, held.ttl), (T, Some(long), Some(long), T));
    assert!(!etcd.has_lease(short));
    assert!(!stage.replicas[B].has_told(|it| matches!(it, Notice::LeaseMoved { .. } | Notice::RenewalFailed(_))));
}

#[test]
fn a_former_leader_takes_a_new_short_lease_and_can_lead_again_at_once() {
    let resigns: fn(&mut Stage) = |stage| stage.event(A, Event::Resign { cooldown: MOMENT });
    let pauses: fn(&mut Stage) = |stage| {
        stage.replicas[A].is_frozen = true;
        stage.live(P);
        stage.replicas[A].is_frozen = false;
    };
    for loses_term in [resigns, pauses] {
        let mut stage = Stage::with_standbys(ETCD, 1);
        let (long, _) = lease_of(&stage, "a").unwrap();
        loses_term(&mut stage);
        stage.live(CALL_DELAY);
        assert_eq!((stage.leader(), stage.store.deputy()), (Some(B), Some("a")));
        assert_eq!((lease_of(&stage, "a").unwrap().1, stage.store.etcd().has_lease(long)), (SESSION, false));
        stage.kill(B);
        assert!(stage.live_until(P + MOMENT, |stage| stage.leader() == Some(A)).is_some());
    }
}

#[test]
fn a_leader_that_restarts_after_the_release_does_not_wait_for_its_long_lease() {
    let mut stage = Stage::with_standbys(ETCD, 1);
    stage.kill(A);
    stage.live(P + MOMENT);
    stage.restart(A);
    stage.live(CALL_DELAY);
    assert_eq!((stage.leader(), stage.store.deputy(), lease_of(&stage, "a").unwrap().1), (Some(B), Some("a"), SESSION));
}

#[test]
fn a_standby_that_has_crashed_is_the_deputy_while_its_old_key_lasts() {
    for lost_after in [CALL_DELAY, SESSION.saturating_sub(MOMENT * 3), SESSION + MOMENT] {
        let mut stage = Stage::with_standbys(ETCD, 1);
        stage.restart(B);
        stage.live(lost_after);
        assert_eq!(stage.store.deputy(), Some("b"));
        assert!(stage.replicas[B].has_told(|it| matches!(it, Notice::IdentityTaken { lasts: Some(SESSION), .. })));
        stage.kill(A);
        assert!(stage.live_until(SESSION + P, |stage| stage.leader() == Some(B)).is_some());
    }
}

#[test]
fn a_leader_that_dies_while_it_moves_its_lease_is_released_by_its_next_process() {
    let moves = |effect: &Effect| matches!(effect, Effect::Etcd(EtcdEffect::Request(it)) if it.call.operation() == Operation::Move);
    for is_crash_loop in [true, false] {
        let mut stage = Stage::with_standbys(ETCD, 1);
        stage.restart(A);
        stage.step_until(|stage| stage.replicas[A].count(moves) > 0);
        if is_crash_loop {
            stage.restart_to_release(A, MOMENT);
        } else {
            stage.restart(A);
        }
        assert_eq!(stage.live_until(MOMENT / 2, |stage| stage.store.etcd().lock().is_none()), None);
        assert!(stage.live_until(P, |stage| stage.leader().is_some()).is_some());
    }
}

#[test]
fn a_standby_that_dies_between_its_claim_and_its_term_is_released_by_its_next_process() {
    let has_long_lease = |stage: &Stage| lease_of(stage, "b").is_some_and(|(_, ttl)| ttl == T);
    let knows_it = |stage: &Stage| {
        let long = lease_of(stage, "b").filter(|(_, ttl)| *ttl == T).map(|(lease, _)| lease);
        let renews = |effect: &Effect| matches!(effect, Effect::Etcd(EtcdEffect::KeepAlive { lease, .. }) if Some(*lease) == long);
        stage.replicas[B].count(renews) > 0
    };
    for dies_when in [&has_long_lease as &dyn Fn(&Stage) -> bool, &knows_it] {
        let mut stage = Stage::with_standbys(ETCD, 2);
        stage.event(A, Event::Resign { cooldown: T });
        stage.step_until(dies_when);
        assert_eq!(stage.leader(), None);
        stage.restart(B);
        assert!(stage.live_until(P, |stage| stage.leader().is_some()).is_some());
    }
}

#[test]
fn a_leader_that_dies_right_after_its_release_leaves_no_key_on_its_long_lease() {
    for ends_term in [Event::Stop, Event::Resign { cooldown: MOMENT }] {
        let mut stage = Stage::with_standbys(ETCD, 1);
        stage.event(A, ends_term);
        stage.step_until(|stage| stage.store.etcd().lock().is_none());
        stage.restart(A);
        stage.live(CALL_DELAY);
        assert_eq!((stage.leader(), lease_of(&stage, "a").unwrap().1), (Some(B), SESSION));
    }
}

/// A script may delete one key after another. So a key `held` that is still there must not end the wait.
#[test]
fn a_standby_whose_key_was_deleted_waits_although_the_leaders_keys_are_deleted_only_later() {
    let mut stage = Stage::with_standbys(ETCD, 1);
    stage.replicas[A].hears_no_store = true;
    for action in
        [OperatorAction::DeleteCandidate(Identity::new("b")), OperatorAction::DeleteLock, OperatorAction::DeleteHeld]
    {
        stage.store.operate(&action);
        stage.live(MOMENT);
    }
    assert_eq!(stage.live_until(T / 2, |stage| stage.leader() == Some(B)), None);
}
