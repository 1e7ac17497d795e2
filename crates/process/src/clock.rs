//! The only `now()` of the program.
//!
//! The boot clock (`CLOCK_BOOTTIME`) keeps running while the machine sleeps. So a lease that expired during the sleep
//! is seen as expired. Timers only wake the loop: this clock decides whether something has expired, at every request.

use bellwether_types::time::{ClockReading, Instant, WallTime};
use nix::time::{ClockId, clock_gettime};

/// Reads both clocks.
///
/// # Panics
/// Never on Linux, which has both clocks.
#[must_use]
pub fn now() -> ClockReading {
    ClockReading {
        boot: Instant::from_nanos(
            u64::try_from(nanos(ClockId::CLOCK_BOOTTIME)).expect("the boot clock starts at 0 and only grows"),
        ),
        wall: WallTime::from_unix_nanos(nanos(ClockId::CLOCK_REALTIME)),
    }
}

fn nanos(clock: ClockId) -> i64 {
    let time = clock_gettime(clock).expect("Linux has had both clocks since 2.6.39");
    time.tv_sec() * 1_000_000_000 + time.tv_nsec()
}
