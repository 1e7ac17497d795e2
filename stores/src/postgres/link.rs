//! One connection to the primary, which is made again whenever it has failed.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use serde::de::{DeserializeOwned, IgnoredAny};
use strum::IntoStaticStr;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tracing::{info, warn};

use super::answer::Answer;
use super::database::Database;
use super::failure::{LOCK_TIMEOUT, NOT_PRIMARY, PostgresError, Remedy, TABLE};
use super::search::{Primary, Search, connect};
use super::session::{Session, Values};
use crate::clock;
use crate::input::{HumanDuration, printable};
use crate::time::Instant;

/// A firewall may have dropped a connection that was idle for longer, and the next call would time out.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(120);
/// A refusal is repeated for this long without asking again. Each login costs the server a process and a log line.
const REFUSAL_PAUSE: Duration = Duration::from_secs(2);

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

#[derive(Clone, Copy)]
enum Request<'a> {
    Run(&'a str, Values<'a>),
    /// A channel and payloads.
    Notify(&'a str, &'a [String]),
}

pub(super) struct Link {
    pub(super) database: Arc<Database>,
    /// The calls take turns.
    state: Mutex<State>,
    purpose: LinkUse,
}

#[derive(Default)]
struct State {
    /// The connection, and when it was last used. A call takes it out, so a call that is dropped closes it.
    idle: Option<(Connected, Instant)>,
    /// The position of the host of the last connection.
    host: usize,
    search: Search,
    refusal: Option<(PostgresError, Instant)>,
    /// The host and the table that the log has named last.
    logged: Option<(usize, String)>,
}

struct Connected {
    session: Session,
    table: String,
}

impl Link {
    pub(super) fn new(database: &Arc<Database>, purpose: LinkUse) -> Self {
        Self { database: Arc::clone(database), state: Mutex::default(), purpose }
    }

    /// Runs a statement whose rows are [`Answer`]s, and ends within `limit`.
    pub(super) async fn run<R: DeserializeOwned + Send>(
        &self,
        sql: &str,
        values: Values<'_>,
        limit: Duration,
    ) -> Result<Vec<Answer<R>>, PostgresError> {
        self.call(Request::Run(sql, values), limit).await
    }

    pub(super) async fn notify(
        &self,
        channel: &str,
        payloads: &[String],
        limit: Duration,
    ) -> Result<(), PostgresError> {
        self.call::<IgnoredAny>(Request::Notify(channel, payloads), limit).await.map(drop)
    }

    /// Closes the connection if no call has used it for so long.
    pub(super) fn close_if_idle(&self, idle_max: Duration) {
        if let Ok(mut state) = self.state.try_lock() {
            state.idle.take_if(|(_, used)| clock::now().boot.since(*used) >= idle_max);
        }
    }

    /// Whether it has a connection, or a call is making one.
    pub(super) fn is_connected(&self) -> bool {
        self.state.try_lock().map_or(true, |state| state.idle.is_some())
    }

    /// The next call searches for the primary again.
    pub(super) async fn disconnect(&self) {
        self.state.lock().await.idle = None;
    }

    /// Reports a fault that the caller has found in an answer. Calls fail with it for a while.
    pub(super) async fn refuse(&self, why: &str) -> PostgresError {
        let mut state = self.state.lock().await;
        let host = state.host;
        state.idle = None;
        self.fail(&mut state, &[(host, PostgresError::refused(why))])
    }

    async fn call<R: DeserializeOwned + Send>(
        &self,
        request: Request<'_>,
        limit: Duration,
    ) -> Result<Vec<Answer<R>>, PostgresError> {
        // What the hosts have said so far, for the message after a timeout.
        let mut failures = Vec::new();
        let mut asked = None;
        let call = async {
            let mut state = self.state.lock().await;
            let mut connected = self.connection(&mut state, &mut failures).await?;
            let host = *asked.insert(state.host);
            let Connected { session, table } = &mut connected;
            let rows = match request {
                Request::Run(sql, values) => session.run(&sql.replace(TABLE, table), values, limit).await,
                Request::Notify(channel, payloads) => {
                    session.notify(channel, payloads, limit).await.map(|()| Vec::new())
                }
            };
            let result = rows.and_then(|rows| {
                rows.iter().map(|row| Answer::parse(row)?.ok_or_else(|| PostgresError::passing(NOT_PRIMARY))).collect()
            });
            if result.as_ref().err().is_none_or(|failure| failure.code == LOCK_TIMEOUT) {
                state.idle = Some((connected, clock::now().boot));
                if self.purpose == LinkUse::Session {
                    self.database.known().session_host = Some(host);
                }
            }
            result.map_err(|failure| self.fail(&mut state, &[(host, failure)]))
        };
        if let Ok(result) = timeout(limit, call.boxed()).await {
            return result;
        }
        let mut silent = PostgresError::passing(format!("no answer within {}", HumanDuration(limit)));
        if self.database.known().has_synchronous_names {
            silent.message += "; if a synchronous replica server is away, each commit waits for it";
        }
        if let Some(host) = asked {
            return Err(self.summary(&[(host, silent)]));
        }
        // A pooler in session mode lets a client log in, and then wait for a free connection to the server.
        let silent = match self.purpose {
            LinkUse::Election | LinkUse::Jobs => silent,
            LinkUse::Session | LinkUse::Locks => PostgresError::passing(format!(
                "{}; if this is a pooler, check that its pool is not full",
                silent.message
            )),
        };
        for host in 0..self.database.settings.hosts.len() {
            if failures.iter().all(|(failed, _)| *failed != host) {
                failures.push((host, silent.clone()));
            }
        }
        Err(self.summary(&failures))
    }

    /// Another connection to the host that answered last.
    pub(super) async fn second_session(&self) -> Result<Session, PostgresError> {
        // The lock would wait for the open call.
        let host = match self.only_host() {
            Some(host) => host,
            None => self.state.lock().await.host,
        };
        let connected = connect(Arc::clone(&self.database), host).await;
        connected.map(|primary| primary.session).map_err(|failure| self.summary(&[(host, failure)]))
    }

    fn only_host(&self) -> Option<usize> {
        self.database.known().session_host.filter(|_| self.purpose == LinkUse::Locks)
    }

    async fn connection(
        &self,
        state: &mut State,
        failures: &mut Vec<(usize, PostgresError)>,
    ) -> Result<Connected, PostgresError> {
        let (now, only) = (clock::now().boot, self.only_host());
        if let Some((mut connected, used)) = state.idle.take()
            && now.since(used) < IDLE_MAX
            && only.or_else(|| self.database.known().host).is_none_or(|host| host == state.host)
            && connected.session.is_open()
        {
            return Ok(connected);
        }
        if let Some((refusal, _)) = state.refusal.as_ref().filter(|(_, at)| now.since(*at) < REFUSAL_PAUSE) {
            return Err(refusal.clone());
        }
        let Some(primary) = state.search.primary(&self.database, only, failures).await else {
            return Err(self.fail(state, failures));
        };
        self.log_change(state, &primary);
        let Primary { host, mut session, table, rival: _ } = primary;
        match self.purpose {
            LinkUse::Election => self.database.known().host = Some(host),
            // Only a lost write of a job can make something happen twice.
            LinkUse::Jobs => session.insist_on_replica(),
            LinkUse::Session | LinkUse::Locks => {
                let ready = session.use_for_claims(self.database.settings.connect_timeout).await;
                ready.map_err(|failure| self.fail(state, &[(host, failure)]))?;
            }
        }
        state.host = host;
        Ok(Connected { session, table: table.name })
    }

    fn fail(&self, state: &mut State, failures: &[(usize, PostgresError)]) -> PostgresError {
        let summary = self.summary(failures);
        if summary.is_refused() {
            state.refusal = Some((summary.clone(), clock::now().boot));
        }
        summary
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
                warn!(target: "bellwether_stores::postgres::lasting", %table, "{}", printable(warning));
            }
        }
    }

    /// One failure that names each host. Refusals come last, because they may end with SQL to copy.
    fn summary(&self, failures: &[(usize, PostgresError)]) -> PostgresError {
        let with = |is_refused| failures.iter().filter(move |(_, failure)| failure.is_refused() == is_refused);
        let named = |(host, failure): &(usize, PostgresError)| {
            format!("{}: {}", self.database.settings.hosts[*host], failure.message)
        };
        let all: Vec<_> = with(false).chain(with(true)).map(named).collect();
        PostgresError::new(self.remedy(failures), self.database.with_names(&all.join("; ")))
    }

    /// The refusal of one host is not final while another one, which may be the primary, is away.
    fn remedy(&self, failures: &[(usize, PostgresError)]) -> Remedy {
        let is_one_away = failures.iter().any(|(_, it)| !it.is_refused() && it.message != NOT_PRIMARY);
        let remedy = |it: &PostgresError| {
            if is_one_away && it.may_differ_on_other_host() { Remedy::TimeOrPerson } else { it.remedy }
        };
        let worst = failures.iter().map(|(_, failure)| remedy(failure)).max().unwrap_or(Remedy::Time);
        let may_pass = worst == Remedy::PersonIfItLasts && self.database.rotation.on_refused(clock::now().boot);
        if may_pass { Remedy::TimeOrPerson } else { worst }
    }
}
