//! The fault profile `overload`: one fault that lasts for the whole run, and the time without a leader that it may
//! cost. All sidecars have the default timings.

use std::time::Duration;

use super::checks::GapLimits;
use super::faults::{LeaseFault, WatchFault};
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::record::{MachineTarget, SidecarFault};
use crate::world::{MachineFault, PlannedFault};

/// The leader stops: up to 2 s for the last answers, 1 s until a standby without a watch reads, and the claim.
const HANDOVER: GapLimits = GapLimits::in_all(Duration::from_secs(4));
/// If a watch ends just before a renewal, that renewal is reported after twice the delay. With the next one that costs up
/// to 1.6 s, and up to six watches end during the fault.
const NEW_WATCHES: GapLimits = GapLimits { each: Duration::from_secs(2), all: Duration::from_secs(10) };
/// A holder gives up after one lease without leading. It learns that up to one lease late. If it learns nothing in
/// time, its lease expires.
const REPLACEMENT: GapLimits = GapLimits::in_all(Duration::from_secs(35));
/// A standby whose watch seems to work reads when a renewal is overdue, 7.5 s after it has seen the last one.
const UNSEEN_HANDOVER: GapLimits = GapLimits::in_all(Duration::from_secs(10));
const NOTHING: GapLimits = GapLimits::in_all(Duration::ZERO);

/// The faults of a run, and how long there may be no leader after the first one.
pub(super) fn plan(seed: u64, servers: usize) -> (Vec<PlannedFault<LeaseFault>>, GapLimits) {
    let mut random = SeededRandom::of(seed, "lease overload");
    let kind = random.below(7);
    let mut seconds = |least, most| random.nanos(Duration::from_secs(least), Duration::from_secs(most));
    let (begins, lasts) = (seconds(10, 20), nanos(Duration::from_secs(120)));
    let (holder, everybody) = (MachineTarget::Holder, MachineTarget::Everybody);
    let (fault, cost) = match kind {
        0 => (LeaseFault::WritesAreAnsweredLate { by: seconds(3, 20), lasts }, HANDOVER),
        1 => (LeaseFault::Sidecar(SidecarFault::HearsLate { whom: holder, by: seconds(3, 4), lasts }), NEW_WATCHES),
        2 => (LeaseFault::Sidecar(SidecarFault::HearsLate { whom: holder, by: seconds(9, 15), lasts }), REPLACEMENT),
        3 => (LeaseFault::Throttles { retry_after: Duration::from_secs(32), lasts: seconds(1, 5) }, NOTHING),
        4 => (LeaseFault::WatchGoesSilent { whom: everybody, ends_after: lasts }, HANDOVER),
        5 => (LeaseFault::WatchesFail { how: WatchFault::draw(&mut random), lasts }, HANDOVER),
        _ => (LeaseFault::CacheLags { server: 0, by: seconds(10, 30) }, UNSEEN_HANDOVER),
    };
    let mut faults = vec![PlannedFault { at: begins, fault }];
    if let LeaseFault::CacheLags { by, .. } = fault {
        let lags = |at, by| move |server| PlannedFault { at, fault: LeaseFault::CacheLags { server, by } };
        faults.extend((1..servers).map(lags(begins, by)).chain((0..servers).map(lags(begins + lasts, 0))));
    }
    if !matches!(kind, 1..=3) {
        let at = begins + random.nanos(Duration::from_secs(30), Duration::from_secs(90));
        let fault = LeaseFault::Sidecar(SidecarFault::Machine(
            holder,
            MachineFault::Terminate { rest: Duration::from_secs(30) },
        ));
        faults.push(PlannedFault { at, fault });
    }
    (faults, cost)
}
