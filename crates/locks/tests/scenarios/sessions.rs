//! The own session: what a renewal gives, and what follows when renewals fail or the clock jumps.

use std::time::Duration;

use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive};
use bellwether_locks::PeerOperation::RenewSession;
use bellwether_locks::{Answer, Failure, LockEvent, LockNotice, Operation, Reply, UnknownReason};
use models::StoreKind;

use super::stage::{LEASE, Life, RIGHT, Route, SECOND, Stage, WITHOUT_EXPIRY, rule, take_within};

const fn is_renewal(operation: &Operation) -> bool {
    matches!(operation, Operation::Expiry(KeepAlive(_)) | Operation::Peer(RenewSession(..)))
}

fn valid_for(reply: &Reply) -> Option<Duration> {
    if let Reply::Granted(grant) = reply { Some(grant.valid_for) } else { None }
}

rule!(an_answer_ends_a_margin_before_the_lease, NoMargin, {
    StoreKind::ALL.into_iter().all(|kind| (RIGHT - SECOND..RIGHT).contains(&Stage::held(kind, 1).1.valid_for))
});

fn counts_a_slow_renewal_from_its_sending(kind: StoreKind) -> bool {
    let (mut stage, grant) = Stage::held(kind, 1);
    stage.play_with(SECOND * 8, |_, _, call| Route::delayed_if(is_renewal(&call.operation)));
    stage.play(SECOND / 10);
    valid_for(&stage.keep(0, grant)).is_some_and(|left| left.as_secs() == 8)
}

rule!(a_right_counts_from_the_sending, LatestSend, {
    StoreKind::ALL.into_iter().all(counts_a_slow_renewal_from_its_sending)
});

/// A leader of etcd without a majority answers keep-alives, but no linearizable read.
fn gets_no_right_from_a_former_leader() -> bool {
    let (mut stage, grant) = Stage::held(StoreKind::Etcd, 1);
    let alive = Answer::Alive(stage.store.raft_term());
    stage.play_with(RIGHT, |_, _, call| match call.operation {
        Operation::Expiry(KeepAlive(_)) => Route::Ends(Ok(alive.clone())),
        _ => Route::Lost,
    });
    stage.keep(0, grant) == Reply::Unknown(UnknownReason::Jeopardy)
}

rule!(a_keep_alive_counts_only_with_its_confirm, NoConfirm, gets_no_right_from_a_former_leader());

fn forgets_the_locks_of_an_ended_session(kind: StoreKind) -> bool {
    let (mut stage, grant) = Stage::held(kind, 2);
    stage[0].life = Life::Frozen;
    stage.take(1, "n");
    stage[0].life = Life::Runs;
    stage.play(SECOND);
    stage.keep(0, grant);
    stage.had_one_owner()
}

rule!(locks_end_with_their_session, LocksOutliveSession, {
    StoreKind::ALL.into_iter().all(forgets_the_locks_of_an_ended_session)
});

#[test]
fn a_process_sends_nothing_before_its_first_request_and_then_renews_three_times_in_a_lease() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 1);
        stage.play(LEASE);
        assert_eq!(stage.calls, []);
        stage.take(0, "n");
        stage.play(LEASE + SECOND);
        assert_eq!(stage.count(is_renewal), 3);
        let confirms = stage.count(|it| matches!(it, Operation::Expiry(Confirm(_))));
        assert_eq!(confirms, if kind == StoreKind::Etcd { 3 } else { 0 });
        assert_eq!(stage[0].notices, [LockNotice::SessionOpened(stage.sessions()[0])]);
    }
}

#[test]
fn a_jump_of_the_wall_clock_shortens_the_right_and_causes_a_renewal() {
    for kind in StoreKind::ALL {
        let (mut stage, grant) = Stage::held(kind, 1);
        stage[0].wall_ahead = LEASE;
        assert_eq!(stage.keep(0, grant), Reply::Unknown(UnknownReason::Jeopardy), "the machine may have been paused");
        stage.play(SECOND / 10);
        assert_eq!(stage.count(is_renewal), 1, "{kind:?}");
        assert!(valid_for(&stage.keep(0, grant)) > Some(RIGHT - SECOND));
    }
}

#[test]
fn after_an_outage_the_holder_resumes_its_term_if_nobody_has_ended_its_session() {
    for kind in WITHOUT_EXPIRY {
        let (mut stage, grant) = Stage::held(kind, 1);
        stage[0].life = Life::CutOff;
        stage.play(LEASE * 2);
        assert_eq!(stage.keep(0, grant), Reply::Unknown(UnknownReason::Jeopardy));
        assert_eq!(
            stage.ask(0, "other", take_within(SECOND)),
            Reply::Unknown(UnknownReason::Store("no answer".into()))
        );
        assert!(stage.count(is_renewal) < 200, "a store in trouble gets few calls");
        stage[0].life = Life::Runs;
        stage.play(SECOND);
        assert!(matches!(stage.keep(0, grant), Reply::Granted(kept) if kept.term == grant.term));
    }
}

#[test]
fn a_renewal_whose_answer_is_lost_costs_no_session() {
    for kind in WITHOUT_EXPIRY {
        let ((mut stage, grant), mut is_first) = (Stage::held(kind, 1), true);
        let (sessions, now) = (stage.sessions(), stage.boot());
        stage.play_with(LEASE, |store, _, call| {
            let is_lost = is_renewal(&call.operation) && std::mem::take(&mut is_first);
            assert!(!is_lost || store.apply(now, call).is_ok());
            Route::lost_if(is_lost)
        });
        assert!(stage.sessions() == sessions && valid_for(&stage.keep(0, grant)).is_some(), "{kind:?}");
    }
}

#[test]
fn a_store_that_refuses_the_session_refuses_the_request_and_is_not_asked_again() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 1);
        let ticket = stage.send(0, "n", take_within(LEASE));
        stage.play_with(LEASE, |_, _, _| Route::Ends(Err(Failure::Refused("no right".into()))));
        assert_eq!(stage.reply(ticket), Some(&Reply::Refused("no right".into())));
        assert_eq!(stage.calls.len(), 1, "{kind:?}");
        assert_eq!(stage[0].notices, [LockNotice::Failed("no right".into())]);
    }
}

#[test]
fn a_refusal_that_becomes_final_after_the_right_of_the_session_ends_the_wait() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = Stage::held(kind, 2);
        let ticket = stage.send(1, "n", take_within(LEASE * 4));
        stage.play(SECOND);
        for failure in [Failure::Unavailable("no login".into()), Failure::Refused("no login".into())] {
            assert_eq!(stage.reply(ticket), None, "{kind:?}");
            stage.play_with(LEASE, |_, _, _| Route::Ends(Err(failure.clone())));
        }
        assert_eq!(stage.reply(ticket), Some(&Reply::Refused("no login".into())), "{kind:?}");
    }
}

#[test]
fn a_renewal_does_not_hide_why_the_claims_fail() {
    // Some of these requests end between a renewal and the next claim.
    for wait in (0..20).map(|step| SECOND / 20 * step) {
        let (mut stage, _) = Stage::held(StoreKind::Etcd, 1);
        let ticket = stage.send(0, "other", take_within(wait));
        stage.play_with(SECOND * 5, |_, _, call| match call.operation {
            Operation::Claim(..) => Route::Ends(Err(Failure::Unavailable("full".into()))),
            _ => Route::Arrives,
        });
        assert_eq!(stage.reply(ticket), Some(&Reply::Unknown(UnknownReason::Store("full".into()))), "{wait:?}");
    }
}

#[test]
fn a_process_that_stops_exits_when_its_answers_have_ended_and_leaves_nothing() {
    for kind in StoreKind::ALL {
        let (mut stage, grant) = Stage::held(kind, 1);
        let waiter = stage.send_as(0, "b", "n", take_within(LEASE));
        stage.tell(0, LockEvent::Stop);
        let took = stage.play_until(|stage| stage[0].life == Life::Exited);
        assert_eq!(stage.reply(waiter), Some(&Reply::Unknown(UnknownReason::Stopping)));
        assert!((grant.valid_for..grant.valid_for + SECOND).contains(&took), "{kind:?}: {took:?}");
        assert!(stage.store.claims().is_empty() && stage.sessions().is_empty());
    }
}

#[test]
fn a_process_that_stops_does_not_wait_for_a_store_that_is_away() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = Stage::held(kind, 1);
        stage[0].life = Life::CutOff;
        stage.tell(0, LockEvent::Stop);
        assert!(stage.play_until(|stage| stage[0].life == Life::Exited) < LEASE * 2, "{kind:?}");
    }
}

/// With a short lease, a pause on top of the timeout would use up the time that is left for the next renewal.
#[test]
fn a_renewal_is_retried_at_once_after_a_timeout_but_not_after_a_quick_failure() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = Stage::held(kind, 1);
        stage.play_with(LEASE / 2, |_, _, call| Route::delayed_if(is_renewal(&call.operation)));
        stage.play_with(SECOND / 10, |_, _, call| Route::lost_if(is_renewal(&call.operation)));
        assert_eq!(stage.count(is_renewal), 2, "{kind:?}");
    }
}
