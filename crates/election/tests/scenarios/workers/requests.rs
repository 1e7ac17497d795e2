//! What the requests of owners show.

use std::time::Duration;

use bellwether_election::workers::Worker::{self, Lost, Present, Returned, Unknown};
use bellwether_election::workers::WorkerLoss::{self, Failed, Vanished};
use bellwether_election::workers::Workers;
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;

/// Time counts in milliseconds.
#[derive(Default)]
struct Replica {
    workers: Workers,
    now: u64,
}

fn owner(name: &str) -> Owner {
    Owner::parse(name).expect("a letter is an id")
}

impl Replica {
    const fn now(&self) -> Instant {
        Instant::from_nanos(self.now * 1_000_000)
    }

    fn worker(&mut self) -> Worker {
        self.workers.report(self.now()).worker
    }

    /// Checks on the way that the report changes only at its deadlines.
    fn pass(&mut self, millis: u64) -> Worker {
        for _ in 0..millis {
            let (before, deadline) = (self.worker(), self.workers.deadline(self.now()));
            self.now += 1;
            assert!(self.worker() == before || deadline == Some(self.now()), "{before:?} ends at {}", self.now);
        }
        self.worker()
    }

    fn answer(&mut self, name: &str) -> Worker {
        self.workers.on_answer(&owner(name), self.now(), self.now().after(Duration::from_secs(1)));
        self.worker()
    }

    fn poll(&mut self, name: &str, millis: u64) -> Worker {
        self.workers.on_poll_opened(&owner(name), self.now());
        let worker = self.pass(millis);
        self.workers.on_poll_closed(self.now());
        worker
    }

    /// As a package does it: an answer, and a renewal four times a second.
    fn work(&mut self, name: &str, quarters: u64) -> Worker {
        for _ in 0..quarters {
            self.answer(name);
            self.poll(name, 250);
        }
        self.answer(name)
    }

    fn give_back(&mut self, name: &str, loss: Option<WorkerLoss>) -> Worker {
        self.workers.on_give_back(&owner(name), loss, self.now());
        self.worker()
    }
}

#[test]
fn owners_that_wait_count_after_five_seconds_without_a_pause() {
    for (pause, is_unbroken) in [(999, true), (1000, false)] {
        let mut replica = Replica::default();
        assert_ne!(replica.poll("a", 3000), Present);
        replica.pass(pause);
        assert_ne!(replica.poll("b", 1000), Present);
        assert_eq!(replica.poll("b", 1) == Present, is_unbroken);
        assert_eq!(replica.poll("b", 4000), Present);
        assert_eq!((replica.pass(999), replica.pass(1)), (Present, Lost(Vanished)));
    }
}

#[test]
fn an_owner_that_asks_now_and_then_is_never_missed() {
    let mut replica = Replica::default();
    for _ in 0..3 {
        assert_eq!((replica.answer("a"), replica.pass(1000), replica.pass(59_000)), (Present, Unknown, Unknown));
    }
    assert!(!replica.workers.report(replica.now()).uses_long_polls);
}

#[test]
fn the_end_of_a_worker_shows_at_once_or_when_its_answer_has_expired() {
    for (loss, worker) in [(None, Returned), (Some(Failed), Lost(Failed))] {
        let mut replica = Replica::default();
        assert_eq!(
            (replica.work("a", 40), replica.give_back("a", loss), replica.pass(9000)),
            (Present, worker, worker)
        );
    }
    let mut replica = Replica::default();
    replica.work("a", 40);
    assert_eq!((replica.pass(999), replica.pass(1)), (Present, Lost(Vanished)));
}

#[test]
fn a_renewal_that_arrives_after_the_return_changes_nothing() {
    let mut replica = Replica::default();
    replica.work("a", 4);
    replica.give_back("a", None);
    replica.answer("a");
    replica.poll("a", 1);
    assert_eq!(replica.pass(2000), Returned);
    replica.work("a", 4);
    assert_eq!(replica.pass(2000), Lost(Vanished), "the same id is used again");
}

#[test]
fn work_that_fails_and_begins_again_at_once_soon_does_not_count() {
    for is_reported in [true, false] {
        let mut replica = Replica::default();
        // Another process of the replica always waits.
        replica.workers.on_poll_opened(&owner("z"), replica.now());
        let mut attempt = || {
            let while_working = replica.work("a", 4);
            if is_reported {
                replica.give_back("a", Some(Failed));
            }
            replica.pass(1000);
            while_working
        };
        let seen: Vec<bool> = (0..6).map(|_| attempt() == Present).collect();
        assert_eq!(seen[..3], [true; 3]);
        assert_eq!(seen[4..], [false; 2]);
        assert_eq!(replica.work("a", 20), Present, "this one has lasted");
        replica.give_back("a", Some(Failed));
        assert_eq!(replica.work("a", 1), Present, "one failure is no row");
    }
}

#[test]
fn an_owner_that_stops_waiting_soon_or_in_order_is_not_missed() {
    let mut replica = Replica::default();
    assert_eq!((replica.poll("a", 2000), replica.pass(9000)), (Unknown, Unknown));
    assert_eq!(replica.poll("b", 9000), Present);
    replica.workers.on_waiter_left(replica.now());
    assert_eq!(replica.pass(9000), Unknown);
}

#[test]
fn only_the_exit_of_the_last_owner_that_has_returned_makes_the_worker_unknown() {
    for (loss, exits, worker) in [(None, "a", Unknown), (None, "b", Returned), (Some(Failed), "a", Lost(Failed))] {
        let mut replica = Replica::default();
        replica.work("a", 40);
        replica.give_back("a", loss);
        replica.pass(9000);
        replica.workers.on_exit(&owner(exits), replica.now());
        assert_eq!(replica.pass(9000), worker);
    }
}
