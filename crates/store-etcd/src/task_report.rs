//! How streams, watches and other tasks report to the adapter of the lock.

use bellwether_election::etcd::EtcdEvent;
use bellwether_types::ids::EndpointId;
use tokio::sync::mpsc;

use super::credentials::Credentials;
use super::error::EtcdError;

/// What the tasks report to the adapter.
#[expect(clippy::large_enum_variant, reason = "nearly all reports are events, so a box would save nothing")]
pub(super) enum TaskReport {
    Event(EtcdEvent),
    FilesRead(Result<Credentials, EtcdError>),
}

/// Reports an event. This fails only if the adapter was dropped, and then the event does not matter.
pub(super) async fn report(reports: &mpsc::Sender<TaskReport>, event: EtcdEvent) {
    let _adapter_gone = reports.send(TaskReport::Event(event)).await;
}

/// The receiver of a report about each connection to an endpoint that comes into use.
#[derive(Clone)]
pub(super) struct ConnectionListener {
    pub(super) endpoint: EndpointId,
    pub(super) reports: mpsc::Sender<TaskReport>,
}

impl ConnectionListener {
    pub(super) async fn report(&self) {
        report(&self.reports, EtcdEvent::Connected(self.endpoint)).await;
    }
}
