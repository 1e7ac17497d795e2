//! The schema that `?schema=` names, if Bellwether creates it. Each table has its own holders, so such a schema shares no
//! election with another one. Schemas of an application may, for example one for each tenant.

use std::time::Duration;

use bellwether_process::clock;

use super::catalog::{Catalog, CatalogTable, MARK, OtherTable, SchemaState};
use super::database::Database;
use super::failure::PostgresError;
use super::parts::{EPOCH, LOCKS, SESSIONS};
use super::session::Session;

/// The name that the manual and the messages suggest.
const USUAL_NAME: &str = "bellwether";
/// A process that has just chosen another table writes its first row within this time.
const FIRST_WRITE_MAX: Duration = Duration::from_secs(1);

/// Other names can be the application's: the URLs of Prisma and JDBC name its schema.
pub(super) fn is_named_for_table(schema: &str) -> bool {
    schema.to_ascii_lowercase().contains(USUAL_NAME)
}

/// The manual tells users to name this schema, and an administrator may have created it without the [`MARK`].
pub(super) fn is_usual(catalog: &Catalog) -> bool {
    catalog.schema.as_deref() == Some(USUAL_NAME)
}

/// Prisma's URL names this schema.
pub(super) fn is_public(catalog: &Catalog) -> bool {
    catalog.schema.as_deref() == Some("public")
}

/// Users move their table between such schemas, so these do not belong to two tenants.
fn is_usual_pair(catalog: &Catalog, other: &OtherTable) -> bool {
    (is_usual(catalog) && !is_named_for_table(&other.schema)) || (is_public(catalog) && other.schema == USUAL_NAME)
}

pub(super) fn definition(schema: &str) -> String {
    format!("CREATE SCHEMA {schema}; {}", mark(schema))
}

fn mark(schema: &str) -> String {
    format!("COMMENT ON SCHEMA {schema} IS '{MARK}';")
}

/// Returns those of the tables that have any row of this election.
pub(super) async fn with_election(
    session: &Session,
    database: &Database,
    tables: &[String],
) -> Result<Vec<String>, PostgresError> {
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let parts = format!("$2, $2 || '{LOCKS}', $2 || '{SESSIONS}', $2 || '{EPOCH}'");
    let select =
        |(at, table)| format!("(SELECT '{at}' FROM {table} WHERE namespace = $1 AND election IN ({parts}) LIMIT 1)");
    let selects: Vec<_> = tables.iter().enumerate().map(select).collect();
    let election = [Some(database.election.namespace.as_str()), Some(database.election.name.as_str())];
    let found = session.run(&selects.join(" UNION ALL "), &election, database.settings.set_up_timeout()).await?;
    Ok(found.iter().filter_map(|at| tables.get(at.parse::<usize>().ok()?).cloned()).collect())
}

/// Fails if the election would begin in a second table. Returns a warning if it is in two already, or may be.
pub(super) async fn check_only_table(
    session: &Session,
    database: &Database,
    catalog: &Catalog,
) -> Result<Option<String>, PostgresError> {
    let is_known = database.known().table.is_some() && !catalog.tables.is_empty();
    let is_missing = catalog.schema_state == SchemaState::Missing;
    let is_exclusive = is_missing || catalog.is_schema_marked;
    let is_rival = |other: &&OtherTable| is_exclusive || other.is_schema_marked || is_usual_pair(catalog, other);
    let rivals: Vec<_> = catalog.others.iter().filter(is_rival).collect();
    let Some(schema) = catalog.schema.as_ref().filter(|_| !is_known && !rivals.is_empty()) else { return Ok(None) };
    if catalog.tables.is_empty() {
        wait_for_first_writes(database, catalog).await;
    }
    let own = catalog.tables.first().filter(|own| own.lacks.is_none()).map(CatalogTable::name);
    let readable = rivals.iter().filter(|other| other.is_readable).map(|other| other.name());
    let found = with_election(session, database, &readable.chain(own.clone()).collect::<Vec<_>>()).await?;
    let Some(rival) = rivals.iter().find(|other| found.contains(&other.name())) else {
        if is_missing {
            return check_all_were_read(catalog, schema).map(|()| None);
        }
        // Whoever has created this table has checked only their own election.
        let unread = rivals.iter().find(|other| !other.is_readable);
        return Ok(unread.filter(|_| own.is_some() && found.is_empty()).map(|other| unread_warning(other)));
    };
    let rows =
        format!("{} has rows of this election, and each table has its own leader, runs and holders", rival.name());
    if own.is_some_and(|own| found.contains(&own)) {
        return Ok(Some(format!(
            "{rows}. Stop all processes that use it, give them this ?schema=, and delete their rows there"
        )));
    }
    let mut why = format!(
        "{schema}.bellwether is not used, because {rows}. Name the schema {} with ?schema= in the URL, or give a separate \
         election another --election",
        rival.schema
    );
    if is_missing || (is_usual(catalog) && catalog.tables.is_empty()) {
        why = format!("{why}. Or move the table: {}", move_advice(&rival.schema, schema, &rival.users));
    } else if !is_exclusive && !is_usual(catalog) && !is_named_for_table(&rival.schema) {
        // The process of the first tenant may have been faster than the migration that creates its schema.
        why = format!(
            "{why}. Only if each schema is a tenant's and must have its own leader, run: COMMENT ON SCHEMA {} IS NULL;",
            rival.schema
        );
    }
    Err(PostgresError::refused(why))
}

fn unread_warning(other: &OtherTable) -> String {
    format!(
        "this election begins in this table, and the user may not read all rows of {}. Each table has its own leader, runs \
         and holders. If processes of this election use that one, stop this one, and name that schema with ?schema= in the URL",
        other.name()
    )
}

/// The wait goes on in the next attempt, because one attempt may have less time.
async fn wait_for_first_writes(database: &Database, catalog: &Catalog) {
    let now = clock::now().boot;
    let seen = {
        let others_seen = &mut database.known().others_seen;
        others_seen.take_if(|(count, _)| *count != catalog.table_count);
        others_seen.get_or_insert((catalog.table_count, now)).1
    };
    tokio::time::sleep(FIRST_WRITE_MAX.saturating_sub(now.since(seen))).await;
}

fn check_all_were_read(catalog: &Catalog, schema: &str) -> Result<(), PostgresError> {
    let unread = catalog.others.iter().find(|other| !other.is_readable).map(OtherTable::name);
    let why = match unread {
        Some(table) => format!("the user may not read all rows of {table}"),
        None if catalog.others.len() < catalog.table_count => "there are too many tables bellwether to read".to_owned(),
        None => return Ok(()),
    };
    Err(PostgresError::refused(format!(
        "the schema {schema} is missing. It is not created, because another table may have holders of this election: {why}. \
         If no other table has rows of it, let an administrator run: {} GRANT USAGE, CREATE ON SCHEMA {schema} TO {};",
        definition(schema),
        catalog.user
    )))
}

/// What a process must say that has put the table into a schema with nothing else.
pub(super) fn empty_schema_warning(schema: &str, user: &str) -> String {
    format!(
        "the table bellwether was created in the empty schema {schema}. Flyway and Prisma Migrate now refuse to begin there. \
         Do not set a baseline, which skips the first migration. If you use such a tool, put ?schema={USUAL_NAME} into \
         --postgres-url, and move the table: {}",
        move_advice(schema, USUAL_NAME, &[user.to_owned()])
    )
}

/// It is one transaction, because a process that found the schema without the table could create a second one. While the
/// statement waits for its lock, renewals wait too.
fn move_advice(from: &str, to: &str, users: &[String]) -> String {
    format!(
        "first stop all processes that use it with ?schema=, and if the database has several such tables, all that use it. \
         Fencing statements and subscribers need the new name too. Then run: BEGIN; SET LOCAL lock_timeout = '1s'; \
         CREATE SCHEMA IF NOT EXISTS {to}; {} GRANT USAGE ON SCHEMA {to} TO {}; \
         ALTER TABLE {from}.bellwether SET SCHEMA {to}; COMMIT;",
        mark(to),
        users.join(", ")
    )
}
