//! When a process takes the records for deleted. The simulation judges neither a needless wait nor older programs.

use std::time::Duration;

use bellwether_core::election::{Epoch, Identity, Revision, Server, Timings, TimingsRequest};
use bellwether_core::locks::ExpiryOperation::ReplaceSession;
use bellwether_core::locks::FailoverOperation::{ReadServer, WriteServer};
use bellwether_core::locks::{
    Answer, Call, Failure, LockEffect, LockEvent, LockName, LockNotice, LockSettings, Operation, Owner, Request,
    ServerRecord, Subject, Ticket, VALID_FOR_MAX, Wish,
};
use bellwether_core::model::{ClaimStore, StoreKind};

use crate::process::{Clock, Process};

const LEASE: Duration = Duration::from_secs(15);
const STEP: Duration = Duration::from_millis(10);

struct World {
    process: Process,
    store: ClaimStore,
    now: Duration,
    events: Vec<LockEvent>,
    /// The server record shows no creation, as after a write of an older program.
    is_unmarked: bool,
    deletion_wait: Option<Duration>,
}

impl World {
    /// The process holds a lock, or waits for the lock of a process that lives.
    fn new(kind: StoreKind, seed: u64, store: ClaimStore) -> Self {
        let timings = Timings::new(TimingsRequest::default()).expect("the defaults fit");
        let settings =
            LockSettings { identity: Identity::new("a"), epoch: Epoch(0), timings, store: kind.capabilities(), seed };
        let (name, owner) = (LockName::parse("n").expect("it is short"), Owner::parse("a").expect("it is short"));
        let wish = Wish::Take { of: 1, wait: LEASE * 4, valid_for: VALID_FOR_MAX };
        let events = vec![LockEvent::Request(Ticket(0), Request { name, owner, wish })];
        let process = Process::new(settings, Clock::TRUE);
        let mut world = Self { process, store, now: Duration::ZERO, events, is_unmarked: false, deletion_wait: None };
        world.play(LEASE / 10, |_, _| true);
        world
    }

    /// `arrives` says whether a call reaches the store.
    fn play(&mut self, time: Duration, mut arrives: impl FnMut(&mut ClaimStore, &Operation) -> bool) {
        let end = self.now + time;
        while self.now < end {
            self.now += STEP;
            for effect in self.process.step(self.now, self.events.pop()).expect("no promise breaks") {
                if let LockEffect::Tell(LockNotice::Deletion(wait)) = effect {
                    self.deletion_wait.get_or_insert(wait);
                }
                let LockEffect::Call(call) = effect else { continue };
                let mut result = if arrives(&mut self.store, &call.operation) {
                    self.store.apply(Clock::TRUE.read(self.now).boot, &call)
                } else {
                    Err(Failure::Unavailable("no answer".into()))
                };
                if let Ok(Answer::Server(found)) = &mut result
                    && let Some(stored) = found.stored.as_mut().filter(|_| self.is_unmarked)
                {
                    stored.version.number = Revision(0);
                }
                self.events.insert(0, LockEvent::Answered(call.subject, result));
            }
        }
    }
}

/// Another process writes the server record with this lease.
fn write_server(store: &mut ClaimStore, longest_lease: Duration) {
    let now = Clock::TRUE.read(Duration::ZERO).boot;
    let mut apply = |server, operation| store.apply(now, &Call { subject: Subject::Session, server, operation });
    let Ok(Answer::Server(found)) = apply(Server::ONLY, Operation::Failover(ReadServer)) else {
        panic!("it is PostgreSQL")
    };
    let record = ServerRecord { open_on: found.server, longest_lease, raise: None };
    let written = apply(found.server, Operation::Failover(WriteServer(found.unchanged().version, record)));
    assert!(matches!(written, Ok(Answer::Written(_))));
}

#[test]
fn after_an_expiry_only_a_new_server_record_counts_as_a_deletion() {
    let cases = [(false, false, 40), (false, true, 40), (true, false, 40), (true, false, 1), (true, true, 1)];
    for (is_wiped, is_unmarked, leases) in cases {
        let mut world = World::new(StoreKind::Postgres, 0, ClaimStore::new(StoreKind::Postgres));
        world.play(LEASE * 2, |_, _| false);
        let session = *world.store.sessions().keys().next().expect("it has one");
        world.store.delete_session(session);
        if is_wiped {
            world.store.wipe();
        }
        write_server(&mut world.store, LEASE * leases);
        world.is_unmarked = is_unmarked;
        world.play(LEASE / 5, |_, operation| !matches!(operation, Operation::Failover(WriteServer(..))));
        assert_eq!(world.deletion_wait.is_some(), is_wiped, "{is_unmarked}, {leases}");
    }
}

#[test]
fn a_waiter_finds_a_deletion_that_comes_while_it_replaces_its_session() {
    for failures in [0, 1] {
        let holder = World::new(StoreKind::Etcd, 0, ClaimStore::new(StoreKind::Etcd));
        let (mut world, mut attempts) = (World::new(StoreKind::Etcd, 400, holder.store), 0);
        world.store.elect(Clock::TRUE.read(world.now).boot);
        world.play(LEASE / 2, |store, operation| {
            let Operation::Expiry(ReplaceSession { .. }) = operation else { return true };
            attempts += 1;
            if attempts == 1 {
                store.wipe();
            }
            attempts > failures
        });
        assert!(attempts > 0 && world.deletion_wait.is_some(), "{failures}");
        assert!(world.store.claims().is_empty(), "the holder still acts");
        world.play(LEASE * 2, |_, _| true);
        assert_eq!(world.store.claims().len(), 1);
    }
}

#[test]
fn a_waiter_finds_a_deletion_that_comes_just_before_its_next_session() {
    for is_created_again in [false, true] {
        let holder = World::new(StoreKind::Postgres, 0, ClaimStore::new(StoreKind::Postgres));
        let mut world = World::new(StoreKind::Postgres, 400, holder.store);
        world.play(LEASE * 2, |_, _| false);
        let session = *world.store.sessions().keys().last().expect("the waiter's is the higher one");
        world.store.delete_session(session);
        world.play(LEASE / 2, |store, operation| {
            if let Operation::OpenSession(..) = operation {
                store.wipe();
                if is_created_again {
                    write_server(store, LEASE);
                }
            }
            true
        });
        assert!(world.deletion_wait.is_some(), "{is_created_again}");
        assert!(world.store.claims().is_empty(), "the holder still acts");
        world.play(LEASE, |_, _| true);
        assert_eq!(world.store.claims().len(), 1);
    }
}

#[test]
fn a_waiter_finds_a_deletion_on_a_new_server_where_another_process_was_first() {
    for (is_wiped, is_failover) in [(true, false), (true, true), (false, false), (false, true)] {
        let holder = World::new(StoreKind::Postgres, 0, ClaimStore::new(StoreKind::Postgres));
        let mut world = World::new(StoreKind::Postgres, 400, holder.store);
        if is_wiped {
            world.store.wipe();
        }
        if is_failover {
            world.store.fail_over(world.store.clone());
        } else {
            world.store.restart();
        }
        write_server(&mut world.store, LEASE);
        world.play(LEASE / 2, |_, _| true);
        assert_eq!(world.deletion_wait.is_some(), is_wiped, "{is_failover}");
        assert!(!is_wiped || world.store.claims().is_empty(), "the holder still acts");
    }
}

#[test]
fn a_holder_keeps_its_lock_although_a_failover_has_lost_the_server_record() {
    let mut world = World::new(StoreKind::Postgres, 0, ClaimStore::new(StoreKind::Postgres));
    world.store.fail_over(ClaimStore::new(StoreKind::Postgres));
    world.play(LEASE / 2, |_, _| true);
    assert!(world.deletion_wait.is_some(), "a lost record looks like a deleted one");
    assert_eq!(world.store.claims().len(), 1);
}

#[test]
fn the_wait_after_a_deletion_lasts_although_another_process_ends_that_for_the_new_server() {
    let holder = World::new(StoreKind::Postgres, 0, ClaimStore::new(StoreKind::Postgres));
    let mut world = World::new(StoreKind::Postgres, 400, holder.store);
    world.store.fail_over(world.store.clone());
    world.store.wipe();
    world.play(LEASE / 3, |_, _| true);
    write_server(&mut world.store, LEASE);
    world.play(LEASE / 2, |_, _| true);
    assert!(world.store.claims().is_empty(), "the holder still acts");
}

#[test]
fn a_process_learns_of_a_longer_lease_before_that_counts() {
    let mut world = World::new(StoreKind::Postgres, 0, ClaimStore::new(StoreKind::Postgres));
    write_server(&mut world.store, LEASE * 8);
    world.play(Duration::from_mins(31), |_, _| true);
    world.store.wipe();
    world.play(LEASE, |_, _| true);
    assert_eq!(world.deletion_wait, Some(LEASE * 8));
}

#[test]
fn renewals_go_on_if_that_read_fails() {
    let mut world = World::new(StoreKind::Postgres, 0, ClaimStore::new(StoreKind::Postgres));
    world.play(Duration::from_mins(31), |_, operation| *operation != Operation::Failover(ReadServer));
    let before = world.store.sessions().clone();
    world.play(LEASE, |_, operation| *operation != Operation::Failover(ReadServer));
    assert!(world.store.sessions().keys().eq(before.keys()) && *world.store.sessions() != before);
}
