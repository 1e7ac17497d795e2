//! What each search covers.

use std::time::Duration;

use bellwether_election::{LockKind, RecordKind};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, WallTime};
use bellwether_types::timings::{FAILOVER_TIME_MIN, PING_INTERVAL_MAX, StopTime, Timings, TimingsRequest};

use self::Fault::{Cut, Deafness, Delay, Failover, Freeze, Isolation, Resignation, Restart};
use self::Sight::{EarlySuccessor, LateWrite, OldRenewal, ResumedTerm, Rewrite, SecondDeputy};
use crate::deputy::step::Step::{self, Join, Tick};

/// An answer that is one tick late still counts, on each clock.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(750);
/// Shorter than each lease, so that a new leader in etcd must move its keys.
const SESSION_TTL: Duration = Duration::from_secs(3);

/// A [bound](crate::Bound) of the deputy's model.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    pub(crate) name: &'static str,
    pub(crate) controls: &'static [Sabotage],
    pub(crate) kind: LockKind,
    pub(crate) lease: Duration,
    /// `None`: the default deputy. The margin of each one here is a quarter of it.
    pub(crate) failover_time: Option<Duration>,
    pub(crate) answer_validity: Duration,
    /// On the clock of replica A.
    pub(crate) tick: Duration,
    /// The clock of A is a quarter slower than all others. That uses up both margins, so nothing else may be late.
    pub(crate) has_slow_clock: bool,
    /// These steps lead to the first state. After each, all messages arrive.
    pub(crate) start: &'static [Step],
    pub(crate) ticks: u8,
    pub(crate) faults: u8,
    pub(crate) kinds: &'static [Fault],
    /// Faults begin only up to this tick. They can end at any time.
    pub(crate) fault_ticks: u8,
    pub(crate) order: Order,
    pub(crate) reaches: &'static [Sight],
}

/// In which order the messages arrive that no fault holds up. All of them arrive before the next tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// The oldest first. A fault can begin between any two, and ends when all have arrived.
    Fixed,
    /// In any order that their connections allow. A fault can also end between any two.
    Any,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A call, an answer, a watch or one direction of a connection is held up. A call may also fail, and land later.
    Delay,
    /// A connection of the heartbeat breaks.
    Cut,
    Freeze,
    /// A replica does not reach the store.
    Isolation,
    /// A replica receives nothing from the network, but all that it sends arrives.
    Deafness,
    /// A process dies, and the next one starts with its saved state.
    Restart,
    Resignation,
    /// PostgreSQL promotes a replica server, which may lack writes. etcd elects another leader.
    Failover,
}

/// Something that can happen without a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Sight {
    /// A candidate claims after a deputy's release, before the lease has ended.
    EarlySuccessor,
    /// A leads with a deputy, although its last renewal is older than the failover time.
    OldRenewal,
    /// A leads with another id than that of its first deputy.
    SecondDeputy,
    /// A leads after a restart.
    ResumedTerm,
    /// A write lands after its sender has stopped waiting.
    LateWrite,
    /// A leader writes over an old row, or moves its keys after an election in etcd.
    Rewrite,
}

impl Bound {
    /// The longest that the failover time allows is a quarter of it. The default deputy allows none.
    pub(crate) fn stop_time(&self) -> Duration {
        self.failover_time.map_or_default(|_| self.tick)
    }

    pub(crate) fn timings(&self) -> Timings {
        let request = TimingsRequest {
            lease_ttl: Some(self.lease),
            keepalive_interval: Some(self.lease / 4),
            attempt_timeout: Some(ATTEMPT_TIMEOUT),
            safety_margin: Some(self.lease / 4),
            answer_validity: Some(self.answer_validity),
            stop_time: StopTime::Given(self.stop_time()),
            failover_time: self.failover_time,
            session_ttl: Some(SESSION_TTL),
            ..TimingsRequest::default()
        };
        let timings = Timings::new(request).expect("the timings of a bound are valid");
        self.failover_time.map_or(timings.with_default_deputy(), |_| Ok(timings)).expect("they suit the default")
    }

    pub(crate) fn clock(&self, replica: u8, ticks: u8) -> ClockReading {
        let tick =
            if replica > 0 && self.has_slow_clock { self.tick * 4 / 3 + Duration::from_nanos(1) } else { self.tick };
        let passed = Duration::from_hours(1) + tick * u32::from(ticks);
        ClockReading { boot: Instant::from_nanos(0).after(passed), wall: WallTime::from_unix_nanos(0).after(passed) }
    }
}

const ALL: &[Fault] = &[Delay, Cut, Freeze, Isolation, Restart, Resignation, Failover];
const OF_TIMING: &[Fault] = &[Delay, Cut, Freeze];

/// What a fault in the first tick can show within five.
const SOON: &[Sight] = &[EarlySuccessor, SecondDeputy, ResumedTerm];

/// B has started, and is about to call A.
const B_JOINS: &[Step] = &[Join];
const B_IS_DEPUTY: &[Step] = &[Join, Tick];

/// It lasts twelve ticks, so it outlasts the bounds that have it.
const LONG_LEASE: Duration = Duration::from_secs(8);

/// One fault of any kind, at any time. A promise lasts three ticks, and the lease six.
const LEASE: Bound = Bound {
    name: "lease",
    controls: &[],
    kind: LockKind::Record(RecordKind::Lease),
    lease: Duration::from_secs(4),
    failover_time: Some(Duration::from_secs(2)),
    answer_validity: Duration::from_secs(1),
    tick: Duration::from_millis(500),
    has_slow_clock: true,
    start: B_IS_DEPUTY,
    ticks: 8,
    faults: 1,
    kinds: ALL,
    fault_ticks: 8,
    order: Order::Fixed,
    reaches: &[EarlySuccessor, OldRenewal, SecondDeputy, ResumedTerm, LateWrite],
};
const ROW: Bound = Bound {
    name: "row",
    kind: LockKind::Record(RecordKind::Replicated),
    reaches: &[EarlySuccessor, OldRenewal, SecondDeputy, ResumedTerm, LateWrite, Rewrite],
    ..LEASE
};
const ETCD: Bound = Bound { name: "etcd", kind: LockKind::etcd(1), ..ROW };

/// Faults while the first deputy is named.
const NAMING: Bound = Bound {
    name: "naming",
    start: B_JOINS,
    ticks: 5,
    faults: 3,
    kinds: OF_TIMING,
    fault_ticks: 1,
    reaches: &[EarlySuccessor, SecondDeputy, LateWrite],
    ..LEASE
};
const FAILOVER: Bound = Bound {
    name: "failover",
    lease: LONG_LEASE,
    ticks: 5,
    faults: 2,
    kinds: &[Freeze, Isolation, Failover],
    fault_ticks: 4,
    reaches: &[EarlySuccessor, SecondDeputy, Rewrite],
    ..ROW
};

/// Without other faults, the search also checks that such a leader keeps its deputy.
const DEAF: Bound = Bound {
    name: "lease-deaf",
    controls: &[Sabotage::NoStoreTest],
    lease: LONG_LEASE,
    ticks: 10,
    kinds: &[Deafness],
    reaches: &[EarlySuccessor],
    ..LEASE
};

/// A promise lasts four ticks, and the lease eight.
const DEFAULT: Bound = Bound {
    name: "default",
    lease: LONG_LEASE,
    failover_time: None,
    tick: Duration::from_millis(750),
    fault_ticks: 4,
    ..LEASE
};
/// A promise lasts three ticks, and the lease twelve.
const ONE_SECOND: Bound = Bound {
    name: "one-second",
    failover_time: Some(FAILOVER_TIME_MIN),
    answer_validity: Duration::from_millis(500),
    tick: Duration::from_millis(250),
    // A needs two more of these ticks until it leads.
    start: &[Tick, Tick, Join, Tick],
    reaches: &[EarlySuccessor, OldRenewal, SecondDeputy, ResumedTerm],
    ..LEASE
};

/// The bounds for `make test-slow`.
pub const SMALL: &[Bound] = &[
    Bound {
        controls: &[
            Sabotage::PromiseAlone,
            Sabotage::PromiseFromAnswer,
            Sabotage::NoPromiseMargin,
            Sabotage::NoPromiseWait,
        ],
        ..LEASE
    },
    ROW,
    ETCD,
    Bound { controls: &[Sabotage::NoPromiseMargin], ..DEFAULT },
    Bound { controls: &[Sabotage::NoPromiseMargin], ..ONE_SECOND },
    DEAF,
    Bound { name: "row-deaf", controls: &[], kind: ROW.kind, ..DEAF },
    Bound { name: "etcd-deaf", controls: &[], kind: ETCD.kind, ..DEAF },
    Bound { name: "two-standbys", controls: &[Sabotage::AnyPromiseCounts], start: &[Join, Tick, Join, Tick], ..LEASE },
    Bound {
        name: "etcd-frozen-leader",
        controls: &[Sabotage::FreeWithoutLock],
        lease: LONG_LEASE,
        start: &[Join, Tick, Step::Freeze(0)],
        ticks: 5,
        reaches: &[EarlySuccessor, SecondDeputy, ResumedTerm, LateWrite, Rewrite],
        ..ETCD
    },
    Bound { controls: &[Sabotage::BoundWhenConfirmed, Sabotage::LongAnswers, Sabotage::FreeOnSight], ..NAMING },
    Bound { controls: &[Sabotage::RewriteWithoutPromise], ..FAILOVER },
    Bound {
        name: "lease-two-faults",
        controls: &[Sabotage::FreeWhenSent, Sabotage::ReleaseUnnamed, Sabotage::ResumeKeepsDeputy],
        ticks: 7,
        faults: 2,
        fault_ticks: 2,
        ..LEASE
    },
    Bound {
        name: "leader-without-store",
        controls: &[Sabotage::PromiseAfterRelease, Sabotage::SameIdAgain],
        lease: LONG_LEASE,
        start: &[Join, Tick, Step::Isolate(0)],
        ticks: 6,
        faults: 2,
        kinds: OF_TIMING,
        fault_ticks: 4,
        reaches: &[EarlySuccessor, OldRenewal, SecondDeputy, LateWrite],
        ..LEASE
    },
    Bound {
        name: "frozen-deputy",
        controls: &[Sabotage::ReleaseOfOldRecord, Sabotage::CopiedDeputy],
        start: &[Join, Tick, Step::Freeze(1)],
        fault_ticks: 3,
        ..FAILOVER
    },
];

/// The bounds for `make soak`.
pub const LARGE: &[Bound] = &[
    Bound { name: "row-default", kind: ROW.kind, ..DEFAULT },
    Bound { name: "etcd-default", kind: ETCD.kind, ..DEFAULT },
    Bound { name: "row-one-second", kind: ROW.kind, ..ONE_SECOND },
    Bound { name: "etcd-one-second", kind: ETCD.kind, ..ONE_SECOND },
    Bound { name: "lease-three-faults", start: B_IS_DEPUTY, ticks: 5, fault_ticks: 2, ..NAMING },
    Bound { name: "row-two-faults", ticks: 5, faults: 2, fault_ticks: 2, reaches: SOON, ..ROW },
    Bound { name: "etcd-two-faults", ticks: 5, faults: 2, fault_ticks: 1, reaches: SOON, ..ETCD },
    Bound { name: "etcd-naming", kind: ETCD.kind, ticks: 3, faults: 2, fault_ticks: 0, ..NAMING },
    Bound {
        name: "long-answers",
        answer_validity: Duration::from_secs(3),
        ticks: 9,
        faults: 1,
        fault_ticks: 9,
        ..NAMING
    },
    Bound {
        name: "short-ticks",
        tick: PING_INTERVAL_MAX,
        has_slow_clock: false,
        // A needs two more of these ticks until it leads.
        start: &[Tick, Tick, Join, Tick],
        ticks: 14,
        fault_ticks: 14,
        ..LEASE
    },
    Bound { name: "deaf-and-more", controls: &[], start: &[Join, Tick, Step::Deafen(0)], kinds: ALL, ..DEAF },
    Bound { name: "any-order", ticks: 5, fault_ticks: 1, order: Order::Any, reaches: SOON, ..LEASE },
];
