//! What happens to processes, clocks and stores. `network.rs` has what happens to single calls.

use std::time::Duration;

use bellwether_locks::{Operation, WatchReport};
use bellwether_types::ids::Term;

use super::fault_kinds::{Fault, PlannedLockFault};
use super::store::Store;
use super::{Verdict, World};
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::{Excuse, Lock};

/// Less than each margin, more than some, more than each margin, and more than each lease.
const WALL_JUMPS_MILLIS: [u64; 4] = [100, 700, 5000, 600_000];

impl World<'_> {
    pub fn cause_fault(&mut self, number: usize, planned: PlannedLockFault) -> Verdict {
        let PlannedLockFault { fault, machine: at, lasts, seed, .. } = planned;
        if !self.can_happen(fault, at) {
            return Ok(());
        }
        let (until, random) = (self.now + lasts, &mut SeededRandom::new(seed));
        self.tally.count_fault(fault.kind());
        self.note(format_args!("fault {number}: {fault:?}, p{at}, until {until:.4?}"));
        match fault {
            Fault::Kill => self.end_process(at),
            Fault::CrashLoop => self.troubles[at].crashes_until = until,
            Fault::Unhealthy => self.troubles[at].unhealthy_until = until,
            Fault::Stop => self.stop(at)?,
            Fault::Freeze => self.freeze(at, until),
            Fault::StopGuest => self.stop_guest(at, lasts),
            Fault::WallJumps { is_forward } => {
                let by = nanos(random.millis(&WALL_JUMPS_MILLIS)).cast_signed();
                self.clocks[at].wall_jumps(if is_forward { by } else { -by });
                self.clock_trouble_until[at] = self.now + self.plan.longest_lease * 2;
            }
            Fault::Partition => self.machines[at].cut_until = until,
            Fault::BadCalls => self.bad_calls_until = until,
            Fault::WatchEnds => self.send_report(at, WatchReport::Ended),
            Fault::WatchFallsSilent => self.machines[at].watch.iter_mut().for_each(|watch| watch.is_silent = true),
            Fault::Outage => self.store.server().down_until = until,
            Fault::Member(fault) => self.strike_member(fault, at, until, random),
            Fault::MoveLeader => drop(self.move_leader()),
            Fault::Restart => {
                self.interrupt_server(random);
                self.store.server().records.restart();
            }
            Fault::Failover => self.fail_over(random),
            Fault::ClaimReturns => _ = self.undo_release(),
            Fault::Wipe => self.wipe(random),
            Fault::DeleteClaim | Fault::DeleteSession => self.delete(fault == Fault::DeleteSession, random),
        }
        Ok(())
    }

    fn can_happen(&self, fault: Fault, at: usize) -> bool {
        let (machine, clock_is_calm) = (&self.machines[at], self.now >= self.clock_trouble_until[at]);
        match fault {
            Fault::BadCalls => true,
            _ if machine.process.is_none() => false,
            Fault::Kill => !self.clocks[at].is_stopped(),
            // A wall clock that is set back soon before or after a stop hides the stop.
            Fault::StopGuest => clock_is_calm && machine.frozen_until.is_none(),
            Fault::WallJumps { .. } => clock_is_calm,
            Fault::DeleteClaim | Fault::DeleteSession => !self.store.records().claims().is_empty(),
            Fault::WatchFallsSilent => machine.watch.as_ref().is_some_and(|watch| watch.has_begun),
            Fault::Wipe => self.is_wipe_covered(),
            _ => true,
        }
    }

    /// A stop within the margin goes unnoticed, and the rates of the clocks use the margin up. So each stop is longer.
    fn stop_guest(&mut self, at: usize, lasts: Duration) {
        let until = self.now + lasts.max(self.plan.machines[at].timings.safety_margin() * 5 / 4);
        self.tally.excuse_if(self.valid_right_on(at).is_some(), Excuse::FrozenHolder);
        self.freeze(at, until);
        self.clocks[at].stop(nanos(self.now));
        self.clock_trouble_until[at] = until + self.plan.longest_lease * 2;
    }

    /// The guarantee needs each process to have a session, and to have seen each holder that has a longer lease.
    fn is_wipe_covered(&self) -> bool {
        let all = || self.machines.iter().zip(&self.plan.machines).map(|(it, plan)| (it, plan.timings.lease_ttl()));
        all().all(|(machine, lease)| {
            let has_session =
                machine.sessions.last().is_some_and(|id| self.store.records().sessions().contains_key(id));
            let mut longer = all().filter(|(_, its)| *its > lease);
            has_session && longer.all(|(other, _)| other.sessions.iter().any(|id| machine.has_seen.contains(id)))
        })
    }

    fn wipe(&mut self, random: &mut SeededRandom) {
        match &mut self.store {
            Store::Cluster(cluster) => {
                assert!(cluster.etcd.delete_claims(nanos(self.now)), "nothing else fails in a run with operators");
            }
            Store::Server(server) => {
                server.records.wipe();
                if self.plan.lock == Lock::Postgres && random.coin() {
                    server.records.restart();
                    self.note(format_args!("store: starts again"));
                }
                self.publish();
            }
        }
    }

    /// An operator deletes a claim, or its session.
    fn delete(&mut self, is_session: bool, random: &mut SeededRandom) {
        let claims: Vec<_> = self.store.records().claims().clone().into_iter().collect();
        let (chosen, stored) = random.pick(&claims);
        let session = stored.content.by.session;
        let is_hit = |slot, its_session| slot == &chosen || is_session && its_session == session;
        for (slot, claim) in claims.iter().filter(|(slot, it)| is_hit(slot, it.content.by.session)) {
            let term = Term { epoch: claim.content.by.epoch, token: claim.content.token };
            self.tally.excuse(Excuse::DeletedClaim);
            self.rights.end(slot, term);
            self.deleted.entry((slot.clone(), term)).or_insert(self.now);
        }
        self.note(format_args!("store: that is {chosen:?} of {session}"));
        if is_session {
            self.deleted_sessions.entry(session).or_insert(self.now);
        }
        match &mut self.store {
            Store::Cluster(_) if is_session => self.ask_as_operator(Operation::EndSession(session, stored.version)),
            // The write takes a moment, in which the slot can get a claim that is not excused.
            Store::Cluster(_) => self.ask_as_operator(Operation::Release(chosen, stored.version)),
            Store::Server(server) => {
                if is_session {
                    server.records.delete_session(session);
                } else {
                    server.records.delete_claim(&chosen);
                }
                self.publish();
            }
        }
    }

    /// The last fault is over at this time.
    pub fn healed_at(&self) -> Duration {
        self.phase_began + self.plan.longest_lease * 3
    }
}
