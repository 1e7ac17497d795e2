//! Chooses and checks the table on each new connection, and creates it if the database has none.

use bellwether_process::input::printable;
use bellwether_types::ids::Server;
use bellwether_types::table_choice::{FoundTable, TableChoice};
use tracing::warn;

use super::catalog::{Catalog, CatalogTable, IS_OURS, Right, SchemaState, inspect, inspect_with, marked_count};
use super::database::Database;
use super::direct::IS_DIRECT;
use super::encoding::literal;
use super::failure::{NO_PRIVILEGE, PostgresError, Remedy};
use super::session::Session;
use super::{answer, schema};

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

/// The advisory lock of a transaction that creates a table: "bellweth" in ASCII. All versions must agree on it.
const CREATION_LOCK: i64 = 0x6265_6c6c_7765_7468;

/// A migration tool takes a schema for empty if only extensions have tables in it. `$1` is the new table.
const IS_ALONE: &str = "SELECT '' FROM pg_class own WHERE own.oid = to_regclass($1) AND NOT EXISTS (
  SELECT FROM pg_class c WHERE c.relnamespace = own.relnamespace AND c.oid <> own.oid AND c.relkind NOT IN ('i', 'I')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'))";

const IS_COPY: &str = "a subscription writes this table. If the election also runs on the publisher, each has a leader, and \
                       the subscription can stop; use only the publisher, or drop the subscription";

/// The table that a session can use.
pub(super) struct Table {
    /// With its schema, quoted for SQL.
    pub(super) name: String,
    pub(super) server: Server,
    pub(super) warnings: Vec<String>,
    /// One of the warnings appears only once, explains why nothing starts, or shows that the election is split in two.
    pub(super) is_urgent: bool,
}

pub(super) async fn prepare(session: &mut Session, database: &Database) -> Result<Table, PostgresError> {
    if database.is_only_read {
        session.only_read();
    }
    if database.is_dry_run {
        session.always_roll_back();
    }
    let [process, port] = session.process_and_port().await;
    let others = [(&*answer::server_statement(), &[][..]), (IS_DIRECT, &[process.as_deref(), port.as_deref()])];
    let (catalog, mut found) = inspect_with(session, database, &others).await?;
    let server = answer::server_in(&found.remove(0)?)?;
    // A user who may not find this out can still do all that works with a pooler.
    let is_direct = found.remove(0).is_ok_and(|rows| !rows.is_empty());
    database.known().has_synchronous_names = catalog.has_synchronous_names;
    if !database.is_only_read {
        session.insist_on_writing();
    }
    let table = find_or_create(session, database, catalog, server).await?;
    if is_direct && !database.is_only_read && !database.is_dry_run {
        session.use_directly();
    }
    Ok(table)
}

async fn find_or_create(
    session: &Session,
    database: &Database,
    mut catalog: Catalog,
    server: Server,
) -> Result<Table, PostgresError> {
    let mut choice = choose(session, database, &catalog).await?;
    let is_new = choice == TableChoice::Create;
    if is_new && database.is_only_read {
        database.known().lacks_table = true;
        return Err(PostgresError::refused("there is no table bellwether"));
    }
    if let TableChoice::Use(at) = choice {
        check(&catalog.tables[at], &catalog.user, database.is_only_read)?;
    }
    let rival =
        if database.is_only_read { None } else { schema::check_only_table(session, database, &catalog).await? };
    if is_new {
        create(session, database, &catalog).await?;
        if database.is_dry_run {
            database.known().lacks_table = true;
            let warnings = second_table_warning(&catalog).into_iter().collect();
            return Ok(Table {
                name: format!("{}.bellwether", catalog.schema.unwrap_or_default()),
                server,
                warnings,
                is_urgent: true,
            });
        }
        catalog = inspect(session, database).await?;
        choice = choose(session, database, &catalog).await?;
    }
    let table = match choice {
        TableChoice::Use(at) => &catalog.tables[at],
        TableChoice::Create => return Err(PostgresError::passing("the table bellwether was dropped")),
        TableChoice::Ambiguous => {
            return Err(PostgresError::refused(format!(
                "the schemas {} each have a table bellwether, and other replicas may use another one than the \
                 search_path finds; choose one with ?schema= in the URL, the same for all replicas",
                schemas(&catalog)
            )));
        }
    };
    if is_new {
        check(table, &catalog.user, database.is_only_read)?;
    }
    database.known().table = Some(table.name());
    let mut is_urgent = is_new || rival.is_some();
    let mut warnings: Vec<_> = [choice_warning(table, &catalog), rights_warning(table, &catalog, is_new), rival].into();
    warnings.push(second_table_warning(&catalog).filter(|_| is_new && !catalog.is_schema_marked));
    warnings.push(table.is_copy.then(|| IS_COPY.to_owned()));
    if catalog.has_synchronous_names {
        let no_replica = replica_warning(session, database).await;
        is_urgent |= no_replica.is_some();
        warnings.push(no_replica);
    }
    Ok(Table { name: table.name(), server, warnings: warnings.into_iter().flatten().collect(), is_urgent })
}

async fn choose(session: &Session, database: &Database, catalog: &Catalog) -> Result<TableChoice, PostgresError> {
    let (tables, used) = (&catalog.tables, database.known().table.clone());
    let used = tables.iter().position(|table| Some(table.name()) == used);
    let mut with_election = Vec::new();
    if used.is_none() && tables.len() > 1 {
        let usable = tables.iter().filter(|table| table.lacks.is_none() && missing_column(table).is_none());
        with_election =
            schema::with_election(session, database, &usable.map(CatalogTable::name).collect::<Vec<_>>()).await?;
    }
    let found = |table: &CatalogTable| FoundTable {
        is_on_path: table.is_on_path,
        has_election: with_election.contains(&table.name()),
    };
    Ok(TableChoice::among(&tables.iter().map(found).collect::<Vec<_>>(), used))
}

fn missing_column(table: &CatalogTable) -> Option<&'static str> {
    COLUMNS.iter().map(|(column, _)| *column).find(|column| !table.columns.iter().any(|has| has == column))
}

fn check(table: &CatalogTable, user: &str, is_only_read: bool) -> Result<(), PostgresError> {
    let name = table.name();
    let (grant, command) = if is_only_read {
        (format!("GRANT SELECT ON {name} TO {user};"), "FOR SELECT ")
    } else {
        (grant(&name, user), "")
    };
    let fault = if let Some(column) = missing_column(table) {
        format!(
            "{name} is not Bellwether's table: it has no column \"{column}\"; rename it, or choose another schema with \
             ?schema= in the URL"
        )
    } else if !table.is_logged {
        format!("{name} is unlogged, so a crash would free the lock; run: ALTER TABLE {name} SET LOGGED;")
    } else if !table.has_term_key {
        format!("{name} lacks the index that fencing needs; run: ALTER TABLE {name} ADD {TERM_KEY};")
    } else {
        match table.lacks {
            None => return Ok(()),
            Some(Right::Schema) => format!(
                "the user may not use the schema of {name}. If that table is another application's, name your own \
                 schema with ?schema= in the URL; otherwise let its owner run: GRANT USAGE ON SCHEMA {} TO {user}; {grant}",
                table.schema
            ),
            Some(Right::Table) => format!("the user may not use {name}; let its owner run: {grant}"),
            Some(Right::Policy) => format!(
                "row level security keeps the user from {name}; let its owner run: CREATE POLICY {user} ON {name} \
                 {command}TO {user} USING (true);"
            ),
        }
    };
    Err(PostgresError::refused(fault))
}

fn schemas(catalog: &Catalog) -> String {
    catalog.tables.iter().map(|table| table.schema.as_str()).collect::<Vec<_>>().join(", ")
}

fn choice_warning(table: &CatalogTable, catalog: &Catalog) -> Option<String> {
    if catalog.tables.len() > 1 {
        return Some(format!(
            "other schemas also have a table bellwether, and each table has its own leader and runs; choose one of {} \
             with ?schema= in the URL",
            schemas(catalog)
        ));
    }
    (!table.is_on_path).then(|| {
        "the search_path does not find this table, but it is the only one in the database, so it is used; name its \
         schema with ?schema= in the URL, or another schema for a separate election"
            .to_owned()
    })
}

fn second_table_warning(catalog: &Catalog) -> Option<String> {
    Some(format!(
        "{}.bellwether exists too, and each table has its own leader and runs. If replicas of this election use that one, \
         stop this process, and name that schema with ?schema= in the URL",
        catalog.elsewhere.as_ref()?
    ))
}

/// Other roles are named only once: an application needs `UPDATE` to check the term.
fn rights_warning(table: &CatalogTable, catalog: &Catalog, is_new: bool) -> Option<String> {
    let named = table.writers.iter().filter(|role| is_new || catalog.public_roles.contains(role));
    let roles = named.map(String::as_str).collect::<Vec<_>>().join(", ");
    (!roles.is_empty()).then(|| {
        format!(
            "other roles can change the table, and so can take the lock away. That is fine if they run sidecars or check \
             the term; otherwise run: REVOKE ALL ON {} FROM {roles};",
            table.name()
        )
    })
}

/// A user without special rights sees one row for each replica server, but not whether it is the synchronous one.
async fn replica_warning(session: &Session, database: &Database) -> Option<String> {
    let any = "SELECT '' FROM pg_stat_replication LIMIT 1";
    session.run(any, &[], database.settings.set_up_timeout()).await.ok()?.is_empty().then(|| {
        "synchronous_standby_names is set, but no synchronous replica server is connected. Until one is, no job starts, \
         and nobody leads unless synchronous_commit is local or off"
            .to_owned()
    })
}

/// Two processes may want to create a table in different schemas. They take turns, and the second finds the first's.
/// The first one's commit may be slow, so only the statement's own time limit ends that wait.
async fn create(session: &Session, database: &Database, catalog: &Catalog) -> Result<(), PostgresError> {
    let Some(schema) = &catalog.schema else {
        let why = "the user may use no schema of its search_path; grant it USAGE on one, or name one with ?schema= in the URL";
        return Err(PostgresError::new(Remedy::PersonIfItLasts, why));
    };
    let (name, limit) = (format!("{schema}.bellwether"), database.settings.set_up_timeout());
    let mut sql = format!("{}; REVOKE ALL ON {name} FROM {};", definition(&name), catalog.public_roles.join(", "));
    if catalog.schema_state == SchemaState::Missing {
        sql = format!("{} {sql}", schema::definition(schema));
    }
    check_may_create(database, catalog, schema, &sql)?;
    // A table that has appeared since the catalog was read may have rows of this election.
    let is_overtaken = if database.settings.schema.is_none() {
        format!("EXISTS (SELECT FROM pg_class c WHERE {IS_OURS})")
    } else if catalog.schema_state == SchemaState::Missing
        || catalog.is_schema_marked
        || schema::is_usual(catalog)
        || schema::is_public(catalog)
    {
        format!("(SELECT count(*) FROM pg_class c WHERE {IS_OURS}) <> {}", catalog.table_count)
    } else {
        format!("{} <> {}", marked_count(), catalog.marked_count)
    };
    let block = format!(
        "BEGIN PERFORM set_config('lock_timeout', '0', true); PERFORM pg_advisory_xact_lock({CREATION_LOCK});
         IF {is_overtaken} THEN RAISE duplicate_table USING MESSAGE = 'another process has just created a table bellwether'; END IF;
         {} END",
        sql.replace("CREATE TABLE IF NOT EXISTS", "CREATE TABLE")
    );
    match session.run(&format!("DO {}", literal(&block)), &[], limit).await {
        Ok(_) => {
            // Only this process says it, and at once: its connection may not be the one that is kept.
            if !schema::is_named_for_table(schema) && !session.run(IS_ALONE, &[Some(&name)], limit).await?.is_empty() {
                warn!("{}", printable(&schema::empty_schema_warning(schema, &catalog.user)));
            }
            Ok(())
        }
        // Another process was faster.
        Err(_) if !inspect(session, database).await?.tables.is_empty() => Ok(()),
        Err(failure) if failure.code == NO_PRIVILEGE => Err(forbidden(catalog, schema, &sql)),
        Err(failure) => Err(failure),
    }
}

fn check_may_create(database: &Database, catalog: &Catalog, schema: &str, sql: &str) -> Result<(), PostgresError> {
    // A migration that drops its schema creates it again, and would fail if this process were faster.
    let is_of_application =
        schema == "public" || database.known().table.is_some() && !schema::is_named_for_table(schema);
    if catalog.schema_state == SchemaState::Missing && is_of_application {
        let why =
            format!("the schema {schema} was dropped; create it again, and grant the user USAGE and CREATE on it");
        return Err(PostgresError::new(Remedy::PersonIfItLasts, why));
    }
    if let Some(publication) = &catalog.publication {
        return Err(PostgresError::refused(format!(
            "the table bellwether is missing. It is not created, because the publication {publication} would include it, \
             and each subscriber that lacks it would stop. Use another database, or let an administrator create the table \
             on each subscriber first, and then here: {}",
            by_hand(catalog, schema, sql)
        )));
    }
    if catalog.schema_state == SchemaState::Forbidden { Err(forbidden(catalog, schema, sql)) } else { Ok(()) }
}

/// A migration that creates its schema again grants the rights a moment later.
fn forbidden(catalog: &Catalog, schema: &str, sql: &str) -> PostgresError {
    let why = if catalog.schema_state == SchemaState::Missing {
        format!("the schema {schema} is missing, and the user lacks the right CREATE on the database;")
    } else {
        let other = second_table_warning(catalog).map(|other| format!(". But {other}. Otherwise"));
        format!("the table bellwether is missing, and the user may not create it{}", other.as_deref().unwrap_or(";"))
    };
    PostgresError::new(
        Remedy::PersonIfItLasts,
        format!("{why} let an administrator run: {}", by_hand(catalog, schema, sql)),
    )
}

fn by_hand(Catalog { user, schema_state, .. }: &Catalog, schema: &str, sql: &str) -> String {
    let sql = format!("{sql} {}", grant(&format!("{schema}.bellwether"), user));
    if *schema_state == SchemaState::Usable { sql } else { format!("{sql} GRANT USAGE ON SCHEMA {schema} TO {user};") }
}

fn definition(name: &str) -> String {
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
        assert!(words(include_str!("../../../docs/postgres.md")).contains(&words(&definition("bellwether"))));
    }
}
