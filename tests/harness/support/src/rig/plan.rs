//! What a run does, and for how long.

use std::env;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};

use super::load::{Amounts, Load};
use super::{Fault, Scenario, block_on, shards};
use crate::Random;
use crate::amount::number;
use crate::etcd::EtcdOptions;
use crate::sidecar::{Lock, LockStore};

/// The validity of an answer is longer than this, so the answers leave no gap in which another leader could hide.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// With the delay of waking up, this stays below 4 ms.
const FAST_POLL_INTERVAL: Duration = Duration::from_micros(3500);
/// With a load, the election is not the subject, and the applications need the processor.
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// For how long a round of `make soak` starts new trials with all faults of etcd.
const SOAK_TIME: Duration = Duration::from_secs(600);

#[derive(Clone, Debug)]
pub struct Plan {
    pub lock: Lock,
    /// The flags of every sidecar. The bounds are made for the default: a lease of 5 s.
    pub flags: &'static [&'static str],
    /// The protection that every sidecar runs without, for a control.
    pub sabotage: Option<&'static str>,
    pub seed: u64,
    /// Trials begin until all elections together have had this many with a target, and `duration` is over.
    pub trials: usize,
    pub duration: Duration,
    /// How many elections run in parallel.
    pub elections: usize,
    /// Each act starts with a new store and new sidecars. All acts have the same length.
    pub acts: u32,
    /// The names of the faults. Empty: all.
    pub only: Vec<String>,
    /// Whether one trial in three has several faults at once.
    pub mixes: bool,
    /// No fault is repaired later than this.
    pub repairs_within: Duration,
    /// Whether the time without a leader is compared with a bound. A busy machine misses it, so never in `make test`.
    pub has_bounds: bool,
    pub poll_interval: Duration,
    pub load: Option<Load>,
    /// The folder for the report. Without one, the first violation ends the run.
    pub folder: Option<PathBuf>,
}

impl Plan {
    /// One election, in which faults strike one at a time. Order and safety are judged.
    pub fn new(lock: Lock) -> Result<Self> {
        Ok(Self {
            lock,
            flags: &["--lease-ttl", "5s"],
            sabotage: None,
            seed: number("BELLWETHER_FAULTS_SEED")?.unwrap_or_else(Random::new_seed),
            trials: 1,
            duration: Duration::ZERO,
            elections: 1,
            acts: 1,
            only: Vec::new(),
            mixes: false,
            repairs_within: Duration::MAX,
            has_bounds: false,
            poll_interval: POLL_INTERVAL,
            load: None,
            folder: None,
        })
    }

    /// Polls every 4 ms instead. This needs more processor time.
    #[must_use]
    pub fn polled_fast(self) -> Self {
        Self { poll_interval: FAST_POLL_INTERVAL, ..self }
    }

    /// Adds these applications. Then the time without a leader has no bound.
    #[must_use]
    pub fn with_load(self, load: Load) -> Self {
        Self { load: Some(load), has_bounds: false, poll_interval: SLOW_POLL_INTERVAL, ..self }
    }

    /// Gives the election a deputy, and adds its faults. The bounds are made for another lease, so there are none.
    #[must_use]
    pub fn with_deputy(self) -> Self {
        Self { flags: super::deputy::FLAGS, has_bounds: false, ..self }
    }

    pub(super) fn has_deputy(&self) -> bool {
        self.flags.contains(&"--failover-time")
    }

    /// The lease of every sidecar.
    pub(super) fn lease(&self) -> Result<Duration> {
        duration_of(self.flags.iter().skip_while(|it| **it != "--lease-ttl").nth(1).unwrap_or(&"15s"))
    }

    /// All are 0 without a load.
    pub(super) fn amounts(&self) -> Amounts {
        self.load.map_or_default(Load::amounts)
    }

    /// The plan of `make faults`, from the variables that the Makefile sets. `root` is the folder of the repository.
    pub fn of_make_faults(root: &str) -> Result<Self> {
        let variable = |name| env::var(format!("BELLWETHER_FAULTS_{name}")).ok().filter(|text| !text.is_empty());
        let lock = variable("LOCK").unwrap_or_else(|| Lock::Etcd.to_string());
        let locks = Lock::ALL.map(|lock| lock.to_string()).join(", ");
        let lock = lock.parse().map_err(|_unknown| anyhow!("LOCK={lock} is not a lock; the locks are: {locks}"))?;
        let only = variable("ONLY").map(|names| names.split(',').map(|name| name.trim().to_owned()).collect());
        let what = variable("WHAT");
        let plan = Self {
            duration: variable("DURATION").map_or(Ok(SOAK_TIME), |text| duration_of(&text))?,
            mixes: only.is_none(),
            only: only.unwrap_or_default(),
            has_bounds: true,
            sabotage: variable("CONTROL").map(|name| &*name.leak()),
            folder: Some(PathBuf::from(root).join("target/faults").join(what.as_deref().unwrap_or("soak"))),
            ..Self::new(lock)?.polled_fast()
        };
        Ok(match what.as_deref().unwrap_or("election") {
            "election" => plan,
            "deputy" => plan.with_deputy(),
            "locks" => plan.with_load(Load::NamedLocks),
            "shards" => plan.with_load(Load::Shards),
            other => bail!("WHAT={other} has no faults: choose election, deputy, locks or shards"),
        })
    }

    /// A plain store for the plan's lock, with one server at most.
    pub fn start_store(&self) -> Result<LockStore> {
        block_on(LockStore::start_with(self.lock, EtcdOptions::fast()))
    }

    /// The command that repeats this order of faults.
    pub(super) fn command(&self) -> String {
        let only = if self.only.is_empty() { String::new() } else { format!(" ONLY='{}'", self.only.join(",")) };
        let control = self.sabotage.map_or_default(|name| format!(" CONTROL={name}"));
        let what = match self.load {
            None if self.has_deputy() => "deputy",
            None => "election",
            Some(Load::NamedLocks) => "locks",
            Some(Load::Shards | Load::LocksAndShards) => "shards",
        };
        format!(
            "make faults WHAT={what} LOCK={} DURATION={}s SEED={}{only}{control}",
            self.lock,
            self.duration.as_secs(),
            self.seed
        )
    }

    /// The faults of this scenario that may strike.
    pub(super) fn faults<S: Scenario>(&self) -> Result<Vec<Fault<S>>> {
        let mut faults = S::faults();
        if self.load == Some(Load::Shards) {
            faults.extend(shards::faults());
        }
        if self.has_deputy() {
            faults.extend(super::deputy::faults());
        }
        let names: Vec<_> = faults.iter().map(|fault| fault.name.as_str()).collect();
        if let Some(unknown) = self.only.iter().find(|name| !names.contains(&name.as_str())) {
            bail!("the lock {} has no fault {unknown:?}; its faults are: {}", self.lock, names.join(", "));
        }
        faults.retain(|fault| self.only.is_empty() || self.only.contains(&fault.name));
        Ok(faults)
    }
}

fn duration_of(text: &str) -> Result<Duration> {
    let with_unit = |(unit, seconds): (char, u64)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(seconds);
    let seconds = [('s', 1), ('m', 60), ('h', 3600)].into_iter().find_map(with_unit);
    seconds.map(Duration::from_secs).with_context(|| format!("DURATION={text} is not a duration: write 90s, 10m or 2h"))
}
