//! Events about the pod: its candidate became leader, stopped leading, or has a warning for an operator. Events may be
//! lost, and never delay the label.

use std::collections::VecDeque;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::cost_keeper::LabelledPod;
use super::metadata::PodMetadata;
use super::pods::{Pods, Selection};
use crate::clock;
use crate::election::Role;
use crate::ids::{Identity, Term};
use crate::input::printable;
use crate::stores::kubernetes::{ApiCode, micro_time};
use crate::time::WallTime;

/// How many events wait for the API server: enough for a few changes of leader during an outage. Later ones are
/// dropped, because the log says more about such an outage.
const WAITING_MAX: usize = 8;
/// How often one event is tried. With a call every few seconds, this is enough for an outage of a minute or two.
const TRIES_MAX: u32 = 60;
/// The name of this program in events.
const REPORTING_CONTROLLER: &str = "bellwether.dev/sidecar";
/// The API server's limit for `reportingInstance`.
const REPORTING_INSTANCE_BYTES_MAX: usize = 128;
/// The API server's limit for a name, minus a dot and a time with 16 hexadecimal digits.
const NAME_BYTES_MAX: usize = 253 - 17;
/// The API server's limit for the note of an event.
pub(crate) const NOTE_BYTES_MAX: usize = 1024;

/// An event that is not sent yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingEvent {
    kind: &'static str,
    note: String,
    at: WallTime,
}

impl PendingEvent {
    pub(super) fn warning(note: &str) -> Self {
        Self { kind: "Warning", note: shorten(printable(note)), at: clock::now().wall }
    }
}

/// Removes the middle of a note that is too long, because a warning begins with the fault and ends with the fix.
fn shorten(mut note: String) -> String {
    const GAP: &str = " [...] ";
    if note.len() > NOTE_BYTES_MAX {
        let kept = (NOTE_BYTES_MAX - GAP.len()) / 2;
        note.replace_range(note.floor_char_boundary(kept)..note.ceil_char_boundary(note.len() - kept), GAP);
    }
    note
}

/// Collects events until the pod is known.
pub(super) struct EventRecorder {
    identity: Identity,
    leads: Option<Term>,
    waiting: VecDeque<PendingEvent>,
    sender: mpsc::Sender<Event>,
}

impl EventRecorder {
    /// Also returns the receiver that [`post`] takes the events from.
    pub(super) fn new(identity: Identity) -> (Self, mpsc::Receiver<Event>) {
        let (sender, events) = mpsc::channel(WAITING_MAX);
        (Self { identity, leads: None, waiting: VecDeque::new(), sender }, events)
    }

    /// Returns a sender for events that follow from no change of role, and the task that hands them to [`post`] once the
    /// pod is known. The task runs until the sender is dropped.
    pub(super) fn forwarder(
        &self,
        mut pods: Pods,
        labelled: watch::Receiver<Option<LabelledPod>>,
    ) -> (mpsc::Sender<PendingEvent>, impl Future<Output = ()> + use<>) {
        let (sender, mut waiting) = mpsc::channel(WAITING_MAX);
        let (identity, to_post) = (self.identity.clone(), self.sender.clone());
        let task = async move {
            let mut own = None;
            while let Some(pending_event) = waiting.recv().await {
                let (pod, namespace) = match &own {
                    Some(known) => known,
                    None => own.insert(own_pod(&mut pods, &labelled).await),
                };
                to_post.try_send(event(&pending_event, &identity, pod, namespace)).ok();
            }
        };
        (sender, task)
    }

    /// Adds an event if this role begins or ends a term. To be called for each published role, in order.
    pub(super) fn record_role(&mut self, role: &Role) {
        let leads = match role {
            Role::Leader { term, .. } => Some(*term),
            Role::Follower | Role::Unknown => None,
        };
        let before = std::mem::replace(&mut self.leads, leads);
        if before == leads {
            return;
        }
        if before.is_some() {
            self.add_event("stopped leading");
        }
        if leads.is_some() {
            self.add_event("became leader");
        }
    }

    fn add_event(&mut self, what: &str) {
        if self.waiting.len() < WAITING_MAX {
            let note = format!("{} {what}", self.identity);
            self.waiting.push_back(PendingEvent { kind: "Normal", note, at: clock::now().wall });
        }
    }

    /// Hands the collected events to [`post`], without waiting. Events that do not fit into the queue are dropped.
    pub(super) fn send_pending(&mut self, pod: &PodMetadata, namespace: &str) {
        for pending_event in self.waiting.drain(..) {
            self.sender.try_send(event(&pending_event, &self.identity, pod, namespace)).ok();
        }
    }
}

/// This sidecar's pod and its namespace. The labeller knows them only while the pod shows a role.
async fn own_pod(pods: &mut Pods, labelled: &watch::Receiver<Option<LabelledPod>>) -> (PodMetadata, String) {
    let mut backoff = pods.backoff();
    loop {
        if let Some(own) = &*labelled.borrow() {
            return (own.pod.clone(), own.namespace.clone());
        }
        match pods.list(Selection::Own).await {
            Ok(mut list) => {
                return (list.pods.pop().expect("a list of the own pod has it, or fails"), pods.namespace().to_owned());
            }
            Err(fault) => sleep(backoff.after(&fault)).await,
        }
    }
}

/// Creates events, one after the other, until the sender is dropped.
pub(super) async fn post(mut pods: Pods, mut events: mpsc::Receiver<Event>) {
    while let Some(event) = events.recv().await {
        let mut backoff = pods.backoff();
        for _ in 0..TRIES_MAX {
            match pods.create_event(&event).await {
                Ok(()) => break,
                // Either an earlier try succeeded and its answer was lost, or no later try can succeed.
                Err(fault) if is_final(fault.code) => break,
                Err(fault) => sleep(backoff.after(&fault)).await,
            }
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

fn event(pending_event: &PendingEvent, identity: &Identity, pod: &PodMetadata, namespace: &str) -> Event {
    let at = pending_event.at.unix_nanos();
    let instance = identity.as_str();
    let name = &pod.name[..pod.name.floor_char_boundary(NAME_BYTES_MAX)];
    let short = instance.floor_char_boundary(REPORTING_INSTANCE_BYTES_MAX);
    Event {
        metadata: ObjectMeta {
            // The same form as in kubectl's events. It is unique per pod and time, so that a second try does not create
            // a second event.
            name: Some(format!("{}.{at:x}", name.trim_end_matches(['-', '.']))),
            namespace: Some(namespace.to_owned()),
            ..ObjectMeta::default()
        },
        action: Some("Lead".into()),
        event_time: Some(micro_time(pending_event.at)),
        note: Some(pending_event.note.clone()),
        reason: Some("LeaderElection".into()),
        regarding: Some(ObjectReference {
            api_version: Some("v1".into()),
            kind: Some("Pod".into()),
            name: Some(pod.name.clone()),
            namespace: Some(namespace.to_owned()),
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
        let note = PendingEvent::warning(&format!("fault\n{}; fix", "€".repeat(NOTE_BYTES_MAX))).note;
        assert!(note.len() <= NOTE_BYTES_MAX && note.starts_with("fault\\n€") && note.ends_with("€; fix"), "{note}");
    }
}
