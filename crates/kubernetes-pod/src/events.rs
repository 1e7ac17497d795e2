//! Events about the pod: its candidate became leader, stopped leading, or has a warning for an operator. Events may be
//! lost, and never delay the label.

use bellwether_kubernetes_client::{ApiCode, micro_time};
use bellwether_process::clock;
use bellwether_process::input::{check_pod_name, printable};
use bellwether_types::ids::Identity;
use bellwether_types::time::WallTime;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::chart_values::with_chart_values;
use super::follower::FollowedPod;
use super::labeller::UpdateReceiver;
use super::metadata::PodMetadata;
use super::pods::{Pods, Selection};

/// How many events wait for the API server: enough for a few changes of leader during an outage. Later ones are
/// dropped, because the log says more about such an outage.
pub(super) const WAITING_MAX: usize = 8;
/// How often one event is tried. With a call every few seconds, this is enough for an outage of a minute or two.
const TRIES_MAX: u32 = 60;
/// The name of this program in events.
const REPORTING_CONTROLLER: &str = "bellwether.dev/sidecar";
/// The API server's limit for `reportingInstance`.
const REPORTING_INSTANCE_BYTES_MAX: usize = 128;
/// The API server's limit for a name, minus a dot and a time with 16 hexadecimal digits.
const NAME_BYTES_MAX: usize = 253 - 17;
/// The API server's limit for the note of an event.
pub const NOTE_BYTES_MAX: usize = 1024;

/// An event that is not sent yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingEvent {
    kind: &'static str,
    note: String,
    at: WallTime,
    /// The note also says if the pod of this former leader is gone.
    predecessor: Option<Identity>,
}

impl PendingEvent {
    /// An event about the start or the end of a term. Each event needs a time of its own, which is a part of its name.
    #[must_use]
    pub const fn normal(note: String, at: WallTime, predecessor: Option<Identity>) -> Self {
        Self { kind: "Normal", note, at, predecessor }
    }

    pub(super) fn warning(note: String) -> Self {
        Self { kind: "Warning", note, at: clock::now().wall, predecessor: None }
    }
}

/// Makes a note printable, and removes its middle if it is too long: a warning begins with the fault and ends with the fix.
fn shorten(note: &str) -> String {
    const GAP: &str = " [...] ";
    let mut note = printable(note);
    if note.len() > NOTE_BYTES_MAX {
        let kept = (NOTE_BYTES_MAX - GAP.len()) / 2;
        note.replace_range(note.floor_char_boundary(kept)..note.ceil_char_boundary(note.len() - kept), GAP);
    }
    note
}

/// Creates events, one after the other, until the sender is dropped.
pub(super) async fn post(
    mut pods: Pods,
    identity: Identity,
    mut followed: FollowedPod,
    mut updates: UpdateReceiver,
    mut waiting: mpsc::Receiver<PendingEvent>,
) {
    // The pod is remembered before an event needs it, because it cannot be read any more after a forced deletion.
    let pod = tokio::select! {
        biased;
        pod = followed.first() => pod,
        // A sidecar that has never read its pod does not wait for it at its exit.
        _closed = updates.wait_for(|_| false) => return,
    };
    while let Some(mut pending_event) = waiting.recv().await {
        // The token of a pod ends with the pod, so after a forced deletion only the successor can tell of it.
        if let Some(former) = pending_event.predecessor.take().filter(|_| identity.as_str() == pod.name)
            && check_pod_name(former.as_str()).is_ok()
            && let Ok(None) = pods.get(Selection::Others, former.as_str()).await
        {
            pending_event.note = format!("{}; the pod {former} no longer exists", pending_event.note);
        }
        create(&mut pods, &event(&pending_event, &identity, &pod)).await;
    }
}

async fn create(pods: &mut Pods, event: &Event) {
    let mut backoff = pods.backoff();
    for _ in 0..TRIES_MAX {
        match pods.create_event(event).await {
            Ok(()) => break,
            // Either an earlier try succeeded and its answer was lost, or no later try can succeed.
            Err(fault) if is_final(fault.code) => break,
            Err(fault) => sleep(backoff.after(&fault)).await,
        }
    }
}

/// Whether another try is useless. For a missing right it is not: the right may be granted, and the next event needs it
/// too.
const fn is_final(code: ApiCode) -> bool {
    match code {
        ApiCode::Conflict | ApiCode::Rejected | ApiCode::NotFound => true,
        ApiCode::Forbidden
        | ApiCode::Unauthorized
        | ApiCode::Throttled
        | ApiCode::Timeout
        | ApiCode::Unavailable
        | ApiCode::Unusable
        | ApiCode::Other => false,
    }
}

pub(super) fn event(pending_event: &PendingEvent, identity: &Identity, pod: &PodMetadata) -> Event {
    let at = pending_event.at.unix_nanos();
    let instance = identity.as_str();
    let name = &pod.name[..pod.name.floor_char_boundary(NAME_BYTES_MAX)];
    let short = instance.floor_char_boundary(REPORTING_INSTANCE_BYTES_MAX);
    Event {
        metadata: ObjectMeta {
            // The same form as in kubectl's events. It is unique per pod and time, so that a second try does not create
            // a second event.
            name: Some(format!("{}.{at:x}", name.trim_end_matches(['-', '.']))),
            namespace: Some(pod.namespace.clone()),
            ..ObjectMeta::default()
        },
        action: Some("Lead".into()),
        event_time: Some(micro_time(pending_event.at)),
        note: Some(shorten(&with_chart_values(&pending_event.note))),
        reason: Some("LeaderElection".into()),
        regarding: Some(ObjectReference {
            api_version: Some("v1".into()),
            kind: Some("Pod".into()),
            name: Some(pod.name.clone()),
            namespace: Some(pod.namespace.clone()),
            uid: Some(pod.uid.clone()),
            ..ObjectReference::default()
        }),
        reporting_controller: Some(REPORTING_CONTROLLER.into()),
        reporting_instance: Some(instance[..short].to_owned()),
        type_: Some(pending_event.kind.into()),
        ..Event::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_warning_keeps_its_fault_and_its_fix() {
        let note = shorten(&format!("fault\n{}; fix", "€".repeat(NOTE_BYTES_MAX)));
        assert!(note.len() <= NOTE_BYTES_MAX && note.starts_with("fault\\n€") && note.ends_with("€; fix"), "{note}");
    }
}
