//! `--lock postgres`: each election and each job is one row of a table in PostgreSQL.

mod catalog;
mod certificate;
mod database;
mod election;
mod encoding;
mod failure;
mod link;
mod parameters;
mod password;
mod record;
mod records;
mod rows;
mod search;
mod session;
mod settings;
mod survey;
mod table;
mod tls;
mod url;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use self::database::Database;
use self::settings::Settings;
use crate::contract::{
    ElectionName, Lock, LockAddress, Records, Store, StoreCall, StoreDescription, StoreError, Survey, SurveyScope,
};
use crate::election::{Holder, Identity, Nonce, RecordKind, Timings};
use crate::input::{Faults, GivenFlag};
use crate::record_lock::RecordLock;

const URL: &str = "--postgres-url";
const PASSWORD_FILE: &str = "--postgres-password-file";

/// The settings of `--lock postgres`.
#[derive(Args, Clone, Default)]
pub struct PostgresFlags {
    /// With --lock postgres: the database, as psql takes it, for example
    /// postgresql://app@db-1,db-2/shop?sslmode=verify-full. It may contain a password only in the environment variable
    /// [default: from PGHOST, PGDATABASE, PGUSER and the other variables of psql]
    #[arg(long, value_name = "URL", env = "BELLWETHER_POSTGRES_URL")]
    #[expect(clippy::doc_markdown, reason = "the text of --help")]
    pub postgres_url: Option<String>,

    /// With --lock postgres: file with the password. One newline at its end is ignored [default: from PGPASSWORD,
    /// PGPASSFILE or ~/.pgpass]
    #[arg(long, value_name = "FILE", env = "BELLWETHER_POSTGRES_PASSWORD_FILE")]
    pub postgres_password_file: Option<String>,
}

/// The URL may contain a password.
impl fmt::Debug for PostgresFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresFlags").finish_non_exhaustive()
    }
}

impl PostgresFlags {
    pub(crate) fn given(&self) -> Vec<GivenFlag<'_>> {
        vec![(URL, self.postgres_url.as_ref()), (PASSWORD_FILE, self.postgres_password_file.as_ref())]
    }

    pub(crate) fn parse(&self, election: Option<&ElectionName>, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        let settings = Settings::parse(self, &|name| std::env::var_os(name), faults)?;
        let (place, scope, election) = (settings.place(), settings.scope(), election?.clone());
        let address = LockAddress::Record { kind: RecordKind::Replicated, place, scope, folder: None };
        let database = Arc::new(Database::new(settings, election.clone()));
        let description = StoreDescription { election, lock: "postgres", title: "PostgreSQL", address };
        Some(Arc::new(PostgresStore { description, database }))
    }
}

struct PostgresStore {
    description: StoreDescription,
    database: Arc<Database>,
}

impl fmt::Debug for PostgresStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description.name())
    }
}

impl Store for PostgresStore {
    fn description(&self) -> &StoreDescription {
        &self.description
    }

    fn lock(&self, identity: &Identity, nonce: Nonce, _: &Timings) -> Result<Box<dyn Lock>, StoreError> {
        Ok(RecordLock::boxed(election::ElectionRow::new(&self.database, &Holder::of(identity, nonce))))
    }

    fn records(&self) -> Box<dyn Records> {
        Box::new(records::RecordRows::new(&self.database))
    }

    fn survey(&self, scope: SurveyScope, timeout: Duration) -> StoreCall<'_, Survey> {
        Box::pin(survey::survey(&self.database, scope, timeout))
    }
}
