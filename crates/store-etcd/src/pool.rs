//! The endpoints for calls outside the election. One is in use, and a failure there moves later calls to the next.
//!
//! A call that may be made twice goes through [`Pool::read`]. Any other is sent once, through [`Endpoint::call`].

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_process::clock;
use bellwether_store::StoreError;
use etcd_client::Client;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

use super::channel::REDIALS_MAX;
use super::cluster::Cluster;
use super::endpoint::Endpoint;
use super::error::{Failures, from_client_error, is_pending, may_pass_on_new_connection};
use super::session::Session;

/// When a request about a job is overdue. A healthy etcd needs milliseconds, and a slow one has four times this.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a call that may be made twice waits, and whether it goes on after a failure.
#[derive(Clone, Copy)]
pub(super) struct ReadPolicy {
    /// Until another endpoint gets the call too.
    pub(super) hedge_delay: Duration,
    /// Until a new connection to the same endpoint is tried.
    pub(super) attempt_timeout: Duration,
    /// Until an endpoint has failed. It includes connecting and logging in.
    pub(super) limit: Duration,
    /// The caller repeats the call after a pause, so the first failure of the endpoint in use ends it.
    pub(super) fails_fast: bool,
}

impl ReadPolicy {
    pub(super) const fn within(limit: Duration) -> Self {
        Self { hedge_delay: ATTEMPT_TIMEOUT, attempt_timeout: ATTEMPT_TIMEOUT, limit, fails_fast: false }
    }
}

/// It has connections of its own, and makes none before the first call.
pub(super) struct Pool {
    cluster: Cluster,
    /// In the order of the settings, with the credentials from when they were created.
    endpoints: Mutex<Option<Arc<[Arc<Endpoint>]>>>,
    in_use: watch::Sender<usize>,
}

/// A pool at one moment.
pub(super) struct Endpoints {
    pub(super) all: Arc<[Arc<Endpoint>]>,
    in_use: usize,
}

impl Endpoints {
    pub(super) fn in_use(&self) -> &Endpoint {
        &self.all[self.in_use]
    }

    /// Connects to all in the background, so that comparing them takes only one more round trip.
    pub(super) fn prepare(&self) {
        self.all.iter().for_each(|endpoint| endpoint.prepare(ATTEMPT_TIMEOUT));
    }

    /// The place of the endpoint so many steps after the one in use.
    fn after(&self, steps: usize) -> usize {
        (self.in_use + steps) % self.all.len()
    }
}

impl Pool {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone(), endpoints: Mutex::new(None), in_use: watch::Sender::new(cluster.last_read()) }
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

    /// Makes a call that may be made twice, such as a read or a renewal. The endpoint that responds first is used
    /// from then on.
    pub(super) async fn read<T, Response>(
        &self,
        known: &Endpoints,
        policy: ReadPolicy,
        call: impl Fn(Session) -> Response,
    ) -> Result<T, Failures>
    where
        Response: Future<Output = Result<T, CallError>>,
    {
        let mut reloaded = None;
        loop {
            let known = reloaded.as_ref().unwrap_or(known);
            let failures = match first_response(known, policy, &call).await {
                Ok((place, response)) => {
                    self.change(known, place);
                    self.cluster.note_read(place);
                    return Ok(response);
                }
                Err(failures) => failures,
            };
            self.handle_failure(known, failures.first()).await;
            // The certificates may have been rotated since they were read.
            if failures.first().kind != CallErrorKind::Tls || reloaded.is_some() {
                return Err(failures);
            }
            reloaded = Some(self.endpoints().await.map_err(|_unreadable| failures)?);
        }
    }

    /// Leaves the endpoint that failed. If outdated files may be the cause, the next call creates all endpoints again
    /// from the current files.
    pub(super) async fn handle_failure(&self, failed: &Endpoints, error: &CallError) {
        if !is_pending(error) {
            self.change(failed, failed.after(1));
        }
        if matches!(error.kind, CallErrorKind::Unauthenticated | CallErrorKind::Tls) {
            self.endpoints.lock().await.take_if(|now| Arc::ptr_eq(now, &failed.all));
        }
    }

    /// Uses the endpoint at this place, unless another call has left the one of `known`.
    fn change(&self, known: &Endpoints, place: usize) {
        self.in_use.send_if_modified(|in_use| *in_use == known.in_use && std::mem::replace(in_use, place) != place);
    }

    /// Leaves the endpoint of `known` too, if the other pool has left it.
    pub(super) fn follow_from(&self, known: &Endpoints, other: &Self) {
        let place = *other.in_use.borrow();
        self.change(known, place);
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

/// Begins at the endpoint in use, and returns the first response with the place of its endpoint. While there is none, the
/// endpoints get the call in turn, again and again, because a member loses what it has forwarded to a former leader.
/// No attempt is given up for a later one, so an etcd that is only slow costs only time.
async fn first_response<T, Response>(
    known: &Endpoints,
    ReadPolicy { hedge_delay, attempt_timeout, limit, fails_fast }: ReadPolicy,
    call: &impl Fn(Session) -> Response,
) -> Result<(usize, T), Failures>
where
    Response: Future<Output = Result<T, CallError>>,
{
    let size = known.all.len();
    // Boxed, because the future of a call is large, and nearly always there is only one.
    let attempt = |step| {
        Box::pin(async move { (step, known.all[known.after(step)].call_within(attempt_timeout, limit, call).await) })
    };
    let (mut attempts, mut errors) = (FuturesUnordered::from_iter([attempt(0)]), vec![None; size]);
    let (began, mut turn, mut failures, mut first_asked_after) = (clock::now().boot, 0, 0, Duration::ZERO);
    loop {
        // An etcd that is slow throughout would only get more load.
        let usual = known.in_use().response_time();
        tokio::select! {
            biased;
            Some((step, result)) = attempts.next() => {
                let error = match result {
                    Ok(response) => return Ok((known.after(step), response)),
                    Err(error) if fails_fast && step == 0 => return Err(Failures::at(known.in_use().url(), error)),
                    Err(error) => errors[step].insert(error),
                };
                failures += 1;
                let is_last = !may_pass_on_new_connection(error) || failures >= size + REDIALS_MAX;
                if is_last && errors.iter().all(Option::is_some) {
                    let url = |step| known.all[known.after(step)].url().to_owned();
                    return Err(Failures((0..size).map(url).zip(errors.into_iter().flatten()).collect()));
                }
                if !attempts.is_empty() {
                    continue;
                }
            }
            () = sleep(hedge_delay.max(usual.expected_max())) => {}
        }
        // The first endpoint has a turn when the call is overdue, and whenever that wait has doubled. No endpoint has one after
        // an error that will last.
        let waited = clock::now().boot.since(began);
        let is_first_overdue = waited >= usual.overdue_after(attempt_timeout).max(first_asked_after * 2);
        let may_try =
            |step: &usize| errors[*step].as_ref().map_or(*step != 0 || is_first_overdue, may_pass_on_new_connection);
        if let Some(step) = (1..=size).map(|steps| (turn + steps) % size).find(may_try) {
            turn = step;
            attempts.push(attempt(step));
            if step == 0 {
                first_asked_after = waited;
            }
        }
    }
}

/// One call to one endpoint, with a time limit.
pub(super) async fn call_at<T, Answer>(endpoint: &Endpoint, call: impl Fn(Client) -> Answer) -> Result<T, CallError>
where
    Answer: Future<Output = Result<T, etcd_client::Error>>,
{
    let call = &call;
    let answer = |session: Session| async move { call(session.client().await?).await.map_err(from_client_error) };
    endpoint.call(ATTEMPT_TIMEOUT, answer).await
}
