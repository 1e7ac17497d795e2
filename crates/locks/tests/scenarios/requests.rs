//! What an owner gets when it takes, keeps and releases a lock.

use std::time::Duration;

use bellwether_locks::PeerOperation::ReadSession;
use bellwether_locks::{
    Counts, Failure, LockEvent, LockNotice, Operation, REPLY_TIMEOUT, Reply, RequestKind, UnknownReason, WAITERS_MAX,
};
use bellwether_types::ids::{Identity, Revision};
use models::StoreKind;

use super::stage::{LEASE, Route, SECOND, Stage, lock, rule, take_within};

const NOW: RequestKind = take_within(Duration::ZERO);

#[test]
fn a_lock_is_taken_kept_without_a_call_and_released() {
    for kind in StoreKind::ALL {
        let (mut stage, grant) = Stage::held(kind, 2);
        let calls = stage.calls.len();
        assert!(matches!(stage.keep(0, grant), Reply::Granted(kept) if kept.term == grant.term));
        assert!(matches!(stage.ask(0, "n", NOW), Reply::Granted(again) if again.term == grant.term));
        assert_eq!(stage.ask(0, "n", RequestKind::Keep { token: Revision(99), valid_for: SECOND }), Reply::Over);
        stage.play(SECOND / 10);
        assert_eq!((stage.calls.len(), stage[0].locks.counts()), (calls, Counts { held: 1, waiting: 0 }));

        assert_eq!(stage.ask(1, "n", NOW), Reply::Held(Identity::new("p0")));
        let other_owner = stage.send_as(0, "b", "n", NOW);
        assert_eq!(stage.wait_for(other_owner), Reply::Held(Identity::new("p0")));
        assert_eq!(stage.ask(0, "n", RequestKind::Release), Reply::Released);
        assert!(stage.store.claims().is_empty(), "the reply waits for the store");
        assert_eq!((stage.keep(0, grant), stage[0].locks.counts()), (Reply::Over, Counts::default()));
        assert!(matches!(stage.ask(1, "n", NOW), Reply::Granted(next) if next.term > grant.term));
    }
}

#[test]
fn a_release_by_another_owner_frees_nothing() {
    let (mut stage, grant) = Stage::held(StoreKind::Etcd, 1);
    let ticket = stage.send_as(0, "b", "n", RequestKind::Release);
    assert_eq!(stage.wait_for(ticket), Reply::Released);
    assert!(matches!(stage.keep(0, grant), Reply::Granted(_)));
}

#[test]
fn each_owner_gets_a_slot_of_its_own_until_all_are_held() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 4);
        let any_of = |of| RequestKind::Take { of, wait: Duration::ZERO, valid_for: LEASE };
        let index = |reply| if let Reply::Granted(grant) = reply { Some(grant.index) } else { None };
        let mut indexes = [0, 1, 2, 3].map(|process| index(stage.ask(process, "n", any_of(3))));
        indexes.sort_unstable();
        assert_eq!(indexes, [None, Some(0), Some(1), Some(2)], "{kind:?}");
        assert_eq!(index(stage.ask(3, "n", any_of(4))), Some(3));
    }
}

#[test]
fn keeping_one_slot_reads_nothing_about_the_holders_of_the_others() {
    let (mut stage, _) = Stage::held(StoreKind::File, 2);
    let Reply::Granted(grant) = stage.ask(1, "n", RequestKind::Take { of: 2, wait: SECOND, valid_for: LEASE }) else {
        panic!()
    };
    for _ in 0..10 {
        stage.play(SECOND * 2);
        stage.calls.clear();
        stage.keep(1, grant);
        stage.play(stage.round_trip);
        assert_eq!(stage.count(|it| matches!(it, Operation::Peer(ReadSession(_)))), 0);
    }
}

#[test]
fn the_lock_of_a_silent_owner_is_released_when_its_answer_ends() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 2);
        let reply = stage.ask(0, "n", RequestKind::Take { of: 1, wait: SECOND, valid_for: SECOND * 3 });
        assert!(matches!(reply, Reply::Granted(grant) if grant.valid_for == SECOND * 3));
        assert_eq!((stage.take(1, "n").waited + SECOND / 2).as_secs(), 3, "{kind:?}");
        assert!(stage[0].notices.contains(&LockNotice::OwnerSilent(lock("n").slot(0))));
    }
}

fn keeps_a_lock_for_its_longest_answer() -> bool {
    let (mut stage, grant) = Stage::held(StoreKind::Etcd, 2);
    stage.ask(0, "n", RequestKind::Keep { token: grant.term.token, valid_for: SECOND });
    stage.take(1, "n");
    stage.had_one_owner()
}

rule!(a_short_answer_does_not_end_a_longer_one, NoAnswerWait, keeps_a_lock_for_its_longest_answer());

#[test]
fn a_request_gets_its_reply_in_time_although_the_store_does_not_answer() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = Stage::held(kind, 1);
        let tickets = [stage.send(0, "other", NOW), stage.send(0, "n", RequestKind::Release)];
        stage.play_with(REPLY_TIMEOUT - SECOND / 10, |_, _, _| Route::Delayed);
        assert_eq!(tickets.map(|ticket| stage.reply(ticket)), [None, None]);
        stage.play_with(SECOND / 5, |_, _, _| Route::Delayed);
        let unknown = Reply::Unknown(UnknownReason::Store("the store has not answered in time".into()));
        assert_eq!(tickets.map(|ticket| stage.reply(ticket)), [Some(&unknown), Some(&Reply::Released)], "{kind:?}");
        stage.play(SECOND);
        assert!(stage.store.claims().is_empty(), "{kind:?}: nobody wants the claim that came late");
    }
}

#[test]
fn a_claim_that_the_store_refuses_ends_the_wait() {
    let (mut stage, _) = Stage::held(StoreKind::Lease, 1);
    let ticket = stage.send(0, "other", take_within(LEASE));
    stage.play_with(SECOND, |_, _, call| match call.operation {
        Operation::Claim(..) => Route::Ends(Err(Failure::Refused("quota".into()))),
        _ => Route::Arrives,
    });
    assert_eq!(stage.reply(ticket), Some(&Reply::Refused("quota".into())));
}

#[test]
fn a_request_that_is_cancelled_or_released_takes_no_lock() {
    let (mut stage, _) = Stage::held(StoreKind::File, 2);
    let [gone, released] = ["a", "b"].map(|owner| stage.send_as(1, owner, "n", take_within(LEASE)));
    stage.play(SECOND);
    assert_eq!(stage[1].locks.counts(), Counts { held: 0, waiting: 2 });
    stage.tell(1, LockEvent::Cancel(gone, lock("n")));
    stage.send_as(1, "b", "n", RequestKind::Release);
    stage.ask(0, "n", RequestKind::Release);
    stage.play(LEASE * 2);
    assert_eq!([stage.reply(gone), stage.reply(released)], [None, Some(&Reply::Over)]);
    assert!(stage.store.claims().is_empty());
}

#[test]
fn requests_beyond_the_limits_are_refused_at_once() {
    let (mut stage, _) = Stage::held(StoreKind::Etcd, 1);
    let tickets: Vec<_> = (0..=WAITERS_MAX).map(|_| stage.send_as(0, "b", "n", take_within(LEASE))).collect();
    assert_eq!(stage.reply(tickets[WAITERS_MAX - 1]), None);
    assert!(matches!(stage.reply(tickets[WAITERS_MAX]), Some(Reply::Refused(why)) if why.contains("already wait")));

    let mut stage = Stage::new(StoreKind::Lease, 1);
    for name in 0..StoreKind::Lease.capabilities().limits.held_max {
        stage.take(0, &name.to_string());
    }
    assert!(matches!(stage.ask(0, "n", NOW), Reply::Refused(why) if why.contains("release some")));
}

#[test]
fn a_process_has_no_more_open_calls_about_names_than_its_store_allows() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = Stage::held(kind, 1);
        let tickets: Vec<_> = (0..100).map(|name| stage.send(0, &name.to_string(), take_within(LEASE))).collect();
        stage.calls.clear();
        stage.play(stage.round_trip);
        assert_eq!(stage.calls.len(), kind.capabilities().limits.calls_max);
        assert!(tickets.into_iter().all(|ticket| matches!(stage.wait_for(ticket), Reply::Granted(_))));
    }
}
