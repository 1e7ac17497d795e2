//! What goes wrong, and when.

use std::time::Duration;

use crate::random::SeededRandom;
use crate::record::{CALM, FaultDraw, HolderEdit, LAST, MachineTarget, SidecarFault, SidecarFaultKind};
use crate::world::{MachineFault, PlannedFault};
use crate::{FaultProfile, Scenario};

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
    Sidecar(SidecarFault),
    WatchGoesSilent { whom: MachineTarget, ends_after: u64 },
    CacheLags { server: usize, by: u64 },
    ServerFreezes { server: usize, lasts: u64 },
    ServerDies { server: usize, lasts: u64 },
    StoreIsDown { lasts: u64 },
    Throttles { retry_after: Duration, lasts: u64 },
    WritesAreAnsweredLate { by: u64, lasts: u64 },
    WatchesFail { how: WatchFault, lasts: u64 },
    Refuses { lasts: u64 },
    ClientStops { client: usize },
    Deletes { again: bool },
    Edits(HolderEdit),
    Restores { age: u64, bumps_revision: bool, restart_after: u64 },
    MovesToAnotherCluster { restart_after: u64 },
}

impl LeaseFault {
    /// Its name in the summary.
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Self::Sidecar(fault) => fault.kind(),
            Self::WatchGoesSilent { .. } => "watch silent",
            Self::CacheLags { .. } => "watch cache behind",
            Self::ServerFreezes { .. } => "API server frozen",
            Self::ServerDies { .. } => "API server killed",
            Self::StoreIsDown { .. } => "store down",
            Self::Throttles { .. } => "API server throttles",
            Self::Refuses { .. } => "API server refuses",
            Self::ClientStops { .. } => "client-go program stopped",
            Self::Deletes { .. } => "object deleted",
            Self::Edits(edit) => edit.kind(),
            Self::Restores { bumps_revision: false, .. } => "store restored",
            Self::Restores { bumps_revision: true, .. } => "store restored with a higher revision",
            Self::MovesToAnotherCluster { .. } => "object restored into another cluster",
            Self::WritesAreAnsweredLate { .. } => "writes answered late",
            Self::WatchesFail { .. } => "watches refused, throttled or ended",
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
            let mut chance = FaultDraw::new(&mut random, machines, at);
            PlannedFault { at, fault: draw(&mut chance, scenario.profile, servers, clients) }
        })
        .collect();
    plan.sort_by_key(|planned| planned.at);
    plan
}

/// The arms of [`draw`] that are drawn in a fault profile.
const fn kinds_of(profile: FaultProfile) -> &'static [usize] {
    match profile {
        FaultProfile::Operators => &[0, 1, 3, 4, 7, 8, 9, 10, 11, 17, 17, 18, 18, 19, 19, 20, 20, 21],
        FaultProfile::Fading => &[7, 7, 8, 8, 8, 8, 9, 10, 11, 13, 0],
        FaultProfile::Handovers => &[3, 4, 4, 5, 5, 5, 6, 8, 8, 10, 0],
        FaultProfile::Restarts => &[0, 3, 4, 5, 8, 22, 23, 24, 25, 25, 25, 25],
        FaultProfile::Copies => &[3, 4, 5, 5, 5, 9, 17, 22, 23, 24, 26, 26, 27],
        _ => &[0, 0, 1, 2, 3, 4, 5, 6, 7, 7, 8, 8, 9, 10, 11, 12, 13, 14, 15, 16],
    }
}

fn draw(chance: &mut FaultDraw<'_>, profile: FaultProfile, servers: usize, clients: usize) -> LeaseFault {
    use SidecarFaultKind::{AppIll, Cut, Kill, Pause, Resign, Slow, StopGuest, Terminate, WallJump};
    let whom = chance.whom;
    match chance.one_of(kinds_of(profile)) {
        kind @ 0..=8 => {
            let kind = [Pause, StopGuest, WallJump, Kill, Terminate, Resign, AppIll, Cut, Slow][kind];
            LeaseFault::Sidecar(chance.sidecar_fault(kind))
        }
        9 => LeaseFault::WatchGoesSilent { whom, ends_after: chance.seconds(5, 120) },
        10 => LeaseFault::CacheLags {
            server: chance.random.below(servers),
            by: chance.random.nanos(Duration::ZERO, Duration::from_secs(6)),
        },
        11 => LeaseFault::ServerFreezes { server: chance.random.below(servers), lasts: chance.seconds(1, 20) },
        12 => LeaseFault::ServerDies { server: chance.random.below(servers), lasts: chance.seconds(0, 30) },
        13 => LeaseFault::StoreIsDown { lasts: chance.seconds(1, 40) },
        14 => LeaseFault::Throttles { retry_after: Duration::from_secs(1), lasts: chance.seconds(1, 15) },
        15 => LeaseFault::Refuses { lasts: chance.seconds(1, 30) },
        16 if clients > 0 => LeaseFault::ClientStops { client: chance.random.below(clients) },
        16 => LeaseFault::Sidecar(SidecarFault::Machine(
            MachineTarget::Holder,
            MachineFault::Kill { rest: chance.time(5) },
        )),
        17 => LeaseFault::Deletes { again: false },
        18 => LeaseFault::Deletes { again: chance.random.coin() },
        19 => LeaseFault::Edits(HolderEdit::Nobody),
        20 => LeaseFault::Edits(chance.one_of(&[HolderEdit::Stranger, HolderEdit::Standby])),
        kind @ (21 | 26) => LeaseFault::Restores {
            age: chance.seconds(0, 40),
            bumps_revision: kind == 26,
            restart_after: chance.seconds(5, 25),
        },
        22 => LeaseFault::WritesAreAnsweredLate { by: chance.seconds(0, 10), lasts: chance.seconds(5, 60) },
        23 => LeaseFault::Sidecar(chance.sidecar_fault(SidecarFaultKind::HearsLate)),
        24 => LeaseFault::WatchesFail { how: WatchFault::draw(chance.random), lasts: chance.seconds(5, 60) },
        25 => LeaseFault::Sidecar(chance.sidecar_fault(SidecarFaultKind::RestartsBriefly)),
        _ => LeaseFault::MovesToAnotherCluster { restart_after: chance.seconds(5, 25) },
    }
}
