//! The leader port: accepts TCP connections and passes them, or their HTTP requests, to the application of the leader.
//!
//! A connection takes two hops. A standby passes it to the leader port of the leader, and only the leader passes it to
//! its application. The standbys learn of a handover only when the lock is released. The leader knows it first, so it
//! lets new connections wait, and passes them to the next leader.
//!
//! The port has its own thread. So no amount of traffic delays a renewal or an answer of the local API.

mod accept;
mod acceptances;
mod buffers;
mod config;
mod cuts;
mod dial;
mod http;
mod observer;
mod relay;
mod route;
mod router;
mod slots;
mod socket;
mod tcp;

use std::io;
use std::rc::Rc;
use std::sync::Arc;

use tokio::runtime::{self, LocalOptions};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinError, JoinSet};
use tracing::{info, warn};

pub use self::config::LeaderPortConfig;
use crate::api::{HttpError, Shared, listen_on};
use crate::election::{PublicState, View};
use crate::heartbeat::SilentLeader;
use crate::input::HumanDuration;
use crate::stores::contract::ElectionName;
use crate::telemetry::metrics::Metrics;
pub use observer::Observer;
use router::Router;

/// The maximum number of connections at a time. All connections pass the leader's sidecar, so it is also the limit for
/// the whole election. A thousand connections fit into the memory that the chart gives a sidecar: see `buffers.rs`.
const CONNECTIONS_MAX: u64 = 1024;
/// The limit is never lower, however few files the process may open. The files in reserve cover these connections.
const CONNECTIONS_MIN: u64 = 16;
/// The open files that the port needs: two for each connection.
pub const FILES_WANTED: u64 = 2 * CONNECTIONS_MAX;

/// Why the port has ended.
#[derive(Debug, thiserror::Error)]
pub enum LeaderPortError {
    /// The system refuses something that its thread needs.
    #[error("--leader-port: cannot start: {0}; raise the limit of open files (ulimit -n)")]
    Start(#[from] io::Error),
    /// Its thread panicked: a bug.
    #[error("the leader port ended: {0}")]
    Task(#[from] JoinError),
}

/// A leader port that is bound but not served yet.
#[derive(Debug)]
pub struct BoundPort {
    listener: tokio::net::TcpListener,
    config: LeaderPortConfig,
}

/// The driver's side of the leader port.
#[derive(Debug)]
pub struct LeaderPort {
    /// The views by which the port routes. They are the candidate's until it stops, and then those of an observer.
    views: watch::Sender<Arc<View>>,
    stop: oneshot::Sender<()>,
    thread: JoinSet<io::Result<()>>,
}

impl BoundPort {
    /// Binds `--leader-port`.
    ///
    /// # Errors
    /// When the address cannot be bound.
    pub async fn bind(config: &LeaderPortConfig) -> Result<Self, HttpError> {
        Ok(Self { listener: listen_on(config.listen, "--leader-port").await?, config: config.clone() })
    }

    /// Starts the port's thread. `files` is how many of [`FILES_WANTED`] it may open.
    #[must_use]
    pub fn serve(
        self,
        election: &ElectionName,
        shared: Arc<Shared>,
        metrics: &Metrics,
        view: Arc<View>,
        files: u64,
        silent_leader: SilentLeader,
    ) -> LeaderPort {
        let limit = (files / 2).clamp(CONNECTIONS_MIN, CONNECTIONS_MAX);
        if limit < CONNECTIONS_MAX {
            warn!("--leader-port takes only {limit} connections; raise the limit of open files (ulimit -n) to 4096");
        }
        let limit = usize::try_from(limit).expect("the limit is small");
        let views = watch::Sender::new(view);
        let metrics = metrics.add_leader_port().expect("each metric has a name of its own");
        let (election, for_router) = (format!("{}/{}", election.namespace, election.name), views.clone());
        let (stop, stopped) = oneshot::channel();
        let listener = self.listener.into_std();
        let mut thread = JoinSet::new();
        thread.spawn_blocking(move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build_local(LocalOptions::default())?;
            let router = Rc::new(Router::new(self.config, election, limit, shared, for_router, metrics, silent_leader));
            let served = runtime.block_on(accept::serve(listener?, router, stopped));
            // Dropping the runtime would wait for a name server that does not answer.
            runtime.shutdown_background();
            served
        });
        LeaderPort { views, stop, thread }
    }
}

impl LeaderPort {
    /// Routes by this view of the candidate from now on. Call this after the local API has got it.
    pub fn publish(&self, view: Arc<View>) {
        self.views.send_modify(|last| {
            // A stopped candidate knows no leader. The last one that it knew stays until the observer has read the lock.
            *last = if view.state == PublicState::Stopped && last.lead.is_none() {
                Arc::new(View { state: view.state, ..View::clone(last) })
            } else {
                view
            };
        });
    }

    /// Completes only when the port has failed. Cancel-safe.
    pub async fn failed(&mut self) -> LeaderPortError {
        ended(&mut self.thread).await.expect_err("the port ends in order only when it is closed")
    }

    /// Call this when the candidate has stopped. The port stays open for some seconds, and `observer` tells it who
    /// leads. Then it closes, and the open connections get a little more time.
    ///
    /// # Errors
    /// When the port has failed.
    pub async fn finish(self, observer: Observer<'_>) -> Result<(), LeaderPortError> {
        let Self { views, stop, mut thread } = self;
        info!("the leader port stays open for {}; a second signal ends it", HumanDuration(accept::STAY_OPEN_TIME));
        drop(stop);
        let follow = async {
            let Err(error) = observer.follow(&views).await;
            warn!(%error, "the leader port cannot learn of another leader while this sidecar stops");
            std::future::pending().await
        };
        tokio::select! {
            result = ended(&mut thread) => result,
            never = follow => never,
        }
    }
}

async fn ended(thread: &mut JoinSet<io::Result<()>>) -> Result<(), LeaderPortError> {
    Ok(thread.join_next().await.expect("the thread is waited for only until it has ended")??)
}
