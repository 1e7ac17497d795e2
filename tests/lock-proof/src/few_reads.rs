//! While the watch works, shards move without a read of all shards. The simulation judges only the result.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_core::election::{Epoch, Identity, Timings, TimingsRequest};
use bellwether_core::locks::{
    Answer, GroupName, ListVersion, ListWish, LockEffect, LockEvent, LockSettings, Operation, Owner, ShardReply,
    ShardRequest, ShardWish, Space, Ticket, WatchReport,
};
use bellwether_core::model::{ClaimStore, StoreKind};

use crate::process::{Clock, Process};

const OF: u16 = 60;
/// Each process reads all shards once after a change. The end of a session that has left is a change too.
const REST: Duration = Duration::from_secs(12);

struct Replica {
    process: Process,
    inbox: VecDeque<LockEvent>,
    is_watching: bool,
    shards: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Watch {
    Works,
    LosesReleases,
    /// As behind a pooler in transaction mode.
    NeverBegins,
}

struct World {
    kind: StoreKind,
    store: ClaimStore,
    now: Duration,
    replicas: Vec<Replica>,
    watch: Watch,
    may_sweep: bool,
    /// Reads of shards, and writes of shards that failed.
    wasted_calls: usize,
}

fn request(ticket: u64, seen: Option<ListVersion>) -> LockEvent {
    let (group, owner) = (GroupName::parse("g").expect("it is short"), Owner::parse("a").expect("it is short"));
    let wish = ListWish { of: OF, valid_for: REST, wait: REST, seen, stopped: seen };
    LockEvent::ShardRequest(Ticket(ticket), ShardRequest { group, owner, wish: ShardWish::List(wish) })
}

impl World {
    fn with_three_replicas(kind: StoreKind, watch: Watch) -> Self {
        let (store, now, replicas) = (ClaimStore::new(kind), Duration::ZERO, Vec::new());
        let mut world = Self { kind, store, now, replicas, watch, may_sweep: true, wasted_calls: 0 };
        for seed in 1..=3 {
            world.join(seed);
            world.balance();
        }
        world.rest();
        world
    }

    fn join(&mut self, seed: u64) {
        let timings = Timings::new(TimingsRequest::default()).expect("the defaults fit");
        let (identity, kind) = (Identity::new("a"), self.kind);
        let process = Process::new(
            LockSettings { identity, epoch: Epoch(0), timings, store: kind.capabilities(), seed: seed << 8 },
            Clock::TRUE,
        );
        self.replicas.push(Replica { process, inbox: [request(0, None)].into(), is_watching: false, shards: 0 });
    }

    /// Each process handles one event.
    fn step(&mut self) {
        self.now += Duration::from_millis(1);
        let boot = Clock::TRUE.read(self.now).boot;
        self.store.expire(boot);
        for replica in &mut self.replicas {
            for effect in replica.process.step(self.now, replica.inbox.pop_front()).expect("no promise breaks") {
                match effect {
                    LockEffect::Call(call) => {
                        let result = self.store.apply(boot, &call);
                        self.wasted_calls += usize::from(match &call.operation {
                            Operation::Read { name, .. } => name.space() == Space::Shards,
                            Operation::Claim(slot, _) => {
                                slot.name.space() == Space::Shards && result == Ok(Answer::Conflict)
                            }
                            Operation::ListClaims(_) => !self.may_sweep,
                            _ => false,
                        });
                        replica.inbox.push_back(LockEvent::Answered(call.subject, result));
                    }
                    LockEffect::ShardReply(Ticket(ticket), ShardReply::Listed(list)) => {
                        replica.shards = list.shards.len();
                        replica.inbox.push_back(request(ticket + 1, Some(list.version)));
                    }
                    LockEffect::Watch if self.watch == Watch::NeverBegins => {
                        replica.inbox.push_back(LockEvent::Watch(WatchReport::Ended));
                    }
                    LockEffect::Watch => {
                        replica.is_watching = true;
                        replica.inbox.push_back(LockEvent::Watch(WatchReport::Began));
                    }
                    _ => {}
                }
            }
        }
        let is_release =
            |it: &WatchReport| matches!(it, WatchReport::Released(slot, _) if slot.name.space() == Space::Shards);
        let loses_releases = self.watch == Watch::LosesReleases;
        for report in self.store.take_reports().into_iter().filter(|it| !(loses_releases && is_release(it))) {
            for replica in self.replicas.iter_mut().filter(|replica| replica.is_watching) {
                replica.inbox.push_back(LockEvent::Watch(report.clone()));
            }
        }
    }

    /// Returns how long it took until the replicas that still have shards have equal shares.
    fn balance_of(&mut self, replicas: usize) -> Duration {
        let began = self.now;
        while self.replicas[..replicas].iter().any(|replica| replica.shards * replicas != usize::from(OF)) {
            assert!(self.now < began + 10 * REST, "{:?} stays unbalanced", self.kind);
            self.step();
        }
        self.now - began
    }

    fn balance(&mut self) -> Duration {
        self.balance_of(self.replicas.len())
    }

    fn rest(&mut self) {
        (0..REST.as_millis()).for_each(|_| self.step());
        self.wasted_calls = 0;
    }
}

const KINDS: [StoreKind; 4] = [StoreKind::Etcd, StoreKind::Lease, StoreKind::File, StoreKind::Postgres];

#[test]
fn a_join_a_leave_and_a_crash_cost_no_read_of_shards_and_no_failed_claim() {
    for kind in KINDS {
        let mut world = World::with_three_replicas(kind, Watch::Works);
        world.join(4);
        world.balance();
        world.replicas[3].inbox.push_back(LockEvent::Stop);
        world.balance_of(3);
        assert_eq!(world.wasted_calls, 0, "{kind:?}");
        world.replicas.pop();
        world.rest();
        world.replicas.remove(0);
        world.balance();
        assert_eq!(world.wasted_calls, 0, "{kind:?}");
    }
}

#[test]
fn a_member_that_hears_of_no_release_reads_before_the_next_renewal() {
    for kind in KINDS {
        let mut world = World::with_three_replicas(kind, Watch::Works);
        world.watch = Watch::LosesReleases;
        world.join(4);
        let join = world.balance();
        world.replicas[3].inbox.push_back(LockEvent::Stop);
        let leave = world.balance_of(3);
        assert!(join.max(leave) < Duration::from_secs(2), "{kind:?}: {join:?}, {leave:?}");
    }
}

#[test]
fn a_new_replica_does_not_list_all_claims_while_a_rollout_goes_on() {
    for kind in KINDS {
        let mut world = World::with_three_replicas(kind, Watch::Works);
        world.may_sweep = false;
        world.join(4);
        world.balance();
        (0..2000).for_each(|_| world.step());
        assert_eq!(world.wasted_calls, 0, "{kind:?}");
    }
}

#[test]
fn without_a_watch_a_member_that_comes_or_goes_is_noticed_within_a_second() {
    for kind in [StoreKind::File, StoreKind::Postgres] {
        let mut world = World::with_three_replicas(kind, Watch::NeverBegins);
        world.join(4);
        let join = world.balance();
        world.replicas[3].inbox.push_back(LockEvent::Stop);
        let leave = world.balance_of(3);
        assert!(join.max(leave) < Duration::from_secs(2), "{kind:?}: {join:?}, {leave:?}");
    }
}
