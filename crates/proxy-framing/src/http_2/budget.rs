//! How many frames without a payload a connection may receive. No flow-control window limits them.
//!
//! h2 allows a hundred empty DATA frames in the whole life of a connection, which would cut a long stream whose sender
//! flushes an empty buffer now and then. So the port keeps these frames from h2, and has a budget that refills.
//!
//! DATA frames that contain only padding still count towards h2's hundred.

use std::io::{self, ErrorKind};
use std::time::Duration;

/// All 1,024 streams of a connection can send several empty frames at the same moment.
pub const EMPTY_FRAMES_MAX: u32 = 10_000;
/// One frame is refunded in this time, so each stream can send a few empty frames a second as a heartbeat.
const REFUND_INTERVAL: Duration = Duration::from_micros(200);
/// A frame with headers or data refunds so many, so a sender that flushes around each message has no limit of speed.
const REFUNDED_FRAMES: u32 = 8;

/// Whether a connection has ended because its peer exceeded this budget, or one of h2's own limits against floods.
pub fn is_flood(error: &h2::Error) -> bool {
    error.get_io().is_some_and(|error| error.kind() == ErrorKind::QuotaExceeded)
        || (error.is_library() && error.reason() == Some(h2::Reason::ENHANCE_YOUR_CALM))
}

pub(super) struct Budget {
    /// The time at which all frames so far will have been refunded.
    full_at: Duration,
}

impl Budget {
    pub(super) const FULL: Self = Self { full_at: Duration::ZERO };

    pub(super) fn spend(&mut self, now: Duration) -> io::Result<()> {
        self.full_at = self.full_at.max(now) + REFUND_INTERVAL;
        if self.full_at > now + REFUND_INTERVAL * EMPTY_FRAMES_MAX {
            return Err(io::Error::new(ErrorKind::QuotaExceeded, "too many empty HTTP/2 frames"));
        }
        Ok(())
    }

    pub(super) fn refund(&mut self) {
        self.full_at = self.full_at.saturating_sub(REFUND_INTERVAL * REFUNDED_FRAMES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_and_data_refill_the_budget_but_never_beyond_its_size() {
        for (seconds, refunds, allowed) in [(0, 0, 0), (0, 1, 8), (1, 0, 5000), (3600, 0, 10_000), (0, 5000, 10_000)] {
            let (mut budget, start) = (Budget::FULL, Duration::from_secs(100));
            (0..EMPTY_FRAMES_MAX).for_each(|_| budget.spend(start).unwrap());
            (0..refunds).for_each(|_| budget.refund());
            let now = start + Duration::from_secs(seconds);
            assert_eq!((0..20_000).position(|_| budget.spend(now).is_err()), Some(allowed));
        }
    }
}
