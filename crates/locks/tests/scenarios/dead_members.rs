//! A share goes to no member that is dead, or that will die soon.

use std::time::Duration;

use bellwether_locks::{ListParameters, LockNotice};
use models::StoreKind;

use super::stage::{LEASE, Life, SECOND, Stage, WITHOUT_EXPIRY, list, rule};

const OF: u16 = 60;
const LIST: ListParameters = list(OF, Duration::from_secs(5));

/// Returns the new process of the third replica.
fn crash(stage: &mut Stage, process: usize) -> usize {
    stage.kill(process);
    stage.play(SECOND / 2);
    let next = stage.start_as(2, LEASE);
    stage.join(next, LIST);
    next
}

fn a_crash_loop_takes_nothing_from_the_healthy(kind: StoreKind) -> bool {
    let (mut stage, mut sick, mut healthy) = (Stage::with_three_members(kind, &LIST), 2, Vec::new());
    for _ in 0..15 {
        sick = crash(&mut stage, sick);
        for _ in 0..7 {
            stage.play(SECOND / 2);
            healthy.push(stage.shares::<2>().iter().sum::<usize>());
        }
    }
    let is_told = stage[sick].notices.iter().any(|it| matches!(it, LockNotice::MemberDelayed(..)));
    stage.play_until(|stage| stage[sick].shards.len() == 20);
    is_told && healthy.iter().all(|count| *count >= 40) && healthy[45..].iter().all(|count| *count == 60)
}

rule!(a_replica_that_keeps_crashing_gets_no_share, NoCrashDelay, {
    StoreKind::ALL.into_iter().all(a_crash_loop_takes_nothing_from_the_healthy)
});

#[test]
fn after_one_crash_a_replica_gets_its_shards_back_and_no_other_moves() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::with_three_members(kind, &LIST);
        let before = [stage[0].shards.clone(), stage[1].shards.clone()];
        let next = crash(&mut stage, 2);
        assert!(stage.play_until(|stage| stage[next].shards.len() == 20) <= LEASE * 4 / 3, "{kind:?}");
        assert!((0..2).all(|at| stage[at].shards == before[at]), "{kind:?}");
    }
}

#[test]
fn a_lone_replica_works_however_often_it_has_crashed() {
    for kind in StoreKind::ALL {
        let (mut stage, mut sick) = (Stage::new(kind, 1), 0);
        for _ in 0..4 {
            sick = crash(&mut stage, sick);
            stage.play(SECOND * 2);
        }
        assert!(stage.play_until(|stage| stage[sick].shards.len() == 60) <= LEASE * 4 / 3, "{kind:?}");
    }
}

fn shards_wait_for_no_second_dead_member(kind: StoreKind) -> bool {
    (0..5).all(|late| {
        let mut stage = Stage::with_three_members(kind, &LIST);
        stage.play(SECOND * late + SECOND / 2);
        stage[1].life = Life::Frozen;
        stage.play(SECOND * 10);
        stage[2].life = Life::Frozen;
        SECOND * 10 + stage.play_until(|stage| stage[0].shards.len() >= 40) <= LEASE * 4 / 3 + SECOND * 2
    })
}

rule!(the_shards_of_one_dead_process_do_not_wait_for_the_lease_of_another, NoStallCheck, {
    StoreKind::ALL.into_iter().all(shards_wait_for_no_second_dead_member)
});

#[test]
fn the_shards_of_an_overdue_session_count_as_without_an_owner() {
    for kind in WITHOUT_EXPIRY {
        let mut stage = Stage::with_three_members(kind, &LIST);
        stage[2].life = Life::Frozen;
        stage.play_until(|stage| {
            stage[0].shards.len() > 20 || stage[0].locks.group_counts(stage.boot())[0].unowned == Some(20)
        });
        assert_eq!(stage.shares(), [20, 20], "{kind:?}");
    }
}
