//! Points in time. The core never reads a clock: it gets the time with every input.

use std::fmt;
use std::time::Duration;

/// A point on the boot clock: nanoseconds since the machine started, including the time in suspend.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(u64);

impl Instant {
    /// The instant `nanos` nanoseconds after boot.
    #[must_use]
    pub const fn from_nanos(nanos: u64) -> Self {
        Self(nanos)
    }

    /// Nanoseconds since boot.
    #[must_use]
    pub const fn nanos(self) -> u64 {
        self.0
    }

    /// This instant plus `by`. Stays at the largest instant instead of wrapping.
    #[must_use]
    pub const fn after(self, by: Duration) -> Self {
        Self(self.0.saturating_add(nanos_of(by)))
    }

    /// This instant minus `by`. Stays at boot instead of wrapping.
    #[must_use]
    pub const fn before(self, by: Duration) -> Self {
        Self(self.0.saturating_sub(nanos_of(by)))
    }

    /// The time from `earlier` to this instant, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "boot+{:?}", Duration::from_nanos(self.0))
    }
}

/// A point on the wall clock: nanoseconds since 1970-01-01T00:00:00Z. It is shown to people, and it helps to detect
/// that the boot clock stood still. No deadline is measured on it alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallTime(i64);

impl WallTime {
    /// The wall time `nanos` nanoseconds after the Unix epoch.
    #[must_use]
    pub const fn from_unix_nanos(nanos: i64) -> Self {
        Self(nanos)
    }

    /// Nanoseconds after the Unix epoch.
    #[must_use]
    pub const fn unix_nanos(self) -> i64 {
        self.0
    }

    /// This time plus `by`. Stays at the largest time instead of wrapping.
    #[must_use]
    pub const fn after(self, by: Duration) -> Self {
        Self(self.0.saturating_add_unsigned(nanos_of(by)))
    }

    /// This time minus `by`. Stays at the smallest time instead of wrapping.
    #[must_use]
    pub const fn before(self, by: Duration) -> Self {
        Self(self.0.saturating_sub_unsigned(nanos_of(by)))
    }

    /// The time from `earlier` to this time, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        if self.0 > earlier.0 { Duration::from_nanos(self.0.abs_diff(earlier.0)) } else { Duration::ZERO }
    }

    /// The time between both, whichever is earlier.
    pub fn distance(self, other: Self) -> Duration {
        self.since(other).max(other.since(self))
    }
}

/// Both clocks, read at the same moment by `clock.rs` and passed to the core with every input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClockReading {
    /// The boot clock. Every deadline is measured on it.
    pub boot: Instant,
    /// The wall clock at the same moment.
    pub wall: WallTime,
}

impl ClockReading {
    /// The wall clock minus the boot clock, in nanoseconds. Only a change of this number has a meaning: if it grows,
    /// the wall clock was set forward or the boot clock stood still.
    #[must_use]
    pub const fn wall_lead(&self) -> i128 {
        self.wall.0 as i128 - self.boot.0 as i128
    }
}

/// The instant from which a candidate must not act as leader any more.
///
/// It has passed when the boot clock has reached it. It has also passed when the wall clock has gained more than the
/// safety margin on the boot clock since the renewal was sent. The reason: a hypervisor can stop a guest together with
/// its boot clock (live migration, snapshot), while the lease continues to expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Until {
    boot: Instant,
    wall_lead: i128,
    wall_tolerance: Duration,
}

impl Until {
    /// `sent` is the reading taken *before* the renewal was sent, `ttl` the lifetime that it gives.
    #[must_use]
    pub fn from_renewal(sent: ClockReading, ttl: Duration, margin: Duration) -> Self {
        Self { boot: sent.boot.after(ttl).before(margin), wall_lead: sent.wall_lead(), wall_tolerance: margin }
    }

    /// The instant on the boot clock. A timer should wake the driver then.
    #[must_use]
    pub const fn boot(&self) -> Instant {
        self.boot
    }

    /// The same, but earlier by this time.
    #[must_use]
    pub const fn earlier(self, by: Duration) -> Self {
        Self { boot: self.boot.before(by), ..self }
    }

    /// The largest [`ClockReading::wall_lead`] at which it has not passed, in nanoseconds. The guardian needs it to check
    /// the same instant in its own process.
    #[must_use]
    pub const fn wall_bound(&self) -> i128 {
        self.wall_lead + nanos_of(self.wall_tolerance) as i128
    }

    /// How much the wall clock may gain before that counts as a jump. The guardian needs it to compute
    /// [`Self::corrected_for_jump`] in its own process.
    #[must_use]
    pub const fn wall_tolerance(&self) -> Duration {
        self.wall_tolerance
    }

    /// The same instant, or `bound` if that is earlier.
    #[must_use]
    pub fn at_most(self, bound: Instant) -> Self {
        Self { boot: self.boot.min(bound), ..self }
    }

    /// The instant that has passed as soon as one of the two has.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let stricter = if self.wall_bound() <= other.wall_bound() { self } else { other };
        stricter.at_most(self.boot.min(other.boot))
    }

    /// Whether the candidate must have stopped acting by `now`.
    #[must_use]
    pub fn passed(&self, now: ClockReading) -> bool {
        now.boot >= self.boot || self.clock_jumped(now)
    }

    /// Whether the wall clock has gained more than the margin on the boot clock.
    #[must_use]
    pub fn clock_jumped(&self, now: ClockReading) -> bool {
        now.wall_lead() - self.wall_lead > i128::from(nanos_of(self.wall_tolerance))
    }

    /// The same instant, corrected for a boot clock that stood still. If the wall clock has gained more than the
    /// margin, the instant is earlier by the whole gain.
    #[must_use]
    pub fn corrected_for_jump(&self, now: ClockReading) -> Instant {
        if !self.clock_jumped(now) {
            return self.boot;
        }
        let ahead = u64::try_from(now.wall_lead() - self.wall_lead).unwrap_or(u64::MAX);
        self.boot.before(Duration::from_nanos(ahead))
    }

    /// The time left, or zero if it has passed.
    #[must_use]
    pub fn remaining(&self, now: ClockReading) -> Duration {
        if self.passed(now) { Duration::ZERO } else { self.boot.since(now.boot) }
    }
}

/// The nanoseconds in `duration`, or the largest number if it is longer than 584 years.
const fn nanos_of(duration: Duration) -> u64 {
    let whole = duration.as_secs().saturating_mul(1_000_000_000);
    whole.saturating_add(duration.subsec_nanos() as u64)
}

#[cfg(test)]
#[expect(clippy::unchecked_time_subtraction, reason = "a test that subtracts too much should panic")]
mod tests {
    use super::*;

    const NANO: Duration = Duration::from_nanos(1);
    const TTL: Duration = Duration::from_secs(15);
    const MARGIN: Duration = Duration::from_secs(3);

    fn reading(boot: u64, wall: i64) -> ClockReading {
        ClockReading { boot: Instant::from_nanos(boot), wall: WallTime::from_unix_nanos(wall) }
    }

    fn until() -> Until {
        Until::from_renewal(reading(1_000_000_000, 5_000_000_000), TTL, MARGIN)
    }

    /// The reading `by` after the renewal was sent, with the wall clock ahead by `wall_ahead` nanoseconds.
    fn later(by: Duration, wall_ahead: i64) -> ClockReading {
        let by = i64::try_from(by.as_nanos()).expect("a test does not last 292 years");
        reading(1_000_000_000 + by.cast_unsigned(), 5_000_000_000 + by + wall_ahead)
    }

    #[test]
    fn until_is_sent_plus_ttl_minus_margin_to_the_nanosecond() {
        assert_eq!(until().boot(), Instant::from_nanos(13_000_000_000));
        assert!(!until().passed(later(TTL - MARGIN - NANO, 0)));
        assert!(until().passed(later(TTL - MARGIN, 0)));
        assert_eq!(until().remaining(later(TTL - MARGIN - NANO, 0)), NANO);
        assert_eq!(until().remaining(later(TTL, 0)), Duration::ZERO);
    }

    #[test]
    fn until_passes_early_if_the_wall_clock_gains_more_than_the_margin() {
        let margin = i64::try_from(MARGIN.as_nanos()).expect("3 s fit into an i64");
        assert!(!until().passed(later(Duration::ZERO, margin)));
        assert!(until().passed(later(Duration::ZERO, margin + 1)));
        assert_eq!(until().remaining(later(Duration::ZERO, margin + 1)), Duration::ZERO);
    }

    #[test]
    fn the_guardian_gets_the_same_bound_for_the_wall_clock() {
        let at_the_margin = later(NANO, 3_000_000_000);
        assert_eq!((until().wall_bound(), until().wall_tolerance()), (at_the_margin.wall_lead(), MARGIN));
    }

    #[test]
    fn a_wall_clock_set_back_changes_nothing() {
        assert!(!until().passed(later(Duration::ZERO, i64::MIN / 2)));
        assert!(until().passed(later(TTL, i64::MIN / 2)));
    }

    #[test]
    fn a_ttl_shorter_than_the_margin_has_passed_from_the_start() {
        let sent = reading(10_000_000_000, 0);
        assert!(Until::from_renewal(sent, Duration::from_secs(2), MARGIN).passed(sent));
        let at_boot = reading(0, 0);
        assert!(
            Until::from_renewal(at_boot, Duration::from_secs(2), MARGIN).passed(at_boot),
            "a time before boot counts as the time of the boot"
        );
    }

    #[test]
    fn a_bound_never_extends_until() {
        let earlier = Instant::from_nanos(2_000_000_000);
        assert_eq!(until().at_most(earlier).boot(), earlier);
        assert_eq!(until().at_most(Instant::from_nanos(u64::MAX)).boot(), until().boot());
    }

    #[test]
    fn two_limits_together_have_the_earlier_end_and_the_stricter_wall_clock() {
        let strict = Until::from_renewal(later(Duration::ZERO, 0), TTL * 2, NANO);
        for both in [until().and(strict), strict.and(until())] {
            assert_eq!(both.boot(), until().boot());
            assert!(!both.passed(later(NANO, 1)) && both.passed(later(NANO, 2)));
        }
    }

    #[test]
    fn instants_saturate_instead_of_wrapping() {
        let end = Instant::from_nanos(u64::MAX);
        assert_eq!(end.after(NANO), end);
        assert_eq!(Instant::from_nanos(0).before(NANO), Instant::from_nanos(0));
        assert_eq!(Instant::from_nanos(1).after(Duration::MAX), end);
        assert_eq!(Instant::from_nanos(1).since(Instant::from_nanos(2)), Duration::ZERO);
    }
}

/// Shows a duration in the format of the flags, rounded down to milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HumanDuration(pub Duration);

impl fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest_ms = self.0.as_millis();
        if rest_ms == 0 {
            return f.write_str("0s");
        }
        for (unit, unit_ms) in [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)] {
            let count = rest_ms / unit_ms;
            if count > 0 {
                write!(f, "{count}{unit}")?;
            }
            rest_ms %= unit_ms;
        }
        Ok(())
    }
}
