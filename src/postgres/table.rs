//! Checks the server and the table on each new connection, and creates the table if it is missing.

use serde::Deserialize;

use super::failure::{Failure, NO_PRIVILEGE, NOT_PRIMARY};
use super::session::Session;
use super::settings::Settings;

/// The oldest version with `gen_random_uuid()`.
const VERSION_MIN: u32 = 13;

/// Each column with its type as PostgreSQL names it, and whether it can be NULL. The table may have more columns.
const COLUMNS: [(&str, bool); 11] = [
    ("namespace text", false),
    ("election text", false),
    ("job text", false),
    ("uid uuid", false),
    ("version bigint", false),
    ("timeline bigint", false),
    ("server_started timestamp with time zone", false),
    ("holder text", true),
    ("epoch bigint", true),
    ("term bigint", true),
    ("record jsonb", false),
];

/// `FOR KEY SHARE` blocks only changes of columns in a unique index. So it blocks claims, but no renewals.
const TERM_KEY: &str = "UNIQUE (namespace, election, job, epoch, term)";

const INSPECT: &str = "SELECT json_build_object(
  'product', CASE WHEN to_regproc('aurora_version') IS NULL AND current_setting('apg_ccm_enabled', true) IS NULL
    THEN version() ELSE 'Aurora' END,
  'is_primary', NOT pg_is_in_recovery() AND current_setting('transaction_read_only') = 'off',
  'user', quote_ident(current_user),
  'schema', quote_ident(current_schema()),
  'table', (SELECT json_build_object(
    'name', relnamespace::regnamespace || '.bellwether',
    'is_logged', relpersistence = 'p',
    'columns', ARRAY(SELECT attname || ' ' || format_type(atttypid, NULL) FROM pg_attribute
      WHERE attrelid = c.oid AND relkind = 'r'),
    'has_term_key', EXISTS (SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
      WHERE indrelid = c.oid AND indisunique AND indpred IS NULL AND indexprs IS NULL AND attname = 'term'),
    'is_allowed', has_table_privilege(c.oid, 'SELECT') AND has_table_privilege(c.oid, 'INSERT')
      AND has_table_privilege(c.oid, 'UPDATE'),
    'others', (SELECT string_agg(o.relnamespace::regnamespace::text, ', ') FROM pg_class o
      WHERE o.relname = c.relname AND o.relkind = 'r' AND o.oid <> c.oid)
  ) FROM pg_class c WHERE c.oid = to_regclass('bellwether')))::text";

/// The answer to [`INSPECT`]. Names are quoted for SQL.
#[derive(Deserialize)]
struct Database {
    product: String,
    is_primary: bool,
    user: String,
    /// Where a new table would be.
    schema: Option<String>,
    table: Option<Table>,
}

/// The table that the `search_path` finds.
#[derive(Deserialize)]
pub(super) struct Table {
    /// With its schema.
    pub(super) name: String,
    /// The other schemas that have a table of this name.
    pub(super) others: Option<String>,
    is_logged: bool,
    columns: Vec<String>,
    has_term_key: bool,
    is_allowed: bool,
}

/// Succeeds if this session can use the table.
pub(super) async fn prepare(session: &mut Session, settings: &Settings) -> Result<Table, Failure> {
    let version = session.parameter("server_version").unwrap_or_default();
    // These servers may not understand the first statement.
    check_product(if session.parameter("crdb_version").is_some() { "CockroachDB" } else { version })?;
    let major = version.split(|it: char| !it.is_ascii_digit()).next().and_then(|major| major.parse::<u32>().ok());
    if major.is_some_and(|major| major < VERSION_MIN) {
        return Err(Failure::refused(format!("it has version {version}; use PostgreSQL {VERSION_MIN} or later")));
    }
    let mut database = inspect(session, settings).await?;
    if database.table.is_none() {
        let created = session.run(&create("bellwether"), &[], settings.connect_timeout).await;
        // It also fails if another process creates the table at the same moment.
        database = inspect(session, settings).await?;
        if let (Err(failure), None) = (created, &database.table) {
            return Err(explain_creation(failure, &database, settings));
        }
    }
    let table = database.table.ok_or_else(|| Failure::passing("the table bellwether was dropped"))?;
    let name = &table.name;
    let fault = if let Some((column, _)) = COLUMNS.iter().find(|(it, _)| !table.columns.iter().any(|has| has == it)) {
        format!(
            "{name} is not Bellwether's table: it has no column \"{column}\"; rename it, or choose another schema with \
             ?schema= in the URL"
        )
    } else if !table.is_logged {
        format!("{name} is unlogged, so a crash would free the lock; run: ALTER TABLE {name} SET LOGGED;")
    } else if !table.has_term_key {
        format!("{name} lacks the index that fencing needs; run: ALTER TABLE {name} ADD {TERM_KEY};")
    } else if !table.is_allowed {
        format!("the user may not use {name}; let its owner run: {}", grant(name, &database.user))
    } else {
        return Ok(table);
    };
    Err(Failure::refused(fault))
}

async fn inspect(session: &mut Session, settings: &Settings) -> Result<Database, Failure> {
    let rows = session.run(INSPECT, &[], settings.connect_timeout).await?;
    let database: Database = serde_json::from_str(&rows.concat())
        .map_err(|error| Failure::refused(format!("it does not answer like PostgreSQL: {error}")))?;
    check_product(&database.product)?;
    if database.is_primary { Ok(database) } else { Err(Failure::passing(NOT_PRIMARY)) }
}

/// Refuses servers that speak the protocol, but have no timelines.
fn check_product(version: &str) -> Result<(), Failure> {
    let known =
        [("Aurora", "Aurora"), ("CockroachDB", "CockroachDB"), ("-YB-", "YugabyteDB"), ("Redshift", "Redshift")];
    let Some((_, name)) = known.iter().find(|(mark, _)| version.contains(mark)) else { return Ok(()) };
    Err(Failure::refused(format!(
        "it is {name}, which has no timelines, so a failover could not be noticed; use PostgreSQL, or another --lock"
    )))
}

fn explain_creation(failure: Failure, database: &Database, settings: &Settings) -> Failure {
    let Database { user, schema, .. } = database;
    let (schema, first) = match schema {
        Some(schema) if failure.code == NO_PRIVILEGE => (schema.clone(), String::new()),
        Some(_) => return failure,
        None => {
            let Some(schema) = settings.schema.as_ref().map(|name| format!("\"{name}\"")) else {
                return Failure::refused(
                    "the user may use no schema of its search_path; grant it USAGE on one, or name one with ?schema= in \
                     the URL",
                );
            };
            let first = format!("CREATE SCHEMA IF NOT EXISTS {schema}; GRANT USAGE ON SCHEMA {schema} TO {user}; ");
            (schema, first)
        }
    };
    let name = format!("{schema}.bellwether");
    Failure::refused(format!(
        "the table bellwether is missing, and the user may not create it; let an administrator run: {first}{}; {}",
        create(&name),
        grant(&name, user)
    ))
}

fn create(name: &str) -> String {
    let columns =
        COLUMNS.map(|(column, may_be_null)| format!("{column}{}", if may_be_null { "" } else { " NOT NULL" }));
    format!(
        "CREATE TABLE IF NOT EXISTS {name} ({}, PRIMARY KEY (namespace, election, job), {TERM_KEY})",
        columns.join(", ")
    )
}

fn grant(name: &str, user: &str) -> String {
    format!("GRANT SELECT, INSERT, UPDATE, DELETE ON {name} TO {user};")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_shows_the_table_that_is_created() {
        let words = |text: &str| text.split_whitespace().collect::<String>();
        assert!(words(include_str!("../../docs/postgres.md")).contains(&words(&create("bellwether"))));
    }

    #[test]
    fn a_server_without_timelines_is_refused_by_name() {
        assert!(check_product("PostgreSQL 15.18 (Debian 15.18-0+deb12u1) on x86_64-pc-linux-gnu").is_ok());
        let failure = check_product("15.2-YB-2.25.0.0-b0").expect_err("it has no timelines");
        assert!(failure.is_refused && failure.message.starts_with("it is YugabyteDB"));
    }
}
