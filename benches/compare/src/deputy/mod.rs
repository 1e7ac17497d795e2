//! Elections with the default deputy, with a failover time of one second, and with a long lease. Beside them run elections
//! without a deputy, with the default lease and with a short one.

mod election;
mod faults;
mod idle;
pub mod tables;

use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use strum::{Display, VariantArray};
use support::Process;
use support::etcd::EtcdOptions;
use support::sidecar::{Lock, LockStore};

pub use self::faults::{Change, Disturbance, Loss};
pub use self::idle::Idle;
use crate::amounts::Amounts;
use crate::environment::{Programs, Storage, runtime};
use crate::group::in_parallel;
use crate::stats::Times;

/// It survives the measured outage.
const LONG_LEASE: [&str; 4] = ["--failover-time", "3s", "--lease-ttl", "5m"];

pub const AMOUNTS: Amounts<Amount> = Amounts {
    // The idle time is a multiple of all intervals of renewals and reads.
    whole: Amount { trials: 50, outage: Duration::from_mins(3), idle: Duration::from_mins(1), crowd: 1000 },
    quick: Amount { trials: 2, outage: Duration::from_secs(20), idle: Duration::from_secs(30), crowd: 12 },
};
/// How long the machine is kept busy.
pub const BUSY_TIMES: Amounts<Duration> = Amounts { whole: Duration::from_mins(30), quick: Duration::from_mins(1) };

/// How much to measure.
#[derive(Clone, Copy, Debug)]
pub struct Amount {
    /// Of each loss of a leader.
    trials: usize,
    outage: Duration,
    idle: Duration,
    /// The candidates of a large election.
    crowd: usize,
}

#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize, VariantArray)]
pub enum Contestant {
    #[strum(serialize = "Bellwether on etcd")]
    Etcd,
    #[strum(serialize = "Bellwether on a Lease")]
    Lease,
    #[strum(serialize = "Bellwether on PostgreSQL")]
    Postgres,
    #[strum(serialize = "1 s on etcd")]
    QuickEtcd,
    #[strum(serialize = "1 s on a Lease")]
    QuickLease,
    #[strum(serialize = "1 s on PostgreSQL")]
    QuickPostgres,
    #[strum(serialize = "3 s, Lease of 5 min")]
    LongLease,
    #[strum(serialize = "No deputy, Lease of 15 s")]
    NoDeputy,
    #[strum(serialize = "No deputy, Lease of 3 s")]
    NoDeputyShort,
    #[strum(serialize = "client-go 15/10/2 s")]
    ClientGo,
    #[strum(serialize = "client-go 3/2/0.5 s")]
    ClientGoShort,
    #[strum(serialize = "Go, concurrency.Election 15 s")]
    EtcdElection,
}

/// What a contestant runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    /// Bellwether as in a pod, with these further flags.
    Bellwether(&'static [&'static str]),
    /// Its lease duration, renew deadline and retry period.
    ClientGo([&'static str; 3]),
    EtcdElection,
}

impl Contestant {
    pub const DEFAULTS: [Self; 3] = [Self::Etcd, Self::Lease, Self::Postgres];
    pub const ONE_SECOND: [Self; 3] = [Self::QuickEtcd, Self::QuickLease, Self::QuickPostgres];

    const fn program(self) -> Program {
        match self {
            Self::Etcd | Self::Lease | Self::Postgres => Program::Bellwether(&[]),
            Self::QuickEtcd | Self::QuickLease | Self::QuickPostgres => Program::Bellwether(&["--failover-time", "1s"]),
            Self::LongLease => Program::Bellwether(&LONG_LEASE),
            Self::NoDeputy => Program::Bellwether(&["--failover-time", "off"]),
            Self::NoDeputyShort => Program::Bellwether(&["--failover-time", "off", "--lease-ttl", "3s"]),
            Self::ClientGo => Program::ClientGo(["15s", "10s", "2s"]),
            Self::ClientGoShort => Program::ClientGo(["3s", "2s", "500ms"]),
            Self::EtcdElection => Program::EtcdElection,
        }
    }

    pub const fn has_deputy(self) -> bool {
        self.is_bellwether() && !matches!(self, Self::NoDeputy | Self::NoDeputyShort)
    }

    pub const fn is_bellwether(self) -> bool {
        matches!(self.program(), Program::Bellwether(_))
    }

    /// etcd's Go library has a lease of 60 s by default, so the 15 s that it gets here favour it.
    pub const fn has_default_timings(self) -> bool {
        matches!(self, Self::Etcd | Self::Lease | Self::Postgres | Self::ClientGo | Self::EtcdElection)
    }

    /// Its failovers take much longer than the others.
    const fn is_slow(self) -> bool {
        matches!(self, Self::NoDeputy | Self::ClientGo | Self::EtcdElection)
    }

    const fn lock(self) -> Lock {
        match self {
            Self::Etcd | Self::QuickEtcd | Self::EtcdElection => Lock::Etcd,
            Self::Postgres | Self::QuickPostgres => Lock::Postgres,
            Self::Lease
            | Self::QuickLease
            | Self::LongLease
            | Self::NoDeputy
            | Self::NoDeputyShort
            | Self::ClientGo
            | Self::ClientGoShort => Lock::Lease,
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Deputies {
    pub failovers: Vec<(Contestant, Vec<(Loss, Times)>)>,
    /// The longest time without a leader after all replicas were killed.
    pub total_losses: Vec<(Contestant, Duration)>,
    /// Each with the time for which the leader went on.
    pub outages: Vec<(Contestant, Loss, (Duration, Disturbance))>,
    /// Each with the longest time until there was another deputy.
    pub changes: Vec<(Contestant, Change, (Duration, Disturbance))>,
    /// By the number of candidates: without a deputy, and with one.
    pub idle: Vec<(Contestant, usize, [Idle; 2])>,
}

impl Deputies {
    pub fn total_loss(&self, who: Contestant) -> Option<Duration> {
        self.total_losses.iter().find(|(of, _)| *of == who).map(|(_, time)| *time)
    }

    /// The longest of its medians, in seconds.
    pub fn failover(&self, who: Contestant) -> Option<f64> {
        let (_, losses) = self.failovers.iter().find(|(of, _)| *of == who)?;
        losses.iter().filter_map(|(_, times)| times.median()).max().map(|time| time.as_secs_f64())
    }

    /// The shortest time for which its leader went on in any outage.
    pub fn outlasted(&self, who: Contestant) -> Option<Duration> {
        self.outages.iter().filter(|(of, ..)| *of == who).map(|(.., (led, _))| *led).min()
    }
}

fn start_store(who: Contestant) -> Result<LockStore> {
    let etcd = EtcdOptions { folder: Some(Storage::Disk.folder()?), ..EtcdOptions::default() };
    runtime()?.block_on(LockStore::start_with(who.lock(), etcd))
}

/// Each contestant has servers of its own.
///
/// # Errors
/// When a program does not start, or no other candidate takes over.
pub fn measure(programs: &Programs, amount: Amount) -> Result<Deputies> {
    let all = || Contestant::VARIANTS.iter().copied();
    eprintln!("deputy: failovers");
    let failover = |who| Ok((who, faults::failovers(who, programs, amount)?));
    let mut failovers = in_parallel(all().filter(|who| !Contestant::ONE_SECOND.contains(who)), failover)?;
    // These replace a process every second. Beside the others they would saturate two cores, and delay all.
    for who in Contestant::ONE_SECOND {
        failovers.push(failover(who)?);
    }
    failovers.sort_by_key(|(who, _)| *who as usize);
    eprintln!("deputy: all replicas are killed");
    let total_losses = in_parallel(all(), |who| Ok((who, faults::total_loss(who, programs, amount)?)))?;
    let mut results = Deputies { failovers, total_losses, ..Deputies::default() };
    for &loss in Loss::VARIANTS {
        eprintln!("deputy: the store is {loss}");
        results
            .outages
            .extend(in_parallel(all(), |who| Ok((who, loss, faults::outage(who, programs, loss, amount)?)))?);
    }
    for &change in Change::VARIANTS {
        eprintln!("deputy: {change}");
        let measure = |who| Ok((who, change, faults::change(who, programs, change, amount)?));
        results.changes.extend(in_parallel(Contestant::DEFAULTS, measure)?);
    }
    let idle = |who, size, has_deputy| idle::measure(who, programs, size, has_deputy, amount.idle);
    eprintln!("deputy: idle");
    results.idle = in_parallel(Contestant::DEFAULTS, |who| Ok((who, 3, [idle(who, 3, false)?, idle(who, 3, true)?])))?;
    // PostgreSQL has no connections for so many.
    for who in [Contestant::Etcd, Contestant::Lease] {
        results.idle.push((who, amount.crowd, [idle(who, amount.crowd, false)?, idle(who, amount.crowd, true)?]));
    }
    Ok(results)
}

/// Runs the default and one second on each store, beside a busy loop for each core.
///
/// # Errors
/// When a program does not start, or this process cannot create a control group.
pub fn measure_busy(programs: &Programs, time: Duration) -> Result<Vec<(Contestant, Disturbance)>> {
    let busy_loop = |_| {
        let mut shell = Command::new("sh");
        shell.args(["-c", "while :; do :; done"]);
        Process::spawn(shell)
    };
    let _loops = (0..std::thread::available_parallelism()?.get()).map(busy_loop).collect::<Result<Vec<_>>>()?;
    in_parallel([Contestant::DEFAULTS, Contestant::ONE_SECOND].concat(), |who| {
        Ok((who, faults::starved(who, programs, time)?))
    })
}
