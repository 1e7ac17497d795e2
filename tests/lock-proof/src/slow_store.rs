//! A store that renews sessions, but is too slow for long reads. The simulation's groups are too small for that.

use std::time::Duration;

use bellwether_core::election::{Epoch, Identity, Timings, TimingsRequest};
use bellwether_core::locks::{
    Failure, GroupName, ListWish, LockEffect, LockEvent, LockSettings, Operation, Owner, ShardRequest, ShardWish,
    Space, Ticket, VALID_FOR_MAX,
};
use bellwether_core::model::{ClaimStore, StoreKind};

use crate::process::{Clock, Process};

const OF: u16 = 1024;
const MINUTE: Duration = Duration::from_mins(1);

/// Plays a minute with one member. Returns how many shards it has, and how many calls have failed.
fn play(mut fails: impl FnMut(&Operation) -> bool) -> (usize, usize) {
    let (kind, timings) = (StoreKind::File, Timings::new(TimingsRequest::default()).expect("the defaults fit"));
    let settings =
        LockSettings { identity: Identity::new("a"), epoch: Epoch(0), timings, store: kind.capabilities(), seed: 0 };
    let (mut process, mut store) = (Process::new(settings, Clock::TRUE), ClaimStore::new(kind));
    let (group, owner) = (GroupName::parse("g").expect("it is short"), Owner::parse("a").expect("it is short"));
    let wish = ListWish { of: OF, valid_for: VALID_FOR_MAX, wait: Duration::ZERO, seen: None, stopped: None };
    let mut events =
        vec![LockEvent::ShardRequest(Ticket(0), ShardRequest { group, owner, wish: ShardWish::List(wish) })];
    let mut failures = 0;
    for now in (0..).map(Duration::from_millis).take_while(|now| *now < MINUTE) {
        for effect in process.step(now, events.pop()).expect("no promise breaks") {
            let LockEffect::Call(call) = effect else { continue };
            let result = if fails(&call.operation) {
                failures += 1;
                Err(Failure::Unavailable("no answer".into()))
            } else {
                store.apply(Clock::TRUE.read(now).boot, &call)
            };
            events.insert(0, LockEvent::Answered(call.subject, result));
        }
        let unowned = process.locks.group_counts(Clock::TRUE.read(now).boot)[0].unowned;
        assert!(failures > 0 || unowned.unwrap_or(0) == 0, "shards that are being claimed count as unowned");
    }
    (process.locks.group_counts(Clock::TRUE.read(MINUTE).boot)[0].held, failures)
}

fn shards_read_by(operation: &Operation) -> usize {
    match operation {
        Operation::Read { name, slots, .. } if name.space() == Space::Shards => slots.len(),
        _ => 0,
    }
}

#[test]
fn a_member_gets_its_shards_although_long_reads_and_every_third_short_one_fail() {
    let mut reads = 0;
    let (held, _) = play(|operation| {
        let shards = shards_read_by(operation);
        reads += usize::from(shards > 0);
        shards > 200 || (shards > 0 && reads % 3 == 0)
    });
    assert_eq!(held, usize::from(OF));
}

#[test]
fn reads_that_always_fail_are_repeated_seldom() {
    let of_shards = play(|operation| shards_read_by(operation) > 0).1;
    let of_own_claims = play(|operation| matches!(operation, Operation::ListOwn(_))).1;
    assert!((1..=20).contains(&of_shards) && (1..=20).contains(&of_own_claims), "{of_shards}, {of_own_claims}");
}

#[test]
fn shards_that_are_being_claimed_raise_no_alert() {
    assert_eq!(play(|_| false), (usize::from(OF), 0));
}
