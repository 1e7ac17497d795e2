//! Why a call to PostgreSQL failed.

use std::error::Error as _;
use std::io;

use tokio_postgres::error::DbError;

use super::tls;
use crate::contract::StoreError;
use crate::election::RecordError;
use crate::locks::Failure;

/// The codes of PostgreSQL that are handled.
pub(super) const NO_PRIVILEGE: &str = "42501";
pub(super) const LOCK_TIMEOUT: &str = "55P03";
pub(super) const NO_ENTRY_IN_HBA: &str = "28000";
pub(super) const UNTRANSLATABLE: &str = "22P05";
const NO_TABLE: &str = "42P01";

pub(super) const NOT_PRIMARY: &str = "it is in recovery or read-only, and only a primary is used";
pub(super) const WAITS_FOR_REPLICA: &str = "a commit waits for a synchronous replica server, and keeps the row locked; start \
                                            that server, or remove it from synchronous_standby_names";

#[derive(Clone, Debug)]
pub(super) struct PostgresError {
    /// Only a person can correct it.
    pub(super) is_refused: bool,
    pub(super) message: String,
    /// The SQLSTATE, if the server sent the error. Otherwise empty.
    pub(super) code: String,
}

impl PostgresError {
    pub(super) fn refused(message: impl Into<String>) -> Self {
        Self { is_refused: true, ..Self::passing(message) }
    }

    /// A failure that may end by itself.
    pub(super) fn passing(message: impl Into<String>) -> Self {
        Self { is_refused: false, message: message.into(), code: String::new() }
    }

    fn of_server(error: &DbError) -> Self {
        let (code, text) = (error.code().code(), error.message());
        // PgBouncer has one code for nearly all of its errors.
        let says = |words: &str| text.contains(words);
        // A pooler has changed to a replica server.
        if says("read-write mode during recovery") {
            return Self::passing(NOT_PRIMARY);
        }
        let fix = match code {
            LOCK_TIMEOUT => {
                "another transaction has locked the row or the table; find it in pg_stat_activity. For example, a claim \
                 or a release waits for each transaction that has checked the term FOR KEY SHARE"
            }
            NO_TABLE => "it was dropped or moved, so it is looked for again",
            NO_PRIVILEGE => &missing_right(text),
            NO_ENTRY_IN_HBA => "check the user, sslmode, sslcert and the server's pg_hba.conf",
            _ if code == "28P01" || says("authentication failed") => "check the user and the password",
            _ if code == "3D000" || says("no such database") => "create the database, or name another one",
            _ if says("unsupported startup parameter") => {
                "a pooler does not pass on options; leave out options and PGOPTIONS, and name only one schema"
            }
            _ if says("statement pooling mode") => "set the pooler to session or transaction mode",
            _ if says("Aurora") || says("wal_level must be") => "Aurora has no timelines; use another --lock",
            "22003" => "--epoch must be at most 9223372036854775807",
            _ => "",
        };
        if fix.is_empty() && says("server_login_retry") {
            return Self::passing(format!(
                "{text}; if this lasts, set PgBouncer's server_login_retry to 1, or it can outlast a lease"
            ));
        }
        // The classes of unsupported features, wrong data, constraints and wrong statements.
        let is_lasting = !fix.is_empty() || ["0A", "22", "23", "42"].iter().any(|class| code.starts_with(class));
        Self {
            is_refused: is_lasting && ![LOCK_TIMEOUT, NO_TABLE].contains(&code),
            message: if fix.is_empty() { format!("{text} (SQLSTATE {code})") } else { format!("{text}; {fix}") },
            code: code.to_owned(),
        }
    }
}

/// These stand for the user and the table in a message or a statement, until the connection has put in their names.
pub(super) const USER: &str = "{user}";
pub(super) const TABLE: &str = "{table}";

/// The server names what the user may not use, in the language of `lc_messages`.
fn missing_right(text: &str) -> String {
    let object = text.strip_prefix("permission denied for ").and_then(|object| object.split_once(' '));
    let right = match object {
        Some(("database", name)) => format!("CONNECT ON DATABASE {name}"),
        Some(("function", name)) => format!("EXECUTE ON FUNCTION {name}"),
        Some(("schema", name)) => format!("USAGE ON SCHEMA {name}"),
        Some(("table", "bellwether")) => format!("SELECT, INSERT, UPDATE, DELETE ON {TABLE}"),
        Some(("table" | "view", name)) => format!("SELECT ON {name}"),
        _ if text.contains("row-level security") => return "the user needs a policy that allows all rows".to_owned(),
        Some(_) | None => return "an administrator must grant this right".to_owned(),
    };
    format!("let an administrator run: GRANT {right} TO {USER};")
}

impl From<io::Error> for PostgresError {
    fn from(error: io::Error) -> Self {
        tls::explain(&error).unwrap_or_else(|| Self::passing(error.to_string()))
    }
}

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(error) = error.as_db_error() {
            return Self::of_server(error);
        }
        let Some(cause) = error.source() else { return Self::passing(error.to_string()) };
        let message = format!("{error}: {cause}");
        match cause.downcast_ref::<io::Error>() {
            Some(cause) => tls::explain(cause).unwrap_or_else(|| Self::passing(message)),
            None => Self::refused(message),
        }
    }
}

impl PostgresError {
    fn into_store_error(self, prefix: &str) -> StoreError {
        let message = format!("{prefix}{}", self.message);
        if self.is_refused { StoreError::Refused(message) } else { StoreError::Unavailable(message) }
    }
}

/// The election's messages name the store themselves.
impl From<PostgresError> for RecordError {
    fn from(error: PostgresError) -> Self {
        error.into_store_error("").into()
    }
}

impl From<PostgresError> for StoreError {
    fn from(error: PostgresError) -> Self {
        error.into_store_error("PostgreSQL at ")
    }
}

impl From<PostgresError> for Failure {
    fn from(error: PostgresError) -> Self {
        StoreError::from(error).into()
    }
}
