//! One watch on one key, or on all candidate keys.

use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind, EtcdEvent, WatchTarget, WatchedChange};
use bellwether_types::ids::{Revision, WatchId};
use etcd_client::{EventType, WatchFilterType, WatchOptions, WatchResponse, WatchStream};
use futures_util::TryFutureExt as _;
use tokio::sync::mpsc;

use super::endpoint::Endpoint;
use super::error::{call_error, from_client_error, kind_of, missing_in_response};
use super::keys::{ElectionKeys, header, parse_announcement};
use super::session::Session;
use super::task_report::{TaskReport, report};

/// What to watch, and how to report it.
pub(super) struct WatchTask {
    pub(super) id: WatchId,
    pub(super) target: WatchTarget,
    pub(super) from: Revision,
    pub(super) reports: mpsc::Sender<TaskReport>,
}

/// Reports the changes until the watch ends. Then reports the end.
pub(super) async fn run(endpoint: &Endpoint, attempt_timeout: Duration, keys: &ElectionKeys, watch: WatchTask) {
    let mut may_repeat = true;
    let error = loop {
        let session = match endpoint.session(attempt_timeout).await {
            Ok(session) => session,
            Err(error) => break error,
        };
        let error = tokio::select! {
            biased;
            Err(error) = watch.serve(&session, keys) => error,
            error = session.end_of_watches() => error,
        };
        // etcd checks the token only when it creates a watch. Version 3.4 refuses a stale one as "permission denied".
        let may_be_stale = matches!(error.kind, CallErrorKind::Unauthenticated | CallErrorKind::PermissionDenied);
        if !(may_be_stale && std::mem::take(&mut may_repeat) && session.on_token_refused(&error)) {
            break session.on_failure(error);
        }
    };
    report(&watch.reports, EtcdEvent::WatchEnded { watch: watch.id, error }).await;
}

impl WatchTask {
    async fn serve(&self, session: &Session, keys: &ElectionKeys) -> Result<std::convert::Infallible, CallError> {
        let mut options = WatchOptions::new().with_start_revision(self.from.0).with_progress_notify();
        match self.target {
            WatchTarget::Lock | WatchTarget::Candidate(_) => {}
            WatchTarget::Held => options = options.with_filters([WatchFilterType::NoPut]),
            // The announcement is deleted with the lease. Without this filter, etcd would notify all candidates behind
            // the front of that.
            WatchTarget::Announcement => options = options.with_filters([WatchFilterType::NoDelete]),
            WatchTarget::Line => options = options.with_prefix().with_filters([WatchFilterType::NoDelete]),
        }
        let mut client = session.client().await?;
        let opened = client.watch(keys.watch_key(&self.target), Some(options));
        let mut stream = session.supervise(opened.map_err(from_client_error)).await?;
        loop {
            let response = receive(&mut stream).await?;
            session.connection.note_message();
            if response.canceled() {
                return Err(cancelled(&response));
            }
            self.report(keys, &response).await?;
        }
    }

    async fn report(&self, keys: &ElectionKeys, response: &WatchResponse) -> Result<(), CallError> {
        let header = header(response.header())?;
        if response.created() {
            report(&self.reports, EtcdEvent::WatchCreated { watch: self.id, header }).await;
        }
        for event in response.events() {
            let kv = event.kv().ok_or_else(|| missing_in_response("the key that changed"))?;
            let change = match (event.event_type(), &self.target) {
                (EventType::Delete, _) => WatchedChange::Deleted(Revision(kv.mod_revision())),
                (EventType::Put, WatchTarget::Held) => continue,
                (EventType::Put, WatchTarget::Lock) => WatchedChange::LockPut(keys.lock_key(kv)),
                (EventType::Put, WatchTarget::Announcement) => match parse_announcement(kv) {
                    Some((lock, successor)) => WatchedChange::Announced(Revision(kv.mod_revision()), lock, successor),
                    // The value is not a valid announcement. The next read shows who leads.
                    None => continue,
                },
                (EventType::Put, WatchTarget::Candidate(_) | WatchTarget::Line) => {
                    WatchedChange::CandidatePut(keys.candidate_key(kv))
                }
            };
            report(&self.reports, EtcdEvent::WatchChanged { watch: self.id, header, change }).await;
        }
        Ok(())
    }
}

async fn receive(stream: &mut WatchStream) -> Result<WatchResponse, CallError> {
    let response = stream.message().await.map_err(from_client_error)?;
    response.ok_or_else(|| call_error(CallErrorKind::Unavailable, "etcd closed the watch"))
}

/// Returns when etcd has created the watch.
pub(super) async fn open(session: &Session, key: &str, options: WatchOptions) -> Result<WatchStream, CallError> {
    let opened = session.client().await?.watch(key, Some(options)).await;
    let mut stream = opened.map_err(from_client_error)?;
    next_response(&mut stream).await.map(|_created| stream)
}

/// The next response, unless it ends the watch.
pub(super) async fn next_response(stream: &mut WatchStream) -> Result<WatchResponse, CallError> {
    let response = receive(stream).await?;
    if response.canceled() { Err(cancelled(&response)) } else { Ok(response) }
}

/// Why etcd cancelled the watch. For a compacted revision, etcd gives no reason.
fn cancelled(response: &WatchResponse) -> CallError {
    if response.compact_revision() != 0 {
        let compacted = response.compact_revision();
        return call_error(CallErrorKind::Compacted, format!("revisions before {compacted} have been compacted"));
    }
    let reason = response.cancel_reason();
    if reason.is_empty() {
        return call_error(CallErrorKind::Unavailable, "etcd cancelled the watch without a reason");
    }
    call_error(kind_of(tonic::Code::Unknown, reason), format!("etcd cancelled the watch: {reason}"))
}
