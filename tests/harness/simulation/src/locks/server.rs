//! The stores that answer like one server: a folder, Kubernetes and PostgreSQL.

use std::time::Duration;

use bellwether_locks::FailoverOperation::{Rewrite, WriteServer};
use bellwether_locks::{Answer, Call, Failure, Operation, Slot, WatchReport};
use bellwether_types::ids::Revision;
use bellwether_types::time::Instant;
use models::ClaimStore;

use super::call::{Sent, kind_of};
use super::event::Event;
use super::phases::Phase;
use super::store::{SingleServer, Store};
use super::{Outcome, Promise, Verdict, World};
use crate::Lock;
use crate::clock::nanos;
use crate::random::SeededRandom;

/// How many writes a failover can lose.
const HISTORY_MAX: usize = 40;
/// How old the answer to `ListOwn` can be.
const LIST_AGE_MAX: Duration = Duration::from_millis(100);

impl World<'_> {
    pub fn ask_server(&mut self, sent: Sent) -> Verdict {
        let died_before_writing = self.plan.lock == Lock::File && self.machines[sent.machine].life != sent.life;
        if died_before_writing {
            return Ok(());
        }
        let (call, now) = (&*sent.call, Instant::from_nanos(nanos(self.now)));
        let outcome = match self.cache_for(call) {
            Some(mut cache) => cache.apply(now, call),
            None => self.apply(now, call),
        };
        Promise::FewCalls.unless(!matches!(outcome, Err(Failure::Refused(_))), || format!("{call:?} is refused"))?;
        self.judge_outcome(sent.number, call, &outcome)?;
        if let (Operation::Release(slot, _), Ok(Answer::Deleted { .. })) = (&call.operation, &outcome) {
            self.deliver_held_back(slot);
        }
        self.send_back(sent, outcome);
        Ok(())
    }

    /// A late rewrite does harm only while its slot is free, and a random delay hardly ever hits that moment.
    fn deliver_held_back(&mut self, free: &Slot) {
        let is_for_it =
            |sent: &Sent| matches!(&sent.call.operation, Operation::Failover(Rewrite(slot, ..)) if slot == free);
        if let Some(at) = self.store.server().held_back.iter().rposition(is_for_it).filter(|_| self.goes_wrong(50)) {
            let sent = self.store.server().held_back.remove(at);
            self.schedule(self.now, Event::Arrives(sent));
        }
    }

    fn cache_for(&mut self, call: &Call) -> Option<ClaimStore> {
        let may_be_old = self.plan.lock == Lock::Lease && matches!(call.operation, Operation::ListOwn(_));
        let age = may_be_old.then(|| self.network_random.up_to(LIST_AGE_MAX))?;
        self.store.server().history.iter().find(|(end, _)| *end + age > self.now).map(|(_, store)| store.clone())
    }

    fn apply(&mut self, now: Instant, call: &Call) -> Outcome {
        let (server, is_read) = (self.store.server(), matches!(kind_of(&call.operation), 2 | 3));
        let before = (self.plan.lock != Lock::File && !is_read).then(|| server.records.clone());
        if let Operation::Release(slot, version) = &call.operation
            && let Some(claim) = server.records.claims().get(slot).filter(|claim| claim.version == *version)
        {
            server.released = Some((slot.clone(), claim.clone()));
        }
        let outcome = server.records.apply(now, call);
        if let Some(before) = before {
            if let (Operation::Failover(WriteServer(_, record)), Ok(Answer::Written(_))) = (&call.operation, &outcome)
                && record.raise.is_some_and(|raise| raise.remaining == Duration::from_hours(1))
            {
                server.before_raise = Some(before.clone());
            }
            server.history.drain(..server.history.len().saturating_sub(HISTORY_MAX));
            server.history.push_back((self.now, before));
        }
        self.publish();
        outcome
    }

    /// Sends the server's changes to all watches.
    pub fn publish(&mut self) {
        for report in self.store.server().records.take_reports() {
            for at in 0..self.machines.len() {
                self.send_change(at, report.clone());
            }
        }
    }

    /// The store forgets its last release, and stays the same server. Returns the token, if the claim is back.
    pub fn undo_release(&mut self) -> Option<Revision> {
        let Store::Server(server) = &mut self.store else { return None };
        let (slot, claim) = server.released.take()?;
        // A claim without a session blocks nobody, and stays until the next sweep.
        let is_judged = server.records.sessions().contains_key(&claim.content.by.session);
        let is_back = (is_judged || self.phase == Phase::Faults) && server.records.bring_back(&slot, &claim);
        self.claims_returned_at = self.now;
        self.note(format_args!("store: {slot:?} is back: {is_back}"));
        is_back.then_some(claim.content.token)
    }

    pub fn interrupt_server(&mut self, random: &mut SeededRandom) {
        let server = self.store.server();
        server.down_until = server.down_until.max(self.now + random.millis(&[0, 0, 200, 2500]));
        for at in 0..self.machines.len() {
            self.send_report(at, WatchReport::Ended);
        }
    }

    pub fn fail_over(&mut self, random: &mut SeededRandom) {
        self.interrupt_server(random);
        self.claims_returned_at = self.now;
        let SingleServer { records, history, before_raise, .. } = self.store.server();
        let kept = random.below(history.len() + 1);
        let replica = history.drain(kept..).next().map_or_else(|| records.clone(), |(_, store)| store);
        let far_behind = before_raise.take().filter(|_| random.chance(70));
        if far_behind.is_some() {
            self.tally.count("failovers that lost a longer lease", 1);
            history.clear();
            // A process with that lease would raise it again at once on the new server.
            for (machine, plan) in self.machines.iter_mut().zip(&self.plan.machines) {
                if plan.timings.lease_ttl() == self.plan.longest_lease {
                    machine.cut_until = machine.cut_until.max(self.now + self.plan.longest_lease);
                }
            }
        }
        records.fail_over(far_behind.unwrap_or(replica));
        let claims: Vec<_> = records.claims().iter().map(|(slot, it)| (slot.clone(), it.content.token)).collect();
        self.note(format_args!("store: the new server has {claims:?}"));
    }
}
