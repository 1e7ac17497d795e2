//! The leader port: accepts TCP connections and passes them, or their HTTP requests, to the application of the leader.
//!
//! A connection takes two hops. A standby passes it to the leader port of the leader, and only the leader passes it to
//! its application. The standbys learn of a handover only when the lock is released. The leader knows it first, so it
//! lets new connections wait, and passes them to the next leader.
//!
//! The port has its own thread. So no amount of traffic delays a renewal or a response of the local API.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod accept;
mod acceptances;
mod buffers;
mod config;
mod cuts;
mod dial;
mod http;
mod metrics;
mod relay;
mod route;
mod router;
mod slots;
mod socket;
mod tcp;

use std::convert::Infallible;
use std::fmt::Display;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use bellwether_election::{PublicState, View};
use bellwether_process::input::HumanDuration;
use bellwether_types::ids::Revision;
use tokio::net::TcpListener;
use tokio::runtime::{self, LocalOptions};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinError, JoinSet};
use tracing::{info, warn};

pub use self::config::LeaderPortConfig;
pub use self::metrics::{PortMetrics, WAIT_BUCKETS};
use router::Router;

/// The maximum number of connections at a time. All connections pass the leader's sidecar, so it is also the limit for
/// the whole election. A thousand connections fit into the memory that the chart gives a sidecar: see `buffers.rs`.
const CONNECTIONS_MAX: u64 = 1024;
/// The limit is never lower, however few files the process may open. The files in reserve cover these connections.
const CONNECTIONS_MIN: u64 = 16;
/// The open files that the port needs: two for each connection.
/// With the API's files, a sidecar then needs a limit of 3,584.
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

/// What the port needs of the sidecar in which it runs.
pub trait Sidecar: Send + 'static {
    /// Returns a hold if this candidate leads now.
    fn hold_release(&self) -> Option<ReleaseHold>;

    /// Whether the leader of the term with this token may have ended, so that another pod may have its address.
    fn is_leader_silent(&self, token: Revision) -> bool;
}

/// Delays a voluntary release of the lock until this value is dropped, but by `--answer-validity` at most.
#[derive(Clone, Debug)]
pub struct ReleaseHold {
    _counted: watch::Receiver<()>,
}

impl ReleaseHold {
    /// The release waits until this sender has no receiver.
    pub fn new(holds: &watch::Sender<()>) -> Self {
        Self { _counted: holds.subscribe() }
    }
}

/// The driver's side of the leader port.
#[derive(Debug)]
pub struct LeaderPort {
    /// The views by which the port routes. They are the candidate's until it stops, and then those of an observer.
    views: watch::Sender<Arc<View>>,
    stop: oneshot::Sender<()>,
    thread: JoinSet<io::Result<()>>,
}

impl LeaderPort {
    /// Starts the port's thread. `election` is `<namespace>/<election>`, and `files` is how many of [`FILES_WANTED`] it
    /// may open.
    #[must_use]
    pub fn serve(
        listener: TcpListener,
        config: LeaderPortConfig,
        election: String,
        sidecar: Box<dyn Sidecar>,
        metrics: PortMetrics,
        view: Arc<View>,
        files: u64,
    ) -> Self {
        let limit = (files / 2).clamp(CONNECTIONS_MIN, CONNECTIONS_MAX);
        if limit < CONNECTIONS_MAX {
            warn!("--leader-port takes only {limit} connections; raise the limit of open files (ulimit -n) to 4096");
        }
        let limit = usize::try_from(limit).expect("the limit is small");
        let views = watch::Sender::new(view);
        let for_router = views.clone();
        let (stop, stopped) = oneshot::channel();
        let listener = listener.into_std();
        let mut thread = JoinSet::new();
        thread.spawn_blocking(move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build_local(LocalOptions::default())?;
            let router = Rc::new(Router::new(config, election, limit, sidecar, for_router, metrics));
            let served = runtime.block_on(accept::serve(listener?, router, stopped));
            // Dropping the runtime would wait for a name server that does not respond.
            runtime.shutdown_background();
            served
        });
        Self { views, stop, thread }
    }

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

    /// Call this when the candidate has stopped. The port stays open for some seconds, and `observe` publishes who
    /// leads. Then it closes, and the open connections get a little more time.
    ///
    /// # Errors
    /// When the port has failed.
    pub async fn finish<E: Display>(
        self,
        observe: impl AsyncFnOnce(&watch::Sender<Arc<View>>) -> Result<Infallible, E>,
    ) -> Result<(), LeaderPortError> {
        let Self { views, stop, mut thread } = self;
        info!("the leader port stays open for {}; a second signal ends it", HumanDuration(accept::STAY_OPEN_TIME));
        drop(stop);
        let follow = async {
            let Err(error) = observe(&views).await;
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
