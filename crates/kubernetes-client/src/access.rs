//! Access to the API server. Clients are created when they are needed, and again after a failure that new ones may
//! solve.

use bellwether_net::resolver;
use bellwether_net::rotation::Rotation;
use bellwether_process::clock;
use bellwether_types::response_time::response_limit;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

use super::client::{ApiServerAccess, Clients, OwnObject, make_clients};
use super::fault::{ApiCode, ApiFault, ApiOperation};
use super::plugin;
use super::token::Token;
use super::transport::{ATTEMPT_TIMEOUT, AttemptTimeout};

/// New clients with their token, or why there are none.
type Made = Result<(Clients, Token), String>;

/// Creates clients for one API server, and keeps them.
pub struct ClientCache {
    api_server: ApiServerAccess,
    own: OwnObject,
    attempt_timeout: AttemptTimeout,
    clients: Option<(Clients, Token)>,
    /// The task that creates clients. Reading their files may take long, so it runs on another thread than the one that
    /// answers requests. There is only one such task at a time.
    making: Option<JoinHandle<Made>>,
    rotation: Rotation,
}

impl ClientCache {
    /// Creates no client before the first call.
    pub fn new(api_server: ApiServerAccess, own: OwnObject) -> Self {
        let attempt_timeout = AttemptTimeout::new();
        Self { api_server, own, attempt_timeout, clients: None, making: None, rotation: Rotation::default() }
    }

    /// The attempt timeout of these clients and of all later ones.
    pub fn attempt_timeout(&self) -> AttemptTimeout {
        self.attempt_timeout.clone()
    }

    /// Whether requests wait for a name server.
    pub fn is_resolving(&self) -> bool {
        self.clients.as_ref().and_then(|(clients, _)| clients.url.host()).is_some_and(resolver::is_resolving)
    }

    /// Drops the clients if they may be the cause of the failure. Then the next call creates new ones.
    pub fn drop_failed_clients(&mut self, fault: &ApiFault) {
        self.clients.take_if(|(clients, _)| fault.needs_new_client(clients.transport.is_unreachable()));
    }

    /// Returns the existing clients, or creates new ones.
    ///
    /// # Errors
    /// When their files cannot be used.
    pub async fn clients(&mut self, operation: ApiOperation) -> Result<Clients, ApiFault> {
        self.clients.take_if(|(_, token)| plugin::has_passed(token.expires_at));
        if let Some((clients, token)) = &mut self.clients {
            token.refresh(clock::now().boot).await;
            return Ok(clients.clone());
        }
        let making = self.making.get_or_insert_with(|| {
            let (api_server, own, attempt_timeout) =
                (self.api_server.clone(), self.own.clone(), self.attempt_timeout.clone());
            spawn_blocking(move || {
                make_clients(&api_server, &own, &attempt_timeout).map_err(|fault| match &api_server {
                    ApiServerAccess::Kubeconfig(file) => format!("{} {fault}", file.path().display()),
                    ApiServerAccess::InCluster => format!("the service account {fault}"),
                })
            })
        });
        // One attempt timeout remains for the request. The next call waits for the same task.
        let limit = response_limit(self.attempt_timeout.get()).saturating_sub(self.attempt_timeout.get());
        let made = timeout(limit, making).await.map_err(|_elapsed| {
            ApiFault::unusable(operation, format!("its credentials were not read within {limit:?}"), true)
        })?;
        self.making = None;
        let made = made.unwrap_or_else(|error| Err(error.to_string()));
        let clients =
            made.map_err(|why| ApiFault::unusable(operation, why, self.rotation.on_refused(clock::now().boot)))?;
        self.rotation.on_accepted();
        Ok(self.clients.insert(clients).0.clone())
    }
}

/// Runs one call, and limits its time. The client itself limits only the wait for the response's head.
///
/// # Errors
/// When the call fails, or gets no answer.
pub async fn with_timeout<T>(
    operation: ApiOperation,
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, ApiFault> {
    let limit = response_limit(ATTEMPT_TIMEOUT);
    match timeout(limit, call).await {
        Ok(result) => result.map_err(|error| ApiFault::of(operation, &error)),
        Err(_) => Err(ApiFault::new(operation, ApiCode::Timeout, format!("no answer within {limit:?}"))),
    }
}
