//! The pods of the candidates: their readiness, silent kubelets, deletions, Jobs, and pods with another lock.

use std::time::Duration;

use bellwether_election::{
    Event, LockCheck, PodCondition, SERVED_TIME_MIN, SILENT_KUBELET_TIMEOUT, STANDBYS_MAX, UNREADY_TIMEOUT,
};

use super::{ENTRY_TTLS_MAX, HANDOVER_TIME_MAX, SETTLING_TIME, rules};
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::world::{MachineFault, Store, World, WorldEvent};
use crate::{Check, Excuse};

/// Some faults of a pod last for longer than a leader waits for its kubelet.
const FAULT_TIME_MAX: Duration = Duration::from_secs(25);
/// The check for other locks takes no longer, unless the API server is down.
const LOCK_CHECK_TIME_MAX: Duration = Duration::from_millis(200);

/// What happens to one pod.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PodFault {
    /// It has this condition, and then is ready again.
    Condition(PodCondition),
    /// It is deleted with this grace period, and then replaced.
    Deleted(Duration),
    /// Its sidecar finds a pod with another lock, which then ends.
    OtherLock,
    /// It turns out to be a Job's, and then ends.
    OfJob,
}

impl<S: Store> World<S> {
    /// Plans the faults of pods. Their numbers follow those of the other faults.
    pub(super) fn plan_pod_faults(&mut self, random: &mut SeededRandom, left_out: &[usize]) {
        let mut at = 0;
        loop {
            at += random.nanos(Duration::from_millis(1), Duration::from_secs(6));
            let most = if random.coin() { Duration::from_millis(50) } else { FAULT_TIME_MAX };
            let lasts = random.between(Duration::from_millis(1), most);
            let faults = [
                PodFault::Condition(PodCondition::NotReady),
                PodFault::Condition(PodCondition::Unknown),
                PodFault::Condition(PodCondition::KubeletSilent),
                PodFault::Deleted(random.between(Duration::ZERO, most)),
                PodFault::OtherLock,
                PodFault::OfJob,
            ];
            let (node, fault) = (random.below(self.nodes.len()), faults[random.below(faults.len())]);
            if at + nanos(lasts) >= self.store.faults_end() {
                return;
            }
            self.plan_fault(at, left_out, |number| WorldEvent::PodFails { number, node, fault, lasts });
        }
    }

    pub(in crate::world) fn pod_fails(&mut self, number: usize, node: usize, fault: PodFault, lasts: Duration) {
        self.note(format!("fault {number}: the pod of {node}: {fault:?} for {lasts:?}"));
        self.tally.count_fault("fault of a pod");
        let life = self.nodes[node].life;
        let (event, end) = match fault {
            PodFault::Condition(condition) => {
                (Event::PodCondition(condition), WorldEvent::Tells { node, life, event: READY })
            }
            PodFault::Deleted(grace_period) => {
                let deadline = self.nodes[node].clock.reading(self.now).boot.after(grace_period);
                let fault = MachineFault::Terminate { rest: Duration::ZERO };
                (Event::PodDeleted { deadline }, WorldEvent::Strikes { node, fault })
            }
            PodFault::OfJob => {
                (OF_JOB, WorldEvent::Strikes { node, fault: MachineFault::Terminate { rest: Duration::ZERO } })
            }
            PodFault::OtherLock => (
                Event::LockChecked(LockCheck::Failed("other".into())),
                WorldEvent::Tells { node, life, event: Event::LockChecked(LockCheck::Passed) },
            ),
        };
        self.notify_process(node, event);
        self.after(nanos(lasts), end);
    }

    /// A process has started. Its pod is ready a moment later.
    pub(in crate::world) fn pod_is_read(&mut self, node: usize) {
        let Some(succession) = self.succession.as_mut().filter(|it| it.has_pods) else { return };
        let life = self.nodes[node].life;
        let [checked, ready] = [(); 2].map(|()| succession.random.nanos(Duration::from_millis(1), LOCK_CHECK_TIME_MAX));
        self.notify_process(node, Event::PodCondition(PodCondition::NotReady));
        self.after(checked, WorldEvent::Tells { node, life, event: Event::LockChecked(LockCheck::Passed) });
        self.after(ready, WorldEvent::Tells { node, life, event: READY });
    }

    /// Without other faults: some standbys are not ready, and then the leader stops, or its pod cannot serve.
    pub(super) fn play_calm_pods(&mut self) {
        if !self.succession().has_pods || self.excuses_queue() || self.excuses_twins() {
            return;
        }
        let Some(leader) = self.leader() else { return };
        let term = self.nodes[leader].answers(self.now);
        let conditions: Vec<PodCondition> = (0..self.nodes.len()).map(|node| self.draw_condition(node)).collect();
        let standbys: Vec<usize> =
            (0..self.nodes.len()).filter(|it| *it != leader && self.nodes[*it].can_lead()).collect();
        self.run_for(SETTLING_TIME, |_| false);
        let faults = [PodCondition::KubeletSilent, PodCondition::NotReady, PodCondition::NeverRead];
        let random = &mut self.succession().random;
        let fault = random.coin().then(|| faults[random.below(faults.len())]);
        self.note(format!("the pods are {conditions:?}; that of {leader} becomes {fault:?}"));
        let mut most = HANDOVER_TIME_MAX;
        if let Some(fault) = fault {
            let ttl = self.nodes.iter().map(|node| node.timings.lease_ttl()).max().unwrap_or_default();
            let doublings = self.succession().members[leader].handovers_as_unready;
            most += SILENT_KUBELET_TIMEOUT.max(UNREADY_TIMEOUT * (1 << doublings)) + ttl * ENTRY_TTLS_MAX;
            if fault == PodCondition::NotReady {
                self.serve_and_outlast_an_outage(leader, most);
            }
            self.notify_process(leader, Event::PodCondition(fault));
        } else {
            self.strike(leader, MachineFault::Terminate { rest: most * 2 });
        }
        self.run_for(most, |world| world.leader().is_some_and(|next| next != leader));
        let next = self.leader().filter(|next| *next != leader).map(|next| conditions[next]);
        let offered: Vec<PodCondition> = standbys.iter().map(|node| conditions[*node]).collect();
        let Some(fault) = fault else {
            self.tally.count_check(Check::UnreadyPods);
            return self.record_result(rules::a_ready_pod_leads_next(&offered, next));
        };
        self.tally.count_check(if fault == PodCondition::KubeletSilent {
            Check::SilentKubelet
        } else {
            Check::UnreadyLeader
        });
        let has_stayed = self.nodes[leader].answers(self.now) == term;
        let verdict = rules::a_pod_that_cannot_serve_costs_a_term_only_for_a_ready_pod(&offered, next, has_stayed);
        let unknown = offered.iter().filter(|condition| **condition == PodCondition::Unknown).count();
        let may_be_hidden = unknown >= STANDBYS_MAX && self.store.shared_record().is_some();
        if !self.tally.excuse_if(verdict.is_err() && has_stayed && may_be_hidden, Excuse::FullList) {
            self.record_result(verdict);
        }
        // The successor is not ready while it recovers, and must not pass the lock back.
        if let Some(successor) = self.leader().filter(|next| *next != leader) {
            self.notify_process(successor, Event::PodCondition(PodCondition::NotReady));
            self.notify_process(leader, READY);
            self.run_for(UNREADY_TIMEOUT * 2, |_| false);
        }
    }

    /// The leader's pod serves, becomes unready, and then cannot be read for this time.
    fn serve_and_outlast_an_outage(&mut self, leader: usize, outage: Duration) {
        let term = self.nodes[leader].answers(self.now);
        self.notify_process(leader, READY);
        // A clock may be a tenth slow.
        self.run_for(SERVED_TIME_MIN * 6 / 5, |_| false);
        self.notify_process(leader, Event::PodCondition(PodCondition::NotReady));
        self.run_for(UNREADY_TIMEOUT / 2, |_| false);
        self.notify_process(leader, Event::PodCondition(PodCondition::WasNotReady));
        self.run_for(outage, |_| false);
        let after = self.nodes[leader].answers(self.now);
        self.record_result(rules::an_outage_of_the_api_server_ends_no_term(leader, term, after));
    }

    /// Without other faults: the leader's pod turns out to be a Job's, and so do most others.
    pub(super) fn play_calm_jobs(&mut self) {
        let Some(leader) = self.leader().filter(|_| self.succession().has_pods && !self.excuses_twins()) else {
            return;
        };
        let term = self.nodes[leader].answers(self.now);
        let is_job: Vec<bool> =
            (0..self.nodes.len()).map(|node| node == leader || !self.succession().random.once_in(3)).collect();
        self.note(format!("the pods of Jobs are {is_job:?}"));
        for node in (0..self.nodes.len()).filter(|node| is_job[*node]) {
            self.notify_process(node, OF_JOB);
        }
        let has_other = (0..self.nodes.len()).any(|node| !is_job[node] && self.nodes[node].can_lead());
        let job_leads = |world: &Self| world.leader().is_some_and(|node| is_job[node]);
        self.run_for(HANDOVER_TIME_MAX, |world| world.leader().is_some() && !job_leads(world));
        if has_other {
            // A Job's pod must not get the lock back, also not if the other pod resigns.
            if let Some(other) = self.leader().filter(|_| !job_leads(self)) {
                self.run_for(SETTLING_TIME, job_leads);
                self.notify_process(other, Event::Resign { cooldown: HANDOVER_TIME_MAX });
            }
            self.run_for(HANDOVER_TIME_MAX, job_leads);
        }
        let has_stayed = self.nodes[leader].answers(self.now) == term;
        self.tally.count_check(Check::JobPods);
        self.record_result(rules::a_job_leads_only_while_no_other_pod_can(has_other, job_leads(self), has_stayed));
    }

    fn draw_condition(&mut self, node: usize) -> PodCondition {
        let conditions = [PodCondition::Ready, PodCondition::Unknown, PodCondition::NotReady, PodCondition::NotReady];
        let condition = conditions[self.succession().random.below(conditions.len())];
        self.notify_process(node, Event::PodCondition(condition));
        condition
    }
}

const READY: Event = Event::PodCondition(PodCondition::Ready);
const OF_JOB: Event = Event::PodLife { ends_by: None, is_of_job: true };
