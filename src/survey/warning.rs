//! A standby's warning that it has a long wait for a lock that nobody renews.

use std::sync::Arc;
use std::time::Duration;

use bellwether_kubernetes_pod::OwnPod;
use bellwether_process::input::printable;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::{debug, warn};

use super::reader::{StoreReader, StoreReading};
use super::wait::{LONG_WAIT_MIN, LockWait};

/// After an outage of the store, a live leader gets this time to renew before it is reported.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(5);
/// Stores count in whole seconds, so a silence shows this much later than it begins.
const ROUNDING_DELAY: Duration = Duration::from_secs(2);
/// One check needs three reads. The others are for failures.
const READS_MAX: usize = 6;

/// Checks the holder whenever `check` is notified, and reports each long wait once: in the log, and in an event if there
/// is a `pod`. It never returns.
pub async fn warn_of_long_waits<Never>(
    reader: Arc<StoreReader>,
    check: Arc<Notify>,
    pod: Option<OwnPod>,
    record_event: impl Fn(String),
) -> Never {
    let mut reported = None;
    loop {
        check.notified().await;
        // A check can sleep for most of a lease, which must not delay the check of a newer reason.
        let found = loop {
            tokio::select! {
                found = confirmed_wait(&reader) => break found,
                () = check.notified() => {}
            }
        };
        let Some(wait) = found else {
            reported = None;
            continue;
        };
        let which = (wait.silence().map(|silence| silence.term), *reader.own_wait.borrow());
        if wait.remaining_s >= Some(LONG_WAIT_MIN.as_secs()) && reported.replace(which) != Some(which) {
            warn!("{}", printable(&wait.sentences(&reader.lock_flags).join("; ")));
            if let Some(pod) = &pod {
                record_event(wait.sentences_with(wait.cause(), &pod.kubectl_exec(), "").join("; "));
            }
        }
    }
}

/// The wait that two reads in a row have shown. `None` if the holder renews, or the lock is free.
async fn confirmed_wait(reader: &StoreReader) -> Option<LockWait> {
    let (mut has_seen_wait, mut has_seen_holder) = (false, false);
    for _ in 0..READS_MAX {
        let read = reader.read().await;
        reader.close().await;
        let pause = match read {
            Ok(StoreReading { holder: Some(holder), .. }) if !holder.is_silent() => {
                if has_seen_wait || std::mem::replace(&mut has_seen_holder, true) {
                    return None;
                }
                holder.silent_after()?.saturating_sub(holder.unrenewed_for?) + ROUNDING_DELAY
            }
            Ok(StoreReading { wait, .. }) if has_seen_wait || wait.is_none() => return wait,
            Ok(_) => {
                has_seen_wait = true;
                CONFIRMATION_DELAY
            }
            Err(error) => {
                // The election reports a store that fails.
                debug!(error = %printable(&error.to_string()), "cannot check whether the holder renews the lock");
                has_seen_wait = false;
                CONFIRMATION_DELAY
            }
        };
        sleep(pause).await;
    }
    None
}
