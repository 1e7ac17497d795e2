//! The lock in a row of PostgreSQL, and the lock in a file. The store of both is `RowStore`.
//!
//! `plan` draws the `faults`. `wire` connects the machines with the store. `failovers` changes the server of PostgreSQL.
//! `elsewhere` has other tables and servers. `signs_of_life` reports the death of a holder of the file.
//! What all records have in common is in `crate::record`.

mod elsewhere;
mod failovers;
mod faults;
mod plan;
mod signs_of_life;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_election::{
    BlockingLock, Effect, Event, ForcedWrite, LockKind, RecordCall, RecordEffect, RecordEvent, RecordKind, Settings,
    SharedRecord,
};
use bellwether_types::ids::{OpId, Revision, Server, WatchId};
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;
use bellwether_types::timings::Timings;
use models::RowStore;

use crate::clock::{MachineClock, nanos};
use crate::random::{SeededRandom, draw_drift};
use crate::record::{LAST, RecordAdapter, RecordStore, SentRequest, Sidecars, draw_machines, timings_request};
use crate::world::{Node, Store, StoreFault, World};
use crate::{Control, FaultProfile, Lock, RunTally, Scenario};
use elsewhere::Elsewhere;
use failovers::{Failover, Replication};
use faults::RowFault;
use signs_of_life::SignsOfLife;
use wire::WatchFault;

type RowWorld = World<Rows>;

/// An event outside the machines.
#[derive(Debug)]
pub(crate) enum RowWorldEvent {
    /// A request reaches the store.
    Arrives(SentRequest),
    /// A request for a watch reaches the store.
    Listens(Listener),
    /// The failover that has waited for a claim happens.
    FailsOver(Failover),
}

/// A watch of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listener {
    node: usize,
    life: u64,
    watch: WatchId,
}

/// Everything in a run besides the machines. Times are nanoseconds.
pub(crate) struct Rows {
    lock: Lock,
    kind: RecordKind,
    data: RowStore,
    sidecars: Sidecars,
    replication: Replication,
    elsewhere: Elsewhere,
    signs: SignsOfLife,
    listeners: Vec<Listener>,
    /// What happens to new watches, and until when.
    watch_fault: Option<(WatchFault, u64)>,
    down_until: u64,
    frozen_until: u64,
    writes_fail_until: u64,
    claims_wait_until: u64,
    /// How often an operator has taken the lock away. For the judge, this is the version that a process has heard.
    takings: Revision,
    /// The reads of each machine whose answers show that it does not hold the lock, with their starts and `takings`.
    telling_reads: Vec<BTreeMap<OpId, (Instant, Revision)>>,
}

impl Rows {
    fn is_file(&self) -> bool {
        self.lock == Lock::File
    }
}

/// The machines, and whether their timings differ or may change.
fn machines(scenario: &Scenario) -> (Vec<Node>, bool) {
    let mut random = SeededRandom::of(scenario.seed, "row setup");
    let mut timings = SeededRandom::of(scenario.seed, "row timings");
    let is_mixed = random.coin();
    let common = timings_request(&mut timings, scenario.profile);
    let request = || if is_mixed { timings_request(&mut timings, scenario.profile) } else { common };
    let mut nodes = draw_machines(scenario, &mut random, request);
    // The smallest margin must cover the difference between any two clocks.
    let share = |timings: &Timings| timings.safety_margin().as_nanos() * 1000 / timings.lease_ttl().as_nanos();
    let tightest = nodes.iter().map(|node| node.timings).min_by_key(share).expect("a run has machines");
    for node in &mut nodes {
        if scenario.lock == Lock::File {
            node.clock = MachineClock::new(0);
        } else if is_mixed {
            node.clock = MachineClock::new(draw_drift(tightest, &mut random));
        }
    }
    (nodes, is_mixed)
}

impl RecordStore for Rows {
    fn sidecars(&mut self) -> &mut Sidecars {
        &mut self.sidecars
    }

    fn frozen_until(&self, _node: usize) -> u64 {
        self.frozen_until
    }

    fn record(&self) -> Option<&SharedRecord> {
        self.data.record()
    }
}

impl Store for Rows {
    type Event = RowWorldEvent;
    type Fault = RowFault;

    /// A read and a write, a watch, some notices, work, the saved state.
    const EFFECTS_MAX: usize = 16;
    const EVENTS_MAX: u64 = 400_000;

    fn world(scenario: &Scenario) -> RowWorld {
        let (nodes, is_mixed) = machines(scenario);
        let kind = if scenario.lock == Lock::File { RecordKind::Plain } else { RecordKind::Replicated };
        let leases: BTreeSet<Duration> = nodes.iter().map(|node| node.timings.lease_ttl()).collect();
        let plan = plan::plan(scenario, nodes.len(), &leases, is_mixed);
        let replication = Replication::new(&leases, is_mixed, scenario.control);
        let first = if scenario.lock == Lock::File { Server::ONLY } else { replication.server(1, 0, scenario.control) };
        let mut data = RowStore::new(first);
        if let Some(Control::VersionWithout(part)) = scenario.control {
            data.leave_out(part);
        }
        let store = Self {
            lock: scenario.lock,
            kind,
            data,
            sidecars: Sidecars::new(kind, nodes.len(), scenario.has_deputies),
            replication,
            elsewhere: Elsewhere::new(nodes.len()),
            signs: SignsOfLife::new(nodes.len(), scenario.profile == FaultProfile::Restarts),
            listeners: Vec::new(),
            watch_fault: None,
            down_until: 0,
            frozen_until: 0,
            writes_fail_until: 0,
            claims_wait_until: 0,
            takings: Revision(0),
            telling_reads: vec![BTreeMap::new(); nodes.len()],
        };
        let mut world = World::new(scenario, store, nodes);
        world.schedule_faults(plan, &scenario.left_out);
        world.start_sidecars();
        world
    }

    fn play(world: &mut RowWorld) {
        world.run_until_settled(|world| world.store.sidecars.judge.leaders());
    }

    fn handle_event(world: &mut RowWorld, event: RowWorldEvent) {
        match event {
            RowWorldEvent::Arrives(sent) => world.arrives(sent),
            RowWorldEvent::Listens(listener) => world.listens(listener),
            RowWorldEvent::FailsOver(failover) => world.fails_over(failover),
        }
    }

    fn inject_fault(world: &mut RowWorld, fault: RowFault) -> Option<&'static str> {
        world.carry_out_fault(fault).then(|| fault.kind())
    }

    fn look(world: &mut RowWorld) {
        world.check_sidecars();
        if world.store.is_file() {
            world.check_signs_of_life();
        }
    }

    fn shared_record(&self) -> Option<&SharedRecord> {
        self.record()
    }

    fn blocking_lock(&self, _now: u64) -> Option<BlockingLock> {
        BlockingLock::of_record(self.data.record()?, self.data.server(), self.kind)
    }

    fn force(world: &mut RowWorld, write: ForcedWrite) {
        let ForcedWrite::Record(write) = write else { unreachable!("the lock is a record") };
        let clock = world.store.replication.clock(world.now);
        world.store.data.call(&RecordCall::Write(write), clock).expect("it replaces the current version");
        world.store.sidecars.judge.spec_changed(world.now, &world.nodes);
        world.notify_listeners();
    }

    fn strike_store(world: &mut RowWorld, node: usize, fault: StoreFault) {
        world.carry_out_store_fault(node, fault);
    }

    fn count_excuses(&self, tally: &mut RunTally) {
        self.sidecars.judge.count_excuses(tally);
    }

    fn faults_end(&self) -> u64 {
        nanos(LAST)
    }

    fn process_starts(world: &mut RowWorld, node: usize, timings: Timings, seed: u64) -> Settings {
        let it = &world.nodes[node];
        let settings = Settings::bare(it.identity.clone(), timings, LockKind::Record(world.store.kind), seed);
        world.store.signs.begins(node, it.life, &settings);
        settings
    }

    fn takes(world: &mut RowWorld, node: usize, event: &Event) -> bool {
        world.adapter_takes(node, event)
    }

    fn turn_begins(world: &mut RowWorld, node: usize, event: Option<&Event>) {
        let Some(Event::Record(RecordEvent::Answered { id, result })) = event else { return };
        let Some((began, takings)) = world.store.telling_reads[node].remove(id) else { return };
        let it = &mut world.nodes[node];
        // A candidate ignores an answer that comes after the limit.
        if result.is_ok()
            && it.clock.reading(world.now).boot < began.after(response_limit(it.timings.attempt_timeout()))
        {
            it.running_mut().heard = takings;
        }
    }

    fn view_is_published(world: &mut RowWorld, node: usize) {
        world.store.sidecars.judge.published(node, &world.nodes[node], world.store.data.record());
    }

    fn carry_out(world: &mut RowWorld, node: usize, effect: Effect) {
        match effect {
            Effect::Record(RecordEffect::Request(request)) => world.send_request(node, request, RowWorldEvent::Arrives),
            Effect::Record(RecordEffect::Watch { watch, .. }) => {
                let way = world.open_watch(node, watch);
                world.after(way, RowWorldEvent::Listens(Listener { node, life: world.nodes[node].life, watch }));
            }
            Effect::Record(RecordEffect::Unwatch(watch)) => {
                world.store.sidecars.adapters[node].watches.remove(&watch);
                world.store.listeners.retain(|listener| (listener.node, listener.watch) != (node, watch));
            }
            other => unreachable!("{other:?} is another lock's, or for who publishes"),
        }
    }

    fn process_ends(world: &mut RowWorld, node: usize) {
        world.store.sidecars.adapters[node] = RecordAdapter::default();
        world.store.listeners.retain(|listener| listener.node != node);
        world.store.telling_reads[node].clear();
        world.store.signs.ends(node);
    }
}
