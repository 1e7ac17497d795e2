//! What a seed chooses before its run. Each run has only some kinds of faults, so that rare ones are not drowned out.
//!
//! The plans leave out these faults, after which a lock could have two holders:
//!
//! * A guest stops for less than the safety margin, while the rates of the clocks use that margin up.
//! * A wall clock is set back within two leases of a guest's stop.
//! * All records are deleted while a process has no session, or has not seen a holder with a longer lease.

use std::time::Duration;

use bellwether_election::etcd::Layout;
use bellwether_locks::LockName;
use bellwether_types::timings::{Timings, TimingsRequest};
use models::StoreKind;

use super::fault_kinds::{Fault, PlannedLockFault};
use crate::clock::{MachineClock, nanos};
use crate::etcd::{Behaviour, ClusterOptions, LeaseExtension};
use crate::random::SeededRandom;
use crate::{FaultProfile, Lock, Scenario, Simulated};

/// Twenty of the shortest leases.
pub(super) const FAULTS_LAST: Duration = Duration::from_secs(40);
/// Calls go wrong during all that time. Each part of this length is one fault, so that shrinking can leave it out.
const BAD_CALLS_LAST: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Plan {
    pub lock: Lock,
    pub machines: Vec<MachinePlan>,
    /// Each name, and its `of`.
    pub names: Vec<(LockName, u16)>,
    /// The kinds of faults, each as often as it shall be drawn.
    pub faults: Vec<Fault>,
    /// The longest time between two faults.
    pub fault_gap: Duration,
    /// How many of a hundred calls and reports of watches go wrong.
    pub loss: u64,
    /// This kind of call goes wrong much more often. It is an index of `call::kind_of`.
    pub unlucky: Option<usize>,
    pub latency: Duration,
    /// How long owners hold a lock at most.
    pub work: Duration,
    pub longest_lease: Duration,
    /// The `of` of the group of shards, and the one that some owners have during the faults.
    pub shards: Option<[u16; 2]>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct MachinePlan {
    pub timings: Timings,
    /// By how many parts in a million its clock is fast.
    pub drift: i64,
    /// How far its wall clock is ahead at first.
    pub ahead: Duration,
    pub clients: usize,
    /// `bellwether lock` without a sidecar: its clients end with it.
    pub is_command: bool,
}

impl MachinePlan {
    pub fn clock(&self) -> MachineClock {
        let mut clock = MachineClock::new(self.drift);
        clock.wall_jumps(nanos(self.ahead).cast_signed());
        clock
    }
}

impl Plan {
    pub fn draw(scenario: &Scenario) -> Self {
        let random = &mut SeededRandom::of(scenario.seed, "locks");
        let leases: &[u64] = random.pick(&[&[2000][..], &[3000], &[2000, 3000, 8000]]);
        // With many names, a process has more to do than it may have calls.
        let is_crowded = random.chance(5);
        let machines: Vec<_> = (0..2 + random.below(3))
            .map(|_| {
                let request = TimingsRequest { lease_ttl: Some(random.millis(leases)), ..TimingsRequest::default() };
                MachinePlan {
                    timings: Timings::new(request).expect("the defaults fit each lease"),
                    // The margin is at least a fifth of the lease, and 0.9 is more than four fifths of 1.1.
                    drift: random.pick(&[-100_000, 0, 0, 100_000]),
                    ahead: random.millis(&[0, 300, 5000, 600_000]),
                    clients: if is_crowded { 10 } else { 1 + random.below(3) },
                    is_command: random.chance(30),
                }
            })
            .collect();
        let names = (0..if is_crowded { 12 } else { 1 + random.below(3) })
            .map(|at| (LockName::parse(&format!("n{at}")).expect("it is valid"), random.pick(&[1, 1, 1, 2, 3])))
            .collect();
        let mut plan = Self {
            lock: scenario.lock,
            longest_lease: machines.iter().map(|it| it.timings.lease_ttl()).max().expect("there are machines"),
            machines,
            names,
            faults: Vec::new(),
            fault_gap: random.millis(&[2000, 6000, 15_000]),
            loss: 0,
            shards: None,
            unlucky: None,
            latency: random.millis(&[1, 4, 30]),
            work: random.millis(&[300, 3000, 15_000]),
        };
        plan.choose_faults(scenario.profile, random);
        if scenario.what == Simulated::Shards {
            plan.add_shards(random);
        }
        plan
    }

    fn choose_faults(&mut self, profile: FaultProfile, random: &mut SeededRandom) {
        if profile == FaultProfile::Operators {
            // Nothing else fails. A process that starts or is cut off at that time could not notice a deletion in time.
            let wipes = self.lock != Lock::Lease && random.coin();
            self.faults = if wipes {
                vec![Fault::Wipe]
            } else {
                vec![Fault::DeleteClaim, Fault::DeleteClaim, Fault::DeleteSession]
            };
        } else if !random.once_in(8) {
            self.faults = Fault::of(self.lock).into_iter().filter(|_| random.chance(60)).collect();
            self.loss = random.pick(&[0, 1, 10]);
            self.unlucky = Some(random.below(if self.lock == Lock::Postgres { 7 } else { 6 }));
        }
    }

    fn add_shards(&mut self, random: &mut SeededRandom) {
        let of = random.pick(&[1, 2, 5, 7, 12, 20]);
        // An operator who deletes a membership can let two values in.
        let has_two = random.chance(40) && !self.faults.contains(&Fault::DeleteClaim);
        self.shards = Some([of, of + u16::from(has_two)]);
        if self.faults.contains(&Fault::Kill) {
            self.faults.extend([Fault::CrashLoop, Fault::Unhealthy]);
        }
        for machine in &mut self.machines {
            (machine.clients, machine.is_command) = (1, false);
        }
    }

    /// All faults of the run, in the order of their times.
    pub fn draw_faults(&self, seed: u64) -> Vec<PlannedLockFault> {
        let mut random = SeededRandom::of(seed, "faults of locks");
        let (mut planned, mut at) = (Vec::new(), Duration::from_secs(1));
        while at < FAULTS_LAST && !self.faults.is_empty() {
            let (fault, machine) = (random.pick(&self.faults), random.below(self.machines.len()));
            let lasts = random.up_to(self.longest_lease * 3);
            planned.push(PlannedLockFault { at, fault, machine, lasts, seed: random.next_u64() });
            at += random.up_to(self.fault_gap);
        }
        if self.unlucky.is_some() {
            let starts = (0..).map(|part| BAD_CALLS_LAST * part).take_while(|at| *at < FAULTS_LAST);
            let part = |at| PlannedLockFault { at, fault: Fault::BadCalls, machine: 0, lasts: BAD_CALLS_LAST, seed: 0 };
            planned.extend(starts.map(part));
        }
        planned.sort_by_key(|it| it.at);
        planned
    }

    pub const fn kind(&self) -> StoreKind {
        match self.lock {
            Lock::Etcd | Lock::Queue => StoreKind::Etcd,
            Lock::Lease => StoreKind::Lease,
            Lock::Postgres => StoreKind::Postgres,
            Lock::File => StoreKind::File,
        }
    }
}

pub(super) fn draw_cluster(random: &mut SeededRandom) -> ClusterOptions {
    ClusterOptions {
        members: random.pick(&[1, 3, 3, 3, 3, 5]),
        behaviour: random.pick(&[Behaviour::WithStaleLeases, Behaviour::Current]),
        extension: random.pick(&[LeaseExtension::Full, LeaseExtension::Checkpointed]),
        // The leases of these runs are short. With etcd's default of a second, few rights would outlast an election.
        election_timeout: random.millis(&[100, 100, 300, 1000]),
        seed: random.next_u64(),
        layout: Layout::Key,
    }
}
