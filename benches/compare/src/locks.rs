//! What somebody who chooses a lock asks: etcd, a Lease, a file and PostgreSQL side by side, with `ShedLock` as a peer.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use support::Moment;
use support::etcd::ClientTls;
use support::kubernetes::ApiServer;

use crate::amounts::Amounts;
use crate::cost;
use crate::elector::Elector::{
    self, Bellwether, BellwetherAtOnce, BellwetherFile, BellwetherFileAtOnce, BellwetherLease, BellwetherLeaseAtOnce,
    BellwetherPostgres, BellwetherPostgresAtOnce, ShedLock,
};
use crate::elector::SHEDLOCK_RETRY;
use crate::environment::{Programs, Storage, Stores, start_etcd};
use crate::failover::{Origin, TRIALS_IN_A_ROW, Trials, crashes_of, measure_clean_stops};
use crate::group::{Group, SETTLE};
use crate::postgres::{DatabaseLoad, Server};
use crate::process_cost::held;
use crate::stats::Times;

/// Each elector with its defaults, and with a release that does not wait. The ratios refer to the first one.
const ELECTORS: [(Elector, Elector); 5] = [
    (Bellwether, BellwetherAtOnce),
    (BellwetherLease, BellwetherLeaseAtOnce),
    (BellwetherFile, BellwetherFileAtOnce),
    (BellwetherPostgres, BellwetherPostgresAtOnce),
    (ShedLock, ShedLock),
];
/// PostgreSQL may count what a connection has done 10 s later. The starts must be counted before the idle time begins.
const IDLE_SETTLE: Duration = Duration::from_secs(11);
/// A lock's record is smaller than this.
const RECORD_BYTES: usize = 1024;

pub const AMOUNTS: Amounts<Amount> = Amounts {
    // The idle time is a multiple of each elector's interval of renewals.
    whole: Amount { trials: 10, idle: Duration::from_mins(1) },
    quick: Amount { trials: 2, idle: Duration::from_secs(15) },
};

/// How much to measure.
#[derive(Clone, Copy, Debug)]
pub struct Amount {
    /// Starts, stops and crashes of each elector.
    pub trials: usize,
    /// How long idle elections are watched.
    pub idle: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Locks {
    /// Only a running server reports it.
    pub postgres_version: String,
    pub results: Vec<LockResult>,
}

/// The results of one elector.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LockResult {
    pub elector: Elector,
    /// From its start to its first 200 in a new election.
    pub starts: Times,
    /// From SIGTERM to the next leader's first 200.
    pub stops: Times,
    /// The same if the release does not wait for answers to expire.
    pub stops_at_once: Times,
    /// From kill -9 to the next leader's first 200.
    pub crashes: Times,
    /// One write to its file or to PostgreSQL.
    pub floor: Times,
    /// Bytes of an idle leader's memory.
    pub resident: u64,
    /// What an idle election costs PostgreSQL.
    pub load: Option<DatabaseLoad>,
}

/// Measures all electors.
///
/// # Errors
/// When a program does not start, or no other candidate takes over.
pub fn measure(programs: &Programs, amount: Amount) -> Result<Locks> {
    let api_server = ApiServer::start()?;
    let etcd = start_etcd(Storage::Disk, ClientTls::Off)?;
    let postgres = Server::start()?;
    let folder = tempfile::tempdir_in(Storage::Disk.folder()?)?;
    let stores = Stores {
        postgres: Some(postgres.address()),
        lock_dir: Some(folder.path().join("locks")),
        ..Stores::of(&etcd, Some(&api_server))
    };
    let mut results = idle(programs, &stores, &postgres, amount.idle)?;
    for turn in 0..amount.trials {
        for result in &mut results {
            result.starts.push(cost::start(result.elector, programs, &stores, turn)?.1);
        }
    }
    for done in (0..amount.trials).step_by(TRIALS_IN_A_ROW) {
        let in_a_row = TRIALS_IN_A_ROW.min(amount.trials - done);
        let stops = |elector: Elector| {
            let spread = if elector == ShedLock { SHEDLOCK_RETRY } else { Duration::ZERO };
            let trials = measure_clean_stops(elector, programs, &stores, spread, done, in_a_row);
            anyhow::Ok(Trials(trials.with_context(|| format!("{}, SIGTERM", elector.name()))?).times(Origin::Signal))
        };
        let commits = postgres.commits(SETTLE, in_a_row)?;
        for (result, (elector, at_once)) in results.iter_mut().zip(ELECTORS) {
            let times = stops(elector)?;
            result.stops.extend(&times);
            result.stops_at_once.extend(&if at_once == elector { times } else { stops(at_once)? });
            result.floor.extend(&match elector {
                BellwetherFile => (0..in_a_row).map(|_| write_and_rename(folder.path())).collect::<Result<_>>()?,
                BellwetherPostgres | ShedLock => commits.clone(),
                _ => Times::default(),
            });
        }
        eprintln!("locks, SIGTERM: {} of {}", done + in_a_row, amount.trials);
    }
    let crashes = crashes_of(&ELECTORS.map(|(it, _)| it), programs, &stores, "locks", amount.trials)?;
    for result in &mut results {
        result.crashes = crashes[&result.elector].times(Origin::Signal);
    }
    Ok(Locks { postgres_version: postgres.version()?, results })
}

/// Runs three candidates of each elector at the same time. The results have no times yet.
fn idle(programs: &Programs, stores: &Stores, postgres: &Server, length: Duration) -> Result<Vec<LockResult>> {
    eprintln!("locks: idle for {} s", (IDLE_SETTLE + length).as_secs());
    let start = |&(elector, _): &(Elector, _)| Group::start(elector, programs, stores, "idle", 3);
    let mut groups = ELECTORS.iter().map(start).collect::<Result<Vec<_>>>()?;
    std::thread::sleep(IDLE_SETTLE);
    let loads = postgres.loads(length)?;
    let result = |group: &mut Group<'_>| {
        let leader = group.wait_until_settled()?;
        Ok(LockResult {
            elector: group.elector,
            starts: Times::default(),
            stops: Times::default(),
            stops_at_once: Times::default(),
            crashes: Times::default(),
            floor: Times::default(),
            resident: held(group.members[leader].pid())?.resident,
            load: loads.get(&group.elector).copied(),
        })
    };
    groups.iter_mut().map(result).collect()
}

/// The shortest change of a file that no reader sees in part, after the same pause as the electors have.
fn write_and_rename(folder: &Path) -> Result<Duration> {
    let (new, file) = (folder.join("floor.new"), folder.join("floor"));
    std::thread::sleep(SETTLE);
    let begun = Moment::now();
    fs::write(&new, [b' '; RECORD_BYTES])?;
    fs::rename(new, file)?;
    Ok(Moment::now().since(begun))
}
