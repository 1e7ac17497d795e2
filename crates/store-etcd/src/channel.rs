//! Chooses the connection to one endpoint. A connection is replaced when it has closed, when its member has no leader,
//! when calls keep failing on it, and when it stays silent although a spare connection gets a response.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bellwether_election::etcd::CallError;
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_types::failing_connection::ConnectionFailures;
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::connect::Dialler;
use super::connection::{CONNECT_LIMIT, Connection};
use super::error::{connection_replaced, is_refusal};
use super::task_report::ConnectionListener;

/// How many members without a leader are left in each `REDIAL_PERIOD`. A working etcd of seven has at most three.
pub(super) const REDIALS_MAX: usize = 3;
/// An etcd that has no leader at all thus gets one new connection a second.
const REDIAL_PERIOD: Duration = Duration::from_secs(3);

/// A silent connection gets a health check in the last tenth of the attempt timeout. If only one request is slow, as a
/// login can be, the check succeeds and no spare connection is made.
const HEAD_START_DIVISOR: u32 = 10;

/// A caller near its deadline can have any attempt timeout, which must not cause a flood of connections.
const SILENCE_MIN: Duration = Duration::from_millis(50);

type HealthCheck = BoxFuture<'static, bool>;

pub(super) struct Channel {
    pub(super) dialler: Arc<Dialler>,
    listener: Option<ConnectionListener>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    in_use: Option<Arc<Connection>>,
    failures: ConnectionFailures,
    /// When members without a leader were left.
    redials: Vec<Instant>,
    /// At most one task for each silent connection.
    searches: Vec<(Weak<Connection>, JoinSet<()>)>,
    health_check: Option<(Instant, WeakShared<HealthCheck>)>,
}

impl Channel {
    /// Makes no connection yet.
    pub(super) fn new(dialler: Dialler, listener: Option<ConnectionListener>) -> Arc<Self> {
        Arc::new(Self { dialler: Arc::new(dialler), listener, state: Mutex::default() })
    }

    /// The connection for the next request. It may still be connecting.
    pub(super) fn connection(&self) -> Arc<Connection> {
        let mut state = self.state.lock();
        let usable = state.in_use.take().filter(|it| !(it.is_closed() || it.has_no_leader() && state.take_redial()));
        let connection = usable.unwrap_or_else(|| {
            state.failures.on_new_connection();
            Connection::open(&self.dialler, self.listener.clone())
        });
        Arc::clone(state.in_use.insert(connection))
    }

    pub(super) fn in_use(&self) -> Option<Arc<Connection>> {
        self.state.lock().in_use.clone()
    }

    /// The next request makes a new connection. Open streams keep the old one.
    pub(super) fn redial(&self) {
        self.state.lock().in_use = None;
    }

    pub(super) fn on_success(&self) {
        self.state.lock().failures.on_success(clock::now().boot);
    }

    /// Leaves a connection on which calls keep failing. Returns the error with its likely cause.
    pub(super) fn on_failure(&self, connection: &Arc<Connection>, error: CallError) -> CallError {
        if is_refusal(&error) && !connection.is_closed() {
            let State { in_use, failures, .. } = &mut *self.state.lock();
            in_use.take_if(|it| Arc::ptr_eq(it, connection) && failures.on_failure(clock::now().boot));
        }
        connection.on_failure(error)
    }

    /// Whether the endpoint serves a read. Callers share a check that has begun less than `age_max` ago.
    pub(super) fn is_healthy(&self, age_max: Duration) -> Shared<HealthCheck> {
        let (connection, now) = (self.connection(), clock::now().boot);
        let mut state = self.state.lock();
        let recent = state.health_check.as_ref().filter(|(began, _)| now.since(*began) < age_max);
        recent.and_then(|(_, check)| check.upgrade()).unwrap_or_else(|| {
            let check = async move { connection.is_healthy().await }.boxed().shared();
            state.health_check = check.downgrade().map(|check| (now, check));
            check
        })
    }

    /// Waits for something that needs a response over `connection`. It fails if a spare connection replaces that one.
    pub(super) async fn supervise<T>(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        attempt_timeout: Duration,
        response: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let notice_silence = async {
            loop {
                let overdue_after = connection.response_time().overdue_after(attempt_timeout).max(SILENCE_MIN);
                let until_check = overdue_after.saturating_sub(overdue_after / HEAD_START_DIVISOR);
                if timeout(until_check, connection.next_response()).await.is_err() {
                    self.replace_if_silent(connection, overdue_after);
                }
            }
        };
        tokio::select! {
            biased;
            response = response => response,
            error = connection.abandoned() => Err(error),
            never = notice_silence => never,
        }
    }

    /// Tries spare connections in the background, until one of them or `silent` gets a response.
    pub(super) fn replace_if_silent(self: &Arc<Self>, silent: &Arc<Connection>, overdue_after: Duration) {
        let (mut state, id) = (self.state.lock(), Arc::downgrade(silent));
        state.searches.retain_mut(|(_, task)| task.try_join_next().is_none());
        if state.searches.iter().any(|(connection, _)| connection.ptr_eq(&id)) {
            return;
        }
        let (channel, dialler, silent) = (Arc::downgrade(self), Arc::clone(&self.dialler), Arc::clone(silent));
        let (response, mut task) = (silent.next_response(), JoinSet::new());
        task.spawn(async move {
            let mut check = Box::pin(silent.is_healthy());
            tokio::select! {
                biased;
                _ = &mut check => {}
                // These may be the headers of the check, whose trailers show whether the member has a leader.
                () = response => drop(timeout(overdue_after / HEAD_START_DIVISOR, check).await),
                spare = better_spare(&dialler, overdue_after) => {
                    if let Some((channel, spare)) = channel.upgrade().zip(spare) {
                        channel.replace(&silent, spare).await;
                    }
                }
            }
        });
        state.searches.push((id, task));
    }

    /// A spare connection is reported only here, because each report makes the core check the endpoint again.
    async fn replace(&self, silent: &Arc<Connection>, spare: Arc<Connection>) {
        if self.in_use().is_some_and(|it| Arc::ptr_eq(&it, silent)) {
            if let Some(listener) = &self.listener {
                listener.report().await;
            }
            let mut state = self.state.lock();
            state.failures.on_new_connection();
            state.in_use = Some(spare);
        }
        silent.abandon(connection_replaced());
    }
}

impl State {
    fn take_redial(&mut self) -> bool {
        let now = clock::now().boot;
        self.redials.retain(|at| now.since(*at) < REDIAL_PERIOD);
        let is_allowed = self.redials.len() < REDIALS_MAX;
        self.redials.extend(is_allowed.then_some(now));
        is_allowed
    }
}

/// Returns a healthy connection once it is clearly ahead of the silent one. A server that is busy, or was paused, serves its
/// connections in any order.
async fn better_spare(dialler: &Arc<Dialler>, period: Duration) -> Option<Arc<Connection>> {
    let spare = timeout(CONNECT_LIMIT, healthy_spare(dialler, period)).await.ok()?;
    sleep(spare.response_time().expected_max().min(period)).await;
    Some(spare)
}

/// Opens a connection in each `period`, so one that hangs blocks no other. The oldest has all the time that connecting
/// may take, and the others have four periods. So at most six are open.
async fn healthy_spare(dialler: &Arc<Dialler>, period: Duration) -> Arc<Connection> {
    sleep(period / HEAD_START_DIVISOR).await;
    let (mut ticks, mut spares) = (interval(period), FuturesUnordered::new());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                let limit = if spares.is_empty() { CONNECT_LIMIT } else { response_limit(period) };
                let spare = Connection::open(dialler, None);
                spares.push(async move { (timeout(limit, spare.is_healthy()).await == Ok(true)).then_some(spare) });
            }
            Some(checked) = spares.next() => {
                if let Some(spare) = checked {
                    return spare;
                }
            }
        }
    }
}
