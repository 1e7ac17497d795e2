//! The clock that responses are computed with. Tests replace it.

use bellwether_types::time::ClockReading;

/// Reads both clocks: [`bellwether_process::clock::now`] outside of tests.
pub type Clock = fn() -> ClockReading;
