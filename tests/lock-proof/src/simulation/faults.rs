//! What happens to processes and stores. `network.rs` has what happens to single calls.

use std::time::Duration;

use bellwether_core::election::Term;
use bellwether_core::locks::WatchReport;
use bellwether_core::model::StoreKind;

use super::phases::Phase;
use super::plan::Draw as _;
use super::world::{Event, World};
use crate::Verdict;
use crate::process::Clock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    Stop,
    Freeze,
    Partition,
    WatchEnds,
    WatchFallsSilent,
    Outage,
    /// etcd has a new leader, and one process still reaches the old one. That one later revokes leases by its own clock.
    Election,
    Restart,
    Failover,
    DeleteClaim,
    DeleteSession,
    /// Somebody deletes the table, the folder or the prefix.
    Wipe,
}

impl Fault {
    /// All that the promises hold against.
    pub fn of(kind: StoreKind) -> Vec<Self> {
        let of_store: &[Self] = match kind {
            StoreKind::Etcd => &[Self::Election, Self::Election],
            StoreKind::Postgres => &[Self::Restart, Self::Failover, Self::Failover],
            StoreKind::Lease | StoreKind::File => &[Self::Outage],
        };
        [&[Self::Kill, Self::Stop, Self::Freeze, Self::Partition, Self::WatchEnds, Self::WatchFallsSilent], of_store]
            .concat()
    }
}

impl World<'_> {
    pub fn cause_fault(&mut self) -> Verdict {
        if self.phase != Phase::Faults || self.plan.faults.is_empty() {
            return Ok(());
        }
        let next = self.now + self.random.up_to(self.plan.fault_gap);
        self.schedule(next, Event::Fault);
        let (fault, at) = (self.random.pick(&self.plan.faults), self.random.index(self.machines.len()));
        let until = self.now + self.random.up_to(self.plan.longest_lease * 3);
        if self.machines[at].process.is_none() {
            return Ok(());
        }
        self.count("faults");
        self.log(format_args!("FAULT {fault:?}, p{at}, until {until:?}"));
        match fault {
            Fault::Kill => self.end_process(at),
            Fault::Stop => self.stop(at)?,
            Fault::Freeze => self.freeze(at, until),
            Fault::Partition => self.machines[at].cut_until = until,
            Fault::WatchEnds => self.send_report(at, WatchReport::Ended),
            Fault::WatchFallsSilent => self.machines[at].watch.iter_mut().for_each(|watch| watch.is_silent = true),
            Fault::Outage => self.store_down_until = until,
            Fault::Election => {
                self.elect();
                self.machines[at].misled_until = until;
            }
            Fault::Restart => {
                self.interrupt_store();
                self.store.restart();
            }
            Fault::Failover => self.fail_over(),
            Fault::Wipe => self.wipe(),
            Fault::DeleteClaim | Fault::DeleteSession => self.delete(fault == Fault::DeleteSession),
        }
        Ok(())
    }

    pub fn elect(&mut self) {
        self.interrupt_store();
        self.store.elect(Clock::TRUE.read(self.store_down_until).boot);
        for _ in 0..self.random.below(4) {
            let time = self.now + self.random.up_to(self.plan.longest_lease * 3);
            self.schedule(time, Event::FormerLeaderRevokes);
        }
    }

    /// A process begins to move its claims. Random times would hardly ever put a second election there.
    pub fn disturb_move(&mut self) {
        if self.phase == Phase::Faults && self.random.chance(15) {
            let time = self.now + self.random.up_to(self.plan.latency * 4);
            self.schedule(time, Event::Elects);
        }
    }

    pub fn revoke_as_former_leader(&mut self) {
        for id in self.store.expired_for_former_leaders(Clock::TRUE.read(self.now).boot) {
            self.count("leases revoked by a former leader");
            self.log(format_args!("store: a former leader revokes {id}"));
            self.store.delete_session(id);
        }
        self.publish();
    }

    fn interrupt_store(&mut self) {
        self.store_down_until = self.store_down_until.max(self.now + self.random.millis(&[0, 0, 200, 2500]));
        for at in 0..self.machines.len() {
            self.send_report(at, WatchReport::Ended);
        }
    }

    fn fail_over(&mut self) {
        self.interrupt_store();
        let kept = self.random.index(self.history.len() + 1);
        let replica = self.history.drain(kept..).next().map_or_else(|| self.store.clone(), |(_, store)| store);
        let far_behind = self.before_raise.take().filter(|_| self.random.chance(70));
        if far_behind.is_some() {
            self.count("failovers that lost a longer lease");
            self.history.clear();
            // A process with that lease would raise it again at once on the new server.
            for (machine, plan) in self.machines.iter_mut().zip(&self.plan.machines) {
                if plan.timings.lease_ttl() == self.plan.longest_lease {
                    machine.cut_until = machine.cut_until.max(self.now + self.plan.longest_lease);
                }
            }
        }
        self.store.fail_over(far_behind.unwrap_or(replica));
        self.count("failovers");
        let claims = self.store.claims().clone();
        self.log(format_args!("store: the new server has {claims:?}"));
    }

    /// The guarantee needs each process to have a session, and to have seen each holder that has a longer lease.
    fn wipe(&mut self) {
        let all = || self.machines.iter().zip(&self.plan.machines).map(|(it, plan)| (it, plan.timings.lease_ttl()));
        let is_covered = all().all(|(machine, lease)| {
            let has_session = machine.sessions.last().is_some_and(|id| self.store.sessions().contains_key(id));
            let mut longer = all().filter(|(_, its)| *its > lease);
            has_session && longer.all(|(other, _)| other.sessions.iter().any(|id| machine.has_seen.contains(id)))
        });
        if is_covered {
            self.count("deletions of all records");
            self.log(format_args!("store: all records are deleted"));
            self.store.wipe();
            if self.plan.kind == StoreKind::Postgres && self.random.chance(50) {
                self.log(format_args!("store: starts again"));
                self.store.restart();
            }
            self.publish();
        }
    }

    /// An operator deletes a claim, or its session.
    fn delete(&mut self, is_session: bool) {
        let claims: Vec<_> = self.store.claims().iter().map(|(slot, it)| (slot.clone(), it.content.clone())).collect();
        let Some((chosen, claim)) = claims.get(self.random.index(claims.len())) else { return };
        let session = claim.by.session;
        for (slot, claim) in claims.iter().filter(|(slot, it)| slot == chosen || is_session && it.by.session == session)
        {
            let term = Term { epoch: claim.by.epoch, token: claim.token };
            self.rights.excuse(slot, term);
            self.deleted.entry((slot.clone(), term)).or_insert(self.now);
        }
        self.log(format_args!("store: that is {chosen:?} of {session}"));
        if is_session {
            self.deleted_sessions.entry(session).or_insert(self.now);
            self.store.delete_session(session);
        } else {
            self.store.delete_claim(chosen);
        }
        self.publish();
    }

    /// The last fault is over at this time.
    pub fn healed_at(&self) -> Duration {
        self.phase_began + self.plan.longest_lease * 3
    }
}
