//! What a seed chooses before its run. Each run has only some kinds of faults, so that rare ones are not drowned out.

use std::time::Duration;

use bellwether_core::election::{Random, Timings, TimingsRequest};
use bellwether_core::locks::ExpiryOperation::{Confirm, KeepAlive, Move, ReplaceSession};
use bellwether_core::locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_core::locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_core::locks::{LockName, Operation};
use bellwether_core::model::StoreKind;

use super::faults::Fault;
use crate::process::Clock;

pub(super) trait Draw {
    fn chance(&mut self, percent: u64) -> bool;
    fn index(&mut self, count: usize) -> usize;
    fn up_to(&mut self, most: Duration) -> Duration;
    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.index(all.len())].clone()
    }
    fn millis(&mut self, all: &[u64]) -> Duration {
        Duration::from_millis(self.pick(all))
    }
}

impl Draw for Random {
    fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn index(&mut self, count: usize) -> usize {
        usize::try_from(self.below(count as u64)).expect("it is below a usize")
    }

    fn up_to(&mut self, most: Duration) -> Duration {
        self.between(Duration::ZERO, most)
    }
}

#[derive(Debug)]
pub(super) struct Plan {
    pub kind: StoreKind,
    pub machines: Vec<MachinePlan>,
    /// Each name, and its `of`.
    pub names: Vec<(LockName, u16)>,
    pub faults: Vec<Fault>,
    /// The longest time between two faults.
    pub fault_gap: Duration,
    /// How many of a hundred calls and reports of watches go wrong.
    pub loss: u64,
    /// This kind of call goes wrong much more often. It is an index of [`kind_of`].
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
    pub clock: Clock,
    pub clients: usize,
    /// `bellwether lock` without a sidecar: its clients end with it.
    pub is_command: bool,
}

/// Groups the calls, for [`Plan::unlucky`].
pub(super) const fn kind_of(operation: &Operation) -> usize {
    match operation {
        Operation::Claim(..) => 0,
        Operation::Release(..) | Operation::EndSession(..) => 1,
        Operation::Read { .. } | Operation::Peer(ReadSession(_)) | Operation::Expiry(Confirm(_)) => 2,
        Operation::ListOwn(_) | Operation::ListClaims(_) | Operation::ListSpace(_) | Operation::Peer(ListSessions) => 3,
        Operation::OpenSession(..)
        | Operation::Peer(RenewSession(..))
        | Operation::Expiry(ReplaceSession { .. } | KeepAlive(_)) => 4,
        Operation::RaiseEpoch(_) | Operation::Failover(ReadServer | WriteServer(..)) | Operation::Expiry(Move(..)) => 5,
        Operation::Failover(Rewrite(..)) => 6,
    }
}

impl Plan {
    pub fn draw(kind: StoreKind, random: &mut Random) -> Self {
        let leases: &[u64] = random.pick(&[&[2000][..], &[3000], &[2000, 3000, 8000]]);
        // With many names, a process has more to do than it may have calls.
        let is_crowded = random.chance(5);
        let machines: Vec<_> = (0..2 + random.below(3))
            .map(|_| {
                let request = TimingsRequest { lease_ttl: Some(random.millis(leases)), ..TimingsRequest::default() };
                MachinePlan {
                    timings: Timings::new(request).expect("the defaults fit each lease"),
                    // The margin is at least a fifth of the lease, and 900 is more than four fifths of 1100.
                    clock: Clock { rate: random.pick(&[900, 1000, 1000, 1100]), ahead: random.millis(&[0, 300, 5000]) },
                    clients: if is_crowded { 10 } else { 1 + random.index(3) },
                    is_command: random.chance(30),
                }
            })
            .collect();
        let names = (0..if is_crowded { 12 } else { 1 + random.below(3) })
            .map(|at| (LockName::parse(&format!("n{at}")).expect("it is valid"), random.pick(&[1, 1, 1, 2, 3])))
            .collect();
        let mut plan = Self {
            kind,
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
        match random.below(10) {
            0 => {}
            // Nothing else fails, or no process could notice the deletion in time.
            1 => plan.faults = vec![Fault::DeleteClaim, Fault::DeleteClaim, Fault::DeleteSession],
            // A process that starts or is cut off at that time cannot know of it.
            2 if kind != StoreKind::Lease => plan.faults = vec![Fault::Wipe],
            _ => {
                plan.faults = Fault::of(kind).into_iter().filter(|_| random.chance(60)).collect();
                plan.loss = random.pick(&[0, 1, 10]);
                plan.unlucky = Some(random.index(if kind == StoreKind::Postgres { 7 } else { 6 }));
            }
        }
        plan
    }

    pub fn add_shards(&mut self, random: &mut Random) {
        let of = random.pick(&[1, 2, 5, 7, 12, 20]);
        // An operator who deletes a membership can let two values in.
        let has_two = random.chance(40) && !self.faults.contains(&Fault::DeleteClaim);
        self.shards = Some([of, of + u16::from(has_two)]);
        for machine in &mut self.machines {
            (machine.clients, machine.is_command) = (1, false);
        }
    }

    pub fn has_no_faults(&self) -> bool {
        self.faults.is_empty() && self.unlucky.is_none()
    }
}
