//! The locks in etcd: a modelled cluster, the network to it, the labels of pods, and their faults and invariants.
//!
//! `setup` and `faults` draw what a seed decides. `adapter` and `wire` connect the machines with the cluster, through
//! the `network`. `invariants` checks the run, and `rest` its end.

mod adapter;
mod connections;
mod faults;
mod features;
mod invariants;
mod labels;
mod network;
mod parallel_confirm;
mod pods;
mod rest;
mod setup;
mod updates;
mod wire;
mod workload;

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_election::etcd::{EtcdKeys, LockKey};
use bellwether_election::{BlockingLock, Effect, Event, ForcedWrite, LockKind, NamedDeputy, Notice, Reason, Settings};
use bellwether_types::ids::OpId;
use bellwether_types::timings::Timings;

use crate::clock::{MachineClock, nanos};
use crate::etcd::{ModelledCluster, Snapshot, Ticket};
use crate::world::{CandidateFeatures, Node, Store, StoreFault, World, WorldEvent};
use crate::{FaultProfile, RunTally, Scenario};
use adapter::EtcdAdapter;
use faults::{LastRenewal, MemberTurn, ResignAtConfirm, SimulatedFault};
use invariants::EtcdJudge;
use labels::{LabellerModel, Patch};
use network::Network;
use setup::Setup;
use updates::Update;
use wire::{AnswerInFlight, HeldMessage, RequestInFlight};

type EtcdWorld = World<Etcd>;

/// An event outside the machines.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "few events wait at a time, and many of them are of the large kind")]
pub(crate) enum EtcdWorldEvent {
    /// A request, or a watch, reaches its member.
    Reaches(Ticket),
    /// A member's output reaches its candidate's machine.
    Returns(AnswerInFlight),
    /// The adapter has waited for the answer to this call until its timeout.
    CallTimesOut { node: usize, life: u64, op: OpId },
    /// A machine's process is killed, and restarted with this epoch.
    RestartsWithEpoch { node: usize, epoch: u64 },
    /// A labeller checks the labels.
    LabelRound { node: usize, life: u64, number: u64 },
    /// A patch of a pod arrives at the API server.
    PatchLands(Patch),
    /// A condition of a link ends.
    LinkTurns { node: usize, member: usize },
    /// HTTP/2 pings have had no answer for too long, if the link has been cut since `cut_at`.
    PingsFail { node: usize, member: usize, cut_at: u64 },
    /// A fault of etcd ends.
    MemberTurns(MemberTurn),
    /// An update begins, if all pods are ready.
    UpdateBegins,
    /// An update replaces its next pods.
    UpdateGoesOn,
}

/// Everything in a run besides the machines.
pub(crate) struct Etcd {
    setup: Setup,
    profile: FaultProfile,
    cluster: ModelledCluster,
    network: Network,
    /// That of each machine's process.
    adapters: Vec<EtcdAdapter>,
    /// How many calls and keep-alives each machine has sent.
    requests: Vec<u64>,
    labels: LabellerModel,
    judge: EtcdJudge,
    /// All members are down, because the store is being restored.
    store_is_away: bool,
    /// Until when a fault affects at least one member.
    members_struck_until: u64,
    /// The end of the last outage of the profile `deputies`. One comes after the repair.
    outage_until: u64,
    last_renewal: Option<LastRenewal>,
    resign_at_confirm: Option<ResignAtConfirm>,
    /// The epoch with which candidates are restarted.
    epoch: u64,
    /// Taken early in the run, or shortly before the store is restored under a leader.
    backup: Option<Snapshot>,
    /// The current rolling update, and how many there have been.
    update: Option<Update>,
    updates: u32,
    /// After the repair, no application is healthy.
    all_stay_ill: bool,
    requests_in_flight: BTreeMap<Ticket, RequestInFlight>,
    tickets: u64,
    /// Messages that links hold back, in order.
    held: Vec<HeldMessage>,
    known_lock: Option<LockKey>,
    elections: u64,
    /// Since when there has been no leader.
    leaderless_since: Option<u64>,
}

impl Store for Etcd {
    type Event = EtcdWorldEvent;
    type Fault = SimulatedFault;

    /// A candidate has only a handful of calls, streams and watches.
    const EFFECTS_MAX: usize = 60;
    const EVENTS_MAX: u64 = 2_000_000;

    fn world(scenario: &Scenario) -> EtcdWorld {
        let setup = Setup::of(scenario);
        let plan = faults::plan(scenario, &setup);
        let node = |place: usize| {
            let features = setup.features[place];
            let timings = if features.works { setup.working_timings } else { setup.timings };
            let name = if setup.twin == Some(place) { 0 } else { place };
            Node::new(&format!("web-{name}"), timings, features, MachineClock::new(setup.drifts[place]))
        };
        let nodes = (0..setup.candidates).map(node).collect();
        let store = Self {
            profile: scenario.profile,
            cluster: ModelledCluster::new(setup.cluster.clone()),
            network: Network::new(scenario.seed, setup.candidates, setup.cluster.members),
            adapters: vec![EtcdAdapter::default(); setup.candidates],
            requests: vec![0; setup.candidates],
            labels: LabellerModel::new(scenario.seed, setup.candidates),
            judge: EtcdJudge::new(setup.candidates, setup.cluster.layout, setup.twin),
            store_is_away: false,
            members_struck_until: 0,
            outage_until: 0,
            last_renewal: None,
            resign_at_confirm: None,
            epoch: 0,
            backup: None,
            update: None,
            updates: 0,
            all_stay_ill: false,
            requests_in_flight: BTreeMap::new(),
            tickets: 0,
            held: Vec::new(),
            known_lock: None,
            elections: 0,
            leaderless_since: Some(0),
            setup,
        };
        let mut world = World::new(scenario, store, nodes);
        world.begin();
        world.schedule_faults(plan, &scenario.left_out);
        world
    }

    fn play(world: &mut EtcdWorld) {
        world.run_until(nanos(world.store.setup.storm));
        if world.broken.is_none() {
            world.heal_and_rest();
        }
        world.tally.terms = world.store.judge.terms();
        world.tally.overlap = world.store.judge.facts.longest_overlap;
    }

    fn handle_event(world: &mut EtcdWorld, event: EtcdWorldEvent) {
        match event {
            EtcdWorldEvent::Reaches(ticket) => world.deliver_request(ticket),
            EtcdWorldEvent::Returns(answer) => world.deliver_answer(answer),
            EtcdWorldEvent::CallTimesOut { node, life, op } => world.call_times_out(node, life, op),
            EtcdWorldEvent::RestartsWithEpoch { node, epoch } => world.restarts_with_epoch(node, epoch),
            EtcdWorldEvent::LabelRound { node, life, number } => world.label_round(node, life, number),
            EtcdWorldEvent::PatchLands(patch) => world.deliver_patch(&patch),
            EtcdWorldEvent::LinkTurns { node, member } => world.link_turns(node, member),
            EtcdWorldEvent::PingsFail { node, member, cut_at } => world.pings_fail(node, member, cut_at),
            EtcdWorldEvent::MemberTurns(turn) => world.member_turns(turn),
            EtcdWorldEvent::UpdateBegins => world.update_begins(),
            EtcdWorldEvent::UpdateGoesOn => world.update_goes_on(),
        }
    }

    fn inject_fault(world: &mut EtcdWorld, fault: SimulatedFault) -> Option<&'static str> {
        world.store.backup.get_or_insert_with(|| world.store.cluster.backup());
        world.carry_out_fault(fault).then(|| fault.kind())
    }

    fn look(world: &mut EtcdWorld) {
        world.forward_outputs();
        world.check_twin_writer();
        world.check_candidates();
        world.count_leaderless();
    }

    fn count_excuses(&self, tally: &mut RunTally) {
        self.judge.count_excuses(tally);
    }

    fn faults_end(&self) -> u64 {
        nanos(self.setup.storm)
    }

    fn named_deputy(&self) -> Option<&NamedDeputy> {
        self.cluster.candidate(&self.cluster.lock()?.holder)?.deputy()
    }

    fn blocking_lock(&self, now: u64) -> Option<BlockingLock> {
        let lock = self.cluster.lock()?;
        BlockingLock::of_keys(lock, self.cluster.candidate(&lock.holder), self.cluster.remaining_ttl(now, lock.lease?)?)
    }

    fn force(world: &mut EtcdWorld, write: ForcedWrite) {
        let ForcedWrite::Etcd(call) = write else { unreachable!("the lock is in etcd") };
        world.operator_calls(*call);
    }

    fn strike_store(world: &mut EtcdWorld, node: usize, fault: StoreFault) {
        world.carry_out_store_fault(node, fault);
    }

    fn calm_network(&mut self) {
        self.network.heal();
    }

    fn next_at(&self) -> Option<u64> {
        self.cluster.next_at()
    }

    fn advance(&mut self, now: u64) {
        self.cluster.advance(now);
    }

    fn process_starts(world: &mut EtcdWorld, node: usize, timings: Timings, seed: u64) -> Settings {
        let Self { setup, judge, updates, .. } = &mut world.store;
        judge.record_process_start(node);
        let keys = EtcdKeys { endpoints: setup.cluster.members, front: setup.front, layout: setup.cluster.layout };
        let bare = Settings::bare(world.nodes[node].identity.clone(), timings, LockKind::Etcd(keys), seed);
        Settings { pod_revision: setup.revisions.at_start(node, world.now, *updates), labels_pod: true, ..bare }
    }

    fn takes(world: &mut EtcdWorld, node: usize, event: &Event) -> bool {
        world.store.adapters[node].takes(event, &mut world.random)
    }

    fn turn_begins(world: &mut EtcdWorld, node: usize, event: Option<&Event>) {
        world.record_input(node, if let Some(Event::Etcd(event)) = event { Some(event) } else { None });
    }

    fn carry_out(world: &mut EtcdWorld, node: usize, effect: Effect) {
        match effect {
            Effect::Etcd(effect) => world.carry_out_in_etcd(node, effect),
            Effect::SetLabel(publication) => world.labels_pod(node, publication),
            other => unreachable!("the lock is in etcd, and {other:?} is for another"),
        }
    }

    fn is_told(world: &mut EtcdWorld, node: usize, notice: &Notice) {
        if let Notice::Transition { reason: Reason::LockDeleted, term: Some(term), .. } = notice {
            world.record_result(world.store.judge.only_a_deleted_lock_counts_as_deleted(node, *term));
        }
    }

    fn effects_are_done(world: &mut EtcdWorld, node: usize) {
        world.check_after_effects(node);
    }

    fn process_ends(world: &mut EtcdWorld, node: usize) {
        for watch in std::mem::take(&mut world.store.adapters[node]).watches.values() {
            world.store.forget(watch.ticket);
        }
    }
}

impl EtcdWorld {
    fn begin(&mut self) {
        let Setup { candidates, timings, cluster, .. } = &self.store.setup;
        let frame = format!(
            "{candidates} candidates, {} members ({:?}, leases {:?}), T {:?} K {:?} R {:?} M {:?} V {:?}",
            cluster.members,
            cluster.behaviour,
            cluster.extension,
            timings.lease_ttl(),
            timings.keepalive_interval(),
            timings.attempt_timeout(),
            timings.safety_margin(),
            timings.answer_validity(),
        );
        self.note(frame);
        if self.store.setup.features.iter().any(|features| *features != CandidateFeatures::NONE) {
            let each: Vec<String> = self.store.setup.features.iter().map(|it| features::describe(*it)).collect();
            let stop_time = self.store.setup.working_timings.stop_time();
            self.note(format!(
                "with work, remembering, with an application, observing: {}; G {stop_time:?}",
                each.join(" ")
            ));
        }
        if self.store.profile == FaultProfile::Updates {
            self.store.network.heal();
            for node in &mut self.nodes[self.store.setup.workload.replicas()..] {
                node.is_away = true;
            }
        }
        for node in 0..self.nodes.len() {
            let soon = self.random.nanos(Duration::ZERO, Duration::from_secs(1));
            // The second process of the first candidate starts later.
            if self.store.setup.twin != Some(node) {
                self.after(soon, WorldEvent::Starts { node });
            }
        }
    }

    fn check_candidates(&mut self) {
        let (cluster, judge) = (&self.store.cluster, &mut self.store.judge);
        let overlapped = judge.answering().len() > 1;
        let has_lease = |lease| cluster.has_lease(lease);
        let verdict = judge
            .look(self.now, &mut self.nodes, cluster.lock(), has_lease, cluster.revision())
            .and_then(|()| {
                judge.no_leader_against_a_veto(self.now, &self.nodes, cluster.blockers(), cluster.revision())
            })
            .and_then(|()| judge.check_work_and_applications(self.now, &self.nodes, cluster.lock()));
        self.record_result(verdict);
        let answering = self.store.judge.answering();
        if answering.len() > 1 && !overlapped {
            // The end of the overlap needs a check of its own.
            let ends: Vec<u64> = answering.iter().filter_map(|one| self.nodes[one.node].until()).collect();
            for end in ends {
                self.at(end, WorldEvent::Look);
            }
        }
    }

    /// Finds out which of the two processes of the first candidate has written their key.
    fn check_twin_writer(&mut self) {
        let Some(twin) = self.store.setup.twin else { return };
        let key = self.store.cluster.candidate(&self.nodes[0].identity);
        let Some(nonce) = key.and_then(|key| key.record.as_ref()?.nonce) else { return };
        let wrote = |node: &usize| self.nodes[*node].process.as_ref().is_some_and(|process| process.nonce == nonce);
        if let Some(writer) = [0, twin].into_iter().find(wrote) {
            self.store.judge.record_key_writer(self.now, writer);
        }
    }

    fn count_leaderless(&mut self) {
        match (self.store.judge.answering().is_empty(), self.store.leaderless_since) {
            (true, None) => self.store.leaderless_since = Some(self.now),
            (false, Some(since)) => {
                self.note_leaderless(since);
                self.store.leaderless_since = None;
            }
            (true, Some(_)) | (false, None) => {}
        }
    }

    fn note_leaderless(&mut self, since: u64) {
        if self.healed {
            let longest = &mut self.tally.leaderless_after_heal;
            *longest = (*longest).max(Duration::from_nanos(self.now - since));
        }
    }
}
