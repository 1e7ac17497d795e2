//! `--lock postgres`: each election, each job and each held named lock is one row of a table in PostgreSQL.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod answer;
mod background;
mod batch;
mod catalog;
mod certificate;
mod check;
mod claim_rows;
mod claim_statements;
mod claims;
mod connector;
mod database;
mod direct;
mod election;
mod encoding;
mod failure;
mod host;
mod link;
mod listener;
mod login;
mod misplaced_password;
mod parameters;
mod parts;
mod password;
mod pipeline;
mod record;
mod records;
mod rows;
mod schema;
mod search;
mod server_settings;
mod session;
mod settings;
mod statement;
mod survey;
mod table;
mod tls;
mod url;
mod wire;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{Holder, RecordKind};
use bellwether_store::record_lock::RecordLockAdapter;
use bellwether_store::{
    CheckRequest, Claims, ClaimsUser, ElectionName, Findings, LockAdapter, LockAddress, Records, Store,
    StoreDescription, StoreError, Surveyor,
};
use bellwether_types::ids::{Identity, Nonce};
use bellwether_types::timings::Timings;
use futures_util::future::BoxFuture;

pub use self::claim_rows::server_record;
use self::database::Database;
pub use self::encoding::Encoding;
pub use self::record::read_record;
pub use self::settings::PostgresFlags;
use self::settings::Settings;

struct ConfiguredPostgres {
    description: StoreDescription,
    database: Arc<Database>,
}

impl ConfiguredPostgres {
    fn new(election: ElectionName, settings: Settings) -> Self {
        let (place, scope, hosts) = (settings.place(), settings.scope(), settings.host_names());
        let address = LockAddress::Record { kind: RecordKind::Replicated, place, scope, hosts, folder: None };
        let database = Arc::new(Database::new(Arc::new(settings), election.clone()));
        Self { description: StoreDescription { election, lock: "postgres", title: "PostgreSQL", address }, database }
    }
}

impl fmt::Debug for ConfiguredPostgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description.name())
    }
}

impl Store for ConfiguredPostgres {
    fn description(&self) -> &StoreDescription {
        &self.description
    }

    fn lock(&self, identity: &Identity, nonce: Nonce, _: &Timings) -> Result<Box<dyn LockAdapter>, StoreError> {
        Ok(RecordLockAdapter::boxed(election::ElectionRow::new(&self.database, &Holder::of(identity, nonce))))
    }

    fn records(&self) -> Box<dyn Records> {
        Box::new(records::RecordRows::new(&self.database))
    }

    fn claims(&self, user: ClaimsUser) -> Arc<dyn Claims> {
        let database = match user {
            ClaimsUser::Sidecar | ClaimsUser::Command => Arc::clone(&self.database),
            ClaimsUser::Reader => Arc::new(self.database.only_to_read()),
        };
        Arc::new(claims::PostgresClaims::new(&database, user))
    }

    fn check_servers<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(check::servers(&self.database, request))
    }

    fn check_access<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(check::access(&self.database, request))
    }

    fn surveyor(&self, timeout: Duration) -> Box<dyn Surveyor> {
        Box::new(survey::RowSurveyor::new(&self.database, timeout))
    }
}
