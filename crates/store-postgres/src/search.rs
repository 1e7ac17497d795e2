//! Finds the primary. All hosts are asked, because a former primary that has booted again accepts writes too.
//!
//! A new connection takes seven round trips with TLS and a password. A short `connect_timeout` makes no failover
//! faster, because all hosts are tried at once, and another attempt starts beside one that hangs.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bellwether_net::resolver::{self, Address};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_process::mutex::Mutex;
use bellwether_types::time::Instant;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::batch::{Batches, SessionOwner};
use super::database::Database;
use super::failure::PostgresError;
use super::login::login;
use super::session::Session;
use super::table::{self, Table};

/// How long the other hosts may still answer after a primary has. A frozen host delays each new connection by this. Slow
/// hosts differ by more, so the others get at least half of the time that the first has needed.
pub(super) const COMPARISON_TIMEOUT: Duration = Duration::from_secs(1);
/// The packets of an attempt that takes longer may be lost, so a second one can begin beside it.
const ATTEMPT_OVERDUE: Duration = Duration::from_secs(4);
/// With several hosts, old addresses serve only after this time, because a former primary may have kept its address while
/// the primary has a new one. A look-up takes 5 s if the first name server is silent.
const OLD_ADDRESSES_DELAY: Duration = Duration::from_millis(5250);
/// The addresses of one name share this time, in which each is tried alone. They are not compared like hosts, so in a race
/// two processes could choose different servers.
const ADDRESSES_TIME: Duration = Duration::from_secs(5);

/// A connection to a host that accepts writes.
pub(super) struct Primary {
    /// Its position in the settings.
    pub(super) host: usize,
    pub(super) session: Session,
    pub(super) batches: Batches,
    pub(super) table: Table,
    /// Another host that accepts writes, and is not the same server.
    pub(super) rival: Option<usize>,
}

impl SessionOwner for Primary {
    fn session(&self) -> &Session {
        &self.session
    }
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

pub(super) struct Search {
    database: Arc<Database>,
    /// The only host to ask, if there is one.
    only: watch::Sender<Option<usize>>,
    /// The last failure of each host.
    failures: Mutex<BTreeMap<usize, PostgresError>>,
}

struct Attempt {
    host: usize,
    began: Instant,
    future: BoxFuture<'static, Result<(Primary, Duration), PostgresError>>,
}

/// The primary with the highest timeline so far, and until when others are waited for.
type Best = Option<(Primary, Instant)>;

impl Search {
    pub(super) fn new(database: &Arc<Database>, only: Option<usize>) -> Self {
        Self { database: Arc::clone(database), only: watch::Sender::new(only), failures: Mutex::default() }
    }

    /// Makes the running search try those hosts again that have failed or are overdue.
    pub(super) fn ask_again(&self, only: Option<usize>) {
        self.only.send_replace(only);
    }

    /// Ends when a primary is chosen, or all attempts have failed.
    pub(super) async fn run(&self) -> Result<Primary, PostgresError> {
        let (mut asked, mut attempts, mut best) = (self.only.subscribe(), Vec::new(), Best::None);
        self.begin_attempts(&mut attempts, &mut best);
        while !attempts.is_empty() {
            let left = best.as_ref().map_or(Duration::MAX, |(_, until)| until.since(clock::now().boot));
            let next = poll_fn(|context| {
                let mut polled = attempts.iter_mut().map(|it| it.future.poll_unpin(context)).enumerate();
                polled.find(|(_, poll)| poll.is_ready()).map_or(Poll::Pending, |(at, poll)| poll.map(|it| (at, it)))
            });
            tokio::select! {
                biased;
                (position, result) = next => {
                    let Attempt { host, began, .. } = attempts.remove(position);
                    match result {
                        Ok((primary, took)) => {
                            attempts.retain(|it| it.host != host);
                            compare(&mut best, primary, took);
                        }
                        Err(failure) => {
                            // An older attempt that is overtaken is lost, unless it has taken the last connection.
                            attempts.retain(|it| it.host != host || it.began > began || failure.is_connection_limit());
                            self.failures.lock().insert(host, failure);
                        }
                    }
                }
                () = sleep(left) => break,
                _ = asked.changed() => self.begin_attempts(&mut attempts, &mut best),
            }
        }
        best.map(|(best, _)| best).ok_or_else(|| self.database.summary(&Vec::from_iter(self.failures.lock().clone())))
    }

    pub(super) fn has_refusal(&self) -> bool {
        self.failures.lock().values().any(PostgresError::is_refused)
    }

    /// What the hosts have said so far. `silent` stands for those that have said nothing.
    pub(super) fn failure_so_far(&self, silent: &PostgresError) -> PostgresError {
        let failure_of = |host: usize| match self.failures.lock().get(&host) {
            Some(failure) => (host, failure.clone()),
            None if resolver::is_resolving(&self.database.settings.hosts[host].name) => {
                (host, PostgresError::passing("the look-up of its name has not ended; check the name servers"))
            }
            None => (host, silent.clone()),
        };
        self.database.summary(&self.hosts().map(failure_of).collect::<Vec<_>>())
    }

    fn hosts(&self) -> std::ops::Range<usize> {
        self.only.borrow().map_or(0..self.database.settings.hosts.len(), |only| only..only + 1)
    }

    /// A host has at most two attempts. The older one stays in case the host is slow, and the newer one is replaced in
    /// case the host was away.
    fn begin_attempts(&self, attempts: &mut Vec<Attempt>, best: &mut Best) {
        let (now, hosts) = (clock::now().boot, self.hosts());
        attempts.retain(|attempt| hosts.contains(&attempt.host));
        best.take_if(|(best, _)| !hosts.contains(&best.host) || !best.session.pipeline.is_open());
        let is_compared = hosts.len() > 1;
        for host in hosts.filter(|_| best.is_none()) {
            let own: Vec<_> = (0..attempts.len()).filter(|at| attempts[*at].host == host).collect();
            if own.iter().all(|at| now.since(attempts[*at].began) >= ATTEMPT_OVERDUE) {
                if let [_, newer] = own[..] {
                    attempts.remove(newer);
                }
                let future = connect(Arc::clone(&self.database), host, is_compared).boxed();
                attempts.push(Attempt { host, began: now, future });
            }
        }
    }
}

/// Of two with one timeline, all processes choose the one that the settings name first.
fn compare(so_far: &mut Best, mut other: Primary, took: Duration) {
    let Some((best, _)) = so_far else {
        *so_far = Some((other, clock::now().boot.after(COMPARISON_TIMEOUT.max(took / 2))));
        return;
    };
    if (other.table.server.timeline, best.host) > (best.table.server.timeline, other.host) {
        std::mem::swap(best, &mut other);
    }
    // Two poolers can lead to one server.
    best.rival = (best.table.server != other.table.server).then_some(other.host).or(best.rival).or(other.rival);
}

/// Connects to a host, and checks that it is a primary with the table. Also returns how long that took after the look-up.
async fn connect(
    database: Arc<Database>,
    host: usize,
    is_compared: bool,
) -> Result<(Primary, Duration), PostgresError> {
    let (database, limit) = (&database, database.settings.connect_timeout);
    let attempt = async {
        let login = &login(database, host).await?;
        let open = |address: Option<Address>| {
            async move {
                let began = clock::now().boot;
                let mut session = login.open(address.as_ref()).await?;
                let table = table::prepare(&mut session, database).await?;
                database.rotation.on_accepted();
                Ok((
                    Primary { host, session, batches: Batches::default(), table, rival: None },
                    clock::now().boot.since(began),
                ))
            }
            .boxed()
        };
        if login.host.socket().is_some() {
            return open(None).await;
        }
        let (name, port) = (&login.host.name, login.host.port);
        let addresses = if is_compared {
            resolver::resolve_with_delay(name, port, OLD_ADDRESSES_DELAY).await?
        } else {
            resolver::resolve(name, port).await?
        };
        let head_start = head_start(&addresses);
        resolver::first_success(addresses, head_start, |address| open(Some(address)))
            .await
            .map_err(PostgresError::most_telling)
    };
    timeout(limit, attempt).await.unwrap_or_else(|_elapsed| {
        Err(PostgresError::passing(format!("no connection within connect_timeout, {}", HumanDuration(limit))))
    })
}

/// How long each of these addresses is tried alone.
pub(super) fn head_start(addresses: &[Address]) -> Duration {
    ADDRESSES_TIME / u32::try_from(addresses.len().max(1)).unwrap_or(u32::MAX)
}
