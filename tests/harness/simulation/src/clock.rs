//! The two clocks of a machine, computed from the true time, which only the world knows.

use std::time::Duration;

use bellwether_types::time::{ClockReading, Instant, WallTime};

const MILLION: i128 = 1_000_000;
const SECOND: u64 = 1_000_000_000;

/// A true time or a span, in the unit of the agenda.
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).expect("a run lasts only minutes")
}

/// `time × by ÷ over`. Most products fit into 64 bits, whose division is many times faster.
fn scaled(time: u64, by: u64, over: u64) -> i128 {
    time.checked_mul(by)
        .map_or_else(|| i128::from(time) * i128::from(by) / i128::from(over), |it| i128::from(it / over))
}

/// A boot clock with a rate of its own, which stops together with the guest, and a wall clock that can be set.
#[derive(Clone, Debug)]
pub struct MachineClock {
    /// By how many parts in a million the boot clock runs faster than the true clock.
    drift: i64,
    boot_at_start: i128,
    stood_still: i128,
    wall_lead: i128,
    /// Since when the hypervisor has stopped the guest and its boot clock.
    stopped_at: Option<u64>,
}

impl MachineClock {
    /// `drift` is in parts of a million.
    pub fn new(drift: i64) -> Self {
        Self {
            drift,
            // Booted an hour ago.
            boot_at_start: i128::from(3600 * SECOND),
            stood_still: 0,
            wall_lead: i128::from(1_700_000_000 * SECOND),
            stopped_at: None,
        }
    }

    /// In parts of a million.
    const fn speed(&self) -> u64 {
        (1_000_000 + self.drift).cast_unsigned()
    }

    fn run(&self, now: u64) -> i128 {
        scaled(now, self.speed(), 1_000_000)
    }

    fn boot(&self, now: u64) -> i128 {
        self.boot_at_start + self.run(self.stopped_at.unwrap_or(now)) - self.stood_still
    }

    /// What both clocks show at this true time.
    pub fn reading(&self, now: u64) -> ClockReading {
        let boot = self.boot(now);
        ClockReading {
            boot: Instant::from_nanos(u64::try_from(boot).expect("boot clocks start at 0")),
            wall: WallTime::from_unix_nanos(i64::try_from(boot + self.wall_lead).expect("the time is in this century")),
        }
    }

    /// The first true time at which the boot clock shows `boot`, unless the clock is stopped before.
    pub fn reaches(&self, boot: Instant) -> Duration {
        let run = i128::from(boot.nanos()) - self.boot_at_start + self.stood_still;
        let speed = MILLION + i128::from(self.drift);
        let at = (run * MILLION + speed - 1).div_euclid(speed).max(0);
        Duration::from_nanos(u64::try_from(at).expect("the time is within the run"))
    }

    /// When a timer for `boot` rings: just after that time.
    pub(crate) fn true_time(&self, boot: Instant) -> u64 {
        nanos(self.reaches(boot)) + 1
    }

    /// The true time at which the boot clock has counted `span` since `start`. The clock must not stop after `start`.
    pub fn after(&self, start: Duration, span: Duration) -> Duration {
        self.reaches(self.reading(nanos(start)).boot.after(span))
    }

    /// How much true time passes while the boot clock counts `span`.
    pub(crate) fn true_span(&self, span: Duration) -> u64 {
        u64::try_from(scaled(nanos(span), 1_000_000, self.speed())).expect("shorter than a run")
    }

    /// The hypervisor stops the guest.
    pub(crate) fn stop(&mut self, now: u64) {
        self.stopped_at.get_or_insert(now);
    }

    pub(crate) const fn is_stopped(&self) -> bool {
        self.stopped_at.is_some()
    }

    /// The guest runs again. The hypervisor corrects the wall clock, but not the boot clock.
    /// Returns how long the guest was stopped, in true time.
    pub(crate) fn resume(&mut self, now: u64) -> u64 {
        let Some(since) = self.stopped_at.take() else { return 0 };
        self.stood_still += self.run(now) - self.run(since);
        // The hypervisor knows only the true time.
        self.wall_lead += i128::from(now - since);
        now - since
    }

    /// The wall clock is set, forward or back.
    pub(crate) fn wall_jumps(&mut self, by: i64) {
        self.wall_lead += i128::from(by);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_is_due_when_the_clock_shows_it_whatever_its_rate() {
        for drift in [-60_000, -1, 0, 1, 60_000] {
            let clock = MachineClock::new(drift);
            let boot = clock.reading(7 * SECOND).boot.after(Duration::from_millis(1234));
            let at = clock.true_time(boot);
            assert!(clock.reading(at).boot >= boot, "{drift}");
            assert!(clock.reading(at - 1000).boot < boot, "{drift}");
        }
    }

    #[test]
    fn the_boot_clock_stops_with_the_guest_and_the_wall_clock_does_not() {
        let mut clock = MachineClock::new(0);
        let before = clock.reading(SECOND);
        clock.stop(SECOND);
        assert_eq!(clock.reading(5 * SECOND), before);
        clock.resume(5 * SECOND);
        let after = clock.reading(5 * SECOND);
        assert_eq!(after.boot, before.boot);
        assert_eq!(after.wall_lead() - before.wall_lead(), i128::from(4 * SECOND));
    }
}
