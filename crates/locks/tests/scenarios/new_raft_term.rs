//! One member with all shards, after etcd has got a new leader. The simulation's groups are small, and its etcd is never full.

use std::time::Duration;

use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive, Move, ReplaceSession};
use bellwether_locks::{Answer, Call, Failure, LockNotice, Operation, RequestKind, SHARDS_MAX, Space};
use bellwether_types::ids::Revision;
use models::{ClaimStore, StoreKind};

use super::stage::{LEASE, RIGHT, Route, Stage, list, reads_shards, rule};

const VALID_FOR: Duration = Duration::from_secs(5);

/// The election comes just before a renewal, so the old right is as short as it can be. Returns the owner's shards too.
fn after_election(of: u16) -> (Stage, Vec<(u16, Revision)>) {
    let mut stage = Stage::new(StoreKind::Etcd, 1);
    // As with a slow disk.
    stage.round_trip = Duration::from_millis(20);
    stage.join(0, list(of, VALID_FOR));
    stage.play(LEASE);
    let (shards, now) = (stage[0].shards.clone(), stage.boot());
    assert_eq!(shards.len(), usize::from(of));
    stage.store.elect(now);
    stage.calls.clear();
    stage[0].notices.clear();
    (stage, shards)
}

const fn is_move(operation: &Operation) -> bool {
    matches!(operation, Operation::Expiry(Move(..)))
}

/// The owner still has these terms, and no former leader can revoke them.
fn has_moved(stage: &Stage, shards: &[(u16, Revision)]) -> bool {
    stage[0].shards == shards
        && stage.now < stage[0].until
        && (stage.sessions().len(), stage.store.claims().len()) == (1, shards.len() + 1)
        && stage.store.expired_for_former_leaders(stage.boot().after(LEASE)).is_empty()
}

fn as_full_etcd(_: &mut ClaimStore, _: usize, call: &Call) -> Route {
    match call.operation {
        Operation::OpenSession(..) | Operation::Claim(..) | Operation::Expiry(ReplaceSession { .. } | Move(..)) => {
            Route::Ends(Err(Failure::Refused("etcd is full".into())))
        }
        _ => Route::Arrives,
    }
}

fn moves_its_shards() -> bool {
    let (mut stage, shards) = after_election(200);
    stage.play(LEASE);
    has_moved(&stage, &shards)
}

rule!(a_session_is_replaced_in_a_new_raft_term, NoSessionMove, moves_its_shards());
rule!(the_old_session_lives_until_it_is_empty, RevokeBeforeMove, moves_its_shards());

fn gets_no_right_without_the_move() -> bool {
    let (mut stage, _) = after_election(4);
    let elected = stage.now;
    stage.play_with(LEASE, |_, _, call| Route::lost_if(is_move(&call.operation)));
    stage[0].until <= elected + RIGHT
}

rule!(a_claim_has_the_right_of_its_own_session, RightBeforeMove, gets_no_right_without_the_move());

#[test]
fn the_most_shards_move_with_one_call_each_and_no_answer_lapses() {
    let (mut stage, shards) = after_election(SHARDS_MAX);
    stage.play(LEASE);
    assert!(has_moved(&stage, &shards) && !stage[0].has_lapsed);
    let first = stage.calls.iter().map(|(_, operation, _)| operation).find(|it| is_move(it));
    assert!(matches!(first, Some(Operation::Expiry(Move(slot, ..))) if slot.name.space() == Space::Members));
    assert_eq!(stage.count(is_move), shards.len() + 1);
    // All shards are read once after any change of the members.
    assert!(stage.count(reads_shards) <= 10);
    assert!(matches!(stage[0].notices[..], [LockNotice::SessionOpened(_), LockNotice::SessionMoved(_)]));

    stage.calls.clear();
    stage.play(LEASE);
    assert_eq!(stage.count(|it| matches!(it, Operation::Expiry(KeepAlive(_)))), 3);
}

#[test]
fn shards_keep_their_terms_if_each_move_loses_its_answer_and_a_second_election_comes_between() {
    let (mut stage, shards) = after_election(200);
    let (now, mut moves) = (stage.boot(), 0);
    stage.play_with(LEASE * 2, |store, _, call| {
        if !is_move(&call.operation) {
            return Route::Arrives;
        }
        moves += 1;
        if moves == 100 {
            store.elect(now);
        }
        let outcome = store.apply(now, call);
        if outcome == Ok(Answer::Conflict) { Route::Ends(outcome) } else { Route::Lost }
    });
    assert!(has_moved(&stage, &shards) && !stage[0].has_lapsed);
}

#[test]
fn in_a_full_etcd_the_answers_end_and_the_terms_resume_when_it_has_room() {
    let (mut stage, shards) = after_election(4);
    stage.play_with(LEASE * 3, as_full_etcd);
    assert!(stage[0].until < LEASE * 2, "a keep-alive of a later raft term has counted");
    stage.play(LEASE);
    assert!(has_moved(&stage, &shards));
}

/// With a slow disk, etcd still responds to keep-alives while its writes time out.
#[test]
fn the_old_session_is_kept_alive_while_each_attempt_to_replace_it_times_out() {
    let ((mut stage, shards), mut round_trips) = (after_election(4), 0);
    stage.play_with(LEASE * 2, |_, _, call| {
        if !matches!(call.operation, Operation::Expiry(ReplaceSession { .. })) {
            return Route::Arrives;
        }
        round_trips += 1;
        if round_trips % 50 == 0 { Route::Lost } else { Route::Delayed }
    });
    stage.play(LEASE);
    assert!(has_moved(&stage, &shards));
}

#[test]
fn shards_that_cannot_move_do_not_stay_taken() {
    let (mut stage, _) = after_election(4);
    stage.play_with(LEASE * 6, as_full_etcd);
    assert!(stage.store.claims().is_empty() && stage[0].notices.contains(&LockNotice::SessionLost(5)));
}

/// One keep-alive of a session reaches a leader that has never heard of it. Returns whether the owner keeps its terms.
fn outlasts_a_former_leader(is_moving: bool) -> bool {
    let ((mut stage, shards), mut keep_alives) = (after_election(4), 0);
    if !is_moving {
        stage.play(LEASE);
    }
    let old = stage.sessions()[0];
    stage.play_with(LEASE, |_, _, call| match call.operation {
        // While claims move, the first keep-alive is the one that finds the new raft term.
        Operation::Expiry(KeepAlive(id)) if id == old => {
            keep_alives += 1;
            if keep_alives == 1 + usize::from(is_moving) { Route::Ends(Ok(Answer::Conflict)) } else { Route::Arrives }
        }
        _ => Route::lost_if(is_move(&call.operation) && keep_alives < 2),
    });
    stage[0].shards == shards && stage.now < stage[0].until
}

rule!(a_keep_alive_that_finds_no_lease_ends_no_session, NoEndConfirm, outlasts_a_former_leader(false));
rule!(nor_does_it_end_one_whose_claims_move, NoEndConfirm, outlasts_a_former_leader(true));

/// Somebody has deleted the session's key, but its lease and its claims live on.
#[test]
fn the_claims_of_a_lost_session_are_left_to_its_lease() {
    let (mut stage, _) = after_election(4);
    let take = RequestKind::Take { of: 1, wait: Duration::ZERO, valid_for: LEASE };
    stage.play(LEASE);
    stage.send(0, "n", take);
    let lost = stage.sessions()[0];
    let claims_of_lost =
        |stage: &Stage| stage.store.claims().values().filter(|claim| claim.content.by.session == lost).count();
    let without_key = |_: &mut _, _, call: &Call| {
        if call.operation == Operation::Expiry(Confirm(lost)) {
            Route::Ends(Ok(Answer::Conflict))
        } else {
            Route::Arrives
        }
    };
    stage.play_with(VALID_FOR, without_key);
    assert!(stage[0].notices.contains(&LockNotice::SessionLost(6)), "{:?}", stage[0].notices);
    stage.send_as(0, "b", "n", take);
    stage.play_with(VALID_FOR, without_key);
    assert_eq!(claims_of_lost(&stage), 6);
    stage.play_with(LEASE, without_key);
    assert_eq!(claims_of_lost(&stage), 0);
}
