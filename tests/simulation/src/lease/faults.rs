//! What goes wrong, and when.

use std::time::Duration;

use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::world::{MachineFault, PausePoint, PlannedFault};
use crate::{Scenario, Weather};

/// The first fault comes after this time.
const CALM: Duration = Duration::from_secs(3);
/// From here on nothing goes wrong any more.
pub(super) const HEAL: Duration = Duration::from_secs(150);
/// Every fault that has an end has ended by then.
const LAST: Duration = Duration::from_secs(140);

/// The machines that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MachineTarget {
    /// The machine that holds the lock at that moment.
    Holder,
    Machine(usize),
    Everybody,
}

/// What happens to each watch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WatchFault {
    /// The Role does not allow it.
    Refused,
    Throttled,
    /// A proxy ends it at once, without an error.
    Ended,
}

impl WatchFault {
    pub(super) fn draw(random: &mut SeededRandom) -> Self {
        [Self::Refused, Self::Throttled, Self::Ended][random.below(3)]
    }
}

/// One fault. Times are nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LeaseFault {
    Machine(MachineTarget, MachineFault),
    IsCut { whom: MachineTarget, to: bool, back: bool, lasts: u64 },
    IsSlow { whom: MachineTarget, most: Duration, lasts: u64 },
    WatchGoesSilent { whom: MachineTarget, ends_after: u64 },
    CacheLags { server: usize, by: u64 },
    ServerFreezes { server: usize, lasts: u64 },
    ServerDies { server: usize, lasts: u64 },
    StoreIsDown { lasts: u64 },
    Throttles { retry_after: Duration, lasts: u64 },
    WritesAreAnsweredLate { by: u64, lasts: u64 },
    HearsLate { whom: MachineTarget, by: u64, lasts: u64 },
    WatchesFail { how: WatchFault, lasts: u64 },
    RestartsBriefly { shorter_lease: bool, lives: u64, is_killed: bool },
    Refuses { lasts: u64 },
    ClientStops { client: usize },
    Deletes { again: bool },
    Clears,
    Overwrites,
    Restores { age: u64, bumps_revision: bool, restart_after: u64 },
    MovesToAnotherCluster { restart_after: u64 },
}

impl LeaseFault {
    /// Its name in the summary.
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Self::Machine(_, fault) => fault.kind(),
            Self::IsCut { .. } => "network cut",
            Self::IsSlow { .. } => "network slow",
            Self::WatchGoesSilent { .. } => "watch silent",
            Self::CacheLags { .. } => "watch cache behind",
            Self::ServerFreezes { .. } => "API server frozen",
            Self::ServerDies { .. } => "API server killed",
            Self::StoreIsDown { .. } => "store down",
            Self::Throttles { .. } => "API server throttles",
            Self::Refuses { .. } => "API server refuses",
            Self::ClientStops { .. } => "client-go program stopped",
            Self::Deletes { .. } => "object deleted",
            Self::Clears => "holder removed by an operator",
            Self::Overwrites => "holder replaced by an operator",
            Self::Restores { bumps_revision: false, .. } => "store restored",
            Self::Restores { bumps_revision: true, .. } => "store restored with a higher revision",
            Self::MovesToAnotherCluster { .. } => "object restored into another cluster",
            Self::WritesAreAnsweredLate { .. } => "writes answered late",
            Self::HearsLate { .. } => "answers and changes late",
            Self::WatchesFail { .. } => "watches refused, throttled or ended",
            Self::RestartsBriefly { .. } => "holder restarted for a moment",
        }
    }
}

/// The faults of a seed, in the order of their times.
pub(super) fn plan(
    scenario: &Scenario,
    machines: usize,
    servers: usize,
    clients: usize,
) -> Vec<PlannedFault<LeaseFault>> {
    let mut random = SeededRandom::of(scenario.seed, "lease faults");
    let count = 4 + random.below(16);
    let mut plan: Vec<_> = (0..count)
        .map(|_| {
            let at = random.nanos(CALM, LAST);
            let most = nanos(LAST) - at;
            PlannedFault { at, fault: draw(&mut random, scenario.weather, [machines, servers, clients], most) }
        })
        .collect();
    plan.sort_by_key(|planned| planned.at);
    plan
}

/// The arms of [`draw`] that a weather chooses from.
const fn kinds_of(weather: Weather) -> &'static [usize] {
    match weather {
        Weather::Operators => &[0, 1, 3, 4, 7, 8, 9, 10, 11, 17, 17, 18, 18, 19, 20, 21],
        Weather::Fading => &[7, 7, 8, 8, 8, 8, 9, 10, 11, 13, 0],
        Weather::Handovers => &[3, 4, 4, 5, 5, 5, 6, 8, 8, 10, 0],
        Weather::Restarts => &[0, 3, 4, 5, 8, 22, 23, 24, 25, 25, 25, 25],
        Weather::Copies => &[3, 4, 5, 5, 5, 9, 17, 22, 23, 24, 26, 26, 27],
        _ => &[0, 0, 1, 2, 3, 4, 5, 6, 7, 7, 8, 8, 9, 10, 11, 12, 13, 14, 15, 16],
    }
}

fn draw(
    random: &mut SeededRandom,
    weather: Weather,
    [machines, servers, clients]: [usize; 3],
    most: u64,
) -> LeaseFault {
    let seconds = |random: &mut SeededRandom, least: u64, longest: u64| {
        random.nanos(Duration::from_secs(least), Duration::from_secs(longest)).min(most)
    };
    let time = |random: &mut SeededRandom, longest: u64| Duration::from_nanos(seconds(random, 0, longest));
    let whom = match random.below(8) {
        0..4 => MachineTarget::Holder,
        4..7 => MachineTarget::Machine(random.below(machines)),
        _ => MachineTarget::Everybody,
    };
    let one = if whom == MachineTarget::Everybody { MachineTarget::Holder } else { whom };
    let kinds = kinds_of(weather);
    match kinds[random.below(kinds.len())] {
        0 => {
            let place = [None, Some(PausePoint::BeforeAnything), Some(PausePoint::InBetween)][random.below(3)];
            let lasts = time(random, 25);
            let in_turn = |place| MachineFault::PauseInTurn { place, lasts };
            LeaseFault::Machine(one, place.map_or(MachineFault::Pause { lasts }, in_turn))
        }
        1 => LeaseFault::Machine(one, MachineFault::StopGuest { lasts: time(random, 25) }),
        2 => {
            let by = [-3600, -2, 1, 5, 3600][random.below(5)] * 1_000_000_000;
            LeaseFault::Machine(one, MachineFault::WallJump { by })
        }
        3 => LeaseFault::Machine(one, MachineFault::Kill { rest: time(random, 20) }),
        4 => LeaseFault::Machine(one, MachineFault::Terminate { rest: time(random, 20) }),
        5 => {
            let cooldown = Duration::from_secs([0, 1, 30][random.below(3)]);
            LeaseFault::Machine(MachineTarget::Holder, MachineFault::Resign { cooldown })
        }
        6 => LeaseFault::Machine(whom, MachineFault::AppIll { lasts: time(random, 30) }),
        7 => {
            let (to, back) = [(true, false), (false, true), (true, true)][random.below(3)];
            LeaseFault::IsCut { whom, to, back, lasts: seconds(random, 1, 30) }
        }
        8 => {
            let longest = Duration::from_secs([1, 3, 8][random.below(3)]);
            LeaseFault::IsSlow { whom, most: longest, lasts: seconds(random, 5, 40) }
        }
        9 => LeaseFault::WatchGoesSilent { whom, ends_after: seconds(random, 5, 120) },
        10 => LeaseFault::CacheLags {
            server: random.below(servers),
            by: random.nanos(Duration::ZERO, Duration::from_secs(6)),
        },
        11 => LeaseFault::ServerFreezes { server: random.below(servers), lasts: seconds(random, 1, 20) },
        12 => LeaseFault::ServerDies { server: random.below(servers), lasts: seconds(random, 0, 30) },
        13 => LeaseFault::StoreIsDown { lasts: seconds(random, 1, 40) },
        14 => LeaseFault::Throttles { retry_after: Duration::from_secs(1), lasts: seconds(random, 1, 15) },
        15 => LeaseFault::Refuses { lasts: seconds(random, 1, 30) },
        16 if clients > 0 => LeaseFault::ClientStops { client: random.below(clients) },
        16 => LeaseFault::Machine(MachineTarget::Holder, MachineFault::Kill { rest: time(random, 5) }),
        17 => LeaseFault::Deletes { again: false },
        18 => LeaseFault::Deletes { again: random.coin() },
        19 => LeaseFault::Clears,
        20 => LeaseFault::Overwrites,
        kind @ (21 | 26) => LeaseFault::Restores {
            age: seconds(random, 0, 40),
            bumps_revision: kind == 26,
            restart_after: seconds(random, 5, 25),
        },
        22 => LeaseFault::WritesAreAnsweredLate { by: seconds(random, 0, 10), lasts: seconds(random, 5, 60) },
        23 => LeaseFault::HearsLate { whom, by: seconds(random, 0, 15), lasts: seconds(random, 5, 60) },
        24 => LeaseFault::WatchesFail { how: WatchFault::draw(random), lasts: seconds(random, 5, 60) },
        25 => LeaseFault::RestartsBriefly {
            shorter_lease: random.coin(),
            lives: seconds(random, 0, 2),
            is_killed: random.coin(),
        },
        _ => LeaseFault::MovesToAnotherCluster { restart_after: seconds(random, 5, 25) },
    }
}
