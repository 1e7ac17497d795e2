//! PostgreSQL restarts or fails over, and may have lost claims.

use std::time::Duration;

use bellwether_locks::FailoverOperation::Rewrite;
use bellwether_locks::{Call, Grant, LockEvent, LockNotice, Operation, Reply, RequestKind, UnknownReason};
use models::StoreKind;

use super::stage::{LEASE, Life, RIGHT, Route, SECOND, Stage, lock, rule, take_within, write_server};

const fn is_rewrite(call: &Call) -> bool {
    matches!(call.operation, Operation::Failover(Rewrite(..)))
}

/// Process 0 takes the lock `n`, and the next server has not got that write.
fn lose_a_claim(stage: &mut Stage) -> Grant {
    stage.take(0, "other");
    let replica = stage.store.clone();
    let grant = stage.take(0, "n");
    stage.store.fail_over(replica);
    grant
}

fn outlasts_a_lost_claim(own_lease: Duration) -> bool {
    let mut stage = Stage::new(StoreKind::Postgres, 1);
    lose_a_claim(&mut stage);
    stage[0].life = Life::CutOff;
    let other = stage.start(own_lease);
    stage.take(other, "n");
    stage.had_one_owner()
}

rule!(nobody_claims_on_a_new_server_for_a_lease, NoServerWait, outlasts_a_lost_claim(LEASE));
rule!(that_is_the_longest_lease_of_all_processes, NoLongestLease, outlasts_a_lost_claim(SECOND * 3));

fn a_holder_keeps_its_term_on_the_new_server() -> bool {
    let mut stage = Stage::new(StoreKind::Postgres, 2);
    let grant = lose_a_claim(&mut stage);
    let waiter = stage.send(1, "n", take_within(LEASE * 2));
    let mut is_kept = true;
    while stage.reply(waiter).is_none() {
        is_kept &= matches!(stage.keep(0, grant), Reply::Granted(kept) if kept.term == grant.term);
        stage.play(SECOND);
    }
    stage.had_one_owner() && is_kept
}

rule!(a_holder_writes_its_claims_again, NoRewrite, a_holder_keeps_its_term_on_the_new_server());

/// The holder's write arrives after the wait, and after another process has taken and released the lock.
fn a_late_rewrite_brings_no_old_term_back() -> bool {
    let mut stage = Stage::new(StoreKind::Postgres, 2);
    let grant = lose_a_claim(&mut stage);
    let slow = |_: &mut _, _, call: &Call| Route::delayed_if(is_rewrite(call));
    let waiter = stage.send(1, "n", take_within(LEASE * 2));
    stage.play_with(LEASE + SECOND, slow);
    assert!(matches!(stage.reply(waiter), Some(Reply::Granted(later)) if later.term > grant.term));
    stage.send(1, "n", RequestKind::Release);
    stage.play_with(SECOND, slow);
    stage.play(SECOND / 1000);
    !stage.store.claims().contains_key(&lock("n").slot(0))
}

rule!(that_write_is_refused_once_claims_are_allowed, RewriteOnOpenServer, a_late_rewrite_brings_no_old_term_back());

#[test]
fn a_request_learns_how_long_the_wait_lasts() {
    let (mut stage, _) = Stage::held(StoreKind::Postgres, 2);
    stage.store.restart();
    let Reply::Unknown(why @ UnknownReason::NewServer(_)) = stage.ask(1, "free", take_within(SECOND * 5)) else {
        panic!()
    };
    assert_eq!(why.to_string(), "PostgreSQL has restarted or failed over; locks can be taken again within 11s");
    let told: Vec<_> = stage[1].notices.iter().filter(|it| matches!(it, LockNotice::NewServer(_))).collect();
    assert_eq!(told, [&LockNotice::NewServer(LEASE)]);
    stage.play(why.ends_in().unwrap());
    assert!(stage.take(1, "free").waited < SECOND);
}

#[test]
fn a_lock_that_is_not_written_again_ends_with_the_right_from_the_old_server() {
    let (mut stage, grant) = Stage::held(StoreKind::Postgres, 1);
    stage.store.restart();
    stage.play_with(RIGHT, |_, _, call| Route::lost_if(is_rewrite(call)));
    assert!(!matches!(stage.keep(0, grant), Reply::Granted(_)));
}

/// That needs a broken condition, such as a replica server that lags by more than an hour.
#[test]
fn a_holder_sends_few_calls_and_loses_its_lock_if_the_server_allows_claims_too_early() {
    let (mut stage, _) = Stage::held(StoreKind::Postgres, 1);
    stage.store.restart();
    stage.play_with(LEASE, |store, _, call| {
        if is_rewrite(call) {
            write_server(store, LEASE);
        }
        Route::Arrives
    });
    assert!(stage[0].notices.contains(&LockNotice::NotRewritten(lock("n").slot(0))));
    // Five in the second until it reads the server record again.
    assert!((1..=5).contains(&stage.count(|it| matches!(it, Operation::Failover(Rewrite(..))))));
}

#[test]
fn a_process_that_stops_outlasts_its_answer_although_a_jump_of_the_clock_has_ended_the_hold_on_a_new_server() {
    let (mut stage, grant) = Stage::held(StoreKind::Postgres, 1);
    stage.store.restart();
    stage[0].wall_ahead = LEASE;
    stage.tell(0, LockEvent::Stop);
    let took = stage.play_until(|stage| stage[0].life == Life::Exited);
    assert!((grant.valid_for..grant.valid_for + SECOND).contains(&took), "{took:?}");
}
