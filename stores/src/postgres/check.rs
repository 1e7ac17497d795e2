//! Tests a set-up with PostgreSQL. Each transaction that writes is rolled back, and none locks the election's row.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::database::Database;
use super::encoding::literal;
use super::failure::PostgresError;
use super::search::{COMPARISON_TIMEOUT, Primary, Search, login};
use super::session::Session;
use super::statement::IS_DROPPED;
use crate::contract::{CheckRequest, Findings, Topic};
use crate::input::HumanDuration;
use crate::random::random;

const URL: &str = "--postgres-url";

async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, PostgresError>>) -> Result<T, PostgresError> {
    timeout(limit, call).await.unwrap_or_else(|_elapsed| Err(silent(limit)))
}

fn silent(limit: Duration) -> PostgresError {
    PostgresError::passing(format!("no answer within {}", HumanDuration(limit)))
}

pub(super) async fn servers(database: &Arc<Database>, request: &CheckRequest) -> Findings {
    let tries = (0..database.settings.hosts.len()).map(|host| async move {
        let mut found = Findings::default();
        try_host(database, host, request, &mut found).await;
        (database.settings.hosts[host].to_string(), found)
    });
    Findings::of_servers(join_all(tries).await)
}

async fn try_host(database: &Arc<Database>, host: usize, request: &CheckRequest, found: &mut Findings) -> Option<()> {
    let (settings, limit) = (&database.settings, request.timeout);
    let session = open(database, host, limit, found).await?;
    match settings.tls.warning(&settings.hosts[host]) {
        Some(warning) => found.warn(Topic::Tls, warning),
        None => found.pass_connection(session.has_tls),
    }
    found.pass(Topic::Login, format!("logged in to the database {} as {}", settings.database, settings.user));
    found.pass(Topic::Version, format!("PostgreSQL {}", session.parameter("server_version").unwrap_or_default()));
    let session = Mutex::new(session);
    let ping = || async {
        let selected = within(limit, session.lock().await.run("SELECT ''", &[], limit)).await;
        selected.map_err(|error| database.with_names(&error.message))
    };
    found.measure(&request.timings, ping).await
}

async fn open(database: &Arc<Database>, host: usize, limit: Duration, found: &mut Findings) -> Option<Session> {
    let login = found.require(Topic::Tls, within(limit, login(database, host)).await.map_err(|error| error.message))?;
    let addresses = if login.host.socket().is_some() {
        vec![None]
    } else {
        found
            .resolve(Topic::Dns, URL, (&login.host.name, login.host.port), limit)
            .await?
            .into_iter()
            .map(Some)
            .collect()
    };
    let share = limit / u32::try_from(addresses.len().max(1)).unwrap_or(u32::MAX);
    let mut worst = silent(limit);
    for address in addresses {
        match within(share, login.open(address).boxed()).await {
            Ok(session) => return Some(session),
            Err(_) if worst.is_refused() => {}
            Err(error) => worst = error,
        }
    }
    let message = database.with_names(&worst.message);
    match (worst.code.is_empty(), worst.is_refused()) {
        (true, false) => found.fail_to_connect(URL, &message),
        (true, true) if message.contains("TLS") => found.fail(Topic::Tls, message),
        (true, true) | (false, _) => found.fail(Topic::Login, message),
    }
    None
}

/// An observer connects as a candidate does, so it needs the same permissions.
pub(super) async fn access(database: &Database, request: &CheckRequest) -> Findings {
    let (database, mut found) = (Arc::new(database.for_dry_runs()), Findings::default());
    let Some(mut primary) = found.require(Topic::Write, find_primary(&database, request.timeout).await) else {
        return found;
    };
    let table = primary.table.name.clone();
    if database.known().lacks_table {
        found.pass(Topic::Write, format!("may create the table {table}, which does not exist yet"));
    } else {
        found.pass(Topic::Read, format!("may read the table {table}"));
        let sql = trial_write(&database, &table);
        match within(request.timeout, primary.session.run(&sql, &[], request.timeout)).await {
            Ok(_) => found.pass(Topic::Write, format!("may insert and update rows of {table}")),
            Err(error) => found.fail(Topic::Write, database.with_names(&error.message)),
        }
    }
    for warning in primary.rival_warning(&database).iter().chain(&primary.table.warnings) {
        found.warn(Topic::Write, warning);
    }
    found
}

/// The search also checks the server's kind, the table, and the user's privileges.
async fn find_primary(database: &Arc<Database>, limit: Duration) -> Result<Primary, String> {
    // The search waits once for the other hosts, and as long for the first writes to a table in another schema.
    let (limit, mut failures) = (limit.saturating_add(COMPARISON_TIMEOUT * 2), Vec::new());
    let primary = timeout(limit, Search::default().primary(database, None, &mut failures)).await.ok().flatten();
    primary.ok_or_else(|| {
        let failure_of =
            |at| failures.iter().find(|(host, _)| *host == at).map_or_else(|| silent(limit), |(_, it)| it.clone());
        let mut hosts: Vec<_> = database.settings.hosts.iter().zip((0..).map(failure_of)).collect();
        // Refusals come last, because they may end with SQL to copy.
        hosts.sort_by_key(|(_, failure)| failure.is_refused());
        let named: Vec<_> = hosts.iter().map(|(host, failure)| format!("{host}: {}", failure.message)).collect();
        database.with_names(&named.join("; "))
    })
}

/// Only a real write meets policies, triggers and constraints. With `~`, the row's name is that of no job.
fn trial_write(database: &Database, table: &str) -> String {
    let job = format!("~{:016x}", random());
    let key = [&database.election.namespace, &database.election.name, &job].map(|part| literal(part)).join(", ");
    let block = format!(
        "BEGIN INSERT INTO {table} (namespace, election, job, uid, version, timeline, server_started, record)
           VALUES ({key}, gen_random_uuid(), 1, 1, now(), '{{}}');
         UPDATE {table} SET version = 2 WHERE (namespace, election, job) = ({key});
         IF NOT FOUND THEN RAISE USING MESSAGE = {}; END IF; END",
        literal(IS_DROPPED)
    );
    format!("DO {}", literal(&block))
}
