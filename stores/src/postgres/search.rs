//! Finds the primary. All hosts are asked, because a former primary that has booted again accepts writes too.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::database::Database;
use super::failure::PostgresError;
use super::password;
use super::session::{Login, Session};
use super::table::{self, Table};
use crate::clock;
use crate::input::HumanDuration;
use crate::time::Instant;

/// How long the other hosts may still answer after a primary has. A frozen host delays each new connection by this.
pub(super) const COMPARISON_TIMEOUT: Duration = Duration::from_secs(1);
/// How many addresses of one name are tried. They share its time limit.
const ADDRESSES_MAX: u32 = 8;

/// A connection to a host that accepts writes.
pub(super) struct Primary {
    /// Its position in the settings.
    pub(super) host: usize,
    pub(super) session: Session,
    pub(super) table: Table,
    /// Another host that accepts writes, and is not the same server.
    pub(super) rival: Option<usize>,
}

impl Primary {
    /// What an operator must know if there is a [`rival`](Self::rival).
    pub(super) fn rival_warning(&self, database: &Database) -> Option<String> {
        let hosts = &database.settings.hosts;
        Some(format!(
            "{} accepts writes too, so each of the two can have a leader and run jobs. This process uses {}, whose \
             timeline is not lower; stop the former primary",
            hosts[self.rival?], hosts[self.host]
        ))
    }
}

/// It outlasts the call that began it, because connecting may take longer than one call may.
#[derive(Default)]
pub(super) struct Search {
    attempts: Vec<Attempt>,
    /// The primary with the highest timeline so far, and until when others are waited for.
    best: Option<(Primary, Instant)>,
}

struct Attempt {
    host: usize,
    ends: Instant,
    future: BoxFuture<'static, Result<Primary, PostgresError>>,
}

impl Search {
    /// Adds what the other hosts have said to `failures`. Cancel-safe. With `only`, no other host is asked.
    pub(super) async fn primary(
        &mut self,
        database: &Arc<Database>,
        only: Option<usize>,
        failures: &mut Vec<(usize, PostgresError)>,
    ) -> Option<Primary> {
        if self.best.as_mut().is_none_or(|(best, _)| only.is_some() || !best.session.is_open()) {
            self.best = None;
            self.begin_attempts(database, only);
        }
        while !self.attempts.is_empty() {
            let left = self.best.as_ref().map_or(Duration::MAX, |(_, until)| until.since(clock::now().boot));
            let next = poll_fn(|context| {
                let mut polled = self.attempts.iter_mut().map(|it| it.future.poll_unpin(context)).enumerate();
                polled.find(|(_, poll)| poll.is_ready()).map_or(Poll::Pending, |(at, poll)| poll.map(|it| (at, it)))
            });
            let Ok((position, result)) = timeout(left, next).await else { break };
            let host = self.attempts.remove(position).host;
            match result {
                Ok(primary) => self.compare(primary),
                Err(failure) => failures.push((host, failure)),
            }
        }
        self.attempts.clear();
        self.best.take().map(|(best, _)| best)
    }

    /// Begins an attempt for each host that has none.
    fn begin_attempts(&mut self, database: &Arc<Database>, only: Option<usize>) {
        let (now, is_asked) = (clock::now().boot, |host: &usize| only.is_none_or(|only| only == *host));
        self.attempts.retain(|attempt| now < attempt.ends && is_asked(&attempt.host));
        for host in (0..database.settings.hosts.len()).filter(is_asked) {
            if self.attempts.iter().all(|attempt| attempt.host != host) {
                let ends = now.after(database.settings.connect_timeout);
                self.attempts.push(Attempt { host, ends, future: connect(Arc::clone(database), host) });
            }
        }
    }

    /// Of two with one timeline, all processes choose the one that the settings name first.
    fn compare(&mut self, mut other: Primary) {
        let Some((best, _)) = &mut self.best else {
            self.best = Some((other, clock::now().boot.after(COMPARISON_TIMEOUT)));
            return;
        };
        if (other.table.server.timeline, best.host) > (best.table.server.timeline, other.host) {
            std::mem::swap(best, &mut other);
        }
        // Two poolers can lead to one server.
        best.rival = (best.table.server != other.table.server).then_some(other.host).or(best.rival).or(other.rival);
    }
}

/// Reads the password and the certificates for a host.
pub(super) async fn login(database: &Arc<Database>, host: usize) -> Result<Login<'_>, PostgresError> {
    let (settings, of_thread) = (&database.settings, Arc::clone(database));
    let read = move || {
        let settings = &of_thread.settings;
        let password = password::find(&settings.password, &settings.hosts[host], &settings.database, &settings.user);
        (password, settings.tls.config())
    };
    let (password, tls) = tokio::task::spawn_blocking(read).await.map_err(std::io::Error::from)?;
    Ok(Login { settings, host: &settings.hosts[host], password, tls: tls? })
}

/// Connects to a host, and checks that it is a primary with the table.
pub(super) fn connect(database: Arc<Database>, host: usize) -> BoxFuture<'static, Result<Primary, PostgresError>> {
    let limit = database.settings.connect_timeout;
    let silent =
        move || PostgresError::passing(format!("no connection within connect_timeout, {}", HumanDuration(limit)));
    let attempt = async move {
        let login = login(&database, host).await?;
        let (position, host) = (host, login.host);
        let addresses: Vec<_> = if host.socket().is_some() {
            vec![None]
        } else {
            let all = tokio::net::lookup_host((host.name.as_str(), host.port)).await?;
            all.zip(0..ADDRESSES_MAX).map(|(address, _)| Some(address)).collect()
        };
        let share = limit / u32::try_from(addresses.len().max(1)).unwrap_or(ADDRESSES_MAX);
        let mut worst: Option<PostgresError> = None;
        for address in addresses {
            let open = async {
                let mut session = login.open(address).await?;
                let table = table::prepare(&mut session, &database).await?;
                Ok(Primary { host: position, session, table, rival: None })
            };
            match timeout(share, open.boxed()).await.unwrap_or_else(|_elapsed| Err(silent())) {
                Ok(connected) => {
                    database.rotation.on_accepted();
                    return Ok(connected);
                }
                Err(failure) => worst = worst.filter(PostgresError::is_refused).or(Some(failure)),
            }
        }
        Err(worst.unwrap_or_else(|| PostgresError::passing("its name has no address")))
    };
    async move { timeout(limit, attempt.boxed()).await.unwrap_or_else(|_elapsed| Err(silent())) }.boxed()
}
