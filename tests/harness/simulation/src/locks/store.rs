//! The state of the modelled store. `cluster` and `server` apply the calls to it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bellwether_locks::{Claim, Slot};
use bellwether_types::records::Stored;
use models::{ClaimStore, StoreKind};

use super::call::Sent;
use super::plan::draw_cluster;
use crate::etcd::{ClusterOptions, ModelledCluster, Ticket};
use crate::random::SeededRandom;

pub(super) enum Store {
    Server(Box<SingleServer>),
    Cluster(Box<Cluster>),
}

impl Store {
    /// The true claims and sessions.
    pub const fn records(&self) -> &ClaimStore {
        match self {
            Self::Server(server) => &server.records,
            Self::Cluster(cluster) => cluster.etcd.claims(),
        }
    }

    pub fn server(&mut self) -> &mut SingleServer {
        let Self::Server(server) = self else { unreachable!("a plan for etcd has no such event") };
        server
    }

    pub fn cluster(&mut self) -> &mut Cluster {
        let Self::Cluster(cluster) = self else { unreachable!("only a plan for etcd has such an event") };
        cluster
    }
}

/// The ticket of a request is the number of its call or of its watch.
pub(super) struct Cluster {
    pub etcd: ModelledCluster,
    pub options: ClusterOptions,
    /// How many of a hundred calls during the faults go to any member, as they do through a balancer or as a second try.
    pub roaming: u64,
    /// The calls that a member has, and has not answered.
    pub asked: BTreeMap<Ticket, Sent>,
    /// The member that was the leader at its last fault.
    pub former_leader: usize,
    pub elections: u64,
    pub stale_revokes: usize,
}

impl Cluster {
    pub fn draw(seed: u64) -> Self {
        let mut random = SeededRandom::of(seed, "cluster");
        let (options, roaming) = (draw_cluster(&mut random), random.pick(&[0, 0, 10, 50]));
        let etcd = ModelledCluster::new(options.clone());
        Self { etcd, options, roaming, asked: BTreeMap::new(), former_leader: 0, elections: 0, stale_revokes: 0 }
    }
}

pub(super) struct SingleServer {
    pub records: ClaimStore,
    /// Earlier states that a replica server or a cache may have, each with the time of its end.
    pub history: VecDeque<(Duration, ClaimStore)>,
    /// The state before the last raise of the longest lease. A replica server can lag that far.
    pub before_raise: Option<ClaimStore>,
    pub down_until: Duration,
    /// Rewrites that arrive only after a release of their slot.
    pub held_back: Vec<Sent>,
    /// The last claim that was released.
    pub released: Option<(Slot, Stored<Claim>)>,
}

impl SingleServer {
    pub fn new(kind: StoreKind) -> Self {
        let (records, history) = (ClaimStore::new(kind), VecDeque::new());
        Self { records, history, before_raise: None, down_until: Duration::ZERO, held_back: Vec::new(), released: None }
    }
}
