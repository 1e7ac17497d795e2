//! The bounds that a user's timings must keep.

use std::time::Duration;

/// The shortest lease TTL. It is etcd's own minimum with the default election timeout of 1 s: ceil(1.5 × 1 s).
pub const LEASE_TTL_MIN: Duration = Duration::from_secs(2);
/// The longest lease TTL. After a crash there may be no leader for that long, so more than an hour must be a mistake.
pub const LEASE_TTL_MAX: Duration = Duration::from_hours(1);
/// The shortest keep-alive interval, attempt timeout and safety margin. Shorter ones cost more than they protect.
pub(super) const TIMING_MIN: Duration = Duration::from_millis(10);
/// The shortest `--failover-time`. With less, a ping would time out before TCP has repeated a lost packet (200 ms).
pub const FAILOVER_TIME_MIN: Duration = Duration::from_secs(1);
