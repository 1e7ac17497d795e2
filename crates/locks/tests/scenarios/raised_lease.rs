//! A failover of PostgreSQL can lose the write of a longer lease, so that lease counts only after an hour.

use bellwether_locks::LockNotice;
use models::StoreKind;

use super::stage::{LEASE, Life, SECOND, Stage, rule};

fn outlasts_the_loss_of_a_longer_lease() -> bool {
    let mut stage = Stage::new(StoreKind::Postgres, 2);
    stage.take(0, "other");
    let (replica, long) = (stage.store.clone(), stage.start(LEASE * 4));
    stage.take(long, "n");
    stage[long].life = Life::CutOff;
    stage.store.fail_over(replica);
    stage.take(1, "n");
    stage.had_one_owner()
}

rule!(a_session_keeps_to_the_shorter_lease, NoShortestLease, outlasts_the_loss_of_a_longer_lease());

#[test]
fn a_raised_lease_counts_after_an_hour_also_if_no_process_lives_so_long() {
    let mut stage = Stage::new(StoreKind::Postgres, 0);
    let mut right_at = |minute: u32, lease: u32| {
        stage.now = SECOND * 60 * minute;
        let process = stage.start(SECOND * lease);
        let right = stage.take(process, &minute.to_string()).valid_for;
        stage[process].life = Life::Frozen;
        (right + SECOND / 2).as_secs()
    };
    // Each right is four fifths of a lease.
    assert_eq!([right_at(0, 5), right_at(1, 30), right_at(60, 30), right_at(62, 30)], [4, 4, 4, 24]);
    assert_eq!([right_at(63, 60), right_at(120, 120), right_at(179, 60), right_at(181, 120)], [24, 24, 24, 96]);
}

#[test]
fn the_session_of_a_process_that_goes_on_gets_its_raised_lease_after_an_hour() {
    let mut stage = Stage::new(StoreKind::Postgres, 0);
    stage.start(SECOND * 60);
    assert_eq!(stage.take(0, "a").valid_for.as_secs(), 11);
    assert!(stage[0].notices.iter().any(|it| matches!(it, LockNotice::LeaseLimited(raise) if raise.from == LEASE)));
    stage.play(SECOND * 3610);
    assert!(stage.take(0, "b").valid_for > LEASE);
}
