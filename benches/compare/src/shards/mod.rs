//! How fast shards move, compared with the floor of their writes, and what they cost at rest.

mod replicas;
mod stores;
pub mod tables;

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use self::replicas::{Moved, Replicas};
pub use self::stores::Kind;
use self::stores::{Record, Store, Write};
use crate::amounts::Amounts;
use crate::environment::Programs;
use crate::stats::Times;

pub const AMOUNTS: Amounts<Amount> = Amounts {
    whole: Amount {
        trials: 9,
        kills: 5,
        quiet: Duration::from_millis(200),
        rest: Duration::from_secs(10),
        growth_trials: 5,
        divisor: 1,
    },
    quick: Amount {
        trials: 1,
        kills: 1,
        quiet: Duration::from_millis(50),
        rest: Duration::from_secs(3),
        growth_trials: 1,
        divisor: 8,
    },
};
const REPLICAS: usize = 8;
/// Each kill waits for the lease. That wait is not part of any figure.
const SHORT_LEASE: [&str; 2] = ["--lease-ttl", "6s"];
/// The larger size of the growth, divided by the smaller one.
const GROWTH: u16 = 10;

#[derive(Clone, Copy, Debug)]
pub struct Amount {
    /// Joins, and as many leaves.
    trials: usize,
    kills: usize,
    /// How long nothing happens before an event, and after its last move.
    quiet: Duration,
    /// How long a group is left alone: to count its writes, and before the trials of the growth.
    rest: Duration,
    /// Joins and leaves at each size of the growth.
    growth_trials: usize,
    /// Makes the sizes of the growth smaller.
    divisor: u16,
}

/// The results on one store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Shards {
    pub store: Kind,
    pub of: u16,
    pub joins: Moves,
    pub leaves: Moves,
    pub kills: Moves,
    pub rest: Rest,
    /// A tenth of the most shards that a sidecar may have, and the most.
    pub sizes: [Size; 2],
}

/// The trials of one event.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Moves {
    pub times: Times,
    pub floor: Times,
    /// The most that one trial has moved.
    pub moved: usize,
    /// The share of the replica that comes or goes.
    pub must: usize,
}

/// How many records were written while nothing happened.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Rest {
    pub sessions: u32,
    pub others: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Size {
    pub of: u16,
    pub joins: Times,
    pub leaves: Times,
    /// How much the anonymous memory of a sidecar grows when it takes all shards.
    pub bytes: u64,
}

pub fn measure(programs: &Programs, stores: &[Kind], amount: Amount) -> Result<Vec<Shards>> {
    stores
        .iter()
        .map(|&kind| on(kind, programs, amount).with_context(|| format!("shards on {}", kind.name())))
        .collect()
}

fn on(kind: Kind, programs: &Programs, amount: Amount) -> Result<Shards> {
    let largest = kind.in_core().capabilities().limits.shards_max / amount.divisor;
    let sizes = [size(kind, programs, largest.div_ceil(GROWTH), amount)?, size(kind, programs, largest, amount)?];
    let of = if kind == Kind::Lease { 256 } else { 1024 };
    eprintln!("shards on {}: {of}, with the floor", kind.name());
    let store = kind.start()?;
    let mut replicas = Replicas::new(programs, &*store, of, &SHORT_LEASE, amount.quiet);
    replicas.join(REPLICAS - 1)?;
    let must = usize::from(of) / REPLICAS;
    let [mut joins, mut leaves, mut kills] = [(); 3].map(|()| Moves { must, ..Moves::default() });
    store.write(Write::Create, must)?;
    for _ in 0..amount.trials {
        joins.add(replicas.join(1)?, floor(&*store, must)?.iter().sum());
        leaves.add(replicas.leave()?, floor(&*store, must)?.iter().sum());
    }
    for _ in 0..amount.kills {
        let moved = replicas.join_and_kill()?;
        let [deletes, creates] = floor(&*store, must)?;
        // etcd deletes the claims together with their session.
        kills.add(moved, if kind == Kind::Etcd { creates } else { deletes + creates });
    }
    replicas.join(1)?;
    Ok(Shards { store: kind, of, joins, leaves, kills, rest: rest(&*store, amount.rest)?, sizes })
}

/// Each size has a new store, because a store gets slower with what earlier ones have left.
fn size(kind: Kind, programs: &Programs, of: u16, amount: Amount) -> Result<Size> {
    eprintln!("shards on {}: {of}", kind.name());
    let store = kind.start()?;
    let mut replicas = Replicas::new(programs, &*store, of, &[], amount.quiet);
    replicas.join(1)?;
    let mut size = Size { of, joins: Times::default(), leaves: Times::default(), bytes: replicas.growth_of_first()? };
    replicas.join(REPLICAS - 2)?;
    // Each sidecar reads all shards once after the start. That would slow down some of the trials, and decide their median.
    sleep(amount.rest);
    for _ in 0..amount.growth_trials {
        size.joins.push(replicas.join(1)?.took);
        size.leaves.push(replicas.leave()?.took);
    }
    Ok(size)
}

/// How long it takes to delete so many records, and to create them again.
fn floor(store: &dyn Store, records: usize) -> Result<[Duration; 2]> {
    Ok([store.write(Write::Delete, records)?, store.write(Write::Create, records)?])
}

fn rest(store: &dyn Store, length: Duration) -> Result<Rest> {
    let before = store.records()?;
    sleep(length);
    Ok(Rest::between(&before, &store.records()?))
}

impl Moves {
    fn add(&mut self, moved: Moved, floor: Duration) {
        self.times.push(moved.took);
        self.floor.push(floor);
        self.moved = self.moved.max(moved.shards);
    }
}

impl Rest {
    fn between(before: &[Record], after: &[Record]) -> Self {
        let written = after.iter().filter(|it| !before.contains(it));
        let deleted = before.iter().filter(|it| after.iter().all(|later| later.name != it.name));
        let mut rest = Self { sessions: 0, others: 0 };
        for record in written.chain(deleted) {
            *if record.is_session { &mut rest.sessions } else { &mut rest.others } += 1;
        }
        rest
    }
}

#[test]
fn a_record_that_is_created_changed_or_deleted_at_rest_counts_once() {
    let record = |(name, version): (&str, &str)| Record {
        name: name.into(),
        version: version.into(),
        is_session: name == "session",
    };
    let before = [("session", "1"), ("same", "1"), ("changed", "1"), ("deleted", "1")].map(record);
    let after = [("session", "2"), ("same", "1"), ("changed", "2"), ("created", "1")].map(record);
    let rest = Rest::between(&before, &after);
    assert_eq!((rest.sessions, rest.others), (1, 3));
}
