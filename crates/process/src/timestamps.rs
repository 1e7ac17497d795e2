//! Conversions of times for JSON.

use std::time::Duration;

use bellwether_types::time::WallTime;
use jiff::Timestamp;

/// A time for JSON, with nanoseconds.
pub fn timestamp(time: WallTime) -> Timestamp {
    Timestamp::from_nanosecond(i128::from(time.unix_nanos())).expect("64 bits of nanoseconds end in the year 2262")
}

/// `None` before 1677 and after 2262.
pub fn wall_time(time: Timestamp) -> Option<WallTime> {
    i64::try_from(time.as_nanosecond()).ok().map(WallTime::from_unix_nanos)
}

/// Reads RFC 3339.
pub fn parse_time(text: &str) -> Option<WallTime> {
    text.parse().ok().and_then(wall_time)
}

/// RFC 3339 in UTC, to the second.
pub fn seconds(at: WallTime) -> String {
    let whole = at.unix_nanos().div_euclid(1_000_000_000);
    // An `i64` of nanoseconds reaches from 1677 to 2262. A timestamp can hold more than that.
    Timestamp::from_second(whole).unwrap_or(Timestamp::UNIX_EPOCH).to_string()
}

/// Whole milliseconds, rounded down.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
