//! The local API (`/leader`, `/events`, `/check`, `/status`, `/`, `/resign`, `/once`, `/locks`, `/shards`) and the
//! telemetry (`/livez`, `/readyz`, `/metrics`), each on its own listeners.
//!
//! Each response is computed at the time of its request, from the view that the driver has published and the clock. The
//! expiry of a 200 is recorded in [`ValidResponses`] before the response is sent. The number of connections is
//! limited, and so are the time and the memory of each connection: see [`Limits`].
//!
//! Imports point down this list:
//! 1. `server` accepts connections and lets hyper serve them. `dispatch` passes each request to its handler, and
//!    `event_stream` writes events to a socket.
//! 2. `routes/` has the routers, and below them the handlers.
//! 3. `connection` has the state of one connection, and `shared` has the state of the process.
//! 4. Files such as `query`, `snapshot` and `refusal` parse requests and build responses.

mod browser;
mod cached_response;
mod change_notifier;
mod clock;
mod config;
mod connection;
mod dispatch;
mod error;
mod event_source;
mod event_stream;
mod info;
mod job_requests;
mod limits;
mod listener;
mod ordinary_connections;
mod owner_request;
mod push_slots;
mod query;
mod refusal;
mod rollout_probe;
mod routes;
mod running_jobs;
mod sender;
mod server;
mod shared;
mod snapshot;
mod socket;
mod status;
mod stopped_write;
mod term_headers;
mod valid_responses;
mod validity;
mod version;
mod watched;
mod workers;

use std::net::SocketAddr;

pub use self::clock::Clock;
pub use self::config::{Compat, HttpConfig, HttpListen};
pub use self::error::HttpError;
pub use self::info::SidecarInfo;
pub use self::limits::{Limits, REQUEST_HEAD_BYTES_MAX};
use self::listener::Listener;
pub use self::listener::{listen_on, try_address};
pub use self::push_slots::{PUSH_SLOTS_MAX, raise_open_file_limit};
pub use self::rollout_probe::RolloutProbe;
pub use self::routes::once::follow_jobs;
pub use self::routes::resign::{COOLDOWN_DEFAULT, parse_cooldown};
use self::routes::{local_api, probes};
pub use self::running_jobs::RunningJobs;
pub use self::server::BoundServer;
pub use self::shared::{Shared, StoreClients};
pub(crate) use self::snapshot::LeaderBody;
pub(crate) use self::status::{CandidateBody, DeputyBody, EndpointBody, StatusBody, StoredStatusBody, TermBody};
pub use self::stopped_write::install_sigcont_handler;
pub use self::valid_responses::{ResponseGuard, ValidResponses};
pub use self::workers::SharedWorkers;

/// The local API, for the application next to this sidecar. `docs/openapi.yaml` describes it.
#[derive(Debug)]
pub struct LocalApi;

impl LocalApi {
    /// The usual limit of 1,024 open files has room for so many connections.
    pub const LIMITS: Limits = Limits { connections: 128, ..Limits::TIME_LIMITS };
    /// With so many more open files, one address has 1,024 connections. Each thread that holds a named lock may have
    /// its own, and most clients do not repeat a POST whose connection was closed.
    pub const MORE_FILES_PER_ADDRESS: u64 = 1024 - 128;

    /// Binds every address of `--http`.
    ///
    /// # Errors
    /// When an address cannot be bound, unless that address is optional. Also when no address is left.
    pub async fn bind(config: &HttpConfig) -> Result<BoundServer, HttpError> {
        let mut listeners = Vec::with_capacity(config.listen.len());
        for listen in &config.listen {
            listeners.extend(Listener::bind(listen).await?);
        }
        if listeners.is_empty() {
            return Err(HttpError::NoAddress);
        }
        Ok(BoundServer { listeners, routes: local_api::routes, is_local_api: true, limits: Self::LIMITS })
    }
}

/// The telemetry, for kubelet and Prometheus. They connect from outside the pod.
#[derive(Debug)]
pub struct Telemetry;

impl Telemetry {
    /// Kubelet opens a connection for each probe. Prometheus keeps one open.
    pub const LIMITS: Limits = Limits { connections: 32, ..Limits::TIME_LIMITS };

    /// Binds `--telemetry`.
    ///
    /// # Errors
    /// When the address cannot be bound.
    pub async fn bind(address: SocketAddr) -> Result<BoundServer, HttpError> {
        let listeners = vec![Listener::tcp(address, "--telemetry").await?];
        Ok(BoundServer { listeners, routes: probes::routes, is_local_api: false, limits: Self::LIMITS })
    }
}
