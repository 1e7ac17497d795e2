//! A request to start a job: which job, how often it runs, and which start this is.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::WallTime;
use bellwether_types::timings::{LEASE_TTL_MAX, LEASE_TTL_MIN};

/// The longest DNS label, because the name becomes part of the name of a Lease.
const NAME_BYTES_MAX: usize = 63;
/// Half of it must be more than the difference between the clocks of two machines.
const INTERVAL_MIN: Duration = Duration::from_secs(10);
/// A leap year.
const INTERVAL_MAX: Duration = Duration::from_hours(366 * 24);
/// The times of a schedule are at least a minute apart. A replica without the schedule is some seconds off.
pub const SAME_TIME_WITHIN: Duration = Duration::from_secs(30);

/// The name of a job, unique in its election.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobName(Arc<str>);

impl JobName {
    /// Parses a name.
    ///
    /// # Errors
    /// Why it is not valid, as a phrase that follows the quoted text.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let fits = text.len() <= NAME_BYTES_MAX
            && text.chars().all(|c| alphanumeric(c) || matches!(c, '-' | '_'))
            && text.starts_with(alphanumeric)
            && text.ends_with(alphanumeric);
        if fits {
            Ok(Self(text.into()))
        } else {
            Err(
                "is not the name of a job; use up to 63 lower-case letters, digits, '-' and '_', with a letter or digit at \
                 both ends",
            )
        }
    }

    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for JobName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The usual time from one run to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobInterval(Duration);

impl JobInterval {
    /// Checks that the interval is between ten seconds and a year.
    ///
    /// # Errors
    /// Why it is not valid, as a phrase that follows the quoted text.
    pub fn new(interval: Duration) -> Result<Self, &'static str> {
        if interval < INTERVAL_MIN {
            Err("is too short, as the clocks of two machines can differ by seconds; choose 10s or more")
        } else if interval > INTERVAL_MAX {
            Err("is longer than a year; choose 8784h or less")
        } else {
            Ok(Self(interval))
        }
    }

    /// The interval itself.
    #[must_use]
    pub const fn interval(self) -> Duration {
        self.0
    }

    /// Half of the interval. Two times are different scheduled times if they are at least this far apart. This allows
    /// for clocks that differ, and for days with 23 or 25 hours.
    #[must_use]
    pub fn half(self) -> Duration {
        self.0 / 2
    }
}

/// The id of one intended start, a UUID. A second request with the same id is about the same start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(u128);

impl RunId {
    /// Makes an id from random bits, as a UUID of version 4.
    #[must_use]
    pub const fn random(bits: u128) -> Self {
        const VERSION: u128 = 0xf << 76;
        const VARIANT: u128 = 0b11 << 62;
        Self((bits & !VERSION & !VARIANT) | (4 << 76) | (0b10 << 62))
    }

    /// The id for a second start by the same process.
    pub(super) const fn successor(self) -> Self {
        Self::random(self.0.wrapping_add(1))
    }

    /// Parses a UUID of any version.
    ///
    /// # Errors
    /// Why it is not valid, as a phrase that follows the quoted text.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        const FAULT: &str = "is not a UUID; make a new one for each start, for example with uuidgen";
        let bytes = text.as_bytes();
        let fits = |(place, byte): (usize, &u8)| match place {
            8 | 13 | 18 | 23 => *byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        };
        if bytes.len() != 36 || !bytes.iter().enumerate().all(fits) {
            return Err(FAULT);
        }
        u128::from_str_radix(&text.replace('-', ""), 16).map(Self).map_err(|_not_hexadecimal| FAULT)
    }
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = format!("{:032x}", self.0);
        let parts = [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]];
        f.write_str(&parts.join("-"))
    }
}

/// For a command that bellwether watches: the run is lost if it is not renewed for this long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeepAlive {
    ttl: Duration,
    /// Whether another machine may start it again when it is lost.
    pub take_over: bool,
}

impl KeepAlive {
    /// Checks the time. It has the same limits as the lease of an election.
    ///
    /// # Errors
    /// Why it is not valid, as a phrase that follows the quoted text.
    pub fn new(ttl: Duration, take_over: bool) -> Result<Self, &'static str> {
        if (LEASE_TTL_MIN..=LEASE_TTL_MAX).contains(&ttl) {
            Ok(Self { ttl, take_over })
        } else {
            Err("is out of range; choose 2s to 1h")
        }
    }

    /// How long the run stays valid without a renewal.
    #[must_use]
    pub const fn ttl(self) -> Duration {
        self.ttl
    }

    /// When to read the record again to see whether the run goes on: after as much time as its machine has between two
    /// renewals.
    #[must_use]
    pub fn look_again_after(self) -> Duration {
        self.ttl / 3
    }
}

/// The scheduled times before and after that of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Neighbours {
    /// The one before.
    pub previous: WallTime,
    /// The one after.
    pub next: WallTime,
}

impl Neighbours {
    /// Whether the three times can come from a crontab: in this order, and at least a minute apart.
    #[must_use]
    pub fn are_around(self, slot: WallTime) -> bool {
        slot.since(self.previous).min(self.next.since(slot)) >= Duration::from_mins(1)
    }
}

/// A hash of a command with its arguments, or of a function. Arguments can be secret, so it has only eight bits: one in 256
/// guesses matches it by chance. It must have no changing salt, because each new value would reveal eight more bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CommandHash(pub u8);

impl CommandHash {
    /// Reads two hexadecimal digits.
    ///
    /// # Errors
    /// When the text is anything else.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let is_valid = text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let hash = u8::from_str_radix(text, 16).ok().filter(|_| is_valid);
        hash.map(Self).ok_or("must have exactly two hexadecimal digits, because a longer hash could reveal an argument")
    }
}

impl fmt::Display for CommandHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02x}", self.0)
    }
}

/// A request: may this start begin?
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartRequest {
    /// The id of the start.
    pub run: RunId,
    /// How often the job runs.
    pub every: JobInterval,
    /// The scheduled time; `None`: the time of the answer, or with `again` that of the last run.
    pub slot: Option<WallTime>,
    /// They are known if `slot` comes from a schedule.
    pub neighbours: Option<Neighbours>,
    /// How the run is renewed; `None`: it is not, and its end may never be reported.
    pub keep_alive: Option<KeepAlive>,
    /// Whether to start although this scheduled time has had its run.
    pub again: bool,
    /// Whether to start if the run of this scheduled time has failed.
    pub retry_failed: bool,
    /// The time that the start itself has named, before a schedule made `slot` of it.
    pub named_time: Option<WallTime>,
    /// The file name of the program.
    pub program: Option<Arc<str>>,
    /// It tells two commands with the same program apart.
    pub command_hash: Option<CommandHash>,
    /// In a renewal: the replica that took the run. A sidecar can restart under another identity.
    pub taken_by: Option<Identity>,
}

impl StartRequest {
    /// A start that knows only how often its job runs.
    #[must_use]
    pub const fn every(run: RunId, every: JobInterval) -> Self {
        Self {
            run,
            every,
            slot: None,
            neighbours: None,
            keep_alive: None,
            again: false,
            retry_failed: false,
            named_time: None,
            program: None,
            command_hash: None,
            taken_by: None,
        }
    }

    /// Its scheduled time, between those before and after it; `None`: the start has no schedule.
    #[must_use]
    pub fn times(&self) -> Option<[WallTime; 3]> {
        self.neighbours.zip(self.slot).map(|(it, slot)| [it.previous, slot, it.next])
    }

    /// Whether this start, if it is for `slot`, is for an earlier scheduled time than `other`, for the same one, or for a
    /// later one.
    #[must_use]
    pub fn compare(&self, slot: WallTime, other: WallTime) -> Ordering {
        let (from, to) = match self.neighbours {
            Some(neighbours) => (slot.before(SAME_TIME_WITHIN), neighbours.next.before(SAME_TIME_WITHIN)),
            None => (slot.before(self.every.half()), slot.after(self.every.half())),
        };
        if other <= from {
            Ordering::Greater
        } else if other >= to {
            Ordering::Less
        } else {
            Ordering::Equal
        }
    }

    /// A start for the second of three scheduled times. Its interval is the shorter gap, so that replicas that know
    /// only intervals can tell the three apart.
    #[must_use]
    pub fn scheduled(run: RunId, [previous, slot, next]: [WallTime; 3]) -> Self {
        let gap = slot.since(previous).min(next.since(slot));
        let start = Self::every(run, JobInterval(gap.clamp(INTERVAL_MIN, INTERVAL_MAX)));
        if Sabotage::NoSchedule.is_on() {
            return start;
        }
        Self { slot: Some(slot), neighbours: Some(Neighbours { previous, next }), ..start }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_label_values_in_lower_case_and_without_dots() {
        for name in ["nightly", "a", "backup-2", "7", "db_dump"] {
            assert_eq!(JobName::parse(name).map(|name| name.to_string()), Ok(name.to_owned()));
        }
        for other in ["", "-a", "a-", "Nightly", "_a", "a_", "a.b", "a/b", "ä", &"x".repeat(64)] {
            assert!(JobName::parse(other).is_err(), "{other}");
        }
    }

    #[test]
    fn intervals_that_clocks_cannot_tell_apart_are_refused() {
        assert!(JobInterval::new(Duration::from_secs(9)).is_err());
        assert!(JobInterval::new(Duration::from_hours(24 * 367)).is_err());
        assert_eq!(JobInterval::new(Duration::from_hours(24)).map(JobInterval::half), Ok(Duration::from_hours(12)));
    }

    #[test]
    fn a_text_that_is_not_a_uuid_is_refused() {
        let uuid = "01890a5d-ac96-774b-bcce-b302099a8057";
        assert_eq!(RunId::parse(&uuid.to_uppercase()).map(|run| run.to_string()), Ok(uuid.to_owned()));
        for other in [
            "",
            "nightly",
            "01890a5dac96774bbcceb302099a8057",
            "01890a5d-ac96-774b-bcce-b302099a805",
            &uuid.replace('0', "+"),
        ] {
            assert!(RunId::parse(other).is_err(), "{other}");
        }
    }

    #[test]
    fn an_id_can_be_parsed_from_its_text() {
        for bits in [0, 1, 1 << 127, 0x0123_4567_89ab_cdef_fedc_ba98_7654_3210, u128::MAX] {
            let run = RunId::random(bits);
            assert_eq!(RunId::parse(&run.to_string()), Ok(run));
            assert_eq!(&run.to_string()[14..15], "4");
        }
    }
}
