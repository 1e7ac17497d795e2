//! The store of the lock: etcd, or one that keeps a shared record.

use std::os::fd::BorrowedFd;

use tokio::task::JoinError;

use crate::config::{Config, LockConfig};
use crate::election::{Effect, Event, Holder, LockKind, RecordKind};
use crate::etcd::{Etcd, EtcdError};
use crate::kubernetes::{KubernetesReport, LeaseApi};
use crate::record_store::Records;

/// The adapter of this process's lock.
pub enum Store {
    /// The lock is a key in etcd.
    Etcd(Box<Etcd>),
    /// The lock is a shared record.
    Record(Records),
}

/// What the adapter reports.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each value is handled at once, and none is kept")]
pub enum StoreOutput {
    /// For the candidate.
    Event(Event),
    /// For the log and the metrics.
    ApiServer(KubernetesReport),
}

/// Why the adapter cannot work.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The adapter of etcd cannot be set up, or has a bug.
    #[error(transparent)]
    Etcd(#[from] EtcdError),
    /// The store of the record can never be used with these settings.
    #[error("{0}")]
    Unusable(String),
    /// The adapter of the record has a bug.
    #[error("a task for the lock's record ended: {0}")]
    Task(#[from] JoinError),
}

impl Store {
    /// Creates the adapter for the process that writes `me` into a record. It sends nothing before the first effect.
    ///
    /// # Errors
    /// When the adapter cannot be set up.
    pub fn new(config: &Config, me: &Holder) -> Result<Self, StoreError> {
        Ok(match &config.lock {
            LockConfig::Etcd { key, etcd } => {
                Self::Etcd(Box::new(Etcd::new(etcd, key, &config.election.identity, &config.timings)?))
            }
            LockConfig::Lease(lease) => Self::Record(Records::new(Box::new(LeaseApi::new(lease)))),
            LockConfig::Record(store) => Self::Record(Records::new(store.open(me).map_err(StoreError::Unusable)?)),
        })
    }

    /// The kind of lock, for the core.
    #[must_use]
    pub fn kind(config: &Config) -> LockKind {
        match &config.lock {
            LockConfig::Etcd { key, etcd } => key.kind(etcd.endpoints.len()),
            LockConfig::Lease(_) => LockKind::Record(RecordKind::Lease),
            LockConfig::Record(store) => LockKind::Record(store.description().kind),
        }
    }

    /// A file that guardians must keep open, so that the lock counts as in use while their work is alive.
    #[must_use]
    pub fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        match self {
            Self::Etcd(_) => None,
            Self::Record(records) => records.sign_of_life(),
        }
    }

    /// Carries out an effect that is for the store. Returns every other effect.
    pub fn carry_out(&mut self, effect: Effect) -> Option<Effect> {
        match (self, effect) {
            (Self::Etcd(etcd), Effect::Etcd(effect)) => etcd.carry_out(effect),
            (Self::Record(records), Effect::Record(effect)) => records.carry_out(effect),
            (Self::Etcd(_) | Self::Record(_), effect) => return Some(effect),
        }
        None
    }

    /// The next thing that happened. Cancel-safe.
    ///
    /// # Errors
    /// When one of the adapter's tasks panicked: a bug that must end the process.
    pub async fn next_news(&mut self) -> Result<StoreOutput, StoreError> {
        Ok(match self {
            Self::Etcd(etcd) => StoreOutput::Event(Event::Etcd(etcd.next_event().await?)),
            Self::Record(records) => records.next_news().await?,
        })
    }

    /// Reads certificates and password for etcd again. The files for other stores need no reload: they are read again
    /// after each failure that a new connection may solve.
    ///
    /// # Errors
    /// When they cannot be read: the old ones stay in use.
    pub fn reload(&mut self) -> Result<(), EtcdError> {
        match self {
            Self::Etcd(etcd) => etcd.reload(),
            Self::Record(_) => Ok(()),
        }
    }
}
