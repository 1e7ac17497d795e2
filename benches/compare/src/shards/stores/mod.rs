//! The four stores, as seen without Bellwether: their records, and the floor of a move.

mod etcd;
mod file;
mod lease;
mod postgres;

use std::iter::StepBy;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result};
use models::StoreKind;
use serde::{Deserialize, Serialize};
use support::Moment;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

/// What the floor writes. It is as long as the record of a shard.
const CLAIM: &str = r#"{"version":1,"name":"tenants","index":1000,"session":"0123456789abcdef","identity":"web-10",
"epoch":0,"since":"2026-01-01T00:00:00.123456789Z","member":0}"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
pub enum Kind {
    File,
    Postgres,
    Lease,
    Etcd,
}

impl Kind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::File => "a file",
            Self::Postgres => "PostgreSQL",
            Self::Lease => "Leases",
            Self::Etcd => "etcd",
        }
    }

    pub(super) const fn in_core(self) -> StoreKind {
        match self {
            Self::File => StoreKind::File,
            Self::Postgres => StoreKind::Postgres,
            Self::Lease => StoreKind::Lease,
            Self::Etcd => StoreKind::Etcd,
        }
    }

    pub(super) fn start(self) -> Result<Box<dyn Store>> {
        Ok(match self {
            Self::File => Box::new(file::Files::new()?),
            Self::Postgres => Box::new(postgres::Rows::start()?),
            Self::Lease => Box::new(lease::Leases::start()?),
            Self::Etcd => Box::new(etcd::Keys::start()?),
        })
    }

    /// The records of each of the floor's writers. It has as many as one sidecar may have calls open.
    fn shares(self, records: usize) -> impl Iterator<Item = Share> {
        let writers = self.in_core().capabilities().limits.calls_max;
        (0..writers).map(move |first| (first..records).step_by(writers))
    }
}

type Share = StepBy<Range<usize>>;

#[derive(Clone, Copy, Debug)]
pub(super) enum Write {
    /// Only if the record is missing.
    Create,
    /// Only if the record is still the one that was created.
    Delete,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) name: String,
    /// Each write changes it.
    pub(super) version: String,
    pub(super) is_session: bool,
}

/// A new store. Dropping it stops its server and removes its data.
pub(super) trait Store {
    /// What a sidecar needs to use it.
    fn flags(&self) -> Vec<String>;

    /// All that the sidecars have written, except the election's lock.
    fn records(&self) -> Result<Vec<Record>>;

    /// One small read.
    fn has_session(&self, name: &str) -> Result<bool>;

    /// How long it takes to write so many records of the floor, with one request each.
    fn write(&self, write: Write, records: usize) -> Result<Duration>;
}

fn in_threads(kind: Kind, records: usize, write: impl Fn(usize) -> Result<()> + Sync) -> Result<Duration> {
    let (began, write) = (Moment::now(), &write);
    std::thread::scope(|scope| {
        let threads: Vec<_> = kind.shares(records).map(|mut it| scope.spawn(move || it.try_for_each(write))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().ok().context("a writer has panicked")?)
    })?;
    Ok(Moment::now().since(began))
}

fn in_tasks<F>(runtime: &Runtime, writers: impl Iterator<Item = F>) -> Result<Duration>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let began = Moment::now();
    runtime.block_on(async { writers.collect::<JoinSet<_>>().join_all().await }).into_iter().collect::<Result<()>>()?;
    Ok(Moment::now().since(began))
}
