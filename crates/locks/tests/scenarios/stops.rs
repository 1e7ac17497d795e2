//! What owners can still do while their process stops, or while its pod is being deleted.

use std::time::Duration;

use bellwether_locks::{
    ListParameters, LockEvent, Reply, RequestKind, ShardList, ShardReply, ShardRequestKind, UnknownReason,
};
use models::StoreKind;

use super::stage::{Life, SECOND, Stage, lock, take_within};

/// The default of `--drain-timeout`.
const DRAIN: Duration = Duration::from_secs(10);
const VALID_FOR: Duration = Duration::from_secs(4);
const ASK: ListParameters = ListParameters::new(2, VALID_FOR);

fn list(stage: &mut Stage, parameters: ListParameters) -> ShardList {
    let ShardReply::Listed(list) = stage.ask_for_shards(0, ShardRequestKind::List(parameters)) else {
        panic!("no list")
    };
    list
}

#[test]
fn a_lock_can_be_kept_until_the_end_and_is_then_free_at_once() {
    for (kind, is_deletion) in StoreKind::ALL.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        let mut stage = Stage::new(kind, 2);
        let take = RequestKind::Take { of: 1, wait: Duration::ZERO, valid_for: VALID_FOR };
        let Reply::Granted(grant) = stage.ask(0, "n", take) else { panic!("it is free") };
        let end = stage.boot().after(DRAIN);
        stage.tell(0, if is_deletion { LockEvent::EndBy(end) } else { LockEvent::Stop });
        assert!(matches!(stage.ask(0, "other", take), Reply::Granted(_)), "the owner may need a second lock");
        while stage.boot().after(SECOND) < end {
            let asked = stage.boot();
            let kept = stage.ask(0, "n", RequestKind::Keep { token: grant.term.token, valid_for: VALID_FOR });
            let Reply::Granted(kept) = kept else { panic!("{kind:?}: {kept:?}") };
            assert!(asked.after(kept.valid_for) <= end.after(SECOND / 100) && kept.valid_for >= SECOND / 2);
            stage.play(SECOND / 2);
        }
        stage.play(SECOND + SECOND / 10);
        assert!(stage[0].life == Life::Exited, "{kind:?}");
        assert!(matches!(stage.ask(1, "n", take_within(Duration::ZERO)), Reply::Granted(_)));
        assert!(stage.had_one_owner());
    }
}

/// The process has no session yet, and the holder dies.
#[test]
fn a_drain_waits_for_a_held_lock_but_that_lock_lets_no_further_one_be_granted() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 1);
        stage.start(SECOND * 6);
        stage.take(1, "n");
        stage.tell(0, LockEvent::Drain);
        stage[1].life = Life::CutOff;
        let waiter = stage.send_as(0, "job", "n", take_within(DRAIN));
        stage.play_until(|stage| stage.reply(waiter).is_some());
        assert!(matches!(stage.reply(waiter), Some(Reply::Granted(_))), "{kind:?}: {:?}", stage.reply(waiter));
        let second = stage.send_as(0, "other", "n", take_within(DRAIN));
        stage.tell(0, LockEvent::Stop);
        assert_eq!(stage.reply(second), Some(&Reply::Unknown(UnknownReason::Stopping)));
        assert!(stage[0].life != Life::Exited);
        stage.play_until(|stage| stage[0].life == Life::Exited);
        assert!(stage.store.claims().is_empty() && stage.had_one_owner(), "{kind:?}");
    }
}

#[test]
fn after_a_stop_shards_stay_while_their_owner_asks_and_has_not_stopped_their_work() {
    for says_stopped in [false, true] {
        let mut stage = Stage::new(StoreKind::Etcd, 1);
        let stopped = Some(list(&mut stage, ASK).version);
        assert_eq!(list(&mut stage, ListParameters { stopped, ..ASK }).shards.len(), 2);
        stage.tell(0, LockEvent::Stop);
        stage.take(0, "for-a-shard");
        stage.ask(0, "for-a-shard", RequestKind::Release);
        for _ in 0..7 {
            stage.play(SECOND);
            assert_eq!(list(&mut stage, ASK).shards, []);
        }
        assert_eq!(stage.store.claims().len(), 4, "two shards, the membership and its note");
        if says_stopped {
            let stopped = Some(list(&mut stage, ASK).version);
            list(&mut stage, ListParameters { stopped, ..ASK });
        } else {
            stage.play(SECOND * 3);
        }
        stage.play(SECOND / 10);
        assert!(stage[0].life == Life::Exited && stage.store.claims().is_empty());
    }
}

#[test]
fn no_list_of_shards_outlasts_the_grace_period() {
    let mut stage = Stage::new(StoreKind::Etcd, 1);
    stage.tell(0, LockEvent::EndBy(stage.boot().after(SECOND * 2)));
    let list = list(&mut stage, ASK);
    assert!(list.shards.len() == 2 && list.valid_for <= SECOND * 2);
    stage.play(SECOND * 2 + SECOND / 10);
    assert!(stage[0].life == Life::Exited && stage.store.claims().is_empty());
}

#[test]
fn the_shards_of_an_owner_that_never_says_stopped_leave_with_its_last_answer() {
    let mut stage = Stage::new(StoreKind::Etcd, 1);
    list(&mut stage, ASK);
    stage.tell(0, LockEvent::Stop);
    stage.play(VALID_FOR / 2);
    list(&mut stage, ASK);
    stage.play(VALID_FOR / 2 + SECOND / 10);
    assert!(stage.store.claims().is_empty());
}

#[test]
fn a_deleted_claim_is_noticed_during_a_stop() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 0);
        stage.start(SECOND * 6);
        let grant = stage.take(0, "n");
        stage.tell(0, LockEvent::Stop);
        stage.store.delete_claim(&lock("n").slot(0));
        for _ in 0..6 {
            stage.play(SECOND);
            if stage[0].life != Life::Exited {
                stage.keep(0, grant);
            }
        }
        assert!(stage[0].life == Life::Exited, "{kind:?}");
    }
}
