//! Access to the API server. Clients are created when they are needed, and again after a failure that new ones may
//! solve.

use std::time::Duration;

use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

use super::client::{ApiServerAccess, Clients, make_clients};
use super::fault::{ApiCode, ApiFault, ApiOperation};
use super::token::Token;
use crate::clock;
use crate::rotation::Rotation;

/// The time limit for a call, which normally takes milliseconds. A longer one counts as lost, because the connection
/// may have been dropped silently. The label must be right within 5 s after the API server is back.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// New clients with their token, or why there are none.
type Made = Result<(Clients, Token), String>;

/// Creates clients for one API server, and keeps them.
pub struct ClientCache {
    api_server: ApiServerAccess,
    clients: Option<(Clients, Token)>,
    /// The task that creates clients. Reading their files may take long, so it runs on another thread than the one that
    /// answers requests. There is only one such task at a time.
    making: Option<JoinHandle<Made>>,
    rotation: Rotation,
}

impl ClientCache {
    /// Creates no client before the first call.
    pub const fn new(api_server: ApiServerAccess) -> Self {
        Self { api_server, clients: None, making: None, rotation: Rotation::new() }
    }

    /// Drops the clients if they may be the cause of the failure. Then the next call creates new ones.
    pub fn drop_failed_clients(&mut self, fault: &ApiFault) {
        if fault.needs_new_client() {
            self.clients = None;
        }
    }

    /// Returns the existing clients, or creates new ones.
    ///
    /// # Errors
    /// When their files cannot be used.
    pub async fn clients(&mut self, operation: ApiOperation) -> Result<Clients, ApiFault> {
        if let Some((clients, token)) = &mut self.clients {
            token.refresh(clock::now().boot).await;
            return Ok(clients.clone());
        }
        let making = self.making.get_or_insert_with(|| {
            let api_server = self.api_server.clone();
            spawn_blocking(move || {
                make_clients(&api_server).map_err(|fault| match &api_server {
                    ApiServerAccess::Kubeconfig(file) => format!("{} {fault}", file.path().display()),
                    ApiServerAccess::InCluster => format!("the service account {fault}"),
                })
            })
        });
        let made = timeout(CALL_TIMEOUT, making).await.map_err(|_elapsed| {
            ApiFault::unusable(operation, format!("its files were not read within {CALL_TIMEOUT:?}"), true)
        })?;
        self.making = None;
        let made = made.unwrap_or_else(|error| Err(error.to_string()));
        let clients =
            made.map_err(|why| ApiFault::unusable(operation, why, self.rotation.on_refused(clock::now().boot)))?;
        self.rotation.on_accepted();
        Ok(self.clients.insert(clients).0.clone())
    }
}

/// Runs one call, for 3 s at most.
///
/// # Errors
/// When the call fails, or gets no answer.
pub async fn with_timeout<T>(
    operation: ApiOperation,
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, ApiFault> {
    match timeout(CALL_TIMEOUT, call).await {
        Ok(result) => result.map_err(|error| ApiFault::of(operation, &error)),
        Err(_) => Err(ApiFault::new(operation, ApiCode::Timeout, format!("no answer within {CALL_TIMEOUT:?}"))),
    }
}
