//! What both protocols share: the wait for a next hop, the connection to it, and the end of that connection.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::fmt::Display;
use std::mem::{Discriminant, discriminant};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::LeaderPortConfig;
use super::buffers::{Buffer, Buffers};
use super::dial::Dialer;
use super::http::{Acceptances, Tasks};
use super::route::{Obstacle, Route, may_stay, route};
use super::slots::Slots;
use super::socket::{Socket, Traffic};
use crate::api::{ReleaseHold, Shared};
use crate::backoff::Backoff;
use crate::clock;
use crate::election::{Lead, View};
use crate::ids::Address;
use crate::telemetry::metrics::PortMetrics;
use crate::time::Instant;

/// How long a connection or a request waits for the next hop. Most clients wait longer than this, so they get an error
/// and not a timeout.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The same while a leader stands down, because the wait will not be in vain. Proxies give up after this time.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(60);
/// The pauses after failed attempts. An application that starts is found soon, and a thousand waiting connections make
/// 4,000 attempts a second.
const RETRY_PAUSES: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(250));
/// How long a connection to a former leader may be silent. That leader may let it wait for `WAIT_TIMEOUT`, and the next
/// leader's application gets the same time to answer.
const SILENCE_TIMEOUT: Duration = WAIT_TIMEOUT.saturating_mul(2);
/// The shortest time between two warnings with the same cause. The metrics count every connection.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Open,
    /// The candidate has stopped, and the port stays open for some seconds.
    Stopping,
    Closed,
}

type Cause = (&'static str, Option<Discriminant<Obstacle>>);

/// What all connections share.
pub(super) struct Router {
    pub(super) config: LeaderPortConfig,
    /// `<namespace>/<election>`
    pub(super) election: String,
    pub(super) buffers: Rc<Buffers>,
    pub(super) slots: Rc<Slots>,
    /// A new connection waits for a slot.
    pub(super) is_crowded: Cell<bool>,
    pub(super) phase: Cell<Phase>,
    pub(super) acceptances: Acceptances,
    pub(super) tasks: Tasks,
    pub(super) metrics: PortMetrics,
    shared: Arc<Shared>,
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
        shared: Arc<Shared>,
        views: watch::Sender<Arc<View>>,
        metrics: PortMetrics,
    ) -> Self {
        let buffers = Buffers::of(config.protocol);
        Self {
            dialer: Dialer::new(config.listen, Rc::clone(&buffers)),
            config,
            election,
            buffers,
            slots: Slots::new(limit, metrics.open_gauge()),
            is_crowded: Cell::new(false),
            phase: Cell::new(Phase::Open),
            acceptances: Acceptances::default(),
            tasks: Tasks::default(),
            metrics,
            shared,
            views,
            warned_at: RefCell::default(),
        }
    }

    pub(super) fn route(&self) -> Route {
        route(&self.views.borrow(), self.config.advertise.as_ref(), clock::now())
    }

    /// Tries the current route until it works. A route to the application comes with a hold on the release.
    ///
    /// # Errors
    /// The last obstacle, if it has waited in vain.
    pub(super) async fn next_hop<T>(
        &self,
        wait: &mut Wait,
        attempt: impl AsyncFn(&Route) -> Result<T, Obstacle>,
    ) -> Result<(Route, Option<ReleaseHold>, T), Obstacle> {
        loop {
            let route = self.route();
            let hold_and_attempt = async {
                let hold = if matches!(route, Route::Application(_)) { Some(self.hold_release()?) } else { None };
                Ok((hold, attempt(&route).await?))
            };
            let attempted = tokio::select! {
                biased;
                attempted = hold_and_attempt => attempted,
                () = self.route_changed(&route) => continue,
                () = async { sleep(wait.left()).await } => return Err(self.silence_of(&route)),
            };
            match attempted {
                Ok((hold, next)) => return Ok((route, hold, next)),
                Err(obstacle) => self.pause(wait, &route, obstacle).await?,
            }
        }
    }

    /// Waits after a failed attempt, until the next one is due or the route changes.
    pub(super) async fn pause(&self, wait: &mut Wait, route: &Route, obstacle: Obstacle) -> Result<(), Obstacle> {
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
        self.shared.hold_release().ok_or(Obstacle::NoLeader)
    }

    /// Connects to the next hop. The socket is cut when that hop must not get any more, and then `on_cut` is called.
    pub(super) async fn connect(&self, route: &Route, on_cut: impl FnOnce() + 'static) -> Result<Socket, Obstacle> {
        let (views, buffer) = (self.views.subscribe(), Buffer::dialed(&self.buffers));
        match route.clone() {
            Route::Application(lead) => {
                let socket = Socket::new(self.dialer.dial_application(self.forward()).await?, buffer);
                may_stay(&views.borrow(), lead, clock::now()).ok_or(Obstacle::NoLeader)?;
                Ok(socket.cut_when(async move {
                    term_ended(views, lead).await;
                    on_cut();
                }))
            }
            Route::Leader(peer) => {
                let socket = Socket::new(self.dialer.dial(&peer).await?, buffer);
                let traffic = Rc::clone(&socket.traffic);
                Ok(socket.cut_when(async move {
                    former_leader_is_silent(views, &peer.address, &traffic).await;
                    on_cut();
                }))
            }
            Route::Wait(obstacle) => Err(obstacle),
        }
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

type Views = watch::Receiver<Arc<View>>;

/// Completes when a connection to the application must be closed.
async fn term_ended(mut views: Views, mut lead: Lead) {
    loop {
        let now = clock::now();
        let Some(current) = may_stay(&views.borrow_and_update(), lead, now) else { return };
        lead = current;
        timeout(lead.until.remaining(now), views.changed()).await.ok();
    }
}

/// Completes when the sidecar at `address` does not lead any more, and has neither sent nor taken anything for a while.
/// One that runs either closes the connection itself, or passes it to the next leader: such a connection must not be cut.
/// One that is frozen or cut off would keep it open for ever.
async fn former_leader_is_silent(mut views: Views, address: &Address, traffic: &Traffic) {
    let leads = |view: &View| view.leader_address.as_ref().is_some_and(|its| its.as_str() == address.as_str());
    loop {
        views.wait_for(|view| !leads(view)).await.ok();
        traffic.has_read.set(false);
        traffic.has_written.set(false);
        sleep(SILENCE_TIMEOUT).await;
        if !traffic.has_read.get() && !traffic.has_written.get() && !leads(&views.borrow()) {
            return;
        }
    }
}
