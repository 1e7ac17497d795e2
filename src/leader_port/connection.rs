//! One connection: it waits until the next hop accepts it, and is then relayed until it ends or must be closed. Nothing
//! is read from it before, so it can still go elsewhere. After the first byte it never does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::dial::Dialer;
use super::relay::relay;
use super::route::{Obstacle, Route, may_stay, route};
use crate::clock;
use crate::config::LeaderPortConfig;
use crate::election::{Address, Lead, View};
use crate::http::{ReleaseHold, Shared};
use crate::metrics::{PortMetrics, PortResult};

/// How long a connection waits for the next hop. A handover takes at most about a second. Most clients wait longer than
/// this, so they get an error and not a timeout.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The first pause after a failed attempt to connect. It doubles, so that an application that starts is found soon.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);
/// With this pause a thousand waiting connections make 4,000 attempts a second.
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(250);
/// How long a former leader may send nothing on a connection. It may let the connection wait for `WAIT_TIMEOUT`, and the
/// next leader's application gets the same time to answer.
const SILENCE_TIMEOUT: Duration = WAIT_TIMEOUT.saturating_mul(2);

/// What all connections share.
pub(super) struct Router {
    config: LeaderPortConfig,
    shared: Arc<Shared>,
    /// The sender, so that the channel never closes under a connection.
    views: watch::Sender<Arc<View>>,
    dialer: Dialer,
    pub(super) metrics: PortMetrics,
}

/// Where a connection went.
enum Hop {
    /// A voluntary release of the lock waits for the hold.
    Application(Lead, ReleaseHold),
    Leader(Address),
}

type Views = watch::Receiver<Arc<View>>;

impl Router {
    pub(super) fn new(
        config: LeaderPortConfig,
        shared: Arc<Shared>,
        views: watch::Sender<Arc<View>>,
        metrics: PortMetrics,
    ) -> Self {
        Self { dialer: Dialer::new(config.listen), config, shared, views, metrics }
    }

    /// Passes the connection on, and returns when it has ended.
    ///
    /// # Errors
    /// The last obstacle, if it has waited in vain.
    pub(super) async fn pass(self: Arc<Self>, client: TcpStream) -> Result<(), Obstacle> {
        let (arrived, mut views, mut obstacle) = (clock::now().boot, self.views.subscribe(), Obstacle::NoLeader);
        // Boxed, so that a relayed connection does not hold the memory that connecting needs.
        let Ok((server, hop)) = Box::pin(timeout(WAIT_TIMEOUT, self.next_hop(&mut views, &mut obstacle))).await else {
            self.metrics.count(PortResult::Timeout);
            return Err(obstacle);
        };
        self.metrics.observe_wait(clock::now().boot.since(arrived));
        self.metrics.count(match hop {
            Hop::Application(..) => PortResult::Application,
            Hop::Leader(_) => PortResult::Leader,
        });
        let heard = AtomicBool::new(false);
        let must_close = async {
            match &hop {
                Hop::Application(lead, _hold) => term_ended(&mut views, *lead).await,
                Hop::Leader(address) => former_leader_is_silent(&mut views, address, &heard).await,
            }
        };
        tokio::select! {
            // In this order, a process that continues after a pause checks its term before it passes any byte.
            biased;
            () = must_close => self.metrics.count_cut(),
            () = relay(&client, &server, &heard) => {}
        }
        Ok(())
    }

    /// Tries the current route until it works or changes. `obstacle` gets the reason for the wait.
    async fn next_hop(&self, views: &mut Views, obstacle: &mut Obstacle) -> (TcpStream, Hop) {
        let route_of = |view: &View| route(view, self.config.advertise.as_ref(), clock::now());
        loop {
            let route = route_of(&views.borrow_and_update());
            tokio::select! {
                biased;
                _ = views.wait_for(|view| route_of(view) != route) => {}
                connected = self.keep_trying(&route, obstacle) => return connected,
            }
        }
    }

    async fn keep_trying(&self, route: &Route, obstacle: &mut Obstacle) -> (TcpStream, Hop) {
        // For the log, if the first attempt never ends.
        match (route, self.config.forward) {
            (Route::Leader(peer), _) => *obstacle = Obstacle::Unreachable(peer.clone(), "no answer".into()),
            (Route::Application(_), Some(port)) => {
                *obstacle = Obstacle::NoApplication(port, "its backlog is full".into());
            }
            (Route::Application(_), None) | (Route::Wait(_), _) => {}
        }
        let mut pause = RETRY_PAUSE_MIN;
        loop {
            match self.attempt(route).await {
                Ok(connected) => return connected,
                Err(latest) => *obstacle = latest,
            }
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_PAUSE_MAX);
        }
    }

    async fn attempt(&self, route: &Route) -> Result<(TcpStream, Hop), Obstacle> {
        match route {
            Route::Application(lead) => {
                let hold = self.shared.hold_release().ok_or(Obstacle::NoLeader)?;
                let port = self.config.forward.expect("a sidecar that may lead has --forward");
                Ok((self.dialer.dial_application(port).await?, Hop::Application(*lead, hold)))
            }
            Route::Leader(peer) => Ok((self.dialer.dial(peer).await?, Hop::Leader(peer.address.clone()))),
            Route::Wait(obstacle) => Err(obstacle.clone()),
        }
    }
}

/// Completes when a connection to the application must be closed.
async fn term_ended(views: &mut Views, mut lead: Lead) {
    loop {
        let now = clock::now();
        let Some(current) = may_stay(&views.borrow_and_update(), lead, now) else { return };
        lead = current;
        timeout(lead.until.remaining(now), views.changed()).await.ok();
    }
}

/// Completes when the sidecar at `address` does not lead any more, and has sent nothing for a while. One that runs
/// either closes the connection itself, or passes it to the next leader: such a connection must not be cut. One that is
/// frozen or cut off would keep it open for ever.
async fn former_leader_is_silent(views: &mut Views, address: &Address, heard: &AtomicBool) {
    let leads = |view: &View| view.leader_address.as_ref() == Some(address);
    loop {
        views.wait_for(|view| !leads(view)).await.ok();
        heard.store(false, Ordering::Relaxed);
        sleep(SILENCE_TIMEOUT).await;
        if !heard.load(Ordering::Relaxed) && !leads(&views.borrow()) {
            return;
        }
    }
}
