//! Elections as a store shows them to people. Nothing may act on this: it can be outdated when it arrives.

use std::time::Duration;

use bellwether_election::etcd::{CandidateKey, LockKey};
use bellwether_election::{CandidateView, SharedRecord};
use bellwether_process::clock;
use bellwether_types::ids::{Revision, Server};

use super::{ElectionName, NamedRecord, StoreCall, StoreError};

/// Nobody reads a longer list, and in etcd each election costs two or three calls.
pub const ELECTIONS_LISTED_MAX: usize = 1000;

/// Keeps its connection from one read to the next. After a failure it connects again.
pub trait Surveyor: Send {
    /// Reads elections, and changes nothing: it creates no table and no folder.
    fn survey(&mut self, scope: SurveyScope) -> StoreCall<'_, Survey>;

    /// Reads the election of the store's settings, but leaves out its records if they need other permissions.
    fn survey_lock(&mut self) -> StoreCall<'_, Survey> {
        self.survey(SurveyScope::Election)
    }

    /// A number that the next fencing token of this election will not be below. Unlike a survey, it stays true.
    ///
    /// Files and PostgreSQL take their tokens from a clock, in milliseconds. A Lease gets a write if that lifts its floor
    /// to the token that is wanted.
    fn token_floor(&mut self, _wanted: Revision) -> StoreCall<'_, Revision> {
        Box::pin(async { Ok(Revision(clock::now().wall.unix_nanos() / 1_000_000)) })
    }
}

/// Which elections to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SurveyScope {
    /// The one of the store's settings.
    Election,
    /// All in its namespace.
    Namespace,
    /// All in all namespaces.
    Store,
}

impl SurveyScope {
    /// Whether `found` is wanted, if `own` is the election of the store's settings.
    #[must_use]
    pub fn includes(self, own: &ElectionName, found: &ElectionName) -> bool {
        match self {
            Self::Election => own == found,
            Self::Namespace => own.namespace == found.namespace,
            Self::Store => true,
        }
    }
}

/// What a store has shown.
#[derive(Debug, Default)]
pub struct Survey {
    /// In any order. An election without a lock and without records may be missing here, or be [empty](ElectionState::is_missing).
    pub elections: Vec<ElectionState>,
    /// The store has more entries than were read.
    pub is_cut: bool,
    /// Other reasons why the list may be incomplete, one sentence each.
    pub notes: Vec<String>,
    /// Lasting conditions of the store, such as a faulty version, one sentence each.
    pub warnings: Vec<String>,
}

/// One election.
#[derive(Debug)]
pub struct ElectionState {
    /// As the store has it. For a Lease with a name of its own, that name can stand for the election's.
    pub name: ElectionName,
    /// The value of `--lock`.
    pub kind: &'static str,
    /// The etcd key, the name of the Lease, or the place of the record.
    pub place: String,
    /// An error here is about this election only.
    pub lock: Result<LockState, StoreError>,
    /// They can need other rights than the lock.
    pub records: Result<Vec<NamedRecord>, StoreError>,
}

impl ElectionState {
    /// Whether the store has nothing of this election.
    #[must_use]
    pub fn is_missing(&self) -> bool {
        let has_no_lock = match &self.lock {
            Ok(LockState::Keys(keys)) => keys.lock.is_none() && keys.candidates_total == 0 && keys.warnings.is_empty(),
            Ok(LockState::Missing | LockState::MissingAfterFailover(_)) => true,
            Ok(LockState::Record { .. }) | Err(_) => false,
        };
        has_no_lock && !self.records.as_ref().is_ok_and(|records| !records.is_empty())
    }
}

/// The lock of an election.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "one survey has the same variant for nearly all elections")]
pub enum LockState {
    /// Keys in etcd.
    Keys(ElectionSnapshot),
    /// A shared record.
    Record {
        /// As it was read.
        record: Box<SharedRecord>,
        /// The store knows that the holder's process has ended.
        holder_has_gone: bool,
        /// At least this time has passed since the last renewal, by the store's clock. `None` if the store does not say.
        unrenewed_for: Option<Duration>,
        /// The server that has responded. If another server wrote the record, candidates wait before they claim it.
        server: Server,
    },
    /// There is no shared record.
    Missing,
    /// The same on a server that was promoted, and so may have lost the record. Candidates wait for one lease.
    MissingAfterFailover(Server),
}

impl LockState {
    /// The candidates that the store lists, including the holder.
    #[must_use]
    pub fn candidates(&self) -> Vec<CandidateView> {
        match self {
            Self::Keys(keys) => keys.candidates.iter().map(CandidateView::from_key).collect(),
            Self::Record { record, holder_has_gone, .. } => CandidateView::in_record(record, !holder_has_gone),
            Self::Missing | Self::MissingAfterFailover(_) => Vec::new(),
        }
    }

    /// The lock in a store that knows nothing about processes.
    pub fn of(record: SharedRecord, unrenewed_for: Option<Duration>, server: Server) -> Self {
        Self::Record { record: Box::new(record), holder_has_gone: false, unrenewed_for, server }
    }
}

/// The keys of an election at one revision of etcd.
#[derive(Clone, Debug, PartialEq)]
pub struct ElectionSnapshot {
    /// The name of the lock key.
    pub lock_key: String,
    /// The lock key, if it exists.
    pub lock: Option<LockKey>,
    /// The candidate key of the lock's holder, even if it is not among the oldest.
    pub holder_key: Option<CandidateKey>,
    /// The oldest candidates, at most [`CANDIDATES_LISTED_MAX`](bellwether_election::etcd::CANDIDATES_LISTED_MAX), oldest first.
    pub candidates: Vec<CandidateKey>,
    /// How many candidates there are in all.
    pub candidates_total: u64,
    /// The store's revision.
    pub revision: Revision,
    /// How long the lock stays without another keep-alive, in whole seconds. `None` if there is no lock, if it has no
    /// lease, or if the lease has just expired.
    pub lock_lease_remaining: Option<Duration>,
    /// The TTL with which that lease was granted.
    pub lock_lease: Option<Duration>,
    /// One sentence for each sign that the lock key is also used with the other `--lock`.
    pub warnings: Vec<String>,
}
