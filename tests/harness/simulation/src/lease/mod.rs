//! The lock on a Lease object: modelled API servers of Kubernetes, the network to them, and their faults and
//! invariants.
//!
//! `faults` draws what a seed decides. `wire` connects the machines with the `servers`, which share one store.
//! `go_client` plays programs that use client-go. What all records have in common is in `crate::record`.

mod checks;
mod execute;
mod faults;
mod go_client;
mod overload;
mod servers;
mod wire;

use std::time::Duration;

use bellwether_election::{
    BlockingLock, Effect, Event, ForcedWrite, LockKind, RecordCall, RecordEffect, RecordKind, Settings, SharedRecord,
};
use bellwether_types::ids::{Revision, Server, WatchId};
use bellwether_types::timings::Timings;
use models::{LeaseStore, StoredChange};

use crate::Control;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::record::{Delay, LAST, RecordAdapter, RecordStore, SentRequest, Sidecars, draw_machines, timings_request};
use crate::world::{Store, StoreFault, World};
use crate::{FaultProfile, RunTally, Scenario};
use checks::Progress;
use faults::{LeaseFault, WatchFault};
use go_client::{ClientReply, GoClient};
use servers::{LeaseChange, SimulatedApiServer};

type LeaseWorld = World<Kubernetes>;

/// An event outside the machines.
#[derive(Debug)]
pub(crate) enum LeaseWorldEvent {
    /// A request reaches its API server.
    Arrives(SentRequest),
    /// The GET beside a read that waits for the cache reaches its API server.
    Fetches(SentRequest),
    /// The store has not answered the API server.
    Fails(SentRequest),
    /// A request for a watch reaches its API server.
    Watches { node: usize, life: u64, id: WatchId, from: Revision, server: usize },
    /// A change reaches the machine of its watch.
    Brings(LeaseChange),
    /// A cut may have ended, which has held a change back from this machine.
    BringsHeld { node: usize },
    /// The API server ends a watch.
    WatchExpires { node: usize, life: u64, id: WatchId, server: usize },
    /// All sidecars are restarted with a higher epoch, as after a restore.
    RaisesEpoch,
    /// A client-go program takes its next step.
    ClientTurns { client: usize, number: u64 },
    /// A client's request reaches the API server.
    ClientAsks { client: usize, number: u64 },
    /// The result reaches the client.
    ClientHears { client: usize, number: u64, reply: ClientReply },
}

/// Everything in a run besides the machines.
pub(crate) struct Kubernetes {
    data: LeaseStore,
    /// Every change of the object, with its time. The store can be restored to each of them.
    backups: Vec<(u64, StoredChange)>,
    servers: Vec<SimulatedApiServer>,
    sidecars: Sidecars,
    clients: Vec<GoClient>,
    down_until: u64,
    throttles_until: u64,
    /// How long a throttled client is asked to wait.
    retry_after: Duration,
    refuses_until: u64,
    /// The delay of the answers to writes.
    late_writes: Delay,
    /// The changes that cuts hold back, oldest first.
    held_changes: Vec<LeaseChange>,
    /// What happens to watches, and until when.
    watch_fault: Option<(WatchFault, u64)>,
    progress: Progress,
}

impl RecordStore for Kubernetes {
    fn sidecars(&mut self) -> &mut Sidecars {
        &mut self.sidecars
    }

    fn frozen_until(&self, node: usize) -> u64 {
        self.servers[node % self.servers.len()].frozen_until
    }

    fn record(&self) -> Option<&SharedRecord> {
        self.data.object()
    }
}

impl Store for Kubernetes {
    type Event = LeaseWorldEvent;
    type Fault = LeaseFault;

    /// A request, a watch, some notices, work, the saved state.
    const EFFECTS_MAX: usize = 16;
    const EVENTS_MAX: u64 = 400_000;

    fn world(scenario: &Scenario) -> LeaseWorld {
        let mut random = SeededRandom::of(scenario.seed, "lease setup");
        // The limits of `overload` do not allow for work, or for programs that follow other rules.
        let bare = scenario.bare || scenario.profile == FaultProfile::Overload;
        let request = timings_request(&mut random, scenario.profile);
        let nodes = draw_machines(&Scenario { bare, ..scenario.clone() }, &mut random, || request);
        let clients = if bare || !random.once_in(4) { 0 } else { 1 + random.below(2) };
        let servers = 1 + random.below(3);
        let (plan, gap_limits) = if scenario.profile == FaultProfile::Overload {
            overload::plan(scenario.seed, servers)
        } else {
            (faults::plan(scenario, nodes.len(), servers, clients), checks::GapLimits::in_all(Duration::MAX))
        };
        let store = Self {
            data: LeaseStore::new(
                SeededRandom::of(scenario.seed, "store").0,
                scenario.control != Some(Control::NoVersionGuard),
            ),
            backups: Vec::new(),
            servers: (0..servers).map(|_| SimulatedApiServer::default()).collect(),
            sidecars: Sidecars::new(RecordKind::Lease, nodes.len(), scenario.has_deputies),
            clients: (0..clients).map(|it| GoClient::new(it, SeededRandom::of(scenario.seed, "client"))).collect(),
            down_until: 0,
            throttles_until: 0,
            retry_after: Duration::ZERO,
            refuses_until: 0,
            late_writes: Delay::default(),
            held_changes: Vec::new(),
            watch_fault: None,
            progress: Progress::new(gap_limits),
        };
        let mut world = World::new(scenario, store, nodes);
        world.schedule_faults(plan, &scenario.left_out);
        world.start_sidecars();
        for client in 0..clients {
            let soon = world.random.nanos(Duration::ZERO, Duration::from_secs(2));
            world.at(soon, LeaseWorldEvent::ClientTurns { client, number: 0 });
        }
        world
    }

    fn play(world: &mut LeaseWorld) {
        if world.has_succession() || world.has_deputies() {
            // The lag of a cache has no end of its own. A successor that learns late of the request is refused.
            world.run_until(nanos(LAST));
            world.store.servers.iter_mut().for_each(|server| server.lag = 0);
        }
        world.run_until_settled(LeaseWorld::leaders);
    }

    fn handle_event(world: &mut LeaseWorld, event: LeaseWorldEvent) {
        match event {
            LeaseWorldEvent::Arrives(sent) => world.arrives(sent),
            LeaseWorldEvent::Fetches(sent) => world.fetches(&sent),
            LeaseWorldEvent::Fails(sent) => world.store_times_out(&sent),
            LeaseWorldEvent::Watches { node, life, id, from, server } => world.watches(node, life, id, from, server),
            LeaseWorldEvent::Brings(change) => world.brings(change),
            LeaseWorldEvent::BringsHeld { node } => world.brings_held(node),
            LeaseWorldEvent::WatchExpires { node, life, id, server } => world.end_expired_watch(node, life, id, server),
            LeaseWorldEvent::RaisesEpoch => world.raises_epoch(),
            LeaseWorldEvent::ClientTurns { client, number } => world.client_turns(client, number),
            LeaseWorldEvent::ClientAsks { client, number } => world.client_asks(client, number),
            LeaseWorldEvent::ClientHears { client, number, reply } => world.client_hears(client, number, reply),
        }
    }

    fn inject_fault(world: &mut LeaseWorld, fault: LeaseFault) -> Option<&'static str> {
        world.carry_out_fault(fault);
        Some(fault.kind())
    }

    fn look(world: &mut LeaseWorld) {
        world.check_progress();
        world.check_sidecars();
        world.check_clients();
    }

    fn shared_record(&self) -> Option<&SharedRecord> {
        self.record()
    }

    fn blocking_lock(&self, _now: u64) -> Option<BlockingLock> {
        BlockingLock::of_record(self.data.object()?, Server::ONLY, RecordKind::Lease)
    }

    fn force(world: &mut LeaseWorld, write: ForcedWrite) {
        let ForcedWrite::Record(write) = write else { unreachable!("the lock is a record") };
        world.store.data.call(&RecordCall::Write(write)).expect("it replaces the current version");
        world.store.sidecars.judge.spec_changed(world.now, &world.nodes);
        world.tell_of_change();
    }

    fn strike_store(world: &mut LeaseWorld, node: usize, fault: StoreFault) {
        world.carry_out_store_fault(node, fault);
    }

    fn count_excuses(&self, tally: &mut RunTally) {
        self.sidecars.judge.count_excuses(tally);
    }

    fn faults_end(&self) -> u64 {
        nanos(LAST)
    }

    fn has_other_programs(&self) -> bool {
        !self.clients.is_empty()
    }

    fn other_program_leads(&self, now: u64) -> bool {
        self.clients.iter().any(|client| client.leads(now))
    }

    fn process_starts(world: &mut LeaseWorld, node: usize, timings: Timings, seed: u64) -> Settings {
        Settings::bare(world.nodes[node].identity.clone(), timings, LockKind::Record(RecordKind::Lease), seed)
    }

    fn takes(world: &mut LeaseWorld, node: usize, event: &Event) -> bool {
        world.adapter_takes(node, event)
    }

    fn turn_begins(world: &mut LeaseWorld, node: usize, event: Option<&Event>) {
        if let Some(version) = event.and_then(wire::version_of) {
            let process = world.nodes[node].running_mut();
            process.heard = process.heard.max(version);
        }
    }

    fn view_is_published(world: &mut LeaseWorld, node: usize) {
        world.store.sidecars.judge.published(node, &world.nodes[node], world.store.data.object());
    }

    fn carry_out(world: &mut LeaseWorld, node: usize, effect: Effect) {
        match effect {
            Effect::Record(RecordEffect::Request(request)) => {
                world.send_request(node, request, LeaseWorldEvent::Arrives);
            }
            Effect::Record(RecordEffect::Watch { watch, from }) => world.asks_for_watch(node, watch, from),
            Effect::Record(RecordEffect::Unwatch(watch)) => {
                world.store.sidecars.adapters[node].watches.remove(&watch);
            }
            other => unreachable!("{other:?} is another lock's, or for who publishes"),
        }
    }

    fn process_ends(world: &mut LeaseWorld, node: usize) {
        world.store.sidecars.adapters[node] = RecordAdapter::default();
        for server in &mut world.store.servers {
            server.watches.retain(|watch| watch.machine != node);
        }
    }
}
