//! The members of a group: who gets which shards, and when a shard may move.

use std::time::Duration;

use bellwether_locks::{
    Call, GroupCounts, ListParameters, LockEvent, LockNotice, Operation, ShardList, ShardReply, ShardRequestKind,
    Space, UnknownReason,
};
use models::StoreKind;

use super::stage::{LEASE, Life, RIGHT, Route, SECOND, Stage, group, list, owner, rule, take_within};

const OF: u16 = 6;
const VALID_FOR: Duration = Duration::from_secs(8);
const LIST: ListParameters = list(OF, VALID_FOR);

fn ask(stage: &mut Stage, process: usize, parameters: ListParameters) -> ShardList {
    match stage.ask_for_shards(process, ShardRequestKind::List(parameters)) {
        ShardReply::Listed(list) => list,
        other => panic!("{:?}: {other:?}", stage.kind),
    }
}

fn two_members(kind: StoreKind) -> Stage {
    let mut stage = Stage::new(kind, 3);
    stage.join(0, LIST);
    stage.join(1, LIST);
    stage.play(LEASE);
    assert_eq!(stage.shares(), [3, 3]);
    stage
}

#[test]
fn the_first_answer_of_a_lone_member_has_all_shards() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 1);
        let first = ask(&mut stage, 0, LIST);
        assert!(first.shards.len() == usize::from(OF) && first.valid_for == VALID_FOR && first.waited < SECOND / 10);
        let next = ask(&mut stage, 0, ListParameters { seen: Some(first.version), ..LIST });
        assert_eq!((next.version, (next.waited + SECOND / 2).as_secs()), (first.version, 4), "half of its validity");
        assert!(ask(&mut stage, 0, list(OF, LEASE * 2)).valid_for <= RIGHT);
        let counted = GroupCounts { group: group(), of: OF, held: OF.into(), failing: 0, unowned: Some(0) };
        assert_eq!(stage[0].locks.group_counts(stage.boot()), [counted]);
    }
}

#[test]
fn a_new_member_gets_its_share_and_the_other_shards_keep_their_terms() {
    for kind in StoreKind::ALL {
        let mut stage = two_members(kind);
        let before = [stage[0].shards.clone(), stage[1].shards.clone()];
        stage.join(2, LIST);
        assert!(stage.play_until(|stage| stage.shares() == [2, 2, 2]) < SECOND * 2, "{kind:?}");
        assert!((0..2).all(|at| stage[at].shards.iter().all(|shard| before[at].contains(shard))));
        stage.play(LEASE);
        stage.calls.clear();
        stage.play(LEASE * 2);
        assert_eq!(stage.count(|it| matches!(it, Operation::Claim(..) | Operation::Release(..))), 0);
        assert!((0..3).all(|at| !stage[at].has_lapsed));
    }
}

/// The first member has all shards, and does not say that any has stopped.
fn moves_no_shard_before_its_answer_ends(kind: StoreKind) -> bool {
    let mut stage = Stage::new(kind, 2);
    let first = ask(&mut stage, 0, LIST);
    stage.join(1, LIST);
    ask(&mut stage, 0, ListParameters { seen: Some(first.version), ..LIST });
    stage.play_until(|stage| !stage[1].shards.is_empty());
    stage.had_one_owner()
}

rule!(a_shard_moves_when_its_answers_have_ended, NoShardWait, {
    StoreKind::ALL.into_iter().all(moves_no_shard_before_its_answer_ends)
});

fn an_old_version_frees_no_shard() -> bool {
    let mut stage = Stage::new(StoreKind::Etcd, 2);
    let first = ask(&mut stage, 0, LIST);
    stage.join(1, LIST);
    assert_eq!(ask(&mut stage, 0, ListParameters { seen: Some(first.version), ..LIST }).shards.len(), 3);
    ask(&mut stage, 0, ListParameters { stopped: Some(first.version), ..LIST });
    stage.play(SECOND * 2);
    stage[1].shards.is_empty()
}

rule!(stopped_counts_only_for_a_list_without_the_shard, NoStoppedVersion, an_old_version_frees_no_shard());

/// Both write their memberships before either reads the other's.
fn members_that_race_with_another_of_do_not_both_work(kind: StoreKind) -> bool {
    let mut stage = Stage::new(kind, 2);
    let tickets =
        [(0, OF), (1, OF * 2)].map(|(at, of)| stage.send_for_shards(at, ShardRequestKind::List(list(of, VALID_FOR))));
    stage.play_with(SECOND / 10, |_, _, call| Route::delayed_if(matches!(call.operation, Operation::Claim(..))));
    tickets.into_iter().any(|ticket| matches!(stage.wait_for_shards(ticket), ShardReply::OtherOf(_)))
}

rule!(one_of_counts_at_a_time, NoSecondMemberRead, {
    StoreKind::ALL.into_iter().all(members_that_race_with_another_of_do_not_both_work)
});

#[test]
fn another_of_is_refused_until_the_last_member_with_the_old_one_has_left() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 2);
        let other = ShardRequestKind::List(list(OF + 1, VALID_FOR));
        ask(&mut stage, 0, LIST);
        assert_eq!(
            [0, 1].map(|at| stage.ask_for_shards(at, other.clone())),
            [ShardReply::OtherOf(OF), ShardReply::OtherOf(OF)]
        );
        assert_eq!(stage.ask_for_shards(0, ShardRequestKind::Leave), ShardReply::Left);
        stage.play(SECOND * 2);
        assert!(stage.store.claims().is_empty());
        assert_eq!(ask(&mut stage, 1, list(OF + 1, VALID_FOR)).shards.len(), 7, "{kind:?}");
    }
}

#[test]
fn the_shards_of_a_silent_owner_move_after_its_answer_and_those_of_a_dead_process_after_its_lease() {
    for kind in StoreKind::ALL {
        let mut stage = two_members(kind);
        stage[0].member = None;
        let took = stage.play_until(|stage| stage[1].shards.len() == 6);
        assert!((VALID_FOR..VALID_FOR * 2).contains(&took), "{kind:?}: {took:?}");
        assert!(stage[0].notices.contains(&LockNotice::MemberSilent(group(), 3)));

        let mut stage = two_members(kind);
        stage[0].life = Life::Frozen;
        let took = stage.play_until(|stage| stage[1].shards.len() == 6);
        assert!((LEASE * 2 / 3..LEASE * 4 / 3 + SECOND).contains(&took), "{kind:?}: {took:?}");
    }
}

#[test]
fn a_member_that_is_cut_off_gets_no_list_after_its_right_and_its_metric_knows_nothing() {
    let mut stage = Stage::new(StoreKind::Lease, 1);
    let first = ask(&mut stage, 0, list(OF, LEASE * 4));
    stage[0].life = Life::CutOff;
    stage.play(LEASE + SECOND);
    assert_eq!(
        stage.ask_for_shards(0, ShardRequestKind::List(list(OF, LEASE))),
        ShardReply::Unknown(UnknownReason::Jeopardy)
    );
    assert_eq!(stage[0].locks.group_counts(stage.boot())[0].unowned, None);
    stage[0].life = Life::Runs;
    stage.play(SECOND * 2);
    assert_eq!(ask(&mut stage, 0, LIST).shards, first.shards);
}

#[test]
fn a_shard_whose_claim_is_deleted_leaves_the_list_and_comes_back_with_a_higher_term() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 1);
        stage.join(0, LIST);
        stage.play(SECOND);
        let before = stage[0].shards.clone();
        stage.store.delete_claim(&group().shards().slot(0));
        stage.play(LEASE * 2);
        assert!(stage[0].shards[0].1 > before[0].1 && stage[0].shards[1..] == before[1..], "{kind:?}");
    }
}

fn delays_an_owner_that_keeps_restarting() -> bool {
    let mut stage = two_members(StoreKind::Etcd);
    for start in 0..4 {
        ask(&mut stage, 2, LIST);
        stage.play(SECOND / 2);
        stage.ask_for_shards(2, ShardRequestKind::Leave);
        assert_eq!(
            stage.ask_for_shards(2, ShardRequestKind::List(LIST)),
            ShardReply::Left,
            "a late request does not undo it"
        );
        stage[2].member_name = owner(&start.to_string());
        stage.play(SECOND / 2);
    }
    stage.join(2, LIST);
    let took = stage.play_until(|stage| stage[2].shards.len() == 2);
    took > SECOND * 2 && stage[2].notices.iter().any(|it| matches!(it, LockNotice::MemberDelayed(..)))
}

rule!(an_owner_that_keeps_restarting_waits_for_its_share, NoRestartDelay, delays_an_owner_that_keeps_restarting());

#[test]
fn two_processes_with_one_owner_name_are_told() {
    let mut stage = Stage::new(StoreKind::Etcd, 1);
    let seen = Some(ask(&mut stage, 0, LIST).version);
    for _ in 0..8 {
        stage.send_for_shards(0, ShardRequestKind::List(ListParameters { seen, ..LIST }));
    }
    assert!(matches!(stage.ask_for_shards(0, ShardRequestKind::List(LIST)), ShardReply::Refused(_)));
    assert!(stage[0].notices.contains(&LockNotice::OwnerShared(group())));
}

#[test]
fn a_process_that_stops_hands_its_shards_over_when_its_owner_has_stopped_them() {
    for kind in StoreKind::ALL {
        let mut stage = two_members(kind);
        stage.tell(0, LockEvent::Stop);
        let took = stage.play_until(|stage| stage[0].life == Life::Exited && stage[1].shards.len() == 6);
        assert!(took < SECOND * 2, "{kind:?}: {took:?}");
        assert_eq!(stage.store.claims().keys().filter(|slot| slot.name.space() == Space::Members).count(), 1);
    }
}

/// Its read has shown the slot as free. While its claim waits behind other calls, a sweep shows another member there.
#[test]
fn a_member_joins_although_a_sweep_has_seen_its_slot_taken() {
    let mut stage = Stage::new(StoreKind::File, 1);
    // With this seed both choose the same slot.
    let other = stage.start_with_seed(1, LEASE, 1417 * 0x1_0004);
    let is_list = |call: &Call| matches!(call.operation, Operation::ListClaims(_));
    stage.take(0, "n");
    stage.play_with(SECOND * 2, |_, _, call| Route::delayed_if(is_list(call)));
    for name in 0..StoreKind::File.capabilities().limits.calls_max {
        stage.send(0, &name.to_string(), take_within(LEASE));
    }
    let is_claim = |call: &Call| matches!(call.operation, Operation::Claim(..));
    for member in [0, other] {
        stage.join(member, LIST);
        stage.play_with(SECOND / 10, |_, at, call| Route::delayed_if(at == 0 && (is_list(call) || is_claim(call))));
    }
    stage.play_with(SECOND / 10, |_, at, call| Route::delayed_if(at == 0 && is_claim(call)));
    stage.play_until(|stage| stage[0].shards.len() == 3);
}
