//! The endpoints for calls outside the election. One is in use, and a failure there moves later calls to the next.

use std::sync::Arc;
use std::time::Duration;

use etcd_client::Client;
use tokio::sync::{Mutex, watch};

use super::cluster::Cluster;
use super::endpoint::Endpoint;
use super::error::{from_client_error, login_pending};
use super::session::Session;
use crate::contract::StoreError;
use crate::election::etcd::{CallError, CallErrorKind};

/// When a request about a job gets a second try. A healthy etcd needs milliseconds, and a slow one has four times this.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// It has connections of its own, and makes none before the first call.
pub(super) struct Pool {
    cluster: Cluster,
    /// In the order of the settings, with the credentials from when they were created.
    endpoints: Mutex<Option<Arc<[Arc<Endpoint>]>>>,
    in_use: watch::Sender<usize>,
}

/// A pool at one moment.
pub(super) struct Endpoints {
    all: Arc<[Arc<Endpoint>]>,
    in_use: usize,
}

impl Endpoints {
    pub(super) fn in_use(&self) -> &Endpoint {
        &self.all[self.in_use]
    }

    /// The error of the endpoint in use, with its URL.
    pub(super) fn with_url(&self, error: &CallError) -> CallError {
        CallError { kind: error.kind, message: format!("{}: {}", self.in_use().url(), error.message) }
    }

    /// Connects to the others in the background, so that comparing them takes only one more round trip.
    pub(super) fn prepare_others(&self) {
        self.others().for_each(|other| other.prepare(ATTEMPT_TIMEOUT));
    }

    pub(super) fn others(&self) -> impl ExactSizeIterator<Item = &Endpoint> {
        (1..self.all.len()).map(|step| &*self.all[(self.in_use + step) % self.all.len()])
    }
}

impl Pool {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone(), endpoints: Mutex::new(None), in_use: watch::Sender::new(cluster.surveyed()) }
    }

    pub(super) const fn size(&self) -> usize {
        self.cluster.config.endpoints.len()
    }

    pub(super) async fn endpoints(&self) -> Result<Endpoints, StoreError> {
        let mut endpoints = self.endpoints.lock().await;
        let all = match &*endpoints {
            Some(known) => Arc::clone(known),
            None => Arc::clone(endpoints.insert(self.connect().await?.into())),
        };
        Ok(Endpoints { all, in_use: *self.in_use.borrow() })
    }

    /// Reads the files on another thread, because reading a file can hang.
    async fn connect(&self) -> Result<Vec<Arc<Endpoint>>, StoreError> {
        let cluster = self.cluster.clone();
        let made = tokio::task::spawn_blocking(move || cluster.endpoints());
        let made = made.await.map_err(|error| StoreError::Bug(error.to_string()))??;
        if made.is_empty() {
            return Err(StoreError::Unavailable("etcd: there is no endpoint".into()));
        }
        Ok(made)
    }

    /// Leaves the endpoint that failed. If outdated files may be the cause, the next call creates all endpoints again
    /// from the current files.
    pub(super) async fn handle_failure(&self, failed: &Endpoints, error: &CallError) {
        self.leave(failed, error);
        if matches!(error.kind, CallErrorKind::Unauthenticated | CallErrorKind::Tls) {
            self.endpoints.lock().await.take_if(|now| Arc::ptr_eq(now, &failed.all));
        }
    }

    /// Goes on to the next endpoint, unless another call has done that. `failed` may be of another pool.
    pub(super) fn leave(&self, failed: &Endpoints, error: &CallError) {
        if *error != login_pending() {
            self.change_to_other(failed, 0);
        }
    }

    /// The same, to the endpoint with this place in [`Endpoints::others`].
    pub(super) fn change_to_other(&self, failed: &Endpoints, place: usize) {
        self.in_use.send_if_modified(|in_use| {
            let is_current = *in_use == failed.in_use;
            if is_current {
                *in_use = (*in_use + 1 + place) % self.size();
            }
            is_current
        });
    }

    /// Uses the endpoint that works for another pool.
    pub(super) fn follow(&self, working: &Endpoints) {
        self.in_use.send_if_modified(|in_use| std::mem::replace(in_use, working.in_use) != working.in_use);
    }

    /// Waits until another endpoint is in use.
    pub(super) async fn has_left(&self, known: &Endpoints) {
        self.in_use.subscribe().wait_for(|in_use| *in_use != known.in_use).await.expect("the pool has the sender");
    }
}

/// One call to one endpoint, with a time limit.
pub(super) async fn call_at<T, Answer>(endpoint: &Endpoint, call: impl Fn(Client) -> Answer) -> Result<T, CallError>
where
    Answer: Future<Output = Result<T, etcd_client::Error>>,
{
    let call = &call;
    let answer = |session: Session| async move {
        call(session.client().await?).await.map_err(|error| from_client_error(&error))
    };
    endpoint.call(ATTEMPT_TIMEOUT, answer).await
}
