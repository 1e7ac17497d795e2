//! Owners whose work stops slowly, hangs or fails.

use std::time::Duration;

use bellwether_locks::{ListParameters, LockEvent, LockNotice, Operation, ShardReply, ShardRequestKind, Space};
use models::StoreKind;

use super::stage::{LEASE, Life, SECOND, Stage, group, list, rule};

const OF: u16 = 12;
const STOP_WITHIN: Duration = Duration::from_secs(30);

fn three_members(kind: StoreKind) -> Stage {
    Stage::with_three_members(kind, &ListParameters { stop_within: Some(STOP_WITHIN), ..list(OF, SECOND * 5) })
}

/// The work of all shards of the first member goes on, while a fourth one joins.
fn join_during_long_work(kind: StoreKind) -> Stage {
    let mut stage = three_members(kind);
    stage.say(0, |it| it.busy = (0..OF).collect());
    stage.join(3, list(OF, SECOND * 5));
    stage.play(STOP_WITHIN * 2 / 3);
    stage
}

fn a_move_waits_for_its_work(kind: StoreKind) -> bool {
    let mut stage = join_during_long_work(kind);
    let waits = stage.shares() == [3, 3, 3, 2] && stage[0].stopping.len() == 1;
    let is_owned = stage[3].locks.group_counts(stage.boot())[0].unowned == Some(0);
    stage.say(0, |it| it.busy.clear());
    let took = stage.play_until(|stage| stage.shares() == [3; 4]);
    stage.had_one_owner() && waits && is_owned && took < SECOND
}

rule!(a_shard_stays_while_its_owner_asks, NoStopWithin, StoreKind::ALL.into_iter().all(a_move_waits_for_its_work));
rule!(stopped_does_not_count_for_a_busy_shard, NoBusy, StoreKind::ALL.into_iter().all(a_move_waits_for_its_work));

#[test]
fn work_that_never_stops_loses_its_shard_after_stop_within_and_that_is_told() {
    let mut stage = join_during_long_work(StoreKind::Etcd);
    let took = stage.play_until(|stage| stage.shares() == [3; 4]);
    assert_eq!(took.as_secs(), (STOP_WITHIN / 3).as_secs());
    assert!(stage[0].notices.contains(&LockNotice::StopOverdue(group(), 1)));
}

#[test]
fn a_stopping_shard_moves_when_its_owner_falls_silent() {
    let mut stage = join_during_long_work(StoreKind::Etcd);
    stage[0].member = None;
    assert!(stage.play_until(|stage| stage[3].shards.len() == 4) < SECOND * 8);
}

/// The first member leaves, or its sidecar stops. Returns the shard whose work hangs.
fn leave_with_a_hung_shard(stage: &mut Stage, sidecar_stops: bool) -> u16 {
    let hung = stage[0].shards[0].0;
    stage.say(0, |it| (it.busy, it.is_leaving) = ([hung].into(), !sidecar_stops));
    if sidecar_stops {
        stage.tell(0, LockEvent::Stop);
    }
    hung
}

fn finished_shards_move_and_none_arrives(kind: StoreKind, sidecar_stops: bool) -> bool {
    let mut stage = three_members(kind);
    let hung = leave_with_a_hung_shard(&mut stage, sidecar_stops);
    stage.play(SECOND / 2);
    let have_moved = stage[1].shards.len() + stage[2].shards.len() == 11;
    stage.tell(1, LockEvent::Stop);
    stage.play(SECOND * 8);
    let stays = stage.shares() == [0, 0, 11] && stage[0].stopping == [hung];
    stage.say(0, |it| it.busy.clear());
    stage.play_until(|stage| stage[2].shards.len() == 12);
    stage.play(SECOND);
    assert_eq!(stage[0].life == Life::Exited, sidecar_stops);
    have_moved && stays && stage.store.claims().keys().filter(|slot| slot.name.space() == Space::Members).count() == 1
}

rule!(one_hung_shard_of_a_leaving_member_delays_no_other, NoNotes, {
    StoreKind::ALL
        .into_iter()
        .all(|kind| [false, true].map(|it| finished_shards_move_and_none_arrives(kind, it)) == [true; 2])
});

fn another_of_waits_for_the_last_shard() -> bool {
    let mut stage = Stage::new(StoreKind::Etcd, 2);
    stage.join(0, ListParameters { stop_within: Some(STOP_WITHIN), ..list(OF, SECOND * 5) });
    stage.play(SECOND);
    leave_with_a_hung_shard(&mut stage, false);
    stage.play(LEASE);
    stage.ask_for_shards(1, ShardRequestKind::List(list(OF * 2, SECOND))) == ShardReply::OtherOf(OF)
}

rule!(a_leaving_member_keeps_another_of_out, EarlyMembershipRelease, another_of_waits_for_the_last_shard());

#[test]
fn a_member_that_leaves_at_once_writes_no_note_and_never_returns() {
    let mut stage = three_members(StoreKind::Etcd);
    stage.calls.clear();
    stage.say(0, |it| it.is_leaving = true);
    stage.say(0, |it| it.is_leaving = false);
    stage.play(LEASE);
    assert_eq!(stage.shares(), [0, 6, 6]);
    assert_eq!(stage.count(|it| matches!(it, Operation::Claim(slot, _) if slot.name.space() == Space::Members)), 0);
}

#[test]
fn failing_shards_stay_and_are_told_counted_and_noted_at_most_once_in_an_interval() {
    for kind in StoreKind::ALL {
        let mut stage = three_members(kind);
        let (before, foreign) = (stage[0].shards.clone(), stage[1].shards[0].0);
        stage.calls.clear();
        for count in 1..=3 {
            stage.say(0, |it| it.failing = before[..count].iter().map(|(index, _)| *index).chain([foreign]).collect());
            stage.play(SECOND);
        }
        stage.play(LEASE);
        let failing = before[..3].iter().map(|(index, _)| *index).collect();
        assert!(stage[0].notices.contains(&LockNotice::ShardsFailing(group(), failing)));
        assert_eq!(stage[0].locks.group_counts(stage.boot())[0].failing, 3);
        assert_eq!(stage.notes().iter().map(|note| note.failing).collect::<Vec<_>>(), [failing]);
        assert_eq!((stage.count(|it| matches!(it, Operation::Claim(..))), &stage[0].shards), (2, &before));
        stage.say(0, |it| it.failing.clear());
        stage.play(SECOND);
        assert_eq!(stage.notes(), []);
    }
}

#[test]
fn a_stopping_shard_that_was_lost_with_the_session_is_not_claimed_again_and_again() {
    for kind in StoreKind::ALL {
        let slow = ListParameters { stop_within: Some(STOP_WITHIN * 2), ..list(60, SECOND * 5) };
        let mut stage = Stage::with_three_members(kind, &slow);
        stage.say(0, |it| it.busy = (0..60).collect());
        stage.join(3, slow);
        stage.play(SECOND);
        // Its owner asks again at once after each refusal, so the steps are longer meanwhile.
        (stage[0].life, stage.round_trip) = (Life::CutOff, SECOND / 50);
        stage.play(SECOND * 25);
        (stage[0].life, stage.round_trip) = (Life::Runs, SECOND / 1000);
        stage.play(SECOND * 8);
        stage.tell(3, LockEvent::Stop);
        stage.play(SECOND * 2);
        stage.calls.clear();
        stage.play(SECOND * 10);
        assert_eq!(
            (stage.count(|it| matches!(it, Operation::Claim(..))), stage.shares()),
            (0, [20, 20, 20, 0]),
            "{kind:?}"
        );
    }
}

#[test]
fn an_owner_that_begins_to_leave_can_ask_for_more_time_for_the_shards_that_stop_already() {
    let mut stage = join_during_long_work(StoreKind::Etcd);
    stage.say(0, |it| (it.is_leaving, it.stop_within) = (true, Some(STOP_WITHIN * 2)));
    stage.play(STOP_WITHIN * 3 / 2);
    assert_eq!(stage[0].stopping.len(), 4);
    stage.play(STOP_WITHIN);
    assert_eq!(stage.shares(), [0, 4, 4, 4]);
}
