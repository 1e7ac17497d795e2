//! The workers of the applications: they fail, vanish, return and come back.

use std::time::Duration;

use bellwether_election::Event;
use bellwether_election::workers::{WORKER_TIMEOUT, Worker, WorkerLoss, WorkerReport};

use super::{ENTRY_TTLS_MAX, HANDOVER_TIME_MAX, SETTLING_TIME, STEP, rules};
use crate::Check;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::world::{Store, World, WorldEvent};

/// Some workers are away for longer than a leader waits after two handovers.
const ABSENCE_MAX: Duration = Duration::from_secs(25);
/// The longest wait of a leader for its worker.
const WAIT_MAX: Duration = Duration::from_secs(320);
/// For this long the work fails on every replica.
const FAILING_TIME: Duration = Duration::from_secs(150);
const ABSENCES: [Worker; 4] =
    [Worker::Lost(WorkerLoss::Failed), Worker::Lost(WorkerLoss::Vanished), Worker::Unknown, Worker::Returned];

const fn report(worker: Worker) -> Event {
    Event::Worker(WorkerReport { worker, uses_long_polls: true })
}

impl<S: Store> World<S> {
    /// Plans the absences of workers. Their numbers follow those of the other faults.
    pub(super) fn plan_worker_faults(&mut self, random: &mut SeededRandom, left_out: &[usize]) {
        let mut at = 0;
        loop {
            at += random.nanos(Duration::from_millis(1), Duration::from_secs(6));
            let lasts = random.between(Duration::from_millis(1), ABSENCE_MAX);
            let (node, worker) = (random.below(self.nodes.len()), ABSENCES[random.below(ABSENCES.len())]);
            if at + nanos(lasts) >= self.store.faults_end() {
                return;
            }
            self.plan_fault(at, left_out, |number| WorldEvent::WorkerEnds { number, node, worker, lasts });
        }
    }

    pub(in crate::world) fn worker_ends(&mut self, number: usize, node: usize, worker: Worker, lasts: Duration) {
        self.note(format!("fault {number}: the worker of {node}: {worker:?} for {lasts:?}"));
        self.tally.count_fault("absence of a worker");
        self.notify_process(node, report(worker));
        self.after(
            nanos(lasts),
            WorldEvent::Tells { node, life: self.nodes[node].life, event: report(Worker::Present) },
        );
    }

    /// A process has started. Its worker counts when it has waited.
    pub(in crate::world) fn worker_starts(&mut self, node: usize) {
        if self.succession.as_ref().is_some_and(|it| it.has_workers) {
            self.worker_waits(node);
        }
    }

    fn worker_waits(&mut self, node: usize) {
        let (life, event) = (self.nodes[node].life, report(Worker::Present));
        self.after(nanos(WORKER_TIMEOUT), WorldEvent::Tells { node, life, event });
    }

    /// Without other faults: the leader's worker ends, on this replica or on all. Afterwards all have one again.
    pub(super) fn play_calm_workers(&mut self) {
        if !self.succession().has_workers || self.excuses_queue() || self.excuses_twins() {
            return;
        }
        let Some(leader) = self.leader() else { return };
        self.tally.count_check(Check::LostWorker);
        if self.succession().random.once_in(4) {
            self.fail_everywhere();
        } else {
            self.end_worker_of(leader);
        }
        for node in 0..self.nodes.len() {
            self.notify_process(node, report(Worker::Present));
        }
        self.run_for(SETTLING_TIME, |_| false);
        self.let_priorities_settle();
    }

    fn end_worker_of(&mut self, leader: usize) {
        let mut working = Vec::new();
        for node in (0..self.nodes.len()).filter(|node| *node != leader) {
            if self.succession().random.coin() {
                self.notify_process(node, report(Worker::Lost(WorkerLoss::Vanished)));
            } else if self.nodes[node].can_lead() {
                working.push(node);
            }
        }
        self.run_for(SETTLING_TIME, |_| false);
        let worker = ABSENCES[self.succession().random.below(ABSENCES.len())];
        self.note(format!("the standbys {working:?} have workers, and that of {leader} is {worker:?}"));
        let term = self.nodes[leader].answers(self.now);
        self.notify_process(leader, report(worker));
        if worker == Worker::Returned || working.is_empty() {
            self.run_for(HANDOVER_TIME_MAX, |_| false);
            let after = self.nodes[leader].answers(self.now);
            return self.record_result(rules::a_leader_without_a_worker_stays_unless_that_helps(leader, term, after));
        }
        let ttl = self.nodes.iter().map(|node| node.timings.lease_ttl()).max().unwrap_or_default();
        let most = WAIT_MAX + ttl * ENTRY_TTLS_MAX + HANDOVER_TIME_MAX;
        self.run_for(most, |world| world.leader().is_some_and(|next| next != leader));
        self.record_result(rules::the_work_moves_to_a_worker(self.leader(), &working));
        // The former leader may have the higher priority.
        self.run_for(HANDOVER_TIME_MAX, |_| false);
        self.run_for(HANDOVER_TIME_MAX, |world| world.leader().is_some());
        self.record_result(rules::the_work_moves_to_a_worker(self.leader(), &working));
    }

    /// The work fails as soon as a replica leads. Its application waits again when it no longer does.
    fn fail_everywhere(&mut self) {
        self.note("the work fails on every replica");
        self.succession().members.iter_mut().for_each(|member| member.handovers_for_work = 0);
        let (end, mut last_leader) = (self.now + nanos(FAILING_TIME), None);
        while self.now < end && self.broken.is_none() {
            let leader = self.leader();
            if let Some(former) = std::mem::replace(&mut last_leader, leader).filter(|former| Some(*former) != leader) {
                self.worker_waits(former);
            }
            // A worker that has waited gets the work, and fails too.
            let works = |node: &usize| self.nodes[*node].running().published.worker == Worker::Present;
            if let Some(leader) = leader.filter(works) {
                self.notify_process(leader, report(Worker::Lost(WorkerLoss::Failed)));
            }
            self.run_until(self.now + nanos(STEP));
        }
        let most = self.succession().members.iter().map(|member| member.handovers_for_work).max();
        self.record_result(rules::failing_work_moves_ever_more_rarely(most.unwrap_or_default(), FAILING_TIME));
    }
}
