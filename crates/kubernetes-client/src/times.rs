//! The times in Kubernetes' objects. k8s-openapi has another major version of jiff than the rest of the program.

use bellwether_types::time::WallTime;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, Time};
use k8s_openapi::jiff::Timestamp;

/// `None` before 1677 and after 2262.
pub fn wall_time_of(time: &Time) -> Option<WallTime> {
    i64::try_from(time.0.as_nanosecond()).ok().map(WallTime::from_unix_nanos)
}

/// The type of an Event's time.
pub fn micro_time(time: WallTime) -> MicroTime {
    let nanoseconds = i128::from(time.unix_nanos());
    MicroTime(Timestamp::from_nanosecond(nanoseconds).expect("64 bits of nanoseconds end in the year 2262"))
}
