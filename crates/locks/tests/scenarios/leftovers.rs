//! Records that nobody wants, and claims that somebody has deleted: the audit and the sweep find them.

use std::time::Duration;

use bellwether_locks::PeerOperation::ListSessions;
use bellwether_locks::{LockNotice, Operation, Reply, RequestKind};
use models::StoreKind;

use super::stage::{LEASE, Life, Route, SECOND, Stage, WITHOUT_EXPIRY, lock, rule, take_within};

fn notices_a_deleted_claim(kind: StoreKind) -> bool {
    let (mut stage, grant) = Stage::held(kind, 1);
    stage.store.delete_claim(&lock("n").slot(0));
    stage.play(LEASE);
    stage.keep(0, grant) == Reply::Over && stage[0].notices.contains(&LockNotice::ClaimDeleted(lock("n").slot(0)))
}

rule!(a_deleted_claim_is_noticed_within_a_lease, NoAudit, StoreKind::ALL.into_iter().all(notices_a_deleted_claim));

fn releases_a_claim_that_has_come_back(kind: StoreKind) -> bool {
    let (mut stage, _) = Stage::held(kind, 2);
    let (slot, claim) = stage.store.claims().clone().pop_first().expect("it is held");
    stage.ask(0, "n", RequestKind::Release);
    stage.play(LEASE * 3);
    assert!(stage.store.bring_back(&slot, &claim));
    matches!(stage.ask(1, "n", take_within(LEASE)), Reply::Granted(_))
}

rule!(an_idle_process_releases_a_claim_that_has_come_back, NoIdleAudit, {
    StoreKind::ALL.into_iter().all(releases_a_claim_that_has_come_back)
});

#[test]
fn a_claim_that_is_written_long_after_its_call_has_failed_is_released() {
    for kind in StoreKind::ALL {
        let (mut stage, mut late) = (Stage::new(kind, 1), None);
        stage.send(0, "n", take_within(Duration::ZERO));
        stage.play_with(SECOND * 5, |_, _, call| {
            let is_claim = matches!(call.operation, Operation::Claim(..));
            late = late.take().or_else(|| is_claim.then(|| call.clone()));
            Route::lost_if(is_claim)
        });
        let now = stage.boot();
        stage.store.apply(now, &late.unwrap()).unwrap();
        assert_eq!(stage.store.claims().len(), 1);
        stage.play(LEASE);
        assert!(stage.store.claims().is_empty(), "{kind:?}");
    }
}

#[test]
fn a_claim_whose_answer_is_lost_still_gives_the_lock() {
    for kind in StoreKind::ALL {
        let (mut stage, mut is_first) = (Stage::new(kind, 1), true);
        let (ticket, now) = (stage.send(0, "n", take_within(LEASE)), stage.boot());
        stage.play_with(SECOND, |store, _, call| {
            let is_lost = matches!(call.operation, Operation::Claim(..)) && std::mem::take(&mut is_first);
            assert!(!is_lost || store.apply(now, call).is_ok());
            Route::lost_if(is_lost)
        });
        assert!(matches!(stage.reply(ticket), Some(Reply::Granted(_))), "{kind:?}");
    }
}

#[test]
fn a_release_that_fails_is_repeated() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = Stage::held(kind, 1);
        let ticket = stage.send(0, "n", RequestKind::Release);
        stage.play_with(SECOND, |_, _, _| Route::Lost);
        assert_eq!(stage.wait_for(ticket), Reply::Released);
        stage.play(SECOND);
        assert!(stage.store.claims().is_empty());
    }
}

#[test]
fn a_sweep_removes_what_a_dead_process_has_left_although_nobody_wants_its_lock() {
    for kind in WITHOUT_EXPIRY {
        let (mut stage, _) = Stage::held(kind, 2);
        stage[0].life = Life::Frozen;
        stage.take(1, "other");
        stage.ask(1, "other", RequestKind::Release);
        stage.play(SECOND * 100);
        assert!(stage.store.claims().is_empty() && stage.sessions().len() == 1, "{kind:?}");
        stage.calls.clear();
        stage.play(SECOND * 180);
        assert_eq!(stage.count(|it| *it == Operation::Peer(ListSessions)), 3, "{kind:?}");
    }
}
