//! A new standby's warning that the holder of the Lease has no pod, as after `helm uninstall`. With a long lease, the
//! holder's silence shows only when most of the wait is over.

use std::sync::Arc;
use std::time::Duration;

use bellwether_kubernetes_pod::{LabelConfig, is_pod_missing};
use bellwether_process::clock;
use tokio::time::sleep;

use super::reader::StoreReader;
use super::wait::{LONG_WAIT_MIN, LockWait};
use crate::driver::ElectionConfig;

/// In this time a restarted sidecar has resumed its term, and most rollouts have moved the lock.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The holder's pod may still be ending when this one starts. These checks outlast the usual grace periods.
const CHECKS_MAX: usize = 9;

/// Records one event at most, and never returns.
pub async fn warn_of_missing_holder<Never>(
    me: ElectionConfig,
    label: LabelConfig,
    reader: Arc<StoreReader>,
    record_event: impl Fn(String),
) -> Never {
    // Other stores are often shared with other clusters, and their holders need no Role to release the lock.
    let holders_are_pods = me.lock().api_server().is_some() && me.identity.as_str() == label.pod.name;
    if holders_are_pods && let Some(note) = find_missing_holder(&label, &reader).await {
        record_event(note);
    }
    std::future::pending().await
}

/// `None` as soon as the first holder that this sidecar waits for has renewed or released the lock.
async fn find_missing_holder(label: &LabelConfig, reader: &StoreReader) -> Option<String> {
    let first = (*reader.own_wait.subscribe().wait_for(Option::is_some).await.ok()?)?;
    let remaining = || {
        let same = reader.own_wait.borrow().filter(|wait| wait.unchanged_since == first.unchanged_since);
        same.map(|wait| wait.ends.since(clock::now().boot)).filter(|time| *time >= LONG_WAIT_MIN)
    };
    for _ in 0..CHECKS_MAX {
        sleep(CHECK_INTERVAL).await;
        remaining()?;
        let Ok(reading) = reader.read().await else { continue };
        // Another program's identity need not be the name of its pod.
        let holder = reading.holder.filter(|holder| holder.term.is_some())?;
        let name = holder.identity.as_str();
        let cause = if name == label.pod.name {
            format!("another process named {name} holds the lock, most likely an earlier pod or sidecar of this name")
        } else if is_pod_missing(label, name).await {
            format!("{name} holds the lock, but this namespace has no such pod")
        } else {
            continue;
        };
        let cause = format!("{cause} (a pod that was deleted by force, or with its node, may still run)");
        let wait =
            LockWait { remaining_s: Some(remaining()?.as_secs()), ..LockWait::for_silent(&holder, clock::now().wall)? };
        return Some(wait.sentences_with(cause, &label.pod.kubectl_exec(), "").join("; "));
    }
    None
}
