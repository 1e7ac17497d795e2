//! The fault profile `successors`: priorities, addresses, handovers, pods and workers, added to the faults of another profile.
//!
//! Only runs with an even seed have pods, and half of the seeds have workers. A queue has no priorities or addresses.

mod pods;
mod rules;
mod workers;

use std::time::Duration;

use bellwether_election::etcd::{Call, EtcdEffect};
use bellwether_election::workers::Worker;
use bellwether_election::{
    Effect, Event, HandoverRefusal, LockCheck, LockKind, Notice, PublicState, Reason, RecordCall, RecordEffect,
    RecordWrite, SUCCESSOR_CHECK_TIMEOUT, SUCCESSOR_CHECK_TIMEOUT_MAX, Settings, SharedRecord,
};
use bellwether_types::ids::{Address, Identity, PodRevision, Priority, Protocol};
use bellwether_types::time::Instant;

pub(crate) use pods::PodFault;

use super::{InvariantResult, MachineFault, Node, SHORTEST_LEASE, Store, World, WorldEvent};
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::{Check, Excuse, Lock, Scenario};

/// Priorities are below this number. There are few, so that candidates often have the same.
const PRIORITIES: u16 = 4;
/// No planned handover has a longer cool-down.
const COOLDOWN_MAX: Duration = Duration::from_secs(20);
/// Without faults a handover takes no longer: the leader drains and stops its work, and the successor claims.
const HANDOVER_TIME_MAX: Duration = Duration::from_secs(30);
/// The writes at rest are counted for this long.
const REST: Duration = Duration::from_secs(20);
/// Without faults the other candidates know of a change after this time. Three may have to enter a record's list.
const SETTLING_TIME: Duration = Duration::from_secs(8);
/// A standby takes up to three lease TTLs to enter a record's list.
const ENTRY_TTLS_MAX: u32 = 3;
/// How many handovers follow when the faults have ended.
const CALM_HANDOVERS: usize = 3;
/// How often a run that waits for something looks at the candidates. No term is shorter.
const STEP: Duration = Duration::from_millis(100);

/// What the seed decides, and what the rules need to know.
pub(super) struct Succession {
    lock: Lock,
    random: SeededRandom,
    prefer_after: Option<Duration>,
    /// The longest wait for a higher priority that a candidate has reported.
    longest_wait: Duration,
    /// On a record: from when on new processes have the next pod revision. `None`: they know no revision.
    update_at: Option<u64>,
    /// The candidates run in pods, and know their state.
    has_pods: bool,
    /// The applications name owners, and use long polls.
    has_workers: bool,
    requests: u64,
    members: Vec<Member>,
}

/// One machine.
#[derive(Clone, Default)]
struct Member {
    priority: Priority,
    address: Option<Address>,
    /// When its process last began or resumed a term.
    leads_since: Option<Instant>,
    successor: Option<Identity>,
    /// The request that its process has not answered yet, and when it must have.
    asked: Option<(u64, Instant)>,
    writes: u64,
    /// Whether a move to a new lease is among these writes.
    has_moved: bool,
    /// `None` while its process knows of a worker.
    without_worker_since: Option<Instant>,
    handovers_for_work: u32,
    handovers_as_unready: u32,
}

/// An operator asks the leader to hand over.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HandoverFault {
    /// A machine, or one more than the last for a name that no candidate has.
    to: usize,
    cooldown: Duration,
    /// What hits the successor or the leader, and how much later.
    then: Option<(Victim, Duration, MachineFault)>,
}

#[derive(Clone, Copy, Debug)]
enum Victim {
    Successor,
    Leader,
}

impl HandoverFault {
    fn draw(random: &mut SeededRandom, machines: usize) -> Self {
        let time = random.between(Duration::ZERO, Duration::from_secs(3));
        let faults = [
            MachineFault::Kill { rest: time },
            MachineFault::Terminate { rest: time },
            MachineFault::Pause { lasts: time },
            MachineFault::AppIll { lasts: time },
        ];
        let victim = if random.once_in(3) { Victim::Leader } else { Victim::Successor };
        let most = Duration::from_millis(if random.coin() { 20 } else { 2_000 });
        let then = (victim, random.between(Duration::ZERO, most), faults[random.below(faults.len())]);
        let cooldown = [Duration::ZERO, time, COOLDOWN_MAX][random.below(3)];
        Self { to: random.below(machines + 1), cooldown, then: random.coin().then_some(then) }
    }
}

impl Succession {
    pub(super) fn add_to(&mut self, node: usize, now: u64, settings: Settings) -> Settings {
        let member = &mut self.members[node];
        (member.asked, member.without_worker_since) = (None, Some(Instant::from_nanos(0)));
        let revision = self.update_at.map(|at| PodRevision::new(if now < at { "old" } else { "new" }));
        Settings {
            priority: member.priority,
            prefer_after: self.prefer_after,
            address: member.address.clone(),
            lock_check: if self.has_pods { LockCheck::Pending } else { LockCheck::Passed },
            pod_revision: if let LockKind::Record(_) = settings.lock { revision } else { settings.pod_revision },
            ..settings
        }
    }

    /// Counts a write.
    pub(super) fn on_effect(&mut self, node: usize, effect: &Effect) {
        match effect {
            Effect::Etcd(EtcdEffect::Request(request)) => {
                self.members[node].writes += u64::from(!matches!(
                    request.call,
                    Call::Probe
                        | Call::Observe { .. }
                        | Call::ReadOwnKeys
                        | Call::Confirm
                        | Call::Find { .. }
                        | Call::ReadLeader(_)
                ));
                self.members[node].has_moved |= matches!(request.call, Call::Move { .. });
            }
            Effect::Record(RecordEffect::Request(request)) => {
                self.members[node].writes += u64::from(matches!(request.call, RecordCall::Write(_)));
            }
            _ => {}
        }
    }

    pub(super) fn on_event(&mut self, node: usize, now: Instant, event: Option<&Event>) {
        if let Some(Event::HandOver { request, .. }) = event {
            self.members[node].asked = Some((*request, now.after(SUCCESSOR_CHECK_TIMEOUT_MAX)));
        }
        if let Some(Event::Worker(report)) = event {
            let since = &mut self.members[node].without_worker_since;
            *since = since.or(Some(now)).filter(|_| report.worker != Worker::Present);
        }
    }
}

impl<S: Store> World<S> {
    /// Plans the handovers. Their numbers follow those of the other faults.
    pub(crate) fn add_succession(&mut self, scenario: &Scenario) {
        let mut random = SeededRandom::of(scenario.seed, "succession");
        let (end, has_ranks) = (self.store.faults_end(), scenario.lock != Lock::Queue);
        let mut at = 0;
        loop {
            at += random.nanos(Duration::from_millis(200), Duration::from_secs(15));
            let fault = HandoverFault::draw(&mut random, self.nodes.len());
            if at + fault.then.map_or(0, |(_, after, _)| nanos(after)) >= end {
                break;
            }
            self.plan_fault(at, &scenario.left_out, |number| WorldEvent::HandsOver { number, fault });
        }
        let member = |node: &Node| {
            // Two processes with one name have the same settings.
            let mut random = SeededRandom::of(scenario.seed, node.identity.as_str());
            let priority = (0..PRIORITIES).nth(random.below(PRIORITIES.into())).filter(|_| has_ranks);
            let address = (has_ranks && !random.once_in(5))
                .then(|| Address::new(&format!("{}:4042", node.identity), Protocol::Http));
            Member { priority: Priority(priority.unwrap_or_default()), address, ..Member::default() }
        };
        let members: Vec<Member> = self.nodes.iter().map(member).collect();
        let wait = random.between(Duration::from_secs(1), Duration::from_secs(8));
        let prefer_after = (has_ranks && !random.once_in(4)).then_some(wait);
        let priorities: Vec<u16> = members.iter().map(|member| member.priority.0).collect();
        self.note(format!("priorities {priorities:?}, --prefer-after {prefer_after:?}"));
        let has_pods = scenario.seed.is_multiple_of(2);
        if has_pods {
            self.plan_pod_faults(&mut SeededRandom::of(scenario.seed, "pods"), &scenario.left_out);
        }
        let has_workers = scenario.seed % 4 >= 2;
        if has_workers {
            self.plan_worker_faults(&mut SeededRandom::of(scenario.seed, "workers"), &scenario.left_out);
        }
        self.succession = Some(Succession {
            has_pods,
            has_workers,
            lock: scenario.lock,
            prefer_after,
            longest_wait: wait,
            update_at: random.coin().then(|| random.number(0, end)),
            requests: 0,
            members,
            random,
        });
    }

    /// Gives a fault the next number.
    pub(super) fn plan_fault(
        &mut self,
        at: u64,
        left_out: &[usize],
        fault: impl FnOnce(usize) -> WorldEvent<S::Event>,
    ) {
        let number = self.tally.faults_planned;
        self.tally.faults_planned += 1;
        if !left_out.contains(&number) {
            self.at(at, fault(number));
        }
    }

    pub(super) fn hands_over(&mut self, number: usize, fault: HandoverFault) {
        let Some(leader) = self.leader() else { return };
        self.note(format!("fault {number}: {fault:?}"));
        self.tally.count_fault("handover to a name");
        self.ask_to_hand_over(leader, fault.to, fault.cooldown);
        if let Some((victim, after, then)) = fault.then.filter(|_| fault.to < self.nodes.len()) {
            let node = if let Victim::Leader = victim { leader } else { fault.to };
            self.after(nanos(after), WorldEvent::Strikes { node, fault: then });
        }
    }

    fn ask_to_hand_over(&mut self, leader: usize, to: usize, cooldown: Duration) {
        let to = self.nodes.get(to).map_or_else(|| Identity::new("nobody"), |node| node.identity.clone());
        self.succession().requests += 1;
        let request = self.succession().requests;
        self.notify_process(leader, Event::HandOver { request, to, cooldown });
    }

    pub(crate) const fn has_succession(&self) -> bool {
        self.succession.is_some()
    }

    fn succession(&mut self) -> &mut Succession {
        self.succession.as_mut().expect("the profile is `successors`")
    }

    pub(super) fn has_twins(&self) -> bool {
        self.nodes.iter().any(|it| self.nodes.iter().filter(|other| other.identity == it.identity).count() > 1)
    }

    pub(super) fn excuses_twins(&mut self) -> bool {
        self.tally.excuse_if(self.has_twins(), Excuse::SharedIdentity)
    }

    fn excuses_queue(&mut self) -> bool {
        let is_queue = self.succession().lock == Lock::Queue;
        self.tally.excuse_if(is_queue, Excuse::QueueOrder)
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.answers(self.now).is_some())
    }

    /// Checks the view of a candidate that has just had a turn.
    pub(super) fn check_succession(&mut self, node: usize) {
        let Some(Succession { members, .. }) = &mut self.succession else { return };
        let (process, nodes) = (self.nodes[node].running(), &self.nodes);
        let view = process.candidate.view();
        let answered = view.handover.as_ref().map(|answer| answer.request);
        let asked = &mut members[node].asked;
        *asked = asked.filter(|(request, _)| Some(*request) != answered && view.state != PublicState::Stopped);
        let is_answered = rules::each_request_gets_an_answer(node, *asked, process.deadline);
        let named = view.leader.as_ref().and_then(|it| nodes.iter().position(|node| node.identity == it.identity));
        let own = named.and_then(|leader| members[leader].address.as_ref());
        let verdict = is_answered
            .and(rules::an_address_is_that_of_the_leader(node, view, own))
            .and(rules::no_pod_leads_when_it_must_not(node, process));
        self.record_result(verdict);
    }

    pub(super) fn check_acceptance(&self, node: usize, before: &SharedRecord, write: &RecordWrite) -> InvariantResult {
        let [accepted_before, has_accepted] =
            [&before.note, &write.note].map(|note| note.successor.as_ref().is_some_and(|it| it.has_accepted));
        let waits = self.nodes[node].waits_after_deletion();
        rules::a_waiting_successor_does_not_accept(node, has_accepted && !accepted_before, waits)
    }

    pub(super) fn check_succession_notice(&mut self, node: usize, notice: &Notice) {
        let Some(Succession { members, prefer_after, longest_wait, .. }) = &mut self.succession else { return };
        let now = self.nodes[node].running().turn_began;
        match notice {
            Notice::Transition { from, to: PublicState::Leading, .. } if *from != PublicState::Jeopardy => {
                members[node].leads_since = Some(now);
                self.record_result(rules::a_deleted_pod_begins_no_term(node, *from, self.nodes[node].running()));
            }
            Notice::Transition { from: PublicState::Leading, reason: Reason::Outranked, .. } => {
                let me = &members[node];
                let to = self.nodes.iter().position(|it| Some(&it.identity) == me.successor.as_ref());
                let (to, since) = to.zip(me.leads_since).expect("it has led, and has named a candidate");
                let verdict = rules::priority_hands_over_only_upwards(node, me.priority, to, members[to].priority)
                    .and(rules::priority_ends_no_term_early(node, now.since(since), *prefer_after));
                self.record_result(verdict);
            }
            Notice::Transition { from: PublicState::Leading, reason: Reason::NoWorker, .. } => {
                let me = &mut members[node];
                me.handovers_for_work += 1;
                let since = me.without_worker_since.zip(me.leads_since).map(|(without, leads)| without.max(leads));
                self.record_result(rules::a_leader_waits_for_its_worker(node, since.map(|since| now.since(since))));
            }
            Notice::Transition { from: PublicState::Leading, reason: Reason::PodNotReady, .. } => {
                members[node].handovers_as_unready += 1;
                let since = members[node].leads_since.expect("it has led");
                self.record_result(rules::an_unready_leader_has_served_and_waited(node, now.since(since)));
            }
            Notice::PreferenceDelayed { wait, .. } => *longest_wait = (*longest_wait).max(*wait),
            Notice::HandingOver(to) => {
                members[node].successor = Some(to.clone());
                self.note(format!("{node} hands over to {to}"));
            }
            Notice::NotHandingOver { to, why } => self.note(format!("{node} does not hand over to {to}: {why:?}")),
            _ => {}
        }
    }

    /// Plays until `is_done`, but no longer than `most`.
    pub(crate) fn run_for(&mut self, most: Duration, is_done: impl Fn(&Self) -> bool) {
        let end = self.now + nanos(most);
        while self.now < end && self.broken.is_none() && !is_done(self) {
            self.run_until(self.now + nanos(STEP));
        }
    }

    /// A candidate with a higher priority than the leader's that can lead, if `--prefer-after` is set.
    fn preferred(&self) -> Option<usize> {
        let Succession { members, .. } = self.succession.as_ref().filter(|it| it.prefer_after.is_some())?;
        let leading = self.leader().map(|leader| members[leader].priority);
        let is_higher = |node: &usize| self.nodes[*node].can_lead() && Some(members[*node].priority) > leading;
        (0..self.nodes.len()).find(is_higher).filter(|_| !self.store.other_program_leads(self.now))
    }

    /// After the faults: plays until priorities give no reason for another handover.
    pub(crate) fn let_priorities_settle(&mut self) {
        let Some(succession) = &self.succession else { return };
        let most = COOLDOWN_MAX + (succession.longest_wait * 2 + HANDOVER_TIME_MAX) * PRIORITIES.into();
        self.run_for(most, |world| world.preferred().is_none());
        self.record_result(rules::the_highest_priority_leads_at_rest(self.leader(), self.preferred(), most));
        // The former leader still has to learn of its release, and to register again.
        self.run_for(SUCCESSOR_CHECK_TIMEOUT, |_| false);
    }

    /// After the rest: checks what holds without faults, and hands over a few times.
    pub(super) fn play_calm_handovers(&mut self) {
        if self.succession.is_some() {
            // This fault waits for the next release, however late that comes.
            for node in &mut self.nodes {
                node.dies_at_release = None;
            }
            self.check_rest();
            if self.store.has_other_programs() {
                return self.tally.excuse(Excuse::ClientGoClaims);
            }
            self.play_calm_workers();
            for _ in 0..CALM_HANDOVERS {
                self.hand_over_calmly();
            }
            if self.succession().random.once_in(3) {
                self.play_calm_jobs();
            } else {
                self.play_calm_pods();
            }
            self.name_a_dead_candidate();
        }
    }

    fn check_rest(&mut self) {
        self.succession().members.iter_mut().for_each(|member| (member.writes, member.has_moved) = (0, false));
        let was_waiting: Vec<bool> = self.nodes.iter().map(Node::waits_for_name).collect();
        self.run_for(REST, |_| false);
        let (leader, Succession { lock, members, .. }) = (self.leader(), self.succession());
        let (lock, members) = (*lock, members.clone());
        for (node, member) in members.iter().enumerate() {
            let it = &self.nodes[node];
            // One of two processes with the same name keeps trying to register, and names no leader.
            let has_twin = self.nodes.iter().filter(|other| other.identity == it.identity).count() > 1;
            let is_excused = self.tally.excuse_if(has_twin || was_waiting[node], Excuse::SharedIdentity);
            let Some(process) = it.process.as_ref().filter(|_| !is_excused) else { continue };
            self.tally.count_check(Check::WritesAtRest);
            // In PostgreSQL a holder leads for the shortest lease that the row has named lately.
            let interval = if lock == Lock::Postgres { SHORTEST_LEASE / 10 } else { it.timings.keepalive_interval() };
            let interval = (leader == Some(node) && !lock.is_in_etcd()).then_some(interval);
            let address = leader.and_then(|leader| members[leader].address.as_ref());
            let wanted = address.filter(|_| member.address.is_some());
            // A standby that becomes the heir may move once: a grant, a transaction and a revoke.
            let writes = member.writes.saturating_sub(if member.has_moved { 3 } else { 0 });
            let verdict = rules::only_renewals_are_written_at_rest(node, writes, REST, interval)
                .and(rules::the_address_becomes_known(node, &process.published, wanted));
            self.record_result(verdict);
        }
    }

    /// A standby dies, and is named while the store still lists it. With pods the run has ended with another fault.
    /// In a queue, the entry must do.
    fn name_a_dead_candidate(&mut self) {
        let has_pods = self.succession().has_pods;
        let Some(leader) = self.leader().filter(|_| self.broken.is_none() && !has_pods) else { return };
        if self.excuses_queue() {
            return;
        }
        let is_unique = |node: &Node| self.nodes.iter().filter(|other| other.identity == node.identity).count() == 1;
        let is_standby = |node: &usize| *node != leader && self.nodes[*node].can_lead();
        let Some(dead) = (0..self.nodes.len()).filter(is_standby).find(|it| is_unique(&self.nodes[*it])) else {
            return;
        };
        let term = self.nodes[leader].answers(self.now);
        self.note(format!("{dead} dies, and {leader} is asked to hand over to it"));
        self.tally.count_check(Check::DeadSuccessor);
        self.strike(dead, MachineFault::Kill { rest: HANDOVER_TIME_MAX });
        self.ask_to_hand_over(leader, dead, Duration::ZERO);
        self.run_for(SUCCESSOR_CHECK_TIMEOUT * 2, |_| false);
        self.record_result(rules::a_wrong_name_ends_no_term(leader, term, self.nodes[leader].answers(self.now)));
    }

    fn hand_over_calmly(&mut self) {
        let Some(leader) = self.leader().filter(|_| self.broken.is_none()) else { return };
        let names = self.nodes.len() + 1;
        let to = self.succession().random.below(names);
        // A cool-down lets the next handover name a candidate that is in one. But it hides a priority and a ready
        // pod, and in a queue it costs the place.
        let Succession { prefer_after, has_pods, lock, .. } = *self.succession();
        let may_cool_down = prefer_after.is_none() && !has_pods && lock != Lock::Queue;
        let cooldown = if may_cool_down { Duration::from_hours(1) } else { Duration::ZERO };
        let name = self.nodes.get(to).map(|node| node.identity.clone());
        let successor = (0..self.nodes.len())
            .find(|node| Some(&self.nodes[*node].identity) == name.as_ref() && self.nodes[*node].can_lead())
            .filter(|_| name.as_ref() != Some(&self.nodes[leader].identity));
        let term = self.nodes[leader].answers(self.now);
        self.note(format!("{leader} is asked to hand over to {to}"));
        // With a long lease, that wait can outlast the faults.
        let must_wait = successor.is_some_and(|it| self.nodes[it].waits_after_deletion());
        self.ask_to_hand_over(leader, to, cooldown);
        self.run_for(SUCCESSOR_CHECK_TIMEOUT * 2, |world| world.nodes[leader].answers(world.now) != term);
        let answer = self.nodes[leader].process.as_ref().and_then(|it| it.published.handover.clone());
        let excuse = match answer.map(|answer| answer.result) {
            Some(Err(HandoverRefusal::NotNext(_))) => Some(Excuse::QueueOrder),
            Some(Err(HandoverRefusal::NotAccepted)) if must_wait => Some(Excuse::WaitingSuccessor),
            _ => None,
        };
        if let Some(excuse) = excuse {
            self.tally.excuse(excuse);
        } else if successor.is_some() {
            self.tally.count_check(Check::NamedSuccessor);
        }
        self.run_for(HANDOVER_TIME_MAX, |world| world.leader().is_some());
        let next = self.leader().map(|next| &self.nodes[next].identity);
        self.record_result(match successor.filter(|_| excuse.is_none()) {
            Some(successor) => rules::the_successor_leads_next(&self.nodes[successor].identity, next),
            None => rules::a_wrong_name_ends_no_term(leader, term, self.nodes[leader].answers(self.now)),
        });
        self.let_priorities_settle();
    }
}
