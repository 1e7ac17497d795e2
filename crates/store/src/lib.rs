//! What every store offers: the lock of an election, records by name, named locks, and a view for people.

// Lints for the product, not for its tests. The reasons are in the workspace's Cargo.toml.
#![cfg_attr(not(test), warn(clippy::disallowed_methods, clippy::print_stderr, clippy::print_stdout))]
#![cfg_attr(not(test), warn(clippy::unchecked_time_subtraction, clippy::wildcard_enum_match_arm))]

mod check;
pub mod claim_access;
mod claims;
mod description;
mod error;
pub mod foreign_records;
pub mod formats;
mod holder;
pub mod lock_key;
pub mod record_lock;
mod records;
pub mod store_settings;
mod survey;

use std::fmt::Debug;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::etcd::TermEndQuery;
use bellwether_election::{Effect, Event, View};
use bellwether_kubernetes_client::{ApiFault, ApiOperation};
use bellwether_types::ids::{Identity, Nonce};
use bellwether_types::timings::Timings;
use futures_util::future::BoxFuture;

pub use self::check::{CheckRequest, Finding, Findings, Topic, Verdict};
pub use self::claims::{Answers, Claims, ClaimsUser, Releases, alone};
pub use self::description::{ElectionName, LockAddress, StoreDescription};
pub use self::error::StoreError;
pub use self::holder::{LockHolder, RenewalSign};
pub use self::records::{ConditionalWrite, NAMES_LISTED_MAX, NamedRecord, RECORDS_LISTED_MAX, Records, WritePurpose};
pub use self::survey::{
    ELECTIONS_LISTED_MAX, ElectionSnapshot, ElectionState, LockState, Survey, SurveyScope, Surveyor,
};

/// The parsed settings of a store, for one election. It connects to nothing by itself. Its `Debug` shows no secret.
pub trait Store: Debug + Send + Sync {
    /// What the rest of the program knows about it.
    fn description(&self) -> &StoreDescription;

    /// The lock, for one process of a candidate. It sends nothing before the first effect, and needs a Tokio runtime.
    ///
    /// # Errors
    /// When this process can never use the store.
    fn lock(&self, identity: &Identity, nonce: Nonce, timings: &Timings) -> Result<Box<dyn LockAdapter>, StoreError>;

    /// The records of the election. They have connections of their own, so that they never delay a renewal of the lock.
    fn records(&self) -> Box<dyn Records>;

    /// The records of the election's named locks. It opens nothing before the first call.
    fn claims(&self, user: ClaimsUser) -> Arc<dyn Claims>;

    /// Tries each server: its name, TLS, the login, its version and its latency.
    fn check_servers<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings>;

    /// Tries the reads and writes of the election, with a connection of its own. No write takes effect, and no candidate
    /// notices one. A failure means that this sidecar could not take its part.
    fn check_access<'a>(&'a self, request: &'a CheckRequest) -> BoxFuture<'a, Findings>;

    /// Reads elections for people. It opens nothing before the first call. `timeout` is for each server.
    fn surveyor(&self, timeout: Duration) -> Box<dyn Surveyor>;
}

/// One call to a store. It may be dropped at any time.
pub type StoreCall<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// The adapter of a lock. It sends each request once and reports the result: the core decides on retries.
pub trait LockAdapter: Send {
    /// Carries out an effect that is for the store. Returns every other effect.
    fn carry_out(&mut self, effect: Effect) -> Option<Effect>;

    /// Learns of the candidate's new state. Only etcd needs it, to let the leaders log in first.
    fn on_view(&mut self, _view: &View) {}

    /// Starts an inquiry, which ends with [`Event::Finding`]. Only a lock in etcd makes any.
    fn query_term_end(&mut self, _query: TermEndQuery) {}

    /// The next thing that happened. Cancel-safe. It fails only with [`StoreError::Bug`].
    fn next_report(&mut self) -> StoreCall<'_, LockReport>;

    /// A file that guardians must keep open, so that the lock counts as in use while their work is alive.
    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    /// Reads certificates and password again. Most stores need not: they read them after each failure that a new
    /// connection may solve.
    ///
    /// # Errors
    /// When they cannot be read: the old ones stay in use.
    fn reload(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// What the adapter of a lock reports.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each value is handled at once, and none is kept")]
pub enum LockReport {
    /// For the candidate.
    Event(Event),
    /// The result of a call to the API server of Kubernetes, for the log and the metrics.
    ApiServer(Result<ApiOperation, ApiFault>),
}
