//! How a request that waits learns of a release, and whose turn it is.

use bellwether_locks::{LockEvent, Operation, Process, Reply, RequestKind, Ticket};
use models::StoreKind;

use super::stage::{LEASE, SECOND, Stage, Watch, lock, take_within};

/// Process 0 holds the lock, and process 1 has waited for it for a while.
fn waiting(kind: StoreKind, watch: Watch) -> (Stage, Ticket) {
    let (mut stage, _) = Stage::held(kind, 2);
    stage.watch = watch;
    let ticket = stage.send(1, "n", take_within(LEASE * 3));
    stage.play(SECOND * 3);
    (stage, ticket)
}

#[test]
fn a_waiter_gets_a_released_lock_at_once_by_its_watch_and_soon_without_one() {
    for kind in StoreKind::ALL {
        let poll_interval = kind.capabilities().limits.poll_interval;
        for (watch, most) in
            [(Watch::Works, SECOND / 100), (Watch::NeverBegins, poll_interval), (Watch::LosesReleases, LEASE / 3)]
        {
            let (mut stage, ticket) = waiting(kind, watch);
            stage.ask(0, "n", RequestKind::Release);
            let took = stage.play_until(|stage| stage.reply(ticket).is_some());
            assert!(took <= most + SECOND / 100, "{kind:?}: {took:?}");
            assert!(matches!(stage.reply(ticket), Some(Reply::Granted(_))));
        }
    }
}

#[test]
fn a_waiter_with_a_watch_reads_the_lock_seldom() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = waiting(kind, Watch::Works);
        stage.calls.clear();
        stage.play(LEASE);
        let reads = stage.count(|it| matches!(it, Operation::Read { .. } | Operation::Claim(..)));
        assert!((1..=4).contains(&reads), "{kind:?}: {reads}");
    }
}

#[test]
fn the_watch_is_closed_when_nobody_has_needed_it_for_half_a_minute() {
    let (mut stage, ticket) = waiting(StoreKind::Etcd, Watch::Works);
    assert!(!stage[0].is_watching);
    stage.wait_for(ticket);
    stage.play(LEASE);
    assert!(stage[1].is_watching);
    stage.play(LEASE * 2);
    assert!(!stage[1].is_watching);
}

#[test]
fn the_owners_of_one_process_get_a_lock_in_the_order_of_their_requests() {
    let (mut stage, _) = Stage::held(StoreKind::Postgres, 1);
    let tickets = ["b", "c", "d"].map(|owner| stage.send_as(0, owner, "n", take_within(LEASE)));
    for (place, owner) in ["a", "b", "c"].into_iter().enumerate() {
        stage.send_as(0, owner, "n", RequestKind::Release);
        stage.play(SECOND);
        assert_eq!(tickets.map(|ticket| stage.reply(ticket).is_some()), [0, 1, 2].map(|at| at <= place));
    }
}

#[test]
fn a_process_that_releases_and_takes_again_lets_a_waiter_go_first() {
    for kind in StoreKind::ALL {
        let (mut stage, ticket) = waiting(kind, Watch::Works);
        let again = stage.send_as(0, "b", "n", take_within(LEASE));
        stage.ask(0, "n", RequestKind::Release);
        stage.play(SECOND);
        assert!(matches!(stage.reply(ticket), Some(Reply::Granted(_))) && stage.reply(again).is_none(), "{kind:?}");
    }
}

/// In the stage the process with the lower number wins each race, so only a pause of the others helps the waiter.
#[test]
fn a_waiter_gets_a_turn_although_other_processes_share_all_slots() {
    let (mut stage, take) =
        (Stage::new(StoreKind::Etcd, 3), RequestKind::Take { of: 2, wait: LEASE, valid_for: LEASE });
    for process in 0..2 {
        let ticket = stage.send_as(process, "0", "n", take);
        stage.wait_for(ticket);
    }
    let waiter = stage.send(2, "n", take);
    for round in 0..20 {
        for process in 0..2 {
            stage.send_as(process, &(round + 1).to_string(), "n", take);
            stage.play(SECOND / 20);
            stage.send_as(process, &round.to_string(), "n", RequestKind::Release);
            stage.play(SECOND / 20);
        }
    }
    assert!(matches!(stage.reply(waiter), Some(Reply::Granted(_))));
}

#[test]
fn a_claim_names_the_process_of_the_owner_that_gets_the_lock() {
    let mut stage = Stage::new(StoreKind::Etcd, 1);
    stage.take(0, "other");
    let tickets = [(7, "a"), (8, "b")].map(|(pid, owner)| {
        stage[0].client = Some(Process::new(pid, "import\u{1b}"));
        stage.send_as(0, owner, "n", take_within(LEASE))
    });
    stage.tell(0, LockEvent::Cancel(tickets[0], lock("n")));
    assert!(matches!(stage.wait_for(tickets[1]), Reply::Granted(_)));
    stage.store.elect(stage.boot());
    stage.play(LEASE);
    let named = stage.store.claims()[&lock("n").slot(0)].content.by.process.clone().unwrap();
    assert_eq!((named.pid(), named.program()), (8, "import?"));
}

#[test]
fn a_waiter_stops_leaving_a_turn_to_a_dead_process_when_another_has_held_the_lock_twice_in_a_row() {
    for kind in [StoreKind::Etcd, StoreKind::Lease] {
        let (mut stage, _) = Stage::held(kind, 3);
        // With a session, process 2 claims within the turn that process 1 leaves to process 0.
        stage.take(2, "other");
        let [first, second] = ["a", "b"].map(|owner| stage.send_as(1, owner, "n", take_within(LEASE)));
        stage.play(SECOND / 5);
        stage.ask(0, "n", RequestKind::Release);
        stage.kill(0);
        stage.wait_for(first);
        for holder in [1, 2] {
            stage.ask(holder, "n", RequestKind::Release);
            stage.take(2, "n");
            stage.play(SECOND / 5);
        }
        assert_eq!(stage.reply(second), None, "{kind:?}");
        stage.send(2, "n", RequestKind::Release);
        let took = stage.play_until(|stage| matches!(stage.reply(second), Some(Reply::Granted(_))));
        assert!(took < kind.capabilities().limits.turn, "{kind:?}: {took:?}");
    }
}
