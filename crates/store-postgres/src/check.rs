//! Tests a set-up with PostgreSQL. Each transaction that writes is rolled back, and none locks the election's row.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::Participation;
use bellwether_net::resolver::{Address, first_success};
use bellwether_process::random::random;
use bellwether_store::{CheckRequest, Findings, Topic};
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::database::Database;
use super::encoding::literal;
use super::failure::{PostgresError, within};
use super::login::login;
use super::search::{COMPARISON_TIMEOUT, Primary, Search};
use super::session::Session;
use super::statement::IS_DROPPED;

const URL: &str = "--postgres-url";
/// The trial write is rolled back, so it cannot show that every commit would wait. A user without special permissions sees
/// the name of a replica server, but not its `sync_state`.
const COMMITS_WAIT: &str = "SELECT '' FROM lower(current_setting('synchronous_standby_names')) names
  WHERE names <> '' AND NOT pg_is_in_recovery() AND current_setting('synchronous_commit') NOT IN ('off', 'local')
  AND NOT EXISTS (SELECT FROM pg_stat_replication
    WHERE coalesce(sync_state <> 'async', strpos(names, '*') > 0 OR strpos(names, lower(application_name)) > 0, true))";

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
    found.pass(
        Topic::Version,
        format!("PostgreSQL {}", session.pipeline.parameter("server_version").unwrap_or_default()),
    );
    let commits_wait = within(limit, session.run(COMMITS_WAIT, &[], limit)).await.is_ok_and(|rows| !rows.is_empty());
    if commits_wait && request.part == Participation::Candidate {
        let fix = "start that server, or remove it from synchronous_standby_names";
        found.fail(Topic::Write, format!("no synchronous replica server is connected, so nobody can lead; {fix}"));
    }
    let ping = || async {
        let selected = within(limit, session.run("SELECT ''", &[], limit)).await;
        selected.map_err(|error| database.with_names(&error.message))
    };
    found.measure(&request.timings, ping).await
}

async fn open(database: &Arc<Database>, host: usize, limit: Duration, found: &mut Findings) -> Option<Session> {
    let login = found.require(Topic::Tls, within(limit, login(database, host)).await.map_err(|error| error.message))?;
    let login = &login;
    let open = |address: Option<Address>| async move { within(limit, login.open(address.as_ref())).await }.boxed();
    let opened = if login.host.socket().is_some() {
        open(None).await
    } else {
        let addresses = found.resolve(Topic::Dns, URL, (&login.host.name, login.host.port), limit).await?;
        let addresses: Vec<_> = addresses.into_iter().map(Address::from).collect();
        let head_start = super::search::head_start(&addresses);
        first_success(addresses, head_start, |address| open(Some(address))).await.map_err(PostgresError::most_telling)
    };
    let worst = match opened {
        Ok(session) => return Some(session),
        Err(failure) => failure,
    };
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
    let Some(primary) = found.require(Topic::Write, find_primary(&database, request.timeout).await) else {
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
    let (limit, search) = (limit.saturating_add(COMPARISON_TIMEOUT * 2), Search::new(database, None));
    let found = timeout(limit, search.run()).await;
    found.unwrap_or_else(|_elapsed| Err(search.failure_so_far(&PostgresError::silent(limit)))).map_err(|it| it.message)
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
