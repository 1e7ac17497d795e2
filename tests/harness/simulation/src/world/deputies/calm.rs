//! After the faults: a deputy is named, the store is left in peace, and single faults cost what the manual says.

use std::time::Duration;

use bellwether_election::{NotLeading, PublicState, RecordNote, RecordWrite, SharedRecord};
use bellwether_types::timings::{PING_INTERVAL_MAX, PromiseTimings, Timings, TimingsRequest};

use super::episodes::{OUTAGES, Step};
use super::{Requests, rules};
use crate::clock::nanos;
use crate::world::store::StoreFault;
use crate::world::{InvariantResult, MachineFault, Node, SHORTEST_LEASE, Store, World};
use crate::{Check, Excuse, FaultProfile, Lock};

/// The time after which a leader reports that it has no deputy.
const NAMED_WITHIN: Duration = Duration::from_secs(20);
/// A standby far back in etcd's line learns of a missing deputy within its session, and connects this much later.
const DIALED_WITHIN: Duration = Duration::from_secs(5);
/// After this time without a change, nothing of the faults is on its way any more.
const CALM_AFTER: Duration = Duration::from_secs(8);
/// The requests at rest are counted for this long.
const REST: Duration = Duration::from_secs(15);
/// The same with blocked ports. A standby that is removed from the list again and again does so several times.
const BLOCKED_REST: Duration = Duration::from_secs(150);
/// The read, the release and the claim after a promise has ended.
const FAILOVER_SLACK: Duration = Duration::from_secs(1);
/// A leader that receives nothing sends four more pings, and its clock may be slow.
const DEAF_SLACK: Duration = Duration::from_millis(1_100);
/// A standby waits this much longer if it is not in a Lease's list, is not at the front of etcd's line, or has resigned.
const UNLISTED_SLACK: Duration = Duration::from_millis(2_400);
/// After an outage etcd elects a leader, and a candidate moves its lease or reads the record.
const RETURN_SLACK: Duration = Duration::from_secs(4);
/// A leader notices a lost deputy after 750 ms. With a shorter right, a slow write of the dismissal costs a gap.
const RIGHT_FOR_LOST_DEPUTY: Duration = Duration::from_millis(1_400);
/// A leader keeps a silent connection for 12 s, and a renewal may just have been sent.
const SILENCE_NOTICED_WITHIN: Duration = Duration::from_secs(14);
/// A leader then waits this long before a renewal asks the standby for a sign of life, and a later one removes it.
const ASKED_AFTER: Duration = Duration::from_secs(5);
/// A candidate that is alone claims within this time, also if three standbys that have stopped are still listed.
const LEADS_AGAIN_WITHIN: Duration = Duration::from_secs(10);
/// After a slow response the promises stay long until the next renewal, and the last of them lasts up to 15 s.
const LONG_PROMISES_END_WITHIN: Duration = Duration::from_secs(30);
/// A process that ends for this long does not start again in the run.
const FOR_GOOD: Duration = Duration::from_hours(1);

impl<S: Store> World<S> {
    /// Plays until `most` after the last fault. Pings make each second of a run with deputies dear, so that one goes on
    /// earlier if it has a leader, and no candidate has changed its state for a while.
    pub(crate) fn run_until_calm(&mut self, healed_at: u64, most: Duration) {
        let end = healed_at + nanos(most);
        if self.has_deputies() {
            self.run_until(healed_at);
            while self.now + nanos(CALM_AFTER) < end && self.broken.is_none() {
                let state = |world: &Self| (world.leader(), world.tally.transitions.values().sum::<u64>());
                let before = state(self);
                self.run_until(self.now + nanos(CALM_AFTER));
                // A turn publishes its view before it reports the transition.
                let is_settled = |it: &Node| {
                    it.process.as_ref().is_none_or(|process| {
                        process.turn.is_empty()
                            && matches!(process.published.state, PublicState::Leading | PublicState::Standby)
                    })
                };
                if before.0.is_some() && state(self) == before && self.nodes.iter().all(is_settled) {
                    return;
                }
            }
        }
        self.run_until(end);
    }

    pub(in crate::world) fn play_calm_deputies(&mut self) {
        if self.deputies.is_none() || self.broken.is_some() {
            return;
        }
        // These faults wait for the next release or turn, however late that comes.
        for node in &mut self.nodes {
            (node.dies_at_release, node.pause_in_turn) = (None, None);
        }
        self.tally.excuse_if(self.are_ports_blocked(), Excuse::BlockedPort);
        self.wait_for_deputy();
        self.count_requests_at_rest();
        self.deputies().is_calm = true;
        // The profile `successors` needs all its candidates for its own checks.
        if self.has_succession() || self.excuses_twins() {
            return;
        }
        self.play_outage();
        // In these runs the front of the line can be a single standby. If that has died, nobody watches the lock until its
        // key expires. So each run has only one of the two deaths.
        let has_short_front = self.others() == FaultProfile::LongLines;
        let kills_deputy = !has_short_front || self.deputies().random.coin();
        if kills_deputy {
            self.play_dead_deputy();
        }
        if !self.tally.excuse_if(has_short_front && kills_deputy, Excuse::DeadFront)
            && !self.tally.excuse_if(self.store.has_other_programs(), Excuse::ClientGoClaims)
        {
            self.play_silent_leader();
        }
    }

    /// The leader and its timings, if it wants a deputy and can have one.
    fn leader_with_port(&self) -> Option<(usize, PromiseTimings)> {
        let leader = self.leader().filter(|_| self.broken.is_none() && !self.are_ports_blocked())?;
        Some((leader, self.nodes[leader].timings.promise()?))
    }

    /// The standbys that can be the deputy, and none of which is better than another.
    fn best_deputies(&self, leader: usize) -> Vec<usize> {
        let may_serve = |it: &Node| {
            let view = it.process.as_ref().map(|process| &process.published);
            view.is_some_and(|view| {
                // Of two processes with one identity, the second never ends its start.
                let is_twin = view.state == PublicState::Starting && self.has_twins();
                (view.state == PublicState::Standby || is_twin)
                    && !matches!(view.not_leading, Some(NotLeading::StoreReset { .. }))
            }) && it.timings.promise().is_some()
                && !it.features.observes
                && it.identity != self.nodes[leader].identity
        };
        let all: Vec<usize> = (0..self.nodes.len()).filter(|node| may_serve(&self.nodes[*node])).collect();
        let shared = self.on_machine_of(leader);
        let elsewhere: Vec<usize> = all.iter().copied().filter(|node| !shared.contains(node)).collect();
        if elsewhere.is_empty() || self.has_twins() { all } else { elsewhere }
    }

    /// Returns the leader, its timings and its deputy, if it can have one.
    fn wait_for_deputy(&mut self) -> Option<(usize, PromiseTimings, usize)> {
        let (leader, timings) = self.leader_with_port()?;
        let sessions =
            self.best_deputies(leader).into_iter().map(|it| self.nodes[it].timings.of_sessions().lease_ttl());
        let penalty = Duration::from_nanos(self.deputies.as_ref()?.slow_until.saturating_sub(self.now));
        // Behind a front of one, a standby leaves out one read of the line for every four other candidates.
        let left_out = if self.others() == FaultProfile::LongLines { (self.nodes.len() - 1) / 4 } else { 0 };
        let reads = 1 + u32::try_from(left_out).ok()?;
        let most = NAMED_WITHIN.max(sessions.max()? * reads + DIALED_WITHIN) + penalty;
        // Two processes may have the name that the store shows.
        let named = |world: &Self| {
            let name = &world.nodes[world.deputy()?].identity;
            world.best_deputies(leader).into_iter().find(|node| world.nodes[*node].identity == *name).or(world.deputy())
        };
        let has_best = |world: &Self| named(world).is_some_and(|named| world.best_deputies(leader).contains(&named));
        self.run_for(most, has_best);
        self.tally.count_check(Check::NamedDeputy);
        self.record_result(rules::a_deputy_is_named(leader, named(self), &self.best_deputies(leader), most));
        // The leader learns that its write has succeeded.
        self.run_for(PING_INTERVAL_MAX, |_| false);
        // A better standby may just have called, and the dismissal is on its way.
        self.nodes[leader].process.as_ref()?.published.deputy.as_ref()?;
        self.broken.is_none().then_some((leader, timings, named(self)?))
    }

    pub(in crate::world) fn check_removed_standbys(
        &self,
        before: &SharedRecord,
        write: &RecordWrite,
    ) -> InvariantResult {
        let is_renewal = write.spec.acquired == before.spec.acquired && write.spec.renewed != before.spec.renewed;
        // A successor that has not accepted leaves the list too.
        if !is_renewal || before.note.successor.is_some() || self.deputies.as_ref().is_none_or(|it| !it.is_calm) {
            return Ok(());
        }
        let lists = |note: &RecordNote, it: &Node| note.standbys.iter().any(|entry| entry.identity == it.identity);
        let is_removed = |it: &Node| it.can_lead() && lists(&before.note, it) && !lists(&write.note, it);
        rules::a_live_standby_keeps_its_place(self.nodes.iter().position(is_removed))
    }

    fn count_requests_at_rest(&mut self) {
        if self.has_succession() {
            // At the end of its cool-down a standby registers again, with its priority.
            let cooled_down = self.deputies().members.iter().map(|member| member.cools_until).max();
            self.run_until(cooled_down.unwrap_or_default());
        }
        let Some(leader) = self.leader().filter(|_| !self.excuses_twins()) else { return };
        self.tally.count_check(Check::RequestsAtRest);
        let span = if self.are_ports_blocked() { BLOCKED_REST } else { REST };
        let verdict = self.count_requests(leader, span);
        self.record_result(verdict);
    }

    fn count_requests(&mut self, leader: usize, span: Duration) -> InvariantResult {
        self.deputies().members.iter_mut().for_each(|member| member.sent = Requests::default());
        let was_waiting: Vec<bool> = self.nodes.iter().map(Node::waits_for_name).collect();
        self.tally.excuse_if(was_waiting.contains(&true), Excuse::SharedIdentity);
        self.check_no_gap(leader, span, "nothing");
        (0..self.nodes.len()).filter(|node| !was_waiting[*node]).try_for_each(|node| {
            let most = self.requests_without_deputy(node, leader, span);
            rules::a_deputy_costs_no_requests(node, self.member(node).sent, most, span)
        })
    }

    /// What a candidate would send without a deputy: with the default timings, or with its own if they are shorter.
    fn requests_without_deputy(&mut self, node: usize, leader: usize, span: Duration) -> Requests {
        let default = Timings::new(TimingsRequest::default()).expect("the defaults are valid");
        let times =
            |interval: Duration| u64::try_from(span.as_millis() * 11 / 10 / interval.as_millis()).unwrap_or(0) + 1;
        let renewals = |of: Timings| times(of.keepalive_interval().min(default.keepalive_interval()));
        let (own, lock) = (self.nodes[node].timings, self.deputies().lock);
        if lock == Lock::Etcd {
            let session = own.of_sessions();
            let observations = times(session.lease_ttl().min(own.lease_ttl()).min(default.lease_ttl()));
            let (confirms, keep_alives) =
                if node == leader { (renewals(own), renewals(own)) } else { (0, renewals(session).max(renewals(own))) };
            // A standby that becomes the heir may move once: a read, a grant, a transaction, a revoke and a keep-alive.
            // It reads the key of a leader that it cannot reach ever more rarely.
            return Requests { reads: confirms + observations + 3, writes: keep_alives + 4 };
        }
        // In PostgreSQL a holder leads for the shortest lease that the row has named lately.
        let is_shortened = self.store.shared_record().is_some_and(|record| record.note.lease_change.is_some());
        let renewals = if is_shortened { times(SHORTEST_LEASE / 10) } else { renewals(self.nodes[leader].timings) };
        // A standby may enter the list, after a conflict too. It does so once more if it has no connection to the leader.
        let entry = if span == BLOCKED_REST { 4 } else { 2 };
        // In PostgreSQL all read each change. One with shorter timings than the leader also reads because it misses one.
        let changes = if lock == Lock::Postgres { renewals + entry * self.nodes.len() as u64 } else { entry };
        let is_impatient = own.keepalive_interval() < self.nodes[leader].timings.keepalive_interval();
        // A row has two checks for that: for a dead holder, and for a new term.
        let checks = u64::from(is_impatient) * if lock == Lock::Postgres { 2 } else { 1 };
        let reads = changes + times(Duration::from_mins(1)) + checks * times(own.keepalive_interval());
        Requests { reads, writes: if node == leader { renewals + entry } else { entry } }
    }

    /// Plays for this long, unless the leader or its work stops.
    fn check_no_gap(&mut self, leader: usize, lasts: Duration, fault: &str) {
        let state = |world: &Self| {
            let it = &world.nodes[leader];
            (world.member(leader).gaps, it.answers(world.now), it.running_work())
        };
        let before = state(self);
        self.run_for(lasts, |world| state(world) != before);
        self.record_result(rules::one_fault_costs_no_gap(leader, fault, state(self) == before));
    }

    /// The store is away for as long as the lease allows.
    fn play_outage(&mut self) {
        let Some((leader, ..)) = self.wait_for_deputy() else { return };
        let it = self.nodes[leader].timings;
        // The default deputy keeps the reconnect window, so its leader outlasts no more than one without a deputy.
        if !it.asks_for_deputy() {
            return;
        }
        let needed =
            it.safety_margin() + it.stop_time() + it.keepalive_interval() + it.attempt_timeout() + RETURN_SLACK;
        let is_shortened = self.store.shared_record().is_some_and(|record| record.note.lease_change.is_some());
        if is_shortened {
            return self.tally.excuse(Excuse::RaisedLease);
        }
        // The leader's clock may be fast.
        let Some(lasts) = (it.lease_ttl() * 14 / 15).checked_sub(needed) else { return };
        let kind = self.deputies().random.pick(&OUTAGES);
        self.take_step(leader, Step::Store(StoreFault::Outage { kind, lasts }));
        self.check_no_gap(leader, lasts + it.attempt_timeout() * 2 + RETURN_SLACK, "an outage of the store");
        self.tally.count_check(Check::Outage);
    }

    /// The deputy dies for good, if another standby can take its place. Otherwise it is restarted.
    fn play_dead_deputy(&mut self) {
        let Some((leader, promise, deputy)) = self.wait_for_deputy() else { return };
        let stays_dead = self.best_deputies(leader).len() > 1 && self.deputies().random.coin();
        let rest = if stays_dead { FOR_GOOD } else { Duration::from_secs(1) };
        let right = promise.failover_time.saturating_sub(promise.margin + promise.stop_time);
        let may_be_lost = right >= RIGHT_FOR_LOST_DEPUTY && self.on_machine_of(deputy).len() == 1;
        let is_lost = may_be_lost && self.deputies().random.coin();
        self.take_step(deputy, if is_lost { Step::Lost { rest } } else { Step::Machine(MachineFault::Kill { rest }) });
        self.check_no_gap(leader, promise.failover_time, "the death of its deputy");
        self.tally.count_check(Check::DeadDeputy);
        if stays_dead {
            let it = self.nodes[leader].timings;
            let most = (ASKED_AFTER + it.keepalive_interval() * 3 + it.attempt_timeout() * 2) * 15 / 14
                + SILENCE_NOTICED_WITHIN;
            let is_listed = |world: &Self| {
                let list = world.store.shared_record().map_or(&[][..], |record| &record.note.standbys);
                list.iter().any(|standby| standby.identity == world.nodes[deputy].identity)
            };
            self.run_for(most, |world| !is_listed(world));
            self.record_result(rules::a_dead_standby_leaves_the_list(deputy, is_listed(self), most));
        }
    }

    fn play_silent_leader(&mut self) {
        if let Some(slowed_at) = self.deputies().slowed_at {
            self.run_until(self.now.max(slowed_at + nanos(LONG_PROMISES_END_WITHIN)));
        }
        let Some((leader, promise, deputy)) = self.wait_for_deputy() else { return };
        let heirs: Vec<usize> =
            (0..self.nodes.len()).filter(|it| *it != leader && self.is_ready_to_claim(*it)).collect();
        if heirs.is_empty() {
            return;
        }
        if self.deputies().random.once_in(4) {
            return self.play_force_release(leader);
        }
        let list = self.store.shared_record().map(|record| &record.note.standbys);
        let is_listed =
            |it: &usize| list.is_none_or(|list| list.iter().any(|one| one.identity == self.nodes[*it].identity));
        let claims_at_once = |it: &usize| is_listed(it) && self.member(*it).cools_until <= self.now;
        let is_at_front = heirs.iter().any(claims_at_once) && self.others() != FaultProfile::LongLines;
        let slack = FAILOVER_SLACK + if is_at_front { Duration::ZERO } else { UNLISTED_SLACK };
        let is_deaf = self.deputies().random.once_in(4);
        let slack = slack + if is_deaf { DEAF_SLACK } else { Duration::ZERO };
        let most = Duration::from_nanos(self.nodes[deputy].clock.true_span(promise.failover_time)) + slack;
        let kinds = if self.on_machine_of(leader).len() == 1 { 3 } else { 2 };
        let steps = [
            Step::Machine(MachineFault::Pause { lasts: most }),
            Step::Machine(MachineFault::Kill { rest: most }),
            Step::Lost { rest: most },
        ];
        let step = if is_deaf { Step::Deaf { lasts: most } } else { self.deputies().random.pick(&steps[..kinds]) };
        self.take_step(leader, step);
        let back_at = self.now + nanos(most);
        self.run_until(back_at);
        self.record_result(rules::a_silent_leader_is_replaced_in_time(leader, self.leader(), most));
        self.tally.count_check(Check::SilentLeader);
        self.leave_alone(leader);
    }

    /// A process that has just started may still wait for the key of its predecessor.
    pub(super) fn is_ready_to_claim(&self, node: usize) -> bool {
        let reason = self.nodes[node].process.as_ref().and_then(|process| process.published.not_leading.as_ref());
        self.nodes[node].can_lead() && matches!(reason, Some(NotLeading::LockHeld(_)))
    }

    /// All other candidates stop.
    fn leave_alone(&mut self, former: usize) {
        let others: Vec<usize> = (0..self.nodes.len()).filter(|node| *node != former).collect();
        for &node in &others {
            // An earlier fault may still want to start it.
            self.nodes[node].is_away = true;
            self.strike(node, MachineFault::Terminate { rest: FOR_GOOD });
        }
        self.run_for(NAMED_WITHIN, |world| others.iter().all(|node| world.nodes[*node].process.is_none()));
        // A new process waits for the answers of the old one.
        let most = LEADS_AGAIN_WITHIN + self.nodes[former].timings.answer_validity();
        self.run_for(most, |world| world.leader() == Some(former));
        // Its work cannot be stopped within the shorter lease that another candidate has just led with.
        let reason = self.nodes[former].process.as_ref().and_then(|process| process.published.not_leading.as_ref());
        if matches!(reason, Some(NotLeading::LeaseRaised { .. })) {
            return self.tally.excuse(Excuse::RaisedLease);
        }
        self.tally.count_check(Check::FormerLeaderAlone);
        self.record_result(rules::a_released_leader_can_lead_again(former, self.leader(), most));
    }
}
