//! What both protocols share: the wait for a next hop, the connection to it, and the end of that connection.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::fmt::Display;
use std::mem::{Discriminant, discriminant};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::View;
use bellwether_net::socket_options::set_reset_on_close;
use bellwether_process::clock;
use bellwether_types::backoff::Backoff;
use bellwether_types::time::Instant;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::LeaderPortConfig;
use super::acceptances::Acceptances;
use super::buffers::{Buffer, Buffers, Side};
use super::cuts::Cuts;
use super::dial::Dialer;
use super::route::{HANDOVER_TIMEOUT, Obstacle, Peer, Route, WAIT_TIMEOUT, may_stay, route};
use super::slots::Slots;
use super::socket::Socket;
use crate::metrics::PortMetrics;
use crate::{ReleaseHold, Sidecar};

/// The pauses after failed attempts. An application that starts is found soon, and a thousand waiting connections make
/// 4,000 attempts a second.
const RETRY_PAUSES: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(250));
/// An attempt that had less time than this does not show that the next hop is silent. TCP repeats a SYN after a second.
const SILENCE_MIN: Duration = Duration::from_secs(1);
/// The shortest time between two warnings with the same cause. The metrics count every connection.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Open,
    /// The candidate has stopped, and the port stays open for some seconds.
    Stopping,
    /// It accepts no connections.
    Closed,
    /// It passes nothing on.
    Ended,
}

type Cause = (&'static str, Option<Discriminant<Obstacle>>);

/// What all connections share.
pub(super) struct Router {
    pub(super) config: LeaderPortConfig,
    /// `<namespace>/<election>`
    pub(super) election: String,
    pub(super) buffers: Rc<Buffers>,
    pub(super) slots: Rc<Slots>,
    pub(super) acceptances: Acceptances,
    /// Each HTTP/2 connection to a next hop has a task, which outlives its client until the last upload is sent.
    pub(super) link_tasks: RefCell<JoinSet<()>>,
    pub(super) metrics: PortMetrics,
    phase: Cell<Phase>,
    cuts: Rc<Cuts>,
    sidecar: Box<dyn Sidecar>,
    /// The sender, so that the channel never closes under a connection.
    views: watch::Sender<Arc<View>>,
    dialer: Dialer,
    warned_at: RefCell<HashMap<Cause, Instant>>,
}

/// The wait of one connection or request.
pub(super) struct Wait {
    pub(super) began: Instant,
    ends: Instant,
    pauses: Backoff,
}

impl Wait {
    pub(super) fn begin() -> Self {
        let began = clock::now().boot;
        Self { began, ends: began.after(WAIT_TIMEOUT), pauses: RETRY_PAUSES }
    }

    fn left(&self) -> Duration {
        self.ends.since(clock::now().boot)
    }
}

impl Router {
    pub(super) fn new(
        config: LeaderPortConfig,
        election: String,
        limit: usize,
        sidecar: Box<dyn Sidecar>,
        views: watch::Sender<Arc<View>>,
        metrics: PortMetrics,
    ) -> Self {
        let buffers = Buffers::of(config.protocol);
        Self {
            dialer: Dialer::new(config.listen, Rc::clone(&buffers)),
            election,
            buffers,
            slots: Slots::new(limit, metrics.open.clone()),
            cuts: Cuts::new(views.clone(), config.protocol, metrics.cut.clone()),
            phase: Cell::new(Phase::Open),
            acceptances: Acceptances::default(),
            link_tasks: RefCell::default(),
            config,
            metrics,
            sidecar,
            views,
            warned_at: RefCell::default(),
        }
    }

    pub(super) fn enter(&self, phase: Phase) {
        self.phase.set(phase);
        if self.is_closed() {
            self.slots.close();
        }
        if self.has_ended() {
            self.cuts.cut_all();
            // It wakes those that wait for another route.
            self.views.send_modify(|_| {});
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.phase.get() >= Phase::Closed
    }

    pub(super) fn has_ended(&self) -> bool {
        self.phase.get() == Phase::Ended
    }

    /// Whether a connection of HTTP/1 should end after its request.
    pub(super) fn wants_connections_back(&self) -> bool {
        self.phase.get() != Phase::Open || self.slots.is_crowded()
    }

    pub(super) fn route(&self) -> Route {
        if self.has_ended() {
            return Route::Wait(Obstacle::Stopped);
        }
        route(&self.views.borrow(), self.config.advertise.as_ref(), clock::now())
    }

    /// Tries the current route until it works. A route to the application comes with a hold on the release.
    ///
    /// # Errors
    /// The last obstacle, if it has waited in vain.
    pub(super) async fn next_hop<T>(
        &self,
        wait: &mut Wait,
        mut attempt: impl AsyncFnMut(&Route) -> Result<T, Obstacle>,
    ) -> Result<(Route, Option<ReleaseHold>, T), Obstacle> {
        // The obstacle of the attempt before, on the same route.
        let mut last = None;
        loop {
            let (route, began) = (self.route(), clock::now().boot);
            let before = last.take().filter(|(tried, _)| route.is_same(tried)).map(|(_, obstacle)| obstacle);
            let hold_and_attempt = async {
                let hold = if matches!(route, Route::Application(_)) { Some(self.hold_release()?) } else { None };
                Ok::<_, Obstacle>((hold, attempt(&route).await?))
            };
            let attempted = tokio::select! {
                biased;
                attempted = hold_and_attempt => attempted,
                () = self.route_changed(&route) => continue,
                () = async { sleep(wait.left()).await } => {
                    let had_no_time = wait.ends.since(began) < SILENCE_MIN;
                    return Err(before.filter(|_| had_no_time).unwrap_or_else(|| self.silence_of(&route)));
                }
            };
            match attempted {
                Ok((hold, next)) => return Ok((route, hold, next)),
                Err(obstacle) => {
                    self.pause(wait, &route, obstacle.clone()).await?;
                    last = Some((route, obstacle));
                }
            }
        }
    }

    /// Waits after a failed attempt, until the next one is due or the route changes.
    pub(super) async fn pause(&self, wait: &mut Wait, route: &Route, obstacle: Obstacle) -> Result<(), Obstacle> {
        if obstacle == Obstacle::Stopped {
            return Err(obstacle);
        }
        if obstacle == Obstacle::Handover {
            wait.ends = clock::now().boot.after(WAIT_TIMEOUT).min(wait.began.after(HANDOVER_TIMEOUT));
        }
        if timeout(wait.pauses.next_wait().min(wait.left()), self.route_changed(route)).await.is_ok() {
            // A new leader may learn of its own claim a moment after the others.
            wait.pauses = RETRY_PAUSES;
        }
        if wait.left().is_zero() { Err(obstacle) } else { Ok(()) }
    }

    async fn route_changed(&self, route: &Route) {
        let mut views = self.views.subscribe();
        while self.route().is_same(route) {
            views.changed().await.ok();
        }
    }

    /// Why an attempt has not ended.
    fn silence_of(&self, route: &Route) -> Obstacle {
        let of_leader = "no answer; it may be frozen, or at its limit of connections";
        self.failure_of(route, if matches!(route, Route::Application(_)) { "its backlog is full" } else { of_leader })
    }

    pub(super) fn failure_of(&self, route: &Route, why: &str) -> Obstacle {
        match route {
            Route::Application(_) => Obstacle::NoApplication(self.forward(), why.into()),
            Route::Leader(peer) => Obstacle::Unreachable(peer.clone(), why.into()),
            Route::Wait(obstacle) => obstacle.clone(),
        }
    }

    fn forward(&self) -> u16 {
        self.config.forward.expect("a sidecar that may lead has --forward")
    }

    pub(super) fn hold_release(&self) -> Result<ReleaseHold, Obstacle> {
        self.sidecar.hold_release().ok_or(Obstacle::NoLeader)
    }

    /// Connects to the next hop. The socket is cut when that hop must not get any more. Its close is a reset.
    pub(super) async fn connect(&self, route: &Route, application: Side) -> Result<Socket, Obstacle> {
        let (stream, side) = match route {
            Route::Application(_) => (self.dialer.dial_application(self.forward(), application).await?, application),
            Route::Leader(peer) => (self.dial_leader(peer).await?, Side::Network),
            Route::Wait(obstacle) => return Err(obstacle.clone()),
        };
        if let Route::Application(lead) = route {
            may_stay(&self.views.borrow(), *lead, clock::now()).ok_or(Obstacle::NoLeader)?;
        }
        set_reset_on_close(&stream, true);
        let socket = Socket::new(stream, Buffer::dialed(&self.buffers, side));
        let cut = self.cuts.of(route.clone(), Rc::clone(&socket.traffic));
        Ok(socket.cut_when(cut))
    }

    async fn dial_leader(&self, peer: &Peer) -> Result<TcpStream, Obstacle> {
        let is_silent = || self.sidecar.is_leader_silent(peer.term.token);
        // The heartbeat can break while the connection is being made.
        let stream = if is_silent() { None } else { Some(self.dialer.dial(peer).await?) };
        stream.filter(|_| !is_silent()).ok_or_else(|| Obstacle::Silent(peer.clone()))
    }

    /// Completes when this sidecar leads.
    pub(super) async fn leads(&self) {
        self.views.subscribe().wait_for(|view| view.lead.is_some()).await.ok();
    }

    pub(super) fn warn_of(&self, obstacle: &Obstacle) {
        self.warn_seldom(("could not pass a connection or a request on", Some(discriminant(obstacle))), obstacle);
    }

    pub(super) fn warn(&self, what: &'static str, why: &dyn Display) {
        self.warn_seldom((what, None), why);
    }

    fn warn_seldom(&self, cause: Cause, why: &dyn Display) {
        let (now, mut warned_at) = (clock::now().boot, self.warned_at.borrow_mut());
        if warned_at.get(&cause).is_none_or(|at| now.since(*at) >= WARNING_INTERVAL) {
            warned_at.insert(cause, now);
            warn!("the leader port {}: {why}", cause.0);
        }
    }
}
