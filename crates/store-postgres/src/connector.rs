//! Keeps one connection to the primary. The search for a new one outlives the calls that wait for it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::input::printable;
use bellwether_process::mutex::Mutex;
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;
use strum::IntoStaticStr;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::background::Background;
use super::database::Database;
use super::failure::PostgresError;
use super::search::{Primary, Search};

/// A firewall may have dropped a connection that was idle for longer, and the next call would time out.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(120);
/// A refusal is repeated for this long without asking again. Each login costs the server a process and a log line.
const REFUSAL_PAUSE: Duration = Duration::from_secs(2);
/// While a host is silent and a call waits, the other hosts are asked again at least this often. One may have been promoted.
const ASK_INTERVAL_MAX: Duration = Duration::from_millis(2500);
/// How often a second try begins anew while the server works on the overdue request. Another server may have been promoted.
const WORK_INTERVAL: Duration = Duration::from_secs(1);
/// A locked row is seldom the connection's fault, but a former primary can keep one for ever. So a connection that gets
/// only lock timeouts is replaced after this many response limits: twice a minute with the default timings.
const BLOCKED_LIMITS_MAX: u32 = 3;

/// What a connection is for.
#[derive(Clone, Copy, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(super) enum LinkUse {
    Election,
    Jobs,
    /// The session of named locks.
    Session,
    /// All other calls about named locks.
    Locks,
}

pub(super) type Connected = Result<Arc<Primary>, PostgresError>;

pub(super) struct Connector {
    database: Arc<Database>,
    pub(super) purpose: LinkUse,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    current: Option<InUse>,
    /// The last connection that was made, also if it is closed by now, and the position of its host.
    newest: Weak<Primary>,
    host: usize,
    /// Beside a current connection, this is the second try.
    search: Option<(Arc<Search>, Background<Option<Connected>>)>,
    refusal: Option<(PostgresError, Instant)>,
    /// The host and the table that the log has named last.
    logged: Option<(usize, String)>,
}

struct InUse {
    primary: Arc<Primary>,
    last_response: Instant,
    /// The response limit of the first request after that response.
    respond_by: Option<Instant>,
    /// Since when each response has been a lock timeout.
    blocked_since: Option<Instant>,
}

impl Connector {
    pub(super) fn new(database: &Arc<Database>, purpose: LinkUse) -> Arc<Self> {
        Arc::new(Self { database: Arc::clone(database), purpose, state: Mutex::default() })
    }

    /// The connection, if there is one that is fit for use.
    pub(super) fn current(&self) -> Option<Arc<Primary>> {
        self.close_if_idle(IDLE_MAX);
        let (host, mut state) = (self.only_host().or_else(|| self.database.known().host), self.state.lock());
        let is_fit = |it: &Primary| host.is_none_or(|host| host == it.host) && it.session.pipeline.is_open();
        state.current.take_if(|it| !is_fit(&it.primary));
        state.current.as_ref().map(|it| Arc::clone(&it.primary))
    }

    /// Waits for a connection, up to the response limit. A silent host does not hide another's refusal for so long.
    pub(super) async fn connection(self: &Arc<Self>, attempt_timeout: Duration) -> Connected {
        let (interval, mut waited) = (attempt_timeout.min(ASK_INTERVAL_MAX), Duration::ZERO);
        loop {
            if let Some(primary) = self.current() {
                return Ok(primary);
            }
            if let Ok(Some(connected)) = timeout(interval, self.search()?).await {
                return connected;
            }
            waited += interval;
            let has_refusal = self.state.lock().search.as_ref().is_some_and(|(search, _)| search.has_refusal());
            if waited >= if has_refusal { attempt_timeout } else { response_limit(attempt_timeout) } {
                return Err(self.explain_silence(PostgresError::silent(waited), None));
            }
        }
    }

    /// The second try of an overdue request. Returns whether a newer connection has taken the place of `overdue`.
    pub(super) async fn replace(self: &Arc<Self>, overdue: &Arc<Primary>) -> bool {
        if self.is_replaced(overdue) {
            return true;
        }
        let Ok(search) = self.search() else { return false };
        matches!(search.await, Some(Ok(_)))
    }

    pub(super) fn is_replaced(&self, primary: &Arc<Primary>) -> bool {
        self.state.lock().newest.as_ptr() != Arc::as_ptr(primary)
    }

    /// Another connection to the host that answered last.
    pub(super) async fn second_connection(&self) -> Connected {
        let host = || self.only_host().or_else(|| Some(self.state.lock().host));
        let search = Search::new(&self.database, host());
        let keep_asking = async {
            loop {
                sleep(ASK_INTERVAL_MAX).await;
                search.ask_again(host());
            }
        };
        tokio::select! {
            found = search.run() => found.map(Arc::new),
            never = keep_asking => never,
        }
    }

    /// Callers that always leave before their request is overdue must not keep a dead connection in use.
    pub(super) fn on_request(self: &Arc<Self>, attempt_timeout: Duration) {
        let now = clock::now().boot;
        let limit = now.after(response_limit(attempt_timeout));
        if self.state.lock().current.as_mut().is_some_and(|it| now >= *it.respond_by.get_or_insert(limit)) {
            self.begin_second_try();
        }
    }

    /// The new connection replaces the current one, unless that responds first.
    pub(super) fn begin_second_try(self: &Arc<Self>) {
        drop(self.search());
    }

    /// A connection that responds before the second try stays.
    pub(super) fn on_response(&self, primary: &Arc<Primary>, is_blocked: bool, attempt_timeout: Duration) {
        let (now, mut state) = (clock::now().boot, self.state.lock());
        let Some(current) = state.current.as_mut().filter(|it| Arc::ptr_eq(&it.primary, primary)) else { return };
        (current.last_response, current.respond_by) = (now, None);
        current.blocked_since = is_blocked.then(|| current.blocked_since.unwrap_or(now));
        let blocked_max = response_limit(attempt_timeout).saturating_mul(BLOCKED_LIMITS_MAX);
        state.current.take_if(|it| it.blocked_since.is_some_and(|since| now.since(since) >= blocked_max));
        state.search = None;
        if self.purpose == LinkUse::Session {
            self.database.known().session_host = Some(primary.host);
        }
    }

    /// No later call uses this connection. Those that wait on it still get their responses.
    pub(super) fn close(&self, primary: &Arc<Primary>) {
        self.state.lock().current.take_if(|it| Arc::ptr_eq(&it.primary, primary));
    }

    /// Closes the connection if no call uses it, and none has had a response for so long.
    pub(super) fn close_if_idle(&self, idle_max: Duration) {
        let now = clock::now().boot;
        self.state
            .lock()
            .current
            .take_if(|it| Arc::strong_count(&it.primary) == 1 && now.since(it.last_response) >= idle_max);
    }

    /// The next call searches for the primary again.
    pub(super) fn disconnect(&self) {
        self.state.lock().current = None;
    }

    /// Reports a fault that the caller has found in a response. Calls fail with it for a while.
    pub(super) fn refuse(&self, why: &str) -> PostgresError {
        self.disconnect();
        let host = self.state.lock().host;
        self.fail(host, PostgresError::refused(why))
    }

    /// Adds the host's name to its failure. A refusal is repeated for a while.
    pub(super) fn fail(&self, host: usize, failure: PostgresError) -> PostgresError {
        self.state.lock().remember(self.database.summary(&[(host, failure)]))
    }

    /// Adds the likely causes, and names the host that was `asked`, or else the hosts of the search.
    pub(super) fn explain_silence(&self, mut silent: PostgresError, asked: Option<&Primary>) -> PostgresError {
        if self.database.known().has_synchronous_names {
            silent.message += "; if a synchronous replica server is away, each commit waits for it";
        }
        let state = self.state.lock();
        let (None, Some((search, _))) = (asked, &state.search) else {
            return self.database.summary(&[(asked.map_or(state.host, |it| it.host), silent)]);
        };
        // A pooler in session mode lets a client log in, and then wait for a free connection to the server.
        if matches!(self.purpose, LinkUse::Session | LinkUse::Locks) {
            silent.message += "; if this is a pooler, check that its pool is not full";
        }
        search.failure_so_far(&silent)
    }

    /// Begins the search or joins it. Its result is `None` if the current connection responds first.
    fn search(self: &Arc<Self>) -> Result<impl Future<Output = Option<Connected>> + use<>, PostgresError> {
        let (now, only, mut state) = (clock::now().boot, self.only_host(), self.state.lock());
        if let Some((refusal, _)) = state.refusal.as_ref().filter(|(_, at)| now.since(*at) < REFUSAL_PAUSE) {
            return Err(refusal.clone());
        }
        let (search, task) = state.search.get_or_insert_with(|| {
            let (search, connector) = (Arc::new(Search::new(&self.database, only)), Arc::downgrade(self));
            let of_task = Arc::clone(&search);
            let work = async move {
                let mut found = of_task.run().await;
                while let (Ok(new), Some(awaited)) = (&found, connector.upgrade().and_then(|it| it.awaited()))
                    && (new.table.server.timeline < awaited.table.server.timeline
                        || new.session.sees_work_of(&awaited.session, ASK_INTERVAL_MAX).await)
                {
                    drop(found);
                    sleep(WORK_INTERVAL).await;
                    found = of_task.run().await;
                }
                Some(connector.upgrade()?.finish_search(found))
            };
            (search, Background::start(work))
        });
        search.ask_again(only);
        let result = task.result();
        Ok(async { result.await.flatten() })
    }

    /// The connection whose response may still come in time. A new one needs no commit, so it would overtake each slow
    /// commit. It therefore takes this one's place only when the server is not working for this one, and is no former primary.
    fn awaited(&self) -> Option<Arc<Primary>> {
        let (now, state) = (clock::now().boot, self.state.lock());
        state.current.as_ref().filter(|it| it.respond_by.is_none_or(|by| now < by)).map(|it| Arc::clone(&it.primary))
    }

    fn finish_search(&self, found: Result<Primary, PostgresError>) -> Connected {
        let mut state = self.state.lock();
        state.search = None;
        let primary = Arc::new(found.map_err(|failure| state.remember(failure))?);
        self.log_change(&mut state, &primary);
        match self.purpose {
            LinkUse::Election => self.database.known().host = Some(primary.host),
            LinkUse::Jobs => {}
            // A name must be the same key for all processes, whatever other text they have sent.
            LinkUse::Session | LinkUse::Locks => primary.session.send_only_ascii(),
        }
        (state.newest, state.host) = (Arc::downgrade(&primary), primary.host);
        state.current = Some(InUse {
            primary: Arc::clone(&primary),
            last_response: clock::now().boot,
            respond_by: None,
            blocked_since: None,
        });
        Ok(primary)
    }

    fn only_host(&self) -> Option<usize> {
        self.database.known().session_host.filter(|_| self.purpose == LinkUse::Locks)
    }

    /// Each table has its own leader, so the log names the table.
    fn log_change(&self, state: &mut State, primary: &Primary) {
        if self.database.is_only_read && self.purpose == LinkUse::Election {
            self.database.known().warnings.clone_from(&primary.table.warnings);
            return;
        }
        let (host, name) = (primary.host, &primary.table.name);
        let hosts = &self.database.settings.hosts;
        let (table, purpose) = (printable(name), <&str>::from(self.purpose));
        if self.purpose == LinkUse::Locks || state.logged.replace((host, name.clone())) == state.logged {
            return;
        }
        info!(host = %hosts[host], %table, purpose, "connected to PostgreSQL");
        if let Some(warning) = primary.rival_warning(&self.database) {
            warn!("{warning}");
        }
        for warning in &primary.table.warnings {
            if primary.table.is_urgent {
                warn!(%table, "{}", printable(warning));
            } else {
                // `once` and `lock` show this target only on a terminal.
                warn!(target: "bellwether_store_postgres::lasting", %table, "{}", printable(warning));
            }
        }
    }
}

impl State {
    fn remember(&mut self, failure: PostgresError) -> PostgresError {
        if failure.is_refused() {
            self.refusal = Some((failure.clone(), clock::now().boot));
        }
        failure
    }
}
