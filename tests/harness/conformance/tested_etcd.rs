//! An etcd, modelled or real, to which a scenario sends requests and faults.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use bellwether_election::etcd::{Call, CallError, Header, Layout, Response, WatchTarget, WatchedChange};
use bellwether_types::ids::{LeaseId, Revision};
use simulation::etcd::{Behaviour, OperatorAction};

/// What a scenario needs.
#[derive(Clone, Copy, Debug)]
pub struct ClusterShape {
    pub members: usize,
    pub election_timeout: Duration,
    /// Whether the quota is so small that a scenario can fill the store.
    pub small: bool,
    /// Which keys the election uses.
    pub layout: Layout,
}

impl ClusterShape {
    /// One member, with the shortest leases that etcd grants.
    pub const ALONE: Self =
        Self { members: 1, election_timeout: Duration::from_millis(200), small: false, layout: Layout::Key };
    /// The same, for an election by a queue.
    pub const QUEUE: Self = Self { layout: Layout::Queue, ..Self::ALONE };
    /// One member that is full soon.
    pub const SMALL: Self = Self { small: true, ..Self::ALONE };
    /// Three members that do not lose their leader on a busy machine.
    pub const THREE: Self = Self { members: 3, election_timeout: Duration::from_secs(1), ..Self::ALONE };
}

/// A call that was sent, or a watch.
#[derive(Clone, Copy, Debug)]
pub struct SentCall {
    pub who: &'static str,
    /// The number of the call or the watch.
    pub id: u64,
}

/// The first lease that each candidate was granted. In a queue, the candidate's key is named after it.
#[derive(Debug)]
pub struct GrantedLeases {
    layout: Layout,
    of: BTreeMap<&'static str, LeaseId>,
}

impl GrantedLeases {
    pub const fn new(layout: Layout) -> Self {
        Self { layout, of: BTreeMap::new() }
    }

    /// What the request of this call says about that lease.
    pub fn queued(&mut self, who: &'static str, call: &Call) -> Option<LeaseId> {
        if let Call::Grant { lease, .. } = call {
            self.of.entry(who).or_insert(*lease);
        }
        self.of.get(who).copied().filter(|_| self.layout == Layout::Queue)
    }
}

/// The answer to a keep-alive: its header, and the TTL in seconds.
pub type KeepAliveResult = Result<(Header, i64), CallError>;

/// What a watch reports.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "most reports are changes")]
pub enum WatchReport {
    Created(Header),
    Changed(Header, WatchedChange),
    Ended(CallError),
}

/// Everything that both etcds can do. The identity of the caller (`who`) decides which candidate key a call is about.
pub trait TestedEtcd {
    fn behaviour(&self) -> Behaviour;

    /// The time since some fixed point.
    fn clock(&self) -> Duration;

    /// By how much later than in the protocol something may be seen.
    fn slack(&self) -> Duration;

    async fn rest(&mut self, time: Duration) -> Result<()>;

    /// Sends a call with this timeout.
    async fn send(&mut self, who: &'static str, member: usize, patience: Duration, call: Call) -> Result<SentCall>;

    /// The result of the call.
    async fn outcome(&mut self, sent: SentCall) -> Result<Result<Response, CallError>>;

    /// Sends one keep-alive with this timeout, on the stream to this member.
    async fn keep_alive(&mut self, member: usize, patience: Duration, lease: LeaseId) -> Result<KeepAliveResult>;

    /// Opens a watch for this candidate.
    async fn watch(
        &mut self,
        who: &'static str,
        member: usize,
        target: WatchTarget,
        from: Revision,
    ) -> Result<SentCall>;

    /// What the watch reports next, if that comes within this time.
    async fn heard(&mut self, watch: SentCall, within: Duration) -> Result<Option<WatchReport>>;

    /// Returns when the operation has been carried out.
    async fn operate(&mut self, operation: OperatorAction) -> Result<()>;

    /// The member that the others take for the leader.
    async fn leader(&mut self) -> Result<usize>;

    /// SIGKILL.
    async fn kill(&mut self, member: usize) -> Result<()>;

    /// Returns when the member answers.
    async fn restart(&mut self, member: usize) -> Result<()>;

    /// SIGSTOP.
    async fn stop(&mut self, member: usize) -> Result<()>;

    /// SIGCONT.
    async fn continue_process(&mut self, member: usize) -> Result<()>;

    /// From now on writes to its disk do not return.
    async fn stall(&mut self, member: usize) -> Result<()>;

    /// Writes to its disk return again, also those that have been waiting.
    async fn end_stall(&mut self, member: usize) -> Result<()>;

    /// Writes until the store refuses.
    async fn fill(&mut self) -> Result<()>;

    /// Makes room, and disarms the alarm.
    async fn make_room(&mut self) -> Result<()>;

    /// Deletes all data. The addresses stay the same.
    async fn wipe(&mut self) -> Result<()>;
}
