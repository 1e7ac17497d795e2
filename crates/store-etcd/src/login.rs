//! The token for each connection. A login costs etcd 0.1 s of processor time, also if its client has gone. So a process
//! has one login at a time, never gives it up, and shares its token among all its connections and endpoints.
//!
//! A new connection may reach another etcd, or one that was wiped. That etcd can hold a request with a foreign token back
//! instead of refusing it, and would then count as down. So each connection checks a token before it uses it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_process::mutex::Mutex;
use bellwether_process::random::random;
use bellwether_types::random::Random;
use etcd_client::GetOptions;
use futures_util::future::try_join;
use hyper::header::HeaderValue;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::AuthConfig;
use super::channel::Channel;
use super::connection::{Access, Connection, wait_for_some};
use super::credentials::current_password;
use super::error::{call_error, from_client_error, is_auth_disabled, no_response};

/// In this time, etcd checks three thousand passwords on one core.
pub(super) const LOGIN_LIMIT: Duration = Duration::from_secs(300);

/// How long the member with the first login must be silent before another login begins. While etcd checks dozens of
/// passwords, a response takes seconds. A process that has had a token may hold a lease, and waits only one attempt.
const FIRST_LOGIN_LAG_MAX: Duration = Duration::from_secs(10);

/// etcd's scheduler gives each password 10 ms at a time. A read that waits that long has found all cores busy.
const BUSY_DELAY: Duration = Duration::from_millis(10);

/// etcd counts as idle after this many quick reads, with a pause before each. Together they last longer than a login, so
/// a gap between the logins of two leaders is not enough.
const IDLE_READS: usize = 3;
const IDLE_READ_PAUSE: Duration = Duration::from_millis(40);

/// Each time that a standby finds etcd busy, its pause doubles, up to this. Frequent reads of all standbys would take the
/// time that the logins of the leaders need.
const BUSY_PAUSE_MAX: Duration = Duration::from_secs(4);

/// `None` if authentication is switched off on the server.
type Token = Option<HeaderValue>;

/// Gets a token over one connection, in the background.
pub(super) struct TokenTask {
    connection: Weak<Connection>,
    result: watch::Sender<Option<Result<Token, CallError>>>,
    refusal: OnceLock<Access>,
    _task: JoinSet<()>,
}

impl TokenTask {
    fn spawn(
        connection: &Arc<Connection>,
        get: impl Future<Output = Result<Token, CallError>> + Send + 'static,
    ) -> Arc<Self> {
        let (result, mut task) = (watch::Sender::default(), JoinSet::new());
        let (publisher, get) = (result.clone(), Box::pin(timeout(LOGIN_LIMIT, get)));
        task.spawn(async move {
            publisher.send_replace(Some(get.await.unwrap_or_else(|_elapsed| Err(no_response(LOGIN_LIMIT)))));
        });
        Arc::new(Self { connection: Arc::downgrade(connection), result, refusal: OnceLock::new(), _task: task })
    }

    pub(super) async fn token(&self) -> Result<Token, CallError> {
        wait_for_some(&self.result).await
    }

    /// The next call gets another token.
    pub(super) fn on_refused(&self, refusal: Access) {
        self.refusal.get_or_init(|| refusal);
    }

    fn refused_token(&self) -> Option<(HeaderValue, Access)> {
        self.result.borrow().clone()?.ok()?.zip(self.refusal.get().copied())
    }

    fn serves(&self, connection: &Arc<Connection>) -> bool {
        let is_useless = self.refusal.get().is_some() || matches!(*self.result.borrow(), Some(Err(_)));
        self.connection.as_ptr() == Arc::as_ptr(connection) && !is_useless
    }

    /// Waits until the member of this task has stopped responding, while that of `other` responds.
    async fn falls_behind(&self, other: &Arc<Connection>, lag_max: Duration) {
        loop {
            let keeps_up = async {
                sleep(lag_max / 10).await;
                let Some(connection) = self.connection.upgrade() else { return false };
                connection.queueing_delay().await.is_ok()
            };
            let other_is_ahead = async {
                sleep(lag_max).await;
                read_twice(other).await
            };
            tokio::select! {
                biased;
                true = keeps_up => {}
                _ = other_is_ahead => return,
            }
        }
    }
}

/// The logins of one process.
pub(super) struct Login {
    auth: AuthConfig,
    latest: Mutex<Option<Arc<TokenTask>>>,
    has_succeeded: AtomicBool,
    /// Whether another candidate leads the election of this process.
    is_standby: watch::Sender<bool>,
}

impl Login {
    pub(super) fn new(auth: AuthConfig) -> Arc<Self> {
        Arc::new(Self {
            auth,
            latest: Mutex::default(),
            has_succeeded: false.into(),
            is_standby: watch::Sender::default(),
        })
    }

    /// New connections then log in with the current password.
    pub(super) fn forget(&self) {
        *self.latest.lock() = None;
    }

    pub(super) fn set_standby(&self, is_standby: bool) {
        self.is_standby.send_replace(is_standby);
    }

    fn is_latest(&self, login: &Arc<TokenTask>) -> bool {
        self.latest.lock().as_ref().is_some_and(|latest| Arc::ptr_eq(latest, login))
    }

    /// Returns the latest login, and whether it has just begun on this connection because there was none to try.
    fn other_login_or_begin(
        &self,
        tried: Option<&Arc<TokenTask>>,
        connection: &Arc<Connection>,
    ) -> (Arc<TokenTask>, bool) {
        let mut latest = self.latest.lock();
        latest.take_if(|latest| tried.is_some_and(|tried| Arc::ptr_eq(tried, latest)));
        let begins = latest.is_none();
        let begin = || TokenTask::spawn(connection, authenticate(Arc::clone(connection), self.auth.clone()));
        (Arc::clone(latest.get_or_insert_with(begin)), begins)
    }
}

/// The token of the connection that one endpoint uses.
pub(super) struct EndpointLogin {
    login: Arc<Login>,
    /// How long a standby lets the leaders go first. Jobs and named locks do not wait, also in a standby.
    standby_wait_max: Duration,
    current: Mutex<Option<Arc<TokenTask>>>,
}

impl EndpointLogin {
    pub(super) fn new(login: &Arc<Login>, standby_wait_max: Duration) -> Self {
        Self { login: Arc::clone(login), standby_wait_max, current: Mutex::default() }
    }

    /// The task that is running or has succeeded for this connection. If there is none, one begins.
    pub(super) fn task_for(
        &self,
        channel: &Arc<Channel>,
        connection: &Arc<Connection>,
        attempt_timeout: Duration,
    ) -> Arc<TokenTask> {
        let mut current = self.current.lock();
        let refused = current.take_if(|task| !task.serves(connection)).and_then(|task| task.refused_token());
        Arc::clone(current.get_or_insert_with(|| {
            let (login, channel, connection) = (Arc::clone(&self.login), Arc::clone(channel), Arc::clone(connection));
            let request =
                TokenRequest { login, connection, refused, standby_wait_max: self.standby_wait_max, attempt_timeout };
            TokenTask::spawn(&Arc::clone(&request.connection), async move {
                let token = request.run().await.map_err(|error| channel.on_failure(&request.connection, error))?;
                request.login.has_succeeded.store(true, Ordering::Relaxed);
                Ok(token)
            })
        }))
    }

    pub(super) fn is_pending(&self) -> bool {
        self.current.lock().as_ref().is_some_and(|task| task.result.borrow().is_none())
    }
}

/// One connection's way to a token.
struct TokenRequest {
    login: Arc<Login>,
    connection: Arc<Connection>,
    /// The last token of this endpoint, if etcd has refused it.
    refused: Option<(HeaderValue, Access)>,
    standby_wait_max: Duration,
    attempt_timeout: Duration,
}

impl TokenRequest {
    async fn run(&self) -> Result<Token, CallError> {
        // The other connections wait for a login, so it must not be sent to a member that hangs.
        self.connection.greeted().await?;
        let had_token = self.login.has_succeeded.load(Ordering::Relaxed);
        let lag_max = if had_token { self.attempt_timeout } else { FIRST_LOGIN_LAG_MAX };
        let mut tried = None;
        loop {
            let (login, is_own) = self.login.other_login_or_begin(tried.as_ref(), &self.connection);
            if is_own {
                return login.token().await;
            }
            let token = tokio::select! {
                biased;
                token = login.token() => token.ok().flatten(),
                () = login.falls_behind(&self.connection, lag_max) => None,
            };
            let access = match (&token, &self.refused) {
                (None, _) => Access::Unauthenticated,
                (Some(token), Some((refused, refusal))) if token == refused => *refusal,
                (Some(token), _) => check(&self.connection, token).await?,
            };
            match access {
                Access::Granted | Access::Denied => return Ok(token),
                Access::Outdated => self.wait_for_turn(&login).await?,
                Access::Unauthenticated => {}
            }
            tried = Some(login);
        }
    }

    /// A change of a user or a role outdates the JWTs of all clients at once, and makes etcd begin each running login
    /// again. More changes usually follow, and the logins would slow them down until no leader has a token in time. So
    /// everybody gives a script time to finish, and a standby then waits until etcd has a core to spare. With an idle
    /// etcd, no request becomes overdue meanwhile.
    async fn wait_for_turn(&self, outdated: &Arc<TokenTask>) -> Result<(), CallError> {
        let pause = self.attempt_timeout * 2 / 5;
        sleep(pause).await;
        let mut is_standby = self.login.is_standby.subscribe();
        tokio::select! {
            biased;
            _ = is_standby.wait_for(|is_standby| !is_standby) => Ok(()),
            () = sleep(self.standby_wait_max) => Ok(()),
            idle = self.wait_until_idle(outdated, pause) => idle,
        }
    }

    /// It also returns if another connection has begun a login.
    async fn wait_until_idle(&self, outdated: &Arc<TokenTask>, mut pause: Duration) -> Result<(), CallError> {
        let mut quick_reads = 0;
        while quick_reads < IDLE_READS && self.login.is_latest(outdated) {
            sleep(IDLE_READ_PAUSE).await;
            if self.connection.queueing_delay().await? < BUSY_DELAY {
                quick_reads += 1;
            } else {
                quick_reads = 0;
                sleep(Random::from_seed(random()).between(pause / 4, pause)).await;
                pause = BUSY_PAUSE_MAX.min(pause * 2);
            }
        }
        Ok(())
    }
}

/// The token counts as held back if two reads without it overtake a read with it. The read with the token is
/// serializable, so it waits for no other member.
async fn check(connection: &Arc<Connection>, token: &HeaderValue) -> Result<Access, CallError> {
    let read = |token| connection.read_with(token, GetOptions::new().with_serializable());
    let (with_token, without) = tokio::select! {
        biased;
        both = try_join(read(Some(token.clone())), read(None)) => both?,
        overtaken = read_twice(connection) => return overtaken.map(|()| Access::Unauthenticated),
    };
    // While authentication is switched off, etcd accepts any token, and may hold it back later. The user of a client
    // certificate may also read without one.
    let is_off = without == Access::Granted && read(Some(HeaderValue::from_static("none"))).await? == Access::Granted;
    Ok(if is_off { Access::Unauthenticated } else { with_token })
}

/// Two linearizable reads, one after the other. A member that lags has caught up after the first one.
async fn read_twice(connection: &Arc<Connection>) -> Result<(), CallError> {
    connection.read_with(None, GetOptions::new()).await?;
    connection.read_with(None, GetOptions::new()).await.map(drop)
}

async fn authenticate(connection: Arc<Connection>, auth: AuthConfig) -> Result<Token, CallError> {
    let password = current_password(auth.password).await?;
    let has_white_space = password.trim() != password;
    match connection.client(None).await?.auth_client().authenticate(auth.user, password).await {
        Ok(response) => {
            let mut token = HeaderValue::from_str(response.token())
                .map_err(|_invalid| call_error(CallErrorKind::Other, "etcd sent an invalid token"))?;
            token.set_sensitive(true);
            Ok(Some(token))
        }
        Err(error) if is_auth_disabled(&error) => Ok(None),
        Err(error) => {
            let mut error = from_client_error(error);
            if error.kind == CallErrorKind::Unauthenticated && has_white_space {
                error.message.push_str(" (the password begins or ends with white space)");
            }
            Err(error)
        }
    }
}
