//! The clock that responses are computed with. Tests replace it.

use crate::time::ClockReading;

/// Reads both clocks: [`crate::clock::now`] outside of tests.
pub type Clock = fn() -> ClockReading;
