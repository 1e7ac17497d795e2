//! What each search covers.

use bellwether_types::protections::Sabotage;
use models::StoreKind;

use super::step::Step;
use super::step::Step::{ChangeServer, Freeze, Lag, Release, Take, Tick};

/// A [bound](crate::Bound) of the model of named locks.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    pub(super) name: &'static str,
    pub(super) controls: &'static [Sabotage],
    pub(super) kind: StoreKind,
    /// The leases of both processes, in ticks.
    pub(super) leases: [u64; 2],
    /// These steps lead to the first state. After each, the store serves all calls.
    pub(super) start: &'static [Step],
    pub(super) left: Left,
    pub(super) order: Order,
    pub(super) reaches: &'static [Sight],
}

/// When the calls are served that no fault has disturbed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Order {
    /// At once, one after the other. That leaves few enough states for `make test-slow`.
    Fixed,
    /// Each lands and is answered at any point before the next tick. All other steps can come in between.
    Any,
}

/// How many more steps of each kind may happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Left {
    pub ticks: u8,
    /// New owners at each process.
    pub takes: [u8; 2],
    pub faults: u8,
    pub freezes: u8,
    pub server_changes: u8,
    /// Only for a bound without faults and freezes, or no holder could notice the deletion in time.
    pub may_delete: bool,
}

impl Left {
    /// For the steps before the first state.
    pub const PLENTY: Self = left(9, [9, 9], 9, 9, 9);
}

const fn left(ticks: u8, takes: [u8; 2], faults: u8, freezes: u8, server_changes: u8) -> Left {
    Left { ticks, takes, faults, freezes, server_changes, may_delete: false }
}

/// Something that can happen without breaking a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sight {
    /// An owner gets the lock that another has released.
    Handover,
    /// An owner gets the lock that another has not released.
    Takeover,
    /// A holder learns that its session has ended.
    LostLock,
    /// A claim is written again on a new server, or moved to a new session.
    Rewrite,
    /// A claim is written after its call has failed.
    LateClaim,
    /// A holder learns that an operator has deleted its claim.
    DeletedClaim,
}

impl Sight {
    pub const fn bit(self) -> u8 {
        1 << self as u8
    }
}

const A_HOLDS: &[Step] = &[Take(0)];
const B_HAS_A_SESSION: &[Step] = &[Take(1), Release(1)];
/// The replica server has a's session, but not its claim.
const A_HOLDS_UNREPLICATED: &[Step] = &[Take(0), Release(0), Tick, Lag, Take(0)];

const RECORDS: Bound = Bound {
    name: "",
    controls: &[],
    kind: StoreKind::Lease,
    leases: [2, 2],
    start: &[],
    left: Left::PLENTY,
    order: Order::Fixed,
    reaches: &[Sight::Handover, Sight::Takeover],
};
const POSTGRES: Bound =
    Bound { kind: StoreKind::Postgres, reaches: &[Sight::Handover, Sight::Takeover, Sight::Rewrite], ..RECORDS };
const ETCD: Bound = Bound {
    kind: StoreKind::Etcd,
    reaches: &[Sight::Handover, Sight::Takeover, Sight::LostLock, Sight::Rewrite],
    ..RECORDS
};

/// The searches of `make test-slow`.
pub const SMALL: &[Bound] = &[
    Bound {
        name: "takeover",
        controls: &[
            Sabotage::NoSessionEnd,
            Sabotage::NoSessionWait,
            Sabotage::LocksOutliveSession,
            Sabotage::NoAnswerWait,
            Sabotage::NoMargin,
            Sabotage::LatestSend,
        ],
        start: A_HOLDS,
        left: left(3, [0, 1], 1, 0, 0),
        reaches: &[Sight::Handover, Sight::Takeover, Sight::LostLock],
        ..RECORDS
    },
    Bound {
        name: "sweep",
        controls: &[Sabotage::SessionReadFirst],
        start: B_HAS_A_SESSION,
        left: left(1, [1, 1], 1, 0, 0),
        reaches: &[Sight::Handover, Sight::LateClaim],
        ..RECORDS
    },
    Bound {
        name: "deletion",
        controls: &[Sabotage::NoAudit],
        start: A_HOLDS,
        left: Left { may_delete: true, ..left(4, [0, 1], 0, 0, 0) },
        reaches: &[Sight::Handover, Sight::DeletedClaim],
        ..RECORDS
    },
    Bound {
        name: "failover",
        controls: &[Sabotage::NoServerWait, Sabotage::NoRewrite, Sabotage::RewriteOnOpenServer],
        start: A_HOLDS_UNREPLICATED,
        left: left(2, [0, 1], 1, 0, 1),
        ..POSTGRES
    },
    Bound {
        name: "longer-lease",
        controls: &[Sabotage::NoLongestLease],
        leases: [3, 2],
        start: &[Take(0), Release(0), Tick, Lag, Take(0), Freeze(0), ChangeServer],
        left: left(3, [0, 1], 0, 0, 0),
        ..POSTGRES
    },
    Bound {
        name: "lost-raise",
        controls: &[Sabotage::NoShortestLease],
        leases: [3, 2],
        start: &[Take(1), Release(1), Lag, Take(0), Freeze(0), ChangeServer],
        left: left(3, [0, 1], 0, 0, 0),
        reaches: &[Sight::Takeover],
        ..POSTGRES
    },
    Bound {
        name: "lost-server-record",
        controls: &[Sabotage::NoShortestLease, Sabotage::NoFirstLease],
        leases: [20, 2],
        start: &[Lag, Take(0), Freeze(0), ChangeServer, Take(1)],
        left: left(15, [0, 0], 0, 0, 0),
        reaches: &[Sight::Takeover],
        ..POSTGRES
    },
    Bound {
        name: "etcd",
        controls: &[
            Sabotage::NoRaftTermCheck,
            Sabotage::NoConfirm,
            Sabotage::NoSessionMove,
            Sabotage::RightBeforeMove,
            Sabotage::RevokeBeforeMove,
        ],
        start: A_HOLDS,
        left: left(3, [0, 1], 1, 0, 1),
        ..ETCD
    },
];

/// The searches of `make soak`. Each begins with a holder and a waiter, because earlier steps would multiply the states.
pub const LARGE: &[Bound] = &[
    Bound {
        name: "takeover-any-order",
        order: Order::Any,
        start: &[Take(0), Take(1), Tick],
        left: left(2, [0, 0], 0, 1, 0),
        ..RECORDS
    },
    Bound {
        name: "failover-any-order",
        order: Order::Any,
        start: &[Take(0), Release(0), Tick, Lag, Take(0), ChangeServer, Take(1)],
        left: left(2, [0, 0], 1, 0, 0),
        ..POSTGRES
    },
    Bound {
        name: "etcd-any-order",
        order: Order::Any,
        start: &[Take(0), Take(1)],
        left: left(3, [0, 0], 0, 1, 0),
        reaches: &[Sight::Handover, Sight::Takeover, Sight::LostLock],
        ..ETCD
    },
    Bound {
        name: "move-any-order",
        order: Order::Any,
        start: &[Take(0), Take(1), ChangeServer],
        left: left(2, [0, 0], 0, 1, 0),
        reaches: &[Sight::Handover, Sight::Takeover, Sight::Rewrite],
        ..ETCD
    },
];
