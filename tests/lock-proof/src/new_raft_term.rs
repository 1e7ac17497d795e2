//! One member with all shards, after etcd has got a new leader. The simulation's groups are small, and its etcd is never full.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_core::election::{Epoch, Identity, Revision, Timings, TimingsRequest};
use bellwether_core::locks::ExpiryOperation::{Confirm, KeepAlive, Move, ReplaceSession};
use bellwether_core::locks::{
    Answer, Call, Failure, GroupName, ListVersion, ListWish, LockEffect, LockEvent, LockName, LockNotice, LockSettings,
    Operation, Owner, Request, SHARDS_MAX, ShardReply, ShardRequest, ShardWish, Space, Ticket, WatchReport, Wish,
};
use bellwether_core::model::{ClaimStore, StoreKind};

use crate::Outcome;
use crate::process::{Clock, Process};

const LEASE: Duration = Duration::from_secs(15);
/// Each call takes this long, as with a slow disk.
const ROUND_TRIP: Duration = Duration::from_millis(20);
const VALID_FOR: Duration = Duration::from_secs(5);

struct World {
    of: u16,
    process: Process,
    store: ClaimStore,
    now: Duration,
    inbox: VecDeque<LockEvent>,
    open: Vec<Call>,
    /// The owner's last list, and the end of its answers.
    shards: Vec<(u16, Revision)>,
    until: Duration,
    /// What has happened since the election.
    has_lapsed: bool,
    calls: Vec<Operation>,
    notices: Vec<LockNotice>,
}

impl World {
    /// The election comes just before a renewal, so the old right is as short as it can be.
    fn after_election(of: u16) -> Self {
        let (kind, timings) = (StoreKind::Etcd, Timings::new(TimingsRequest::default()).expect("the defaults fit"));
        let settings = LockSettings {
            identity: Identity::new("a"),
            epoch: Epoch(0),
            timings,
            store: kind.capabilities(),
            seed: 0,
        };
        let mut world = Self {
            of,
            process: Process::new(settings, Clock::TRUE),
            store: ClaimStore::new(kind),
            now: Duration::ZERO,
            inbox: VecDeque::new(),
            open: Vec::new(),
            shards: Vec::new(),
            until: Duration::ZERO,
            has_lapsed: false,
            calls: Vec::new(),
            notices: Vec::new(),
        };
        world.ask(0, None);
        world.play(LEASE, |_, _| None);
        assert_eq!(world.shards.len(), usize::from(of));
        world.store.elect(Clock::TRUE.read(world.now).boot);
        Self { has_lapsed: false, calls: Vec::new(), notices: Vec::new(), ..world }
    }

    fn ask(&mut self, ticket: u64, seen: Option<ListVersion>) {
        let (group, owner) = (GroupName::parse("g").expect("it is short"), Owner::parse("a").expect("it is short"));
        let wish =
            ShardWish::List(ListWish { of: self.of, valid_for: VALID_FOR, wait: VALID_FOR, seen, stopped: seen });
        self.inbox.push_back(LockEvent::ShardRequest(Ticket(ticket), ShardRequest { group, owner, wish }));
    }

    /// `disturb` can end a call in place of the store.
    fn play(&mut self, time: Duration, mut disturb: impl FnMut(&mut ClaimStore, &Call) -> Option<Outcome>) {
        let end = self.now + time;
        while self.now < end {
            self.now += ROUND_TRIP;
            self.has_lapsed |= self.now >= self.until;
            let now = Clock::TRUE.read(self.now).boot;
            self.store.expire(now);
            for call in std::mem::take(&mut self.open) {
                let outcome = disturb(&mut self.store, &call).unwrap_or_else(|| self.store.apply(now, &call));
                self.inbox.push_back(LockEvent::Answered(call.subject, outcome));
                self.calls.push(call.operation);
            }
            self.inbox.extend(self.store.take_reports().into_iter().map(LockEvent::Watch));
            for event in std::mem::take(&mut self.inbox).into_iter().map(Some).chain([None]) {
                for effect in self.process.step(self.now, event).expect("no promise breaks") {
                    self.carry_out(effect);
                }
            }
        }
    }

    fn carry_out(&mut self, effect: LockEffect) {
        match effect {
            LockEffect::Call(call) => self.open.push(call),
            LockEffect::ShardReply(Ticket(ticket), ShardReply::Listed(list)) => {
                // An owner that has lost its shards gives up.
                if self.shards.is_empty() || !list.shards.is_empty() {
                    self.ask(ticket + 1, Some(list.version));
                }
                (self.shards, self.until) = (list.shards, self.now + list.valid_for);
            }
            LockEffect::ShardReply(Ticket(ticket), _) => self.ask(ticket + 1, None),
            LockEffect::Watch => self.inbox.push_back(LockEvent::Watch(WatchReport::Began)),
            LockEffect::Tell(notice) => self.notices.push(notice),
            LockEffect::Reply(..) | LockEffect::Unwatch | LockEffect::Exit => {}
        }
    }

    fn count(&self, is_counted: fn(&Operation) -> bool) -> usize {
        self.calls.iter().filter(|it| is_counted(it)).count()
    }

    /// The owner still has these terms, and no former leader can revoke them.
    fn assert_moved(&self, shards: &[(u16, Revision)]) {
        assert!(self.shards == shards && self.now < self.until, "the owner has lost shards");
        assert_eq!((self.store.sessions().len(), self.store.claims().len()), (1, shards.len() + 1));
        assert_eq!(self.store.expired_for_former_leaders(Clock::TRUE.read(self.now + LEASE).boot), []);
    }
}

fn as_full_etcd(_: &mut ClaimStore, call: &Call) -> Option<Outcome> {
    let writes = matches!(
        call.operation,
        Operation::OpenSession(..) | Operation::Claim(..) | Operation::Expiry(ReplaceSession { .. } | Move(..))
    );
    writes.then(|| Err(Failure::Refused("etcd is full".into())))
}

#[test]
fn the_most_shards_move_with_one_call_each_and_no_answer_lapses() {
    let mut world = World::after_election(SHARDS_MAX);
    let shards = world.shards.clone();
    world.play(LEASE, |_, _| None);
    world.assert_moved(&shards);
    assert!(!world.has_lapsed);
    let first = world.calls.iter().find(|it| matches!(it, Operation::Expiry(Move(..))));
    assert!(
        matches!(first, Some(Operation::Expiry(Move(slot, ..))) if slot.name.space() == Space::Members),
        "{first:?}"
    );
    assert_eq!(world.count(|it| matches!(it, Operation::Expiry(Move(..)))), shards.len() + 1);
    // All shards are read once after any change of the members.
    assert!(world.count(|it| matches!(it, Operation::Read { name, .. } if name.space() == Space::Shards)) <= 10);
    assert!(matches!(world.notices[..], [LockNotice::SessionOpened(_), LockNotice::SessionMoved(_)]));

    world.calls.clear();
    world.play(LEASE, |_, _| None);
    assert_eq!(world.count(|it| matches!(it, Operation::Expiry(KeepAlive(_)))), 3);
}

#[test]
fn shards_keep_their_terms_if_each_move_loses_its_answer_and_a_second_election_comes_between() {
    let mut world = World::after_election(200);
    let (shards, now, mut moves) = (world.shards.clone(), Clock::TRUE.read(world.now).boot, 0);
    world.play(LEASE * 2, |store, call| {
        let Operation::Expiry(Move(..)) = call.operation else { return None };
        moves += 1;
        if moves == 100 {
            store.elect(now);
        }
        let outcome = store.apply(now, call);
        Some(if outcome == Ok(Answer::Conflict) { outcome } else { Err(Failure::Unavailable("no answer".into())) })
    });
    world.assert_moved(&shards);
    assert!(!world.has_lapsed);
}

#[test]
fn in_a_full_etcd_the_answers_end_and_the_terms_resume_when_it_has_room() {
    let mut world = World::after_election(4);
    let shards = world.shards.clone();
    world.play(LEASE * 3, as_full_etcd);
    assert!(world.until < LEASE * 2, "a keep-alive of a later raft term has counted");
    world.play(LEASE, |_, _| None);
    world.assert_moved(&shards);
}

#[test]
fn shards_that_cannot_move_do_not_stay_taken() {
    let mut world = World::after_election(4);
    world.play(LEASE * 6, as_full_etcd);
    assert!(world.store.claims().is_empty() && world.notices.contains(&LockNotice::SessionLost(5)));
}

/// One keep-alive of a session reaches a leader that has never heard of it. Returns whether the owner keeps its terms.
fn outlasts_a_former_leader(is_moving: bool) -> bool {
    let mut world = World::after_election(4);
    let (shards, mut denied) = (world.shards.clone(), Vec::new());
    if !is_moving {
        world.play(LEASE, |_, _| None);
    }
    let old = world.store.sessions().keys().next().copied();
    world.play(LEASE, |_, call| match call.operation {
        // While claims move, the first keep-alive is the one that finds the new raft term.
        Operation::Expiry(KeepAlive(id)) if Some(id) == old => {
            denied.push(id);
            (denied.len() == 1 + usize::from(is_moving)).then_some(Ok(Answer::Conflict))
        }
        Operation::Expiry(Move(..)) if denied.len() < 2 => Some(Err(Failure::Unavailable("no answer".into()))),
        _ => None,
    });
    world.shards == shards && world.now < world.until
}

#[test]
fn a_keep_alive_that_finds_no_lease_ends_no_session_that_exists() {
    assert!(outlasts_a_former_leader(false) && outlasts_a_former_leader(true));
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_the_confirm_it_does() {
    crate::turn_off(Some(bellwether_core::protections::Protection::NoEndConfirm));
    assert!(!outlasts_a_former_leader(false) && !outlasts_a_former_leader(true));
}

/// Somebody has deleted the session's key, but its lease and its claims live on.
#[test]
fn the_claims_of_a_lost_session_are_left_to_its_lease() {
    let mut world = World::after_election(4);
    let take = |world: &mut World, ticket: u64| {
        let (name, owner) =
            (LockName::parse("n").expect("it is short"), Owner::parse(&ticket.to_string()).expect("it is short"));
        let wish = Wish::Take { of: 1, wait: Duration::ZERO, valid_for: LEASE };
        world.inbox.push_back(LockEvent::Request(Ticket(ticket), Request { name, owner, wish }));
    };
    world.play(LEASE, |_, _| None);
    take(&mut world, 1_000_000);
    let lost = *world.store.sessions().keys().next().expect("it has one");
    let claims_of_lost =
        |world: &World| world.store.claims().values().filter(|claim| claim.content.by.session == lost).count();
    let without_key = |_: &mut ClaimStore, call: &Call| {
        (call.operation == Operation::Expiry(Confirm(lost))).then_some(Ok(Answer::Conflict))
    };
    world.play(VALID_FOR, without_key);
    assert!(world.notices.contains(&LockNotice::SessionLost(6)), "{:?}", world.notices);
    take(&mut world, 1_000_001);
    world.play(VALID_FOR, without_key);
    assert_eq!(claims_of_lost(&world), 6);
    world.play(LEASE, without_key);
    assert_eq!(claims_of_lost(&world), 0);
}
