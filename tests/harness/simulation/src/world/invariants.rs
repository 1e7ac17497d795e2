//! The invariants that the driver checks, whatever the store.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::Violation;

/// Whether an invariant holds.
pub(crate) type InvariantResult = Result<(), Violation>;

pub(crate) fn broken(invariant: &'static str, what: String) -> InvariantResult {
    Err(Violation { invariant, what })
}

/// If a deadline has passed already when its turn ends, the loop spins and takes processor time from the application.
pub(super) fn no_hot_loop(node: usize, now: Instant, due: Option<Instant>) -> InvariantResult {
    match due {
        // That control limits a leader by a promise that has ended already, so it needs a second turn.
        _ if Sabotage::BoundWhenConfirmed.is_on() => Ok(()),
        Some(due) if due <= now => broken("no_hot_loop", format!("{node}: due at {due:?}, handled at {now:?}")),
        Some(_) | None => Ok(()),
    }
}

/// One input may cause only a handful of effects: the queue of effects has no other limit.
pub(super) fn effects_per_input_are_bounded(node: usize, effects: usize, most: usize) -> InvariantResult {
    if effects <= most {
        return Ok(());
    }
    broken("effects_per_input_are_bounded", format!("{node}: {effects} effects of one input"))
}

/// A command that is asked to stop is killed after the stop time at the latest. Otherwise it could outlive the lease.
pub(super) fn stops_within_the_stop_time(
    node: usize,
    now: Instant,
    kill_at: Instant,
    stop_time: Duration,
) -> InvariantResult {
    if kill_at <= now.after(stop_time) {
        return Ok(());
    }
    broken("stops_within_the_stop_time", format!("{node} kills at {kill_at:?}, told at {now:?}, G {stop_time:?}"))
}

#[test]
fn only_values_beyond_their_limit_are_a_violation() {
    let (at, stop_time) = (Instant::from_nanos, Duration::from_nanos(2));
    no_hot_loop(0, at(5), Some(at(6))).unwrap();
    no_hot_loop(0, at(5), Some(at(5))).unwrap_err();
    effects_per_input_are_bounded(0, 12, 12).unwrap();
    effects_per_input_are_bounded(0, 13, 12).unwrap_err();
    stops_within_the_stop_time(0, at(5), at(7), stop_time).unwrap();
    stops_within_the_stop_time(0, at(5), at(8), stop_time).unwrap_err();
}
