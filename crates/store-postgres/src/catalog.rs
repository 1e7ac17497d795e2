//! Asks a server what it is, and which tables named `bellwether` it has.

use serde::Deserialize;

use super::database::Database;
use super::failure::{NOT_PRIMARY, PostgresError};
use super::session::{Column, Session, Values};

/// The oldest version with `gen_random_uuid()`.
const VERSION_MIN: u32 = 13;
/// The first version that can publish all tables of a schema.
const SCHEMA_PUBLICATIONS_VERSION: u32 = 15;
/// How many tables are compared. A database may have one for each of a thousand tenants.
const TABLES_MAX: usize = 64;

/// The comment of a schema that was created for the table. All versions must agree on it.
pub(super) const MARK: &str = "For Bellwether";

/// The relation `c` is a table of Bellwether. An application may have another table of this name.
pub(super) const IS_OURS: &str = "c.relname = 'bellwether' AND c.relkind = 'r' AND c.relpersistence <> 't'
  AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attname = 'server_started')";

/// `$1` is the schema of the settings, and `$2` the table in use. `to_regclass` would find a temporary table that
/// another client of a pooler has left. Each session has put `pg_catalog` before its `search_path`.
const INSPECT: &str = "SELECT json_build_object(
  'product', CASE WHEN to_regproc('aurora_version') IS NULL AND current_setting('apg_ccm_enabled', true) IS NULL
    THEN version() ELSE 'Aurora' END,
  'is_primary', NOT pg_is_in_recovery() AND current_setting('default_transaction_read_only') = 'off',
  'has_synchronous_names', current_setting('synchronous_standby_names') <> '',
  'user', quote_ident(current_user),
  'schema', quote_ident(home),
  'schema_state', coalesce((SELECT CASE WHEN has_schema_privilege(oid, 'USAGE') THEN 'usable' ELSE 'forbidden' END
    FROM pg_namespace WHERE nspname = home), 'missing'),
  'is_schema_marked', EXISTS (SELECT FROM pg_namespace n WHERE nspname = home AND {is_marked}),
  'table_count', (SELECT count(*) FROM pg_class c WHERE {is_ours}),
  'marked_count', {marked_count},
  'others', ARRAY(SELECT json_build_object(
    'schema', quote_ident(nspname),
    'is_schema_marked', {is_marked},
    'is_readable', has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid),
    'users', ARRAY(SELECT DISTINCT {grantee} FROM (SELECT relowner UNION SELECT grantee FROM aclexplode(relacl)) it (grantee))
  ) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname <> $1 AND {is_ours}
    ORDER BY {is_marked} DESC, c.oid LIMIT {tables_max}),
  'elsewhere', (SELECT min(quote_ident(nspname)) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE nspname <> home AND {is_ours}),
  'publication', (SELECT min(quote_ident(pubname)) FROM pg_publication p WHERE puballtables OR {publishes_schema}),
  'public_roles', ARRAY(SELECT quote_ident(rolname) FROM pg_roles
    WHERE rolname IN ('anon', 'anonymous', 'authenticated', 'web_anon') AND rolname <> current_user) || 'PUBLIC'::text,
  'tables', ARRAY(SELECT json_build_object(
    'schema', quote_ident(nspname),
    'is_on_path', c.oid = on_path OR $1 IS NOT NULL,
    'is_copy', EXISTS (SELECT FROM pg_subscription_rel WHERE srrelid = c.oid),
    'is_logged', relpersistence = 'p',
    'columns', ARRAY(SELECT attname || ' ' || format_type(atttypid, NULL) FROM pg_attribute
      WHERE attrelid = c.oid AND relkind = 'r'),
    'has_term_key', EXISTS (SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
      WHERE indrelid = c.oid AND indisunique AND indpred IS NULL AND indexprs IS NULL AND attname = 'term'),
    'lacks', CASE WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN 'schema'
      WHEN NOT (SELECT bool_and(has_table_privilege(c.oid, it)) FROM unnest(ARRAY[{rights}]) it) THEN 'table'
      WHEN row_security_active(c.oid) AND EXISTS (SELECT FROM unnest(ARRAY[{commands}]) command WHERE NOT EXISTS (
        SELECT FROM pg_policy, unnest(polroles) role WHERE polrelid = c.oid AND polpermissive
          AND polcmd::text IN ('*', command) AND CASE WHEN role = 0 THEN true ELSE pg_has_role(role, 'USAGE') END))
        THEN 'policy' END,
    'writers', ARRAY(SELECT DISTINCT {grantee}
      FROM aclexplode(relacl) WHERE grantee <> relowner AND privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE'))
  ) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relname = 'bellwether' AND relpersistence <> 't'
      AND coalesce(nspname = $1, c.oid = on_path OR ({is_ours}))
    ORDER BY quote_ident(nspname) || '.bellwether' = $2 DESC, c.oid = on_path DESC, c.oid
    LIMIT {tables_max})
  )::text FROM coalesce($1, (array_remove(current_schemas(false), 'pg_catalog'))[1]) home, coalesce((
    SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relname = 'bellwether' AND nspname = ANY (current_schemas(false))
    ORDER BY array_position(current_schemas(false), nspname) LIMIT 1), 0) on_path";
const GRANTEE: &str = "CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END";
const PUBLISHES_SCHEMA: &str = "EXISTS (SELECT FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid
  WHERE pnpubid = p.oid AND nspname = home)";

/// The answer to [`INSPECT`]. Names are quoted for SQL.
#[derive(Deserialize)]
pub(super) struct Catalog {
    product: String,
    is_primary: bool,
    /// Commits can wait for a replica server.
    pub(super) has_synchronous_names: bool,
    pub(super) user: String,
    /// Where a new table would be.
    pub(super) schema: Option<String>,
    pub(super) schema_state: SchemaState,
    /// That schema has the [`MARK`].
    pub(super) is_schema_marked: bool,
    /// How many tables of Bellwether the database has.
    pub(super) table_count: usize,
    /// How many of them are in schemas with the mark.
    pub(super) marked_count: usize,
    /// If the settings name a schema, the tables in the others.
    pub(super) others: Vec<OtherTable>,
    /// Another schema that has a table of Bellwether.
    pub(super) elsewhere: Option<String>,
    /// One that would include a new table.
    pub(super) publication: Option<String>,
    /// The roles that stand for everybody. Supabase, for example, gives them to requests from the internet.
    pub(super) public_roles: Vec<String>,
    /// If the settings name a schema, only the table in it.
    pub(super) tables: Vec<CatalogTable>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SchemaState {
    Missing,
    Forbidden,
    Usable,
}

#[derive(Deserialize)]
pub(super) struct OtherTable {
    pub(super) schema: String,
    pub(super) is_schema_marked: bool,
    /// The user can see all its rows.
    pub(super) is_readable: bool,
    /// Its owner, and the roles that have a right to it.
    pub(super) users: Vec<String>,
}

impl OtherTable {
    pub(super) fn name(&self) -> String {
        format!("{}.bellwether", self.schema)
    }
}

#[derive(Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts of the server's catalog")]
pub(super) struct CatalogTable {
    pub(super) schema: String,
    pub(super) is_on_path: bool,
    /// A subscription writes it.
    pub(super) is_copy: bool,
    pub(super) is_logged: bool,
    pub(super) columns: Vec<String>,
    pub(super) has_term_key: bool,
    pub(super) lacks: Option<Right>,
    /// The roles besides the owner that may change rows.
    pub(super) writers: Vec<String>,
}

/// What a user needs for a table.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Right {
    Schema,
    Table,
    Policy,
}

impl CatalogTable {
    pub(super) fn name(&self) -> String {
        format!("{}.bellwether", self.schema)
    }
}

/// The schema `n` has the [`MARK`].
fn is_marked() -> String {
    format!("coalesce(obj_description(n.oid, 'pg_namespace') = '{MARK}', false)")
}

/// The SQL for [`Catalog::marked_count`].
pub(super) fn marked_count() -> String {
    format!(
        "(SELECT count(*) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE {IS_OURS} AND {})",
        is_marked()
    )
}

/// Fails unless the server is a primary that Bellwether supports.
pub(super) async fn inspect(session: &Session, database: &Database) -> Result<Catalog, PostgresError> {
    Ok(inspect_with(session, database, &[]).await?.0)
}

/// The `others` share the round trip.
pub(super) async fn inspect_with(
    session: &Session,
    database: &Database,
    others: &[(&str, Values<'_>)],
) -> Result<(Catalog, Vec<Column>), PostgresError> {
    let version = session.pipeline.parameter("server_version").unwrap_or_default();
    // These servers may not understand the first statement.
    check_product(if session.pipeline.parameter("crdb_version").is_some() { "CockroachDB" } else { &version })?;
    let major = version.split(|it: char| !it.is_ascii_digit()).next().and_then(|major| major.parse::<u32>().ok());
    if major.is_some_and(|major| major < VERSION_MIN) {
        return Err(PostgresError::refused(format!("it has version {version}; use PostgreSQL {VERSION_MIN} or later")));
    }
    let sql = INSPECT
        .replace(
            "{publishes_schema}",
            if major >= Some(SCHEMA_PUBLICATIONS_VERSION) { PUBLISHES_SCHEMA } else { "false" },
        )
        .replace("{rights}", if database.is_only_read { "'SELECT'" } else { "'SELECT', 'INSERT', 'UPDATE'" })
        .replace("{commands}", if database.is_only_read { "'r'" } else { "'r', 'a', 'w'" })
        .replace("{marked_count}", &marked_count())
        .replace("{is_marked}", &is_marked())
        .replace("{grantee}", GRANTEE)
        .replace("{is_ours}", IS_OURS)
        .replace("{tables_max}", &TABLES_MAX.to_string());
    let (settings, used) = (&database.settings, database.known().table.clone());
    let values = [settings.schema.as_deref(), used.as_deref()];
    let statements = [&[(sql.as_str(), &values[..])], others].concat();
    let mut results = session.run_all(&statements, settings.set_up_timeout()).await?;
    let catalog: Catalog = serde_json::from_str(&results.remove(0)?.concat())
        .map_err(|error| PostgresError::refused(format!("it does not answer like PostgreSQL: {error}")))?;
    check_product(&catalog.product)?;
    if catalog.is_primary { Ok((catalog, results)) } else { Err(PostgresError::passing(NOT_PRIMARY)) }
}

/// Refuses servers that speak the protocol, but have no timelines.
fn check_product(version: &str) -> Result<(), PostgresError> {
    let known =
        [("Aurora", "Aurora"), ("CockroachDB", "CockroachDB"), ("-YB-", "YugabyteDB"), ("Redshift", "Redshift")];
    let Some((_, name)) = known.iter().find(|(mark, _)| version.contains(mark)) else { return Ok(()) };
    Err(PostgresError::refused(format!(
        "it is {name}, which has no timelines, so a failover could not be noticed; use PostgreSQL, or another --lock"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_timelines_is_refused_by_name() {
        assert!(check_product("PostgreSQL 15.18 (Debian 15.18-0+deb12u1) on x86_64-pc-linux-gnu").is_ok());
        let failure = check_product("15.2-YB-2.25.0.0-b0").expect_err("it has no timelines");
        assert!(failure.is_refused() && failure.message.starts_with("it is YugabyteDB"));
    }
}
