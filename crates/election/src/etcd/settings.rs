//! The settings of an etcd lock.

/// How many candidates at the front of the line watch the lock key: the leader, the heir, and six more that claim the
/// lock if the candidates ahead of them are alive but stuck. Most elections have fewer candidates. Each candidate that
/// etcd notifies of a failover costs some tens of microseconds of etcd's time.
/// The others learn of a new leader about 0.2 s later.
/// If all eight have died, a failover can wait until their leases have expired.
pub const FRONT_SIZE: usize = 8;

/// The settings of a lock that consists of keys in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EtcdKeys {
    /// The number of endpoints, at least 1.
    pub endpoints: usize,
    /// How many candidates at the front of the line, including the leader, watch the lock key itself. Only tests use
    /// another number than [`FRONT_SIZE`].
    pub front: usize,
    /// Which keys the election has.
    pub layout: Layout,
}

/// Which keys an election in etcd has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// One key is the lock. Below it, each candidate has a candidate key. The candidate keys decide who claims next.
    Key,
    /// Each candidate has a key below a prefix, named after its lease. The oldest of these keys is the lock. Go's
    /// `concurrency` package, etcd's `v3election` and `v3lock` services, and `etcdctl elect` and `lock` use the same
    /// layout.
    Queue,
}

impl EtcdKeys {
    /// The default layout, for an etcd with this number of endpoints.
    #[must_use]
    pub const fn new(endpoints: usize) -> Self {
        Self { endpoints, front: FRONT_SIZE, layout: Layout::Key }
    }
}
