//! A lock passes from a silent process to another one, in the stores that end no session by themselves.

use std::time::Duration;

use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{Call, LockNotice, Operation, Reply, UnknownReason};
use bellwether_types::ids::Identity;
use models::StoreKind;

use super::stage::{LEASE, Life, Route, SECOND, Stage, WITHOUT_EXPIRY, rule, take_within};

fn waits_for_the_lease_of_a_holder_that_is_cut_off(kind: StoreKind) -> bool {
    let (mut stage, _) = Stage::held(kind, 2);
    stage[0].life = Life::CutOff;
    stage.take(1, "n");
    stage.had_one_owner()
}

rule!(a_session_is_ended_only_after_its_lease, NoSessionWait, {
    WITHOUT_EXPIRY.into_iter().all(waits_for_the_lease_of_a_holder_that_is_cut_off)
});

/// The holder comes back just after the other process has seen its session expire.
fn a_holder_that_resumes_stays_alone(kind: StoreKind) -> bool {
    let (mut stage, grant) = Stage::held(kind, 2);
    stage[0].life = Life::Frozen;
    stage.send(1, "n", take_within(LEASE * 2));
    let slow_end = |_: &mut _, _, call: &Call| Route::delayed_if(matches!(call.operation, Operation::EndSession(..)));
    stage.play_with(LEASE + SECOND, slow_end);
    stage[0].life = Life::Runs;
    stage.play_with(SECOND, slow_end);
    stage.play(SECOND);
    let is_kept = matches!(stage.keep(0, grant), Reply::Granted(_));
    stage.had_one_owner() && is_kept
}

rule!(seeing_a_session_expire_is_not_enough, NoSessionEnd, {
    WITHOUT_EXPIRY.into_iter().all(a_holder_that_resumes_stays_alone)
});

/// A sweep lists the sessions. Then a new process takes a lock, and then the sweep lists the claims.
fn a_sweep_spares_a_new_holder(kind: StoreKind) -> bool {
    let mut stage = Stage::new(kind, 3);
    stage.take(0, "other");
    let slow_list = |_: &mut _, _, call: &Call| Route::delayed_if(matches!(call.operation, Operation::ListClaims(_)));
    stage.play_with(SECOND * 2, slow_list);
    assert_eq!(stage.count(|it| *it == Operation::Peer(ListSessions)), 1);
    let ticket = stage.send(1, "n", take_within(SECOND));
    stage.play_with(SECOND / 10, slow_list);
    assert!(matches!(stage.reply(ticket), Some(Reply::Granted(_))));
    stage.play(SECOND);
    stage.ask(2, "n", take_within(SECOND));
    stage.had_one_owner()
}

rule!(a_session_is_missing_only_by_a_read_after_its_claim, SessionReadFirst, {
    WITHOUT_EXPIRY.into_iter().all(a_sweep_spares_a_new_holder)
});

#[test]
fn the_lock_of_a_dead_holder_is_taken_after_one_lease_with_a_higher_term() {
    for kind in StoreKind::ALL {
        let (mut stage, first) = Stage::held(kind, 2);
        stage[0].life = Life::Frozen;
        let second = stage.take(1, "n");
        assert!(second.term > first.term);
        assert!((LEASE - SECOND..LEASE + SECOND).contains(&second.waited), "{kind:?}: {second:?}");
        let has_told = stage[1].notices.contains(&LockNotice::PeerEnded(Identity::new("p0")));
        assert_eq!(has_told, kind != StoreKind::Etcd);
        stage[0].life = Life::Runs;
        stage.play(SECOND);
        assert_eq!(stage.keep(0, first), Reply::Over);
        assert!(stage[0].notices.contains(&LockNotice::SessionLost(1)), "{kind:?}");
    }
}

#[test]
fn the_wait_is_the_lease_of_the_holder_and_not_the_own() {
    let mut stage = Stage::new(StoreKind::Lease, 1);
    let holder = stage.start(LEASE * 4);
    stage.take(holder, "n");
    stage[holder].life = Life::Frozen;
    assert!(stage.take(0, "n").waited >= LEASE * 4);
}

#[test]
fn a_holder_that_renews_keeps_its_lock_and_is_read_ten_times_in_a_lease() {
    for kind in WITHOUT_EXPIRY {
        let (mut stage, _) = Stage::held(kind, 2);
        assert_eq!(stage.ask(1, "n", take_within(LEASE * 3)), Reply::Held(Identity::new("p0")));
        let reads = stage.count(|it| matches!(it, Operation::Peer(ReadSession(_))));
        assert!((27..=40).contains(&reads), "{kind:?}: {reads}");
        assert!((16..=18).contains(&stage.count(|it| matches!(it, Operation::Peer(RenewSession(..))))));
    }
}

#[test]
fn a_holder_that_looks_dead_is_named_with_the_time_that_is_left() {
    for kind in WITHOUT_EXPIRY {
        let (mut stage, _) = Stage::held(kind, 2);
        stage[0].life = Life::Frozen;
        stage.play(LEASE * 2);
        let Reply::Unknown(why @ UnknownReason::SilentHolder(..)) = stage.ask(1, "n", take_within(SECOND * 5)) else {
            panic!()
        };
        assert_eq!(why.to_string(), "its holder p0 may have died; that is known within 11s");
        stage.play(why.ends_in().unwrap() + SECOND / 10);
        assert!(stage.take(1, "n").waited < SECOND, "{kind:?}: the wait goes on between requests");
    }
}

#[test]
fn the_lock_of_a_process_that_has_gone_is_taken_at_once() {
    let (mut stage, _) = Stage::held(StoreKind::File, 2);
    stage[0].life = Life::Frozen;
    stage.excuse_holders();
    stage.store.mark_gone(stage.sessions()[0]);
    assert!(stage.take(1, "n").waited < SECOND);
}

/// The holder has renewed its session with a clock that is ten minutes ahead.
fn holder_with_a_wrong_clock(kind: StoreKind) -> Stage {
    let mut stage = Stage::new(kind, 2);
    stage[0].wall_ahead = Duration::from_mins(10);
    stage.take(0, "n");
    stage
}

rule!(a_dead_holder_whose_clock_was_ahead_does_not_look_alive, NoStoreClock, {
    WITHOUT_EXPIRY.into_iter().all(|kind| {
        let mut stage = holder_with_a_wrong_clock(kind);
        stage.kill(0);
        stage.play(LEASE + SECOND);
        matches!(stage.ask(1, "n", take_within(Duration::ZERO)), Reply::Unknown(UnknownReason::SilentHolder(..)))
    })
});

#[test]
fn a_live_holder_is_named_at_once_whichever_clock_is_wrong() {
    for (kind, is_own_wrong) in
        [StoreKind::Postgres, StoreKind::Lease].into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let mut stage = holder_with_a_wrong_clock(kind);
        stage[1].wall_ahead = Duration::from_mins(20) * is_own_wrong.into();
        let ticket = stage.send(1, "n", take_within(Duration::ZERO));
        stage.play(SECOND / 10);
        assert_eq!(stage.reply(ticket), Some(&Reply::Held(Identity::new("p0"))), "{kind:?}");
    }
}
