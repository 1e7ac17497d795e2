//! `--lock file`: the records of an election, of its jobs and of its locks are files in one folder of this machine.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod access;
mod check;
mod claims;
mod fault;
mod folder;
mod life;
mod location;
mod mounts;
mod names;
mod record;
mod records;
mod replace;
mod settings;
mod survey;
mod threads;
mod watch;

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

use self::access::FileAccess;
use self::claims::FileClaims;
use self::location::Location;
pub use self::record::parse as parse_record;
use self::records::RecordFiles;
pub use self::settings::FileFlags;

#[derive(Debug)]
struct ConfiguredFiles {
    location: Arc<Location>,
    description: StoreDescription,
}

impl ConfiguredFiles {
    fn new(election: ElectionName, location: Location) -> Self {
        let address = LockAddress::Record {
            kind: RecordKind::Plain,
            place: location.path.join(location.names.record()).display().to_string(),
            scope: location.path.display().to_string(),
            hosts: Vec::new(),
            folder: Some(location.path.clone()),
        };
        let description = StoreDescription { election, lock: "file", title: "the folder of the lock", address };
        Self { location: Arc::new(location), description }
    }
}

impl Store for ConfiguredFiles {
    fn description(&self) -> &StoreDescription {
        &self.description
    }

    fn lock(&self, identity: &Identity, nonce: Nonce, _: &Timings) -> Result<Box<dyn LockAdapter>, StoreError> {
        Ok(RecordLockAdapter::boxed(FileAccess::open(Arc::clone(&self.location), &Holder::of(identity, nonce))?))
    }

    fn records(&self) -> Box<dyn Records> {
        Box::new(RecordFiles::new(Arc::clone(&self.location)))
    }

    fn claims(&self, user: ClaimsUser) -> Arc<dyn Claims> {
        Arc::new(FileClaims::new(Arc::clone(&self.location), user))
    }

    fn check_servers<'a>(&'a self, _: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(std::future::ready(Findings::default()))
    }

    fn check_access<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings> {
        Box::pin(check::access(&self.location, request))
    }

    fn surveyor(&self, timeout: Duration) -> Box<dyn Surveyor> {
        Box::new(survey::FolderSurveyor::new(&self.location, &self.description.election, timeout))
    }
}
