//! A store that renews sessions, but is too slow for long reads. The simulation's groups are too small for that.

use bellwether_locks::{Operation, ShardRequestKind, Space, VALID_FOR_MAX};
use models::StoreKind;

use super::stage::{Route, SECOND, Stage, list, reads_shards};

const OF: u16 = 1024;

/// Plays a minute with one member. Returns how many shards it has, and how many calls have failed.
fn play(mut fails: impl FnMut(&Operation) -> bool) -> (usize, usize) {
    let (mut stage, mut failures) = (Stage::new(StoreKind::File, 1), 0);
    stage.send_for_shards(0, ShardRequestKind::List(list(OF, VALID_FOR_MAX)));
    while stage.now < SECOND * 60 {
        stage.play_with(SECOND / 100, |_, _, call| {
            let is_lost = fails(&call.operation);
            failures += usize::from(is_lost);
            Route::lost_if(is_lost)
        });
        let unowned = stage[0].locks.group_counts(stage.boot())[0].unowned;
        assert!(failures > 0 || unowned.unwrap_or(0) == 0, "shards that are being claimed count as unowned");
    }
    (stage[0].locks.group_counts(stage.boot())[0].held, failures)
}

#[test]
fn a_member_gets_its_shards_although_long_reads_and_every_third_short_one_fail() {
    let mut reads = 0;
    let (held, _) = play(|operation| match operation {
        Operation::Read { name, slots, .. } if name.space() == Space::Shards => {
            reads += 1;
            slots.len() > 200 || reads % 3 == 0
        }
        _ => false,
    });
    assert_eq!(held, usize::from(OF));
}

#[test]
fn reads_that_always_fail_are_repeated_seldom() {
    let of_shards = play(reads_shards).1;
    let of_own_claims = play(|operation| matches!(operation, Operation::ListOwn(_))).1;
    assert!((1..=20).contains(&of_shards) && (1..=20).contains(&of_own_claims), "{of_shards}, {of_own_claims}");
}

#[test]
fn shards_that_are_being_claimed_raise_no_alert() {
    assert_eq!(play(|_| false), (usize::from(OF), 0));
}
