//! When a process takes the records for deleted. The simulation judges neither a needless wait nor older programs.

use std::time::Duration;

use bellwether_locks::ExpiryOperation::ReplaceSession;
use bellwether_locks::FailoverOperation::{ReadServer, WriteServer};
use bellwether_locks::{Answer, Call, Operation, Reply, UnknownReason};
use bellwether_types::ids::Revision;
use models::{ClaimStore, StoreKind};

use super::stage::{LEASE, Life, Route, SECOND, Stage, rule, take_within, write_server};

/// Process 0 holds the lock and learns nothing more. Process 1 waits for it.
fn waiting(kind: StoreKind, own_lease: Duration) -> Stage {
    let (mut stage, _) = Stage::held(kind, 1);
    stage.start(own_lease);
    stage.send(1, "n", take_within(LEASE * 4));
    stage.play(LEASE / 10);
    stage[0].life = Life::Frozen;
    stage
}

fn outlasts_a_deletion(kind: StoreKind, own_lease: Duration) -> bool {
    let mut stage = waiting(kind, own_lease);
    stage.store.wipe();
    stage.play(LEASE * 2);
    assert_eq!(stage.store.claims().len(), 1);
    stage.had_one_owner()
}

rule!(a_waiter_does_not_take_deleted_records_for_free, NoDeletionWait, {
    [StoreKind::Etcd, StoreKind::File, StoreKind::Postgres].into_iter().all(|kind| outlasts_a_deletion(kind, LEASE))
});
rule!(it_waits_for_the_longest_lease, OwnLeaseAfterDeletion, outlasts_a_deletion(StoreKind::File, SECOND * 3));

#[test]
fn a_request_learns_how_long_that_wait_lasts() {
    let (mut stage, _) = Stage::held(StoreKind::File, 1);
    stage.store.wipe();
    let Reply::Unknown(why @ UnknownReason::Deletion(_)) = stage.ask(0, "other", take_within(SECOND * 5)) else {
        panic!()
    };
    assert!(why.to_string().ends_with("within 11s"), "{why}");
    stage.play(why.ends_in().unwrap());
    assert!(stage.take(0, "other").waited < SECOND);
}

#[test]
fn after_an_expiry_only_a_new_server_record_counts_as_a_deletion() {
    let cases = [(false, false, 40), (false, true, 40), (true, false, 40), (true, false, 1), (true, true, 1)];
    for (is_wiped, is_unmarked, leases) in cases {
        let (mut stage, _) = Stage::held(StoreKind::Postgres, 1);
        stage.play_with(LEASE * 2, |_, _, _| Route::Lost);
        stage.store.delete_session(stage.sessions()[0]);
        if is_wiped {
            stage.store.wipe();
        }
        write_server(&mut stage.store, LEASE * leases);
        let now = stage.boot();
        stage.play_with(LEASE / 5, |store, _, call| match call.operation {
            Operation::Failover(WriteServer(..)) => Route::Lost,
            // The server record shows no creation after a write of an older program.
            Operation::Failover(ReadServer) if is_unmarked => {
                let Ok(Answer::Server(mut found)) = store.apply(now, call) else { panic!() };
                found.stored.as_mut().unwrap().version.number = Revision(0);
                Route::Ends(Ok(Answer::Server(found)))
            }
            _ => Route::Arrives,
        });
        assert_eq!(stage[0].deletion_wait().is_some(), is_wiped, "{is_unmarked}, {leases}");
    }
}

#[test]
fn a_process_whose_session_has_ended_while_it_was_blocked_waits_only_if_the_table_is_another_one() {
    for is_dropped in [false, true] {
        let (mut stage, _) = Stage::held(StoreKind::Postgres, 1);
        let waiter = stage.start(SECOND * 3);
        stage.ask(waiter, "n", take_within(Duration::ZERO));
        stage[0].life = Life::Frozen;
        stage.play_with(SECOND * 4, |_, _, _| Route::Lost);
        if is_dropped {
            stage.store.wipe();
            write_server(&mut stage.store, SECOND * 3);
        } else {
            stage.sessions().into_iter().for_each(|id| stage.store.delete_session(id));
        }
        let grant = stage.take(waiter, "other");
        assert_eq!(grant.waited.as_secs(), if is_dropped { LEASE.as_secs() } else { 0 });
    }
}

#[test]
fn a_waiter_finds_a_deletion_that_comes_while_it_replaces_its_session() {
    for failures in [0, 1] {
        let (mut stage, mut attempts) = (waiting(StoreKind::Etcd, LEASE), 0);
        let now = stage.boot();
        stage.store.elect(now);
        stage.play_with(LEASE / 2, |store, _, call| {
            let Operation::Expiry(ReplaceSession { .. }) = call.operation else { return Route::Arrives };
            attempts += 1;
            if attempts == 1 {
                store.wipe();
            }
            Route::lost_if(attempts <= failures)
        });
        assert!(attempts > 0 && stage[1].deletion_wait().is_some(), "{failures}");
        assert!(stage.store.claims().is_empty(), "the holder still acts");
        stage.play(LEASE * 2);
        assert_eq!(stage.store.claims().len(), 1);
    }
}

#[test]
fn a_waiter_finds_a_deletion_that_comes_just_before_its_next_session() {
    for is_created_again in [false, true] {
        let mut stage = waiting(StoreKind::Postgres, LEASE);
        stage.play_with(LEASE * 2, |_, _, _| Route::Lost);
        stage.store.delete_session(stage.sessions()[1]);
        stage.play_with(LEASE / 2, |store, _, call| {
            if let Operation::OpenSession(..) = call.operation {
                store.wipe();
                if is_created_again {
                    write_server(store, LEASE);
                }
            }
            Route::Arrives
        });
        assert!(stage[1].deletion_wait().is_some(), "{is_created_again}");
        assert!(stage.store.claims().is_empty(), "the holder still acts");
        stage.play(LEASE);
        assert_eq!(stage.store.claims().len(), 1);
    }
}

#[test]
fn a_waiter_finds_a_deletion_on_a_new_server_where_another_process_was_first() {
    for (is_wiped, is_failover) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut stage = waiting(StoreKind::Postgres, LEASE);
        if is_wiped {
            stage.store.wipe();
        } else {
            // The other process does not wait for the new server.
            stage.excuse_holders();
        }
        if is_failover {
            stage.store.fail_over(stage.store.clone());
        } else {
            stage.store.restart();
        }
        write_server(&mut stage.store, LEASE);
        stage.play(LEASE / 2);
        assert_eq!(stage[1].deletion_wait().is_some(), is_wiped, "{is_failover}");
        assert!(!is_wiped || stage.store.claims().is_empty(), "the holder still acts");
    }
}

#[test]
fn a_holder_keeps_its_lock_although_a_failover_has_lost_the_server_record() {
    let (mut stage, _) = Stage::held(StoreKind::Postgres, 1);
    stage.store.fail_over(ClaimStore::new(StoreKind::Postgres));
    stage.play(LEASE / 2);
    assert!(stage[0].deletion_wait().is_some(), "a lost record looks like a deleted one");
    assert_eq!(stage.store.claims().len(), 1);
}

#[test]
fn the_wait_after_a_deletion_lasts_although_another_process_ends_that_for_the_new_server() {
    let mut stage = waiting(StoreKind::Postgres, LEASE);
    stage.store.fail_over(stage.store.clone());
    stage.store.wipe();
    stage.play(LEASE / 3);
    write_server(&mut stage.store, LEASE);
    stage.play(LEASE / 2);
    assert!(stage.store.claims().is_empty(), "the holder still acts");
}

#[test]
fn a_process_learns_of_a_longer_lease_before_that_counts() {
    let (mut stage, _) = Stage::held(StoreKind::Postgres, 1);
    write_server(&mut stage.store, LEASE * 8);
    stage.play(Duration::from_mins(31));
    stage.store.wipe();
    stage.play(LEASE);
    assert_eq!(stage[0].deletion_wait(), Some(LEASE * 8));
}

#[test]
fn renewals_go_on_if_that_read_fails() {
    let (mut stage, _) = Stage::held(StoreKind::Postgres, 1);
    let without_read = |_: &mut _, _, call: &Call| Route::lost_if(call.operation == Operation::Failover(ReadServer));
    stage.play_with(Duration::from_mins(31), without_read);
    let before = stage.store.sessions().clone();
    stage.play_with(LEASE, without_read);
    assert!(stage.store.sessions().keys().eq(before.keys()) && *stage.store.sessions() != before);
}
