//! Why a call to PostgreSQL failed.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use bellwether_election::RecordError;
use bellwether_locks::Failure;
use bellwether_process::input::HumanDuration;
use bellwether_store::StoreError;
use bellwether_types::ids::shortened;
use rustls::{AlertDescription, CertificateError};

/// The codes of PostgreSQL that are handled.
pub(super) const NO_PRIVILEGE: &str = "42501";
pub(super) const LOCK_TIMEOUT: &str = "55P03";
pub(super) const NO_ENTRY_IN_HBA: &str = "28000";
pub(super) const UNTRANSLATABLE: &str = "22P05";
const TOO_MANY_CONNECTIONS: &str = "53300";
const NO_TABLE: &str = "42P01";
const WRONG_PASSWORD: &str = "28P01";
const NO_DATABASE: &str = "3D000";
const NOT_SUPPORTED: &str = "0A000";
const NOT_UNIQUE: &str = "23505";
/// A schema, a table or a type that another process has just created, and a statement that a pooler's connection has already.
const DUPLICATES: [&str; 4] = ["42P06", "42P07", "42710", "42P05"];

pub(super) const NOT_PRIMARY: &str = "it is in recovery or read-only, and only a primary is used";
pub(super) const WAITS_FOR_REPLICA: &str = "a commit waits for a synchronous replica server, and keeps the row locked; start \
                                            that server, or remove it from synchronous_standby_names";

#[derive(Clone, Debug)]
pub struct PostgresError {
    pub(super) remedy: Remedy,
    pub(super) message: String,
    /// The SQLSTATE, if the server sent the error. Otherwise empty.
    pub(super) code: String,
}

/// What ends a failure. The later ones are the more final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Remedy {
    Time,
    /// It is a refusal, but it can end by itself. So nobody gives up, and a candidate shows it as its reason.
    TimeOrPerson,
    /// A new connection has failed in a way that a [rotation](bellwether_net::rotation) or a migration causes for a while.
    PersonIfItLasts,
    Person,
}

/// An error that a server or a pooler has sent. Its text is in the language of `lc_messages`, so only the errors of poolers
/// are told apart by it: PgBouncer has one code for nearly all of them.
#[derive(Clone, Copy)]
struct Report<'a> {
    code: &'a str,
    text: &'a str,
    /// The function of the server that has raised it.
    routine: &'a str,
    constraint: &'a str,
}

impl PostgresError {
    pub(super) fn new(remedy: Remedy, message: impl Into<String>) -> Self {
        Self { remedy, message: message.into(), code: String::new() }
    }

    /// Only a person can correct it.
    pub(super) fn refused(message: impl Into<String>) -> Self {
        Self::new(Remedy::Person, message)
    }

    /// A failure that may end by itself.
    pub(super) fn passing(message: impl Into<String>) -> Self {
        Self::new(Remedy::Time, message)
    }

    pub(super) fn silent(waited: Duration) -> Self {
        Self::passing(format!("no answer within {}", HumanDuration(waited)))
    }

    /// Of the failures at a host's addresses, a refusal says most. Otherwise the last one does, because an address that
    /// this machine cannot reach fails first.
    pub(super) fn most_telling(failures: Vec<Self>) -> Self {
        failures.into_iter().max_by_key(Self::is_refused).unwrap_or_else(|| Self::passing("its name has no address"))
    }

    pub(super) fn is_refused(&self) -> bool {
        self.remedy > Remedy::Time
    }

    /// The server or PgBouncer has no room for one more connection.
    pub(super) fn is_connection_limit(&self) -> bool {
        self.code == TOO_MANY_CONNECTIONS || self.message.contains("no more connections allowed")
    }

    /// Each server has its own `pg_hba.conf` and certificate, but all have the same passwords and databases.
    pub(super) fn may_differ_on_other_host(&self) -> bool {
        self.remedy == Remedy::PersonIfItLasts && (self.code == NO_ENTRY_IN_HBA || self.message.contains("TLS"))
    }

    fn of_server(Report { code, text, routine, constraint }: Report<'_>) -> Self {
        use Remedy::{Person, PersonIfItLasts, Time};
        let says = |words: &str| text.contains(words);
        let is_in = |classes: &[&str]| classes.iter().any(|class| code.starts_with(class));
        // A pooler has changed to a replica server, which refuses `READ WRITE`.
        if says("read-write mode during recovery") || (code, routine) == (NOT_SUPPORTED, "call_bool_check_hook") {
            return Self::passing(NOT_PRIMARY);
        }
        let (remedy, fix) = match code {
            // Conflicts of transactions, a lack of resources, and a server that starts or stops.
            _ if is_in(&["40", "53", "57"]) || DUPLICATES.contains(&code) => (Time, ""),
            // Two transactions have inserted the same thing at the same moment.
            NOT_UNIQUE if constraint.starts_with("pg_") || constraint.ends_with("_epoch_term_key") => (Time, ""),
            LOCK_TIMEOUT => (
                Time,
                "another transaction has locked the row or the table; find it in pg_stat_activity. For example, a claim \
                 or a release waits for each transaction that has checked the term FOR KEY SHARE",
            ),
            NO_TABLE => (Time, "it was dropped or moved, so it is looked for again"),
            NO_PRIVILEGE if routine == "CheckMyDatabase" => (PersonIfItLasts, &*missing_right(text)),
            NO_PRIVILEGE => (Person, &*missing_right(text)),
            NO_ENTRY_IN_HBA => (PersonIfItLasts, "check the user, sslmode, sslcert and the server's pg_hba.conf"),
            _ if code == WRONG_PASSWORD || says("authentication failed") => {
                (PersonIfItLasts, "check the user and the password")
            }
            _ if code == NO_DATABASE || says("no such database") => {
                (PersonIfItLasts, "create the database, or name another one")
            }
            _ if says("unsupported startup parameter") => {
                (Person, "a pooler does not pass on options; leave out options and PGOPTIONS, and name only one schema")
            }
            _ if says("statement pooling mode") => (Person, "set the pooler to session or transaction mode"),
            _ if says("server_login_retry") => {
                (Time, "if this lasts, set PgBouncer's server_login_retry to 1, or it can outlast a lease")
            }
            _ if says("Aurora") || says("wal_level must be") => (Person, "Aurora has no timelines; use another --lock"),
            "22003" => (Person, "--epoch must be at most 9223372036854775807"),
            // Unsupported features, wrong data, constraints and wrong statements.
            _ if is_in(&["0A", "22", "23", "42"]) => (Person, ""),
            _ => (Time, ""),
        };
        // The server may quote a value.
        let text = shortened(text);
        let message = if fix.is_empty() { format!("{text} (SQLSTATE {code})") } else { format!("{text}; {fix}") };
        Self { remedy, message, code: code.to_owned() }
    }
}

/// For a request that has no second try.
pub(super) async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, PostgresError>>,
) -> Result<T, PostgresError> {
    tokio::time::timeout(limit, request).await.unwrap_or_else(|_elapsed| Err(PostgresError::silent(limit)))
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
        explain_tls(&error).unwrap_or_else(|| Self::passing(error.to_string()))
    }
}

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(error) = error.as_db_error() {
            let (routine, constraint) = (error.routine().unwrap_or_default(), error.constraint().unwrap_or_default());
            return Self::of_server(Report { code: error.code().code(), text: error.message(), routine, constraint });
        }
        let Some(cause) = error.source() else { return Self::passing(error.to_string()) };
        let message = format!("{error}: {cause}");
        match cause.downcast_ref::<io::Error>() {
            Some(cause) => explain_tls(cause).unwrap_or_else(|| Self::passing(message)),
            None => Self::refused(message),
        }
    }
}

/// The election's messages name the store themselves. It never gives up.
impl From<PostgresError> for RecordError {
    fn from(error: PostgresError) -> Self {
        if error.is_refused() { StoreError::Refused(error.message) } else { StoreError::Unavailable(error.message) }
            .into()
    }
}

impl From<PostgresError> for StoreError {
    fn from(error: PostgresError) -> Self {
        let message = format!("PostgreSQL at {}", error.message);
        match error.remedy {
            Remedy::Time | Remedy::TimeOrPerson => Self::Unavailable(message),
            Remedy::PersonIfItLasts | Remedy::Person => Self::Refused(message),
        }
    }
}

impl From<PostgresError> for Failure {
    fn from(error: PostgresError) -> Self {
        StoreError::from(error).into()
    }
}

/// The cause and the fix, if this is an error of TLS.
#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enums, which grow")]
fn explain_tls(error: &io::Error) -> Option<PostgresError> {
    let error = error.get_ref()?.downcast_ref::<rustls::Error>()?;
    let fix = match error {
        rustls::Error::InvalidCertificate(why) => match why {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "set sslrootcert to the authority that signed the server's certificate"
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "the host must be in the certificate's subjectAltName, or be its common name if it has none; use such \
                 a name, or sslmode=verify-ca"
            }
            _ => {
                "the server needs a certificate that is valid now, is signed with SHA-256 or better, and is no \
                 authority unless it is in sslrootcert itself"
            }
        },
        rustls::Error::AlertReceived(_) => {
            "check that the server trusts sslcert, and that its own key is RSA, P-256, P-384 or Ed25519"
        }
        _ => "check host, port and sslnegotiation",
    };
    let remedy = match error {
        // The server is in trouble, the network has damaged a message, or a new certificate is ahead of this clock.
        rustls::Error::AlertReceived(
            AlertDescription::InternalError | AlertDescription::BadRecordMac | AlertDescription::UserCanceled,
        )
        | rustls::Error::DecryptError
        | rustls::Error::InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        ) => Remedy::TimeOrPerson,
        _ => Remedy::PersonIfItLasts,
    };
    Some(PostgresError::new(remedy, format!("TLS failed: {error}; {fix}")))
}

#[cfg(test)]
mod tests {
    use super::Remedy::{Person, PersonIfItLasts, Time};
    use super::*;

    #[test]
    fn only_what_cannot_pass_by_itself_is_final() {
        // The code, the text, and the routine or the constraint.
        for (code, text, detail, remedy) in [
            ("0A000", "Lese-/Schreibmodus", "call_bool_check_hook", Time),
            ("0A000", "no such feature", "transformStmt", Person),
            ("23505", "duplicate key", "pg_namespace_nspname_index", Time),
            ("23505", "duplicate key", "bellwether_namespace_election_job_epoch_term_key", Time),
            ("23505", "duplicate key", "one_row_for_each_holder", Person),
            ("25006", "read-only transaction", "", Time),
            ("28000", "no pg_hba.conf entry", "", PersonIfItLasts),
            ("28P01", "Passwort", "", PersonIfItLasts),
            ("3D000", "Datenbank", "", PersonIfItLasts),
            ("40P01", "deadlock detected", "", Time),
            ("42501", "permission denied for database shop", "CheckMyDatabase", PersonIfItLasts),
            ("42501", "permission denied for table bellwether", "aclcheck_error", Person),
            ("42703", "no such column", "", Person),
            ("42P05", "prepared statement exists", "", Time),
            ("42P06", "schema exists", "", Time),
            ("53100", "no space left on device", "", Time),
            ("53300", "too many connections for database \"Aurora\"", "", Time),
            ("55000", "not currently accepting connections", "", Time),
            ("57P03", "starting up", "", Time),
            ("XX000", "tuple concurrently updated", "", Time),
            ("08P01", "no more connections allowed (max_client_conn)", "", Time),
            ("08P01", "query_wait_timeout", "", Time),
            ("08P01", "database \"shop\" is disabled", "", Time),
            ("08P01", "server login has been failing, cached error: connect failed (server_login_retry)", "", Time),
            ("08P01", "SASL authentication failed", "", PersonIfItLasts),
            ("08P01", "no such database: shop", "", PersonIfItLasts),
            ("08P01", "unsupported startup parameter: options", "", Person),
        ] {
            let error = PostgresError::of_server(Report { code, text, routine: detail, constraint: detail });
            assert_eq!(error.remedy, remedy, "{code} {text}");
            assert_eq!(matches!(error.into(), Failure::Refused(_)), remedy != Time, "{code} {text}");
        }
    }
}
