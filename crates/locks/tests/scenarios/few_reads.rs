//! While the watch works, only a new member reads all shards before they move. The simulation judges only the result.

use std::ops::Range;
use std::time::Duration;

use bellwether_locks::{Answer, Failure, LockEvent, Operation, Space, WatchReport};
use models::StoreKind;

use super::stage::{LEASE, Life, Route, SECOND, Stage, WITHOUT_EXPIRY, Watch, group, list, reads_shards};

const OF: u16 = 60;
/// Each process reads all shards once after a change. The end of a session that has left is a change too.
const REST: Duration = Duration::from_secs(12);

/// Returns how long it took until these processes have equal shares.
fn balance(stage: &mut Stage, members: Range<usize>) -> Duration {
    stage.play_until(|stage| members.clone().all(|at| stage[at].shards.len() * members.len() == usize::from(OF)))
}

fn join(stage: &mut Stage, process: usize) -> Duration {
    stage.join(process, list(OF, REST));
    balance(stage, 0..process + 1)
}

/// The fourth process joins. It reads the shards once, and that read is taken out of the calls.
fn join_with_one_read(stage: &mut Stage) {
    join(stage, 3);
    let reads = stage.calls.extract_if(.., |(_, operation, _)| reads_shards(operation));
    assert_eq!(reads.map(|(process, ..)| process).collect::<Vec<_>>(), [3], "{:?}", stage.kind);
}

fn leave(stage: &mut Stage) -> Duration {
    stage.tell(3, LockEvent::Stop);
    balance(stage, 0..3)
}

fn rest(stage: &mut Stage) {
    stage.play(REST);
    stage.calls.clear();
}

fn three_members(kind: StoreKind, watch: Watch) -> Stage {
    let mut stage = Stage::new(kind, 4);
    stage.watch = watch;
    for process in 0..3 {
        join(&mut stage, process);
    }
    rest(&mut stage);
    stage
}

/// Reads of shards, and claims of shards that failed.
fn wasted_calls(stage: &Stage) -> usize {
    let failed = stage
        .calls
        .iter()
        .filter(|(_, operation, outcome)| claims_shard(operation) && *outcome == Ok(Answer::Conflict));
    stage.count(reads_shards) + failed.count()
}

#[test]
fn a_join_costs_one_read_of_shards_a_leave_and_a_crash_none_and_no_claim_fails() {
    for kind in StoreKind::ALL {
        let mut stage = three_members(kind, Watch::Works);
        join_with_one_read(&mut stage);
        leave(&mut stage);
        assert_eq!(wasted_calls(&stage), 0, "{kind:?}");
        rest(&mut stage);
        stage[0].life = Life::Frozen;
        // The others read once when they find its session overdue.
        stage.play_until(|stage| stage.sessions().len() < 3);
        stage.calls.retain(|(_, operation, _)| !reads_shards(operation));
        balance(&mut stage, 1..3);
        assert_eq!(wasted_calls(&stage), 0, "{kind:?}");
    }
}

#[test]
fn a_member_that_hears_of_no_release_reads_before_the_next_renewal() {
    for kind in StoreKind::ALL {
        let mut stage = three_members(kind, Watch::Works);
        stage.watch = Watch::LosesReleases;
        let times = [join(&mut stage, 3), leave(&mut stage)];
        assert!(times.iter().all(|time| *time < SECOND * 2), "{kind:?}: {times:?}");
    }
}

/// The first member releases the share of the second, and takes it back before the second reads again. With unlucky
/// intervals, that would repeat for as long as the watch is silent.
#[test]
fn a_silent_watch_is_replaced_when_a_shard_has_a_new_term_without_a_reported_release() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 1);
        let first = stage.start(SECOND * 3);
        stage.take(0, "n");
        stage.join(first, list(OF, SECOND));
        balance(&mut stage, first..first + 1);
        stage.join(0, list(OF, REST));
        stage.play_with(SECOND, |_, _, call| Route::delayed_if(matches!(call.operation, Operation::Release(..))));
        stage[0].is_watching = false;
        stage.play(LEASE);
        assert_eq!((stage[0].is_watching, stage.shares()), (true, [usize::from(OF / 2); 2]), "{kind:?}");
    }
}

#[test]
fn a_new_replica_does_not_list_all_claims_while_a_rollout_goes_on() {
    for kind in StoreKind::ALL {
        let mut stage = three_members(kind, Watch::Works);
        join_with_one_read(&mut stage);
        stage.play(SECOND * 2);
        assert_eq!(wasted_calls(&stage) + stage.count(|it| matches!(it, Operation::ListClaims(_))), 0, "{kind:?}");
    }
}

#[test]
fn without_a_watch_a_member_that_comes_or_goes_is_noticed_within_a_second() {
    for kind in [StoreKind::File, StoreKind::Postgres] {
        let mut stage = three_members(kind, Watch::NeverBegins);
        let times = [join(&mut stage, 3), leave(&mut stage)];
        assert!(times.iter().all(|time| *time < SECOND * 2), "{kind:?}: {times:?}");
    }
}

#[test]
fn all_members_take_the_shards_of_a_dead_one_as_soon_as_its_session_has_ended() {
    for kind in StoreKind::ALL {
        let mut stage = three_members(kind, Watch::Works);
        join_with_one_read(&mut stage);
        stage[3].life = Life::Frozen;
        stage.play_until(|stage| stage.sessions().len() < 4);
        assert!(balance(&mut stage, 0..3) < SECOND / 5, "{kind:?}");
    }
}

#[test]
fn a_leave_is_followed_by_no_read_of_shards_while_a_rollout_goes_on() {
    for kind in WITHOUT_EXPIRY {
        let mut stage = three_members(kind, Watch::Works);
        join_with_one_read(&mut stage);
        leave(&mut stage);
        stage.play(SECOND * 2);
        assert_eq!(wasted_calls(&stage), 0, "{kind:?}");
    }
}

fn claims_shard(operation: &Operation) -> bool {
    matches!(operation, Operation::Claim(slot, _) if slot.name.space() == Space::Shards)
}

#[test]
fn refused_claims_cause_no_loop_of_reads_and_do_not_stop_the_sweep() {
    for kind in StoreKind::ALL {
        let mut stage = three_members(kind, Watch::Works);
        stage.tell(2, LockEvent::Stop);
        stage.play_with(LEASE * 24, |_, _, call| {
            if claims_shard(&call.operation) {
                Route::Ends(Err(Failure::Refused("quota".into())))
            } else {
                Route::Arrives
            }
        });
        // In these 360 s, each of the two members reads once per renewal, and a few times whenever it doubts the other.
        let reads = stage.count(reads_shards);
        assert!(reads <= 360, "{kind:?}: {reads}");
        let sweeps = stage.count(|it| matches!(it, Operation::ListClaims(_)));
        assert!(sweeps > 0 || kind == StoreKind::Etcd, "{kind:?}");
        balance(&mut stage, 0..2);
    }
}

#[test]
fn slow_claims_cause_no_read_of_shards() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 1);
        stage.join(0, list(4, REST));
        stage.play_until(|stage| stage.count(reads_shards) > 0);
        for _ in 0..4 {
            let mut arrivals = 0..1;
            stage.play_with(SECOND * 2 / 3, |_, _, call| {
                Route::delayed_if(claims_shard(&call.operation) && arrivals.next().is_none())
            });
        }
        assert_eq!((stage[0].shards.len(), stage.count(reads_shards)), (4, 1), "{kind:?}");
    }
}

#[test]
fn while_a_new_member_claims_its_membership_it_reads_the_members_only_once_per_renewal() {
    let reads_members = |it: &Operation| matches!(it, Operation::Read { name, .. } if name.space() == Space::Members);
    let claims_membership =
        |it: &Operation| matches!(it, Operation::Claim(slot, _) if slot.name.space() == Space::Members);
    for kind in StoreKind::ALL {
        let mut stage = three_members(kind, Watch::Works);
        stage.join(3, list(OF, REST));
        let reads_after = |time| {
            stage.tell(3, LockEvent::Watch(WatchReport::Joined(group())));
            stage.play_with(time, |_, _, call| Route::delayed_if(claims_membership(&call.operation)));
            stage.calls.iter().filter(|(process, operation, _)| *process == 3 && reads_members(operation)).count()
        };
        let reads = [SECOND, SECOND, LEASE / 3].map(reads_after);
        assert_eq!(reads, [1, 1, 2], "{kind:?}");
        balance(&mut stage, 0..4);
    }
}
