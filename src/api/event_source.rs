//! The state of an event stream, and the bytes of its next event. `event_stream` writes them to the socket.

use std::fmt;
use std::sync::Arc;

use bellwether_process::timestamps::timestamp;
use bellwether_types::ids::Term;
use serde::Serialize;

use super::shared::Shared;
use super::snapshot::{Leading, ViewSnapshot};
use super::validity::AskedValidity;
use super::version::ResponseVersion;

/// The content of one event.
#[derive(Debug)]
pub(super) struct EventContent {
    /// The type of the event. Only clients that listen for this type get it. `None` is the type `message`.
    event: Option<&'static str>,
    /// One line.
    data: Vec<u8>,
    /// The promise of the event. `None` if it does not say that this candidate leads.
    leading: Option<Leading>,
}

impl EventContent {
    /// An event with `body` as JSON, and with the promise `leading`.
    pub(super) fn json<T: Serialize>(event: Option<&'static str>, body: &T, leading: Option<Leading>) -> Self {
        let data = serde_json::to_vec(body).expect("our bodies have string keys, and a Vec takes every write");
        Self { event, data, leading }
    }
}

/// Writes the content of an event for one moment.
pub(super) type EventWriter = Box<dyn Fn(&ViewSnapshot<'_>) -> EventContent + Send + Sync>;

/// An event stream: what it has sent, and the event that the socket has not taken completely.
pub(super) struct Events {
    pub(super) shared: Arc<Shared>,
    pub(super) write_event: EventWriter,
    /// It limits the promise of each event.
    pub(super) asked: AskedValidity,
    /// The version that was sent last.
    pub(super) sent_version: Option<ResponseVersion>,
    pub(super) heartbeat: &'static [u8],
    /// Whether to send a heartbeat if there is no new version. It is true at first, so that the client gets the status
    /// line and the headers.
    pub(super) heartbeat_due: bool,
    /// Whether the socket has taken the first bytes of the status line and the headers.
    pub(super) head_sent: bool,
    pub(super) outgoing: Option<Outgoing>,
}

/// An event that the socket has not taken completely.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) bytes: Vec<u8>,
    pub(super) sent: usize,
    pub(super) version: ResponseVersion,
    /// The term that this candidate leads, if the event says that it leads.
    pub(super) term: Option<Term>,
}

impl Events {
    /// The next event or heartbeat, if one is due.
    pub(super) fn compose(&self, snapshot: &ViewSnapshot<'_>) -> Option<Outgoing> {
        let version = snapshot.version();
        let is_new = self.sent_version != Some(version);
        if !is_new && !self.heartbeat_due {
            return None;
        }
        let mut bytes = if self.head_sent { Vec::new() } else { head(snapshot) };
        if !is_new {
            bytes.extend_from_slice(self.heartbeat);
            return Some(Outgoing { bytes, sent: 0, version, term: None });
        }
        let content = (self.write_event)(snapshot);
        if let Some(event) = content.event {
            bytes.extend_from_slice(format!("event: {event}\n").as_bytes());
        }
        bytes.extend_from_slice(format!("id: {version}\ndata: ").as_bytes());
        bytes.extend_from_slice(&content.data);
        bytes.extend_from_slice(b"\n\n");
        Some(Outgoing { bytes, sent: 0, version, term: content.leading.map(|leading| leading.term) })
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events")
            .field("sent_version", &self.sent_version)
            .field("outgoing", &self.outgoing)
            .finish_non_exhaustive()
    }
}

/// Status line and headers. The body has no length: it ends with the connection.
fn head(snapshot: &ViewSnapshot<'_>) -> Vec<u8> {
    let date = timestamp(snapshot.wall()).strftime("%a, %d %b %Y %H:%M:%S GMT");
    format!(
        "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ncache-control: no-store\r\nconnection: close\r\n\
         date: {date}\r\n\r\n"
    )
    .into_bytes()
}
