//! A connection of HTTP/2 to the next hop. No other client's requests use it: some applications authenticate a
//! connection, not a request.

use std::cell::Cell;
use std::future::poll_fn;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use bellwether_net::socket_options::set_reset_on_close;
use bellwether_process::clock;
use bellwether_proxy_framing::headers::{ANSWER_HEAD_BYTES_MAX, STEP, Step};
use bellwether_proxy_framing::http_2::budget::is_flood;
use bellwether_proxy_framing::http_2::frames::{Frames, Pace};
use bellwether_proxy_framing::http_2::heads::{is_too_large, limit_for_h2};
use bellwether_types::time::Instant;
use bytes::Bytes;
use futures_util::FutureExt as _;
use h2::SendStream;
use h2::client::{ResponseFuture, SendRequest};
use hyper::header::HeaderValue;
use hyper::{Request, Version};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::{CHECK_INTERVAL, CONNECTION_WINDOW_BYTES, SEND_BUFFER_BYTES, STREAM_WINDOW_BYTES};
use crate::buffers::Side;
use crate::http::answers::{Loss, warn_of};
use crate::http::forward::Failure;
use crate::http::term_headers::for_next_hop;
use crate::http::wire::{LINGER_TIMEOUT, Wire};
use crate::http::{IDLE_MAX, UPLOAD_TIMEOUT};
use crate::route::{Obstacle, Route};
use crate::router::Router;
use crate::slots::Slots;
use crate::socket::{Traffic, acknowledged};

/// How long the first upload of a link waits for its server's settings. Most send them at once.
const SETTINGS_TIMEOUT: Duration = Duration::from_millis(50);

pub(super) struct Link {
    pub(super) route: Route,
    pub(super) pace: Rc<Pace>,
    /// It has brought an answer. If it leads to a sidecar, that is one of this election.
    pub(super) has_served: Cell<bool>,
    sender: SendRequest<Bytes>,
    /// What each request gets.
    added: Vec<(&'static str, HeaderValue)>,
    state: Cell<State>,
    seats: Cell<usize>,
    idle_since: Cell<Instant>,
    traffic: Rc<Traffic>,
    _dropped: oneshot::Sender<()>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    New,
    Used,
    /// Its server takes no more streams.
    Spent,
}

/// The right to one stream of a link.
pub(super) struct Seat(Rc<Link>);

impl Link {
    pub(super) async fn open(router: &Rc<Router>, route: &Route) -> Result<Rc<Self>, Obstacle> {
        let (socket, pace) = (router.connect(route, Side::Loopback).await?, Rc::<Pace>::default());
        let (stream, traffic) = (Rc::clone(socket.stream()), Rc::clone(&socket.traffic));
        let handshake = h2::client::Builder::new()
            .enable_push(false)
            // Some servers punish streams over their limit, which is not known until their settings arrive.
            .initial_max_send_streams(1)
            .max_header_list_size(limit_for_h2(ANSWER_HEAD_BYTES_MAX))
            .initial_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_send_buffer_size(SEND_BUFFER_BYTES)
            // Late frames of cancelled streams are no fault of the server, and must not end the other streams.
            .max_concurrent_reset_streams(router.slots.limit)
            .max_local_error_reset_streams(None)
            .handshake(Frames::of_server(Wire::new(socket), Rc::clone(&pace)));
        let (sender, mut connection) = handshake.await.map_err(|error| router.failure_of(route, &error.to_string()))?;
        let (dropped, is_dropped) = oneshot::channel();
        let (paced, used, slots) = (Rc::clone(&pace), Rc::clone(&traffic), Rc::clone(&router.slots));
        let mut tasks = router.link_tasks.borrow_mut();
        while tasks.try_join_next().is_some() {}
        let (reporter, next_hop) = (Rc::clone(router), route.clone());
        tasks.spawn_local(async move {
            let run = poll_fn(move |context| {
                paced.begin_turn();
                connection.poll_unpin(context)
            });
            // The streams report errors, but a server can also flood a link that has no stream.
            let has_ended_in_order = tokio::select! {
                biased;
                ended = run => {
                    if let Some(error) = ended.as_ref().err().filter(|error| is_flood(error)) {
                        warn_of(&reporter, &next_hop, &Loss::Flood(error.to_string()));
                    }
                    ended.is_ok()
                }
                () = overdue(is_dropped, slots) => false,
            };
            if used.is_idle.get() {
                set_reset_on_close(&stream, false);
            }
            if has_ended_in_order {
                timeout(LINGER_TIMEOUT, acknowledged(&stream)).await.ok();
            }
        });
        Ok(Rc::new(Self {
            route: route.clone(),
            pace,
            has_served: Cell::new(false),
            sender,
            added: for_next_hop(&router.election, route),
            state: Cell::new(State::New),
            seats: Cell::new(0),
            idle_since: Cell::new(clock::now().boot),
            traffic,
            _dropped: dropped,
        }))
    }

    /// Whether it can take streams again.
    pub(super) fn is_usable(&self) -> bool {
        let is_fresh = self.seats.get() > 0 || clock::now().boot.since(self.idle_since.get()) < IDLE_MAX;
        is_fresh && self.state.get() != State::Spent && !self.pace.is_closed() && self.limit() > 0
    }

    pub(super) fn has_room(&self) -> bool {
        !self.pace.has_settings() || self.seats.get() < self.limit()
    }

    fn limit(&self) -> usize {
        self.sender.current_max_send_streams()
    }

    pub(super) fn seat(self: &Rc<Self>) -> Seat {
        self.seats.update(|seats| seats + 1);
        self.traffic.is_idle.set(false);
        Seat(Rc::clone(self))
    }

    /// Why a stream has ended before its answer, if the next hop has not reset it.
    pub(super) fn loss(&self, error: &h2::Error) -> Loss {
        if self.traffic.is_cut.get() {
            Loss::Cut
        } else if is_flood(error) {
            Loss::Flood(error.to_string())
        } else if is_too_large(error) {
            Loss::Unreadable("its head or its trailers are too large".into())
        } else if error.is_library() && error.is_reset() {
            Loss::Unreadable(error.to_string())
        } else {
            Loss::Ended(error.to_string())
        }
    }

    pub(super) fn note_spent(&self) {
        self.state.set(State::Spent);
    }
}

impl Seat {
    /// Begins its stream. h2 would let a stream over the server's limit wait until another ends, which may be never.
    pub(super) async fn begin(
        &self,
        request: impl FnOnce() -> Request<()>,
        steps: &[Step],
        has_body: bool,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), Failure> {
        // With a small window, nginx refuses an upload until its settings are acknowledged.
        if has_body && self.state.get() == State::New && !self.pace.has_settings() {
            timeout(SETTINGS_TIMEOUT, self.pace.settings()).await.ok();
            // A server of HTTP/1 does this, so one request fails and shows the cause. The others try another link.
            let is_dropped = self.pace.is_closed() && !self.pace.has_settings() && !self.traffic.is_cut.get();
            if is_dropped && self.state.get() == State::New {
                self.note_spent();
                return Err(Failure::Lost(Loss::Ended("no settings have come".into())));
            }
        }
        // Some servers send their settings only after the first request.
        if self.state.get() == State::New && !self.pace.has_settings() {
            self.state.set(State::Used);
        } else {
            self.pace.settings().await;
            if self.pace.is_closed() || self.limit() == 0 {
                return Err(Failure::Unsent("it has closed the connection, or takes no streams".into()));
            }
            if self.seats.get() > self.limit() {
                return Err(Failure::NoRoom);
            }
        }
        let mut request = request();
        // h2 sends a request without an authority only if it takes it for one that was translated from HTTP/1.
        let has_authority = request.uri().authority().is_some();
        *request.version_mut() = if has_authority { Version::HTTP_2 } else { Version::HTTP_11 };
        let steps = steps.iter().map(|step| (STEP, HeaderValue::from_static(step.into())));
        for (name, value) in self.added.iter().cloned().chain(steps) {
            request.headers_mut().append(name, value);
        }
        self.sender.clone().send_request(request, !has_body).map_err(|error| {
            self.note_spent();
            Failure::Unsent(error.to_string())
        })
    }
}

impl Deref for Seat {
    type Target = Link;

    fn deref(&self) -> &Link {
        &self.0
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.seats.update(|seats| seats - 1);
        if self.seats.get() == 0 {
            self.idle_since.set(clock::now().boot);
            self.traffic.is_idle.set(true);
        }
    }
}

/// Completes when a link that nobody uses any more has had enough time for its last frames. It takes a slot for that.
async fn overdue(is_dropped: oneshot::Receiver<()>, slots: Rc<Slots>) {
    is_dropped.await.ok();
    sleep(CHECK_INTERVAL).await;
    if let Some(_slot) = slots.take() {
        sleep(UPLOAD_TIMEOUT).await;
    }
}
