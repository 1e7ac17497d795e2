//! Events of which the socket takes only a part.

use std::io::Read as _;
use std::os::unix::net::UnixStream as StdUnixStream;
use std::time::Duration;

use bellwether_election::{Lead, Participation, PublicState, View};
use bellwether_locks::LockSettings;
use bellwether_process::clock;
use bellwether_store::{ClaimsUser, ElectionName, Store as _};
use bellwether_store_etcd::{ConfiguredEtcd, EtcdConfig};
use bellwether_types::ids::{Epoch, Identity, Revision, Term};
use bellwether_types::time::Until;
use bellwether_types::timings::{Timings, TimingsRequest};
use futures_util::FutureExt as _;
use futures_util::task::noop_waker;
use models::StoreKind;
use tokio::net::UnixStream;
use tokio::sync::{mpsc, watch};

use super::*;
use crate::api::connection::Connection;
use crate::api::event_source::EventContent;
use crate::api::info::SidecarInfo;
use crate::api::limits::Limits;
use crate::api::listener::Peer;
use crate::api::ordinary_connections::OrdinaryConnections;
use crate::api::shared::Shared;
use crate::api::shared::StoreClients;
use crate::api::validity::AskedValidity;
use crate::jobs::Jobs;
use crate::locks;
use crate::survey::StoreReader;
use crate::telemetry::metrics::{ApiServerUse, Metrics};

/// A stream whose socket has part of an event that says "I lead", and no room for the rest.
struct PartlySentEvent {
    events: Events,
    io: WatchedStream,
    client: StdUnixStream,
    view: watch::Sender<Arc<View>>,
}

fn test_view(leads: bool) -> Arc<View> {
    let now = clock::now();
    let term = Term { epoch: Epoch(0), token: Revision(7) };
    let until = Until::from_renewal(now, Duration::from_mins(1), Duration::from_secs(3));
    Arc::new(View {
        response_version: u64::from(!leads),
        state: if leads { PublicState::Leading } else { PublicState::Standby },
        lead: leads.then_some(Lead { term, until }),
        ..View::starting(term.epoch, now.wall)
    })
}

/// No test here uses the store.
fn unused(info: &SidecarInfo) -> StoreClients {
    let election = ElectionName { name: "web".into(), namespace: "default".into() };
    let etcd = EtcdConfig { endpoints: Vec::new(), tls: None, auth: None };
    let key = "/bellwether/default/web".parse().expect("the key is valid");
    let (store, identity) = (ConfiguredEtcd::new(election, key, etcd), info.identity.clone());
    let settings = LockSettings {
        identity,
        epoch: Epoch(0),
        timings: info.timings,
        store: StoreKind::Etcd.capabilities(),
        seed: 1,
    };
    StoreClients {
        jobs: Jobs::of_sidecar(&store, &info.identity),
        locks: locks::start(store.claims(ClaimsUser::Sidecar), settings).0,
        reader: StoreReader::new(Arc::new(store), info.timings, String::new()),
    }
}

impl PartlySentEvent {
    async fn new() -> Self {
        let validity = TimingsRequest { answer_validity: Some(Duration::ZERO), ..TimingsRequest::default() };
        let info = SidecarInfo {
            why_no_deputy: None,
            identity: Identity::new("web-1"),
            election: "default/web".into(),
            part: Participation::Candidate,
            is_copy: false,
            timings: Timings::new(validity).expect("the timings are valid"),
            endpoints: Vec::new(),
            record: None,
            allow_remote_resign: false,
            compat: None,
        };
        let (view, views) = watch::channel(test_view(true));
        let (commands, _) = mpsc::channel(1);
        let metrics =
            Arc::new(Metrics::new("web", &info.timings, ApiServerUse::Nothing).expect("each metric has its own name"));
        let clients = unused(&info);
        let shared = Shared::new(info, clock::now, views, commands, metrics, clients);
        let (client, socket) = StdUnixStream::pair().expect("a pair of sockets");
        for each in [&client, &socket] {
            each.set_nonblocking(true).expect("a socket can be made non-blocking");
        }
        let socket = UnixStream::from_std(socket).expect("the test runs in a runtime");
        socket.writable().await.expect("an empty socket has room");
        let connection =
            Connection::new(Peer::Unix, Arc::clone(&shared), Limits::TIME_LIMITS, OrdinaryConnections::default());
        let events = Events {
            shared,
            // More than any socket takes at a time.
            write_event: Box::new(|snapshot| EventContent::json(None, &"x".repeat(1 << 20), snapshot.leading())),
            asked: AskedValidity::UNLIMITED,
            sent_version: None,
            heartbeat: b":\n\n",
            heartbeat_due: true,
            head_sent: false,
            outgoing: None,
        };
        let mut half = Self { events, io: WatchedStream::new(Box::new(socket), connection), client, view };
        assert!(half.write().is_pending());
        assert!(half.events.outgoing.as_ref().is_some_and(|outgoing| outgoing.sent > 0), "part of the event was sent");
        half
    }

    fn write(&mut self) -> Poll<io::Result<WriteOutcome>> {
        self.events.poll_write(&mut Context::from_waker(&noop_waker()), &mut self.io)
    }

    /// The client reads what was sent.
    async fn read(&mut self) {
        let mut bytes = Vec::new();
        let ended = self.client.read_to_end(&mut bytes).expect_err("the stream is still open");
        assert_eq!(ended.kind(), io::ErrorKind::WouldBlock);
        // The runtime needs a moment to notice that the socket has room again.
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn the_rest_of_an_event_is_sent_while_its_term_lasts() {
    let mut half = PartlySentEvent::new().await;
    for _ in 0..1000 {
        half.read().await;
        match half.write() {
            Poll::Pending => {}
            Poll::Ready(Ok(WriteOutcome::Wrote)) => return,
            Poll::Ready(_) => break,
        }
    }
    panic!("the event was never written");
}

#[tokio::test]
async fn a_partly_sent_event_does_not_delay_a_release() {
    let half = PartlySentEvent::new().await;
    half.view.send_replace(test_view(false));
    assert!(half.events.shared.valid_responses().all_expired().now_or_never().is_some());
}

#[tokio::test]
async fn the_rest_of_an_event_is_not_sent_after_its_term() {
    let mut half = PartlySentEvent::new().await;
    half.view.send_replace(test_view(false));
    half.read().await;
    assert!(matches!(half.write(), Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::TimedOut));
}

/// The control of the test above: without the check, the rest would be sent.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_check_the_rest_is_sent() {
    let mut half = PartlySentEvent::new().await;
    half.view.send_replace(test_view(false));
    half.read().await;
    Sabotage::turn_on(Some(Sabotage::StaleEvents));
    let written = half.write();
    Sabotage::turn_on(None);
    assert!(!matches!(written, Poll::Ready(Err(_))), "the stream is still open");
}
