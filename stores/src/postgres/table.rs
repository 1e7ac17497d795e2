//! Chooses and checks the table on each new connection, and creates it if the database has none.

use super::catalog::{Catalog, CatalogTable, IS_OURS, Right, inspect};
use super::claim_rows::LOCKS;
use super::database::Database;
use super::encoding::literal;
use super::failure::{NO_PRIVILEGE, PostgresError};
use super::session::Session;
use super::statement;
use crate::ids::Server;
use crate::table_choice::{FoundTable, TableChoice};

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

const IS_COPY: &str = "a subscription writes this table. If the election also runs on the publisher, each has a leader, and \
                       the subscription can stop; use only the publisher, or drop the subscription";

/// The table that a session can use.
pub(super) struct Table {
    /// With its schema, quoted for SQL.
    pub(super) name: String,
    pub(super) server: Server,
    pub(super) warnings: Vec<String>,
}

pub(super) async fn prepare(session: &mut Session, database: &Database) -> Result<Table, PostgresError> {
    if database.is_only_read {
        session.only_read();
    }
    let mut catalog = inspect(session, database).await?;
    if !database.is_only_read {
        session.insist_on_writing();
    }
    let server = statement::server_of(session, database.settings.connect_timeout).await?;
    let mut choice = choose(session, database, &catalog).await?;
    let is_new = choice == TableChoice::Create;
    if is_new && database.is_only_read {
        database.known().lacks_table = true;
        return Err(PostgresError::refused("there is no table bellwether"));
    }
    if is_new {
        create(session, database, &catalog).await?;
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
    check(table, &catalog.user, database.is_only_read)?;
    database.known().table = Some(table.name());
    let mut warnings: Vec<_> = [choice_warning(table, &catalog), rights_warning(table, &catalog, is_new)].into();
    warnings.push(second_table_warning(&catalog).filter(|_| is_new));
    warnings.push(table.is_copy.then(|| IS_COPY.to_owned()));
    if catalog.has_synchronous_names {
        warnings.push(replica_warning(session, database).await);
    }
    Ok(Table { name: table.name(), server, warnings: warnings.into_iter().flatten().collect() })
}

async fn choose(session: &mut Session, database: &Database, catalog: &Catalog) -> Result<TableChoice, PostgresError> {
    let (tables, used) = (&catalog.tables, database.known().table.clone());
    let used = tables.iter().position(|table| Some(table.name()) == used);
    let mut with_election = Vec::new();
    if used.is_none() && tables.len() > 1 {
        let ask = |(at, table): (usize, &CatalogTable)| {
            let select = format!(
                "(SELECT '{at}' FROM {} WHERE namespace = $1 AND election IN ($2, $2 || '{LOCKS}') LIMIT 1)",
                table.name()
            );
            (table.lacks.is_none() && missing_column(table).is_none()).then_some(select)
        };
        let selects: Vec<_> = tables.iter().enumerate().filter_map(ask).collect();
        if !selects.is_empty() {
            let election = [Some(database.election.namespace.as_str()), Some(database.election.name.as_str())];
            with_election =
                session.run(&selects.join(" UNION ALL "), &election, database.settings.connect_timeout).await?;
        }
    }
    let found = |(at, table): (usize, &CatalogTable)| FoundTable {
        is_on_path: table.is_on_path,
        has_election: with_election.contains(&at.to_string()),
    };
    Ok(TableChoice::among(&tables.iter().enumerate().map(found).collect::<Vec<_>>(), used))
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
async fn replica_warning(session: &mut Session, database: &Database) -> Option<String> {
    let any = "SELECT '' FROM pg_stat_replication LIMIT 1";
    session.run(any, &[], database.settings.connect_timeout).await.ok()?.is_empty().then(|| {
        "synchronous_standby_names is set, but no synchronous replica server is connected. Until one is, no job starts, \
         and nobody leads unless synchronous_commit is local or off"
            .to_owned()
    })
}

/// Two processes may want to create a table in different schemas. They take turns, and the second finds the first's.
async fn create(session: &mut Session, database: &Database, catalog: &Catalog) -> Result<(), PostgresError> {
    let Catalog { user, public_roles, .. } = catalog;
    let Some(schema) = &catalog.schema else {
        return Err(PostgresError::refused(
            "the user may use no schema of its search_path; grant it USAGE on one, or name one with ?schema= in the URL",
        ));
    };
    let name = format!("{schema}.bellwether");
    let sql = format!("{}; REVOKE ALL ON {name} FROM {};", definition(&name), public_roles.join(", "));
    let mut by_hand = format!("{sql} {}", grant(&name, user));
    if !catalog.has_schema {
        by_hand = format!("CREATE SCHEMA IF NOT EXISTS {schema}; GRANT USAGE ON SCHEMA {schema} TO {user}; {by_hand}");
    }
    let forbidden = || {
        let why = "the table bellwether is missing, and the user may not create it";
        let other = second_table_warning(catalog).map(|other| format!(". But {other}. Otherwise"));
        PostgresError::refused(format!("{why}{} let an administrator run: {by_hand}", other.as_deref().unwrap_or(";")))
    };
    if let Some(publication) = &catalog.publication {
        return Err(PostgresError::refused(format!(
            "the table bellwether is missing. It is not created, because the publication {publication} would include it, \
             and each subscriber that lacks it would stop. Use another database, or let an administrator create the table \
             on each subscriber first, and then here: {by_hand}"
        )));
    }
    if !catalog.has_schema {
        return Err(forbidden());
    }
    let exists = if database.settings.schema.is_some() {
        format!("to_regclass({}) IS NOT NULL", literal(&name))
    } else {
        format!("EXISTS (SELECT FROM pg_class c WHERE {IS_OURS})")
    };
    let block = format!("BEGIN PERFORM pg_advisory_xact_lock({CREATION_LOCK}); IF NOT {exists} THEN {sql} END IF; END");
    match session.run(&format!("DO {}", literal(&block)), &[], database.settings.connect_timeout).await {
        Ok(_) => Ok(()),
        // An older sidecar takes no turn, and may have been faster.
        Err(_) if !inspect(session, database).await?.tables.is_empty() => Ok(()),
        Err(failure) if failure.code == NO_PRIVILEGE => Err(forbidden()),
        Err(failure) => Err(failure),
    }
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
