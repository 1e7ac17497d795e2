//! One process on PostgreSQL, for longer than a simulated run lasts, or than its calls hang.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_core::election::{Epoch, Identity, Timings, TimingsRequest};
use bellwether_core::locks::{
    Failure, LockEffect, LockEvent, LockName, LockSettings, Owner, Reply, Request, Ticket, VALID_FOR_MAX, Wish,
};
use bellwether_core::model::{ClaimStore, StoreKind};

use crate::process::{Clock, Process};

const SECOND: Duration = Duration::from_secs(1);

struct World {
    store: ClaimStore,
    now: Duration,
    /// No call gets an answer.
    is_blocked: bool,
}

impl World {
    fn new() -> Self {
        Self { store: ClaimStore::new(StoreKind::Postgres), now: Duration::ZERO, is_blocked: false }
    }

    fn start(&self, lease: Duration) -> Process {
        let request = TimingsRequest { lease_ttl: Some(lease), ..TimingsRequest::default() };
        let (timings, seed) = (Timings::new(request).expect("the defaults fit"), (self.now + lease).as_secs() << 16);
        let settings = LockSettings {
            identity: Identity::new("a"),
            epoch: Epoch(0),
            timings,
            store: StoreKind::Postgres.capabilities(),
            seed,
        };
        Process::new(settings, Clock::TRUE)
    }

    /// Hands in the event, and all answers that follow at once. Returns the last reply.
    fn step(&mut self, process: &mut Process, event: Option<LockEvent>) -> Option<Reply> {
        let (mut events, mut last) = (VecDeque::from([event]), None);
        while let Some(event) = events.pop_front() {
            for effect in process.step(self.now, event).expect("no promise breaks") {
                if let LockEffect::Call(call) = effect {
                    let result = if self.is_blocked {
                        Err(Failure::Unavailable("no answer".into()))
                    } else {
                        self.store.apply(Clock::TRUE.read(self.now).boot, &call)
                    };
                    events.push_back(Some(LockEvent::Answered(call.subject, result)));
                } else if let LockEffect::Reply(_, reply) = effect {
                    last = Some(reply);
                }
            }
        }
        last
    }

    fn run(&mut self, process: &mut Process, seconds: u32) {
        for _ in 0..seconds {
            self.now += SECOND;
            self.step(process, None);
        }
    }

    /// For how long the process grants this lock.
    fn take(&mut self, process: &mut Process, name: &str) -> Option<Duration> {
        let (name, owner) = (LockName::parse(name).expect("it is short"), Owner::parse("a").expect("it is short"));
        let wish = Wish::Take { of: 1, wait: Duration::ZERO, valid_for: VALID_FOR_MAX };
        let reply = self.step(process, Some(LockEvent::Request(Ticket(0), Request { name, owner, wish })));
        if let Some(Reply::Granted(grant)) = reply { Some(grant.valid_for) } else { None }
    }
}

#[test]
fn a_raised_lease_counts_after_an_hour_also_if_no_process_lives_so_long() {
    let mut world = World::new();
    let mut right_at = |minute: u32, lease: u32| {
        world.now = SECOND * 60 * minute;
        let mut process = world.start(SECOND * lease);
        world.take(&mut process, &minute.to_string()).expect("the lock is free").as_secs()
    };
    // Each right is four fifths of a lease.
    assert_eq!([right_at(0, 5), right_at(1, 30), right_at(60, 30), right_at(62, 30)], [4, 4, 4, 24]);
    assert_eq!([right_at(63, 60), right_at(120, 120), right_at(179, 60), right_at(181, 120)], [24, 24, 24, 96]);
}

#[test]
fn the_session_of_a_process_that_goes_on_gets_its_raised_lease_after_an_hour() {
    let mut world = World::new();
    let mut process = world.start(SECOND * 60);
    assert_eq!(world.take(&mut process, "a"), Some(SECOND * 12));
    world.run(&mut process, 3610);
    assert!(world.take(&mut process, "b") > Some(SECOND * 15));
}

#[test]
fn a_process_whose_session_has_ended_while_it_was_blocked_waits_only_if_the_table_is_another_one() {
    for is_dropped in [false, true] {
        let mut world = World::new();
        let (mut holder, mut waiter) = (world.start(SECOND * 15), world.start(SECOND * 3));
        assert!(world.take(&mut holder, "a").is_some() && world.take(&mut waiter, "a").is_none());
        world.is_blocked = true;
        world.run(&mut waiter, 4);
        world.is_blocked = false;
        if is_dropped {
            world.store.wipe();
            let mut other = world.start(SECOND * 3);
            world.take(&mut other, "other");
        } else {
            world.store.sessions().clone().into_keys().for_each(|id| world.store.delete_session(id));
        }
        world.run(&mut waiter, 14);
        assert_eq!(world.take(&mut waiter, "b").is_none(), is_dropped);
        world.run(&mut waiter, 2);
        assert!(world.take(&mut waiter, "b").is_some());
    }
}
