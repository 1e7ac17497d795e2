//! Notifies all waiting polls and event streams when the answer of `/leader` changes. One task does this for all of
//! them. So a renewal every few seconds wakes one task instead of a thousand, and one timer is enough for `until`.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;

use super::shared::Shared;

/// While this candidate leads, the clock is read at least this often. Timers do not run while the machine is suspended,
/// and no timer reports that the wall clock has jumped. The driver reads the clock as often.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest wait between two readings. A timer of less than 1 ms fires at once, so the loop would spin.
const CLOCK_CHECK_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// Notifies whenever the version changes, also when `until` passes while the driver is stuck. Never ends.
pub(super) async fn notify_of_changes(shared: Arc<Shared>) -> Infallible {
    let mut views = shared.views();
    let mut told = shared.version();
    loop {
        let view = Arc::clone(&views.borrow_and_update());
        let version = shared.version();
        if version != told {
            told = version;
            shared.notify_changed();
        }
        let now = shared.now();
        let left = view.lead.map(|lead| match lead.until.remaining(now) {
            Duration::ZERO => CLOCK_CHECK_INTERVAL,
            left => left.clamp(CLOCK_CHECK_INTERVAL_MIN, CLOCK_CHECK_INTERVAL),
        });
        tokio::select! {
            changed = views.changed() => if changed.is_err() {
                // The driver has ended, and the process is about to end.
                pending::<()>().await;
            },
            Some(()) = OptionFuture::from(left.map(tokio::time::sleep)) => {}
        }
    }
}
