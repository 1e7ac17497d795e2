//! The command line.

use std::path::{Path, PathBuf};

use clap::{Parser, Subcommand, ValueEnum, value_parser};

use crate::amounts::Amounts;
use crate::failover;
use crate::growth::{self, Size};
use crate::load::Load;
use crate::shards;

/// With 50 trials, the second digit of a median is the same in every run.
const TRIALS: Amounts<u16> = Amounts { whole: 50, quick: 2 };

/// Compares Bellwether with its peers, in one run.
///
/// Without arguments it measures everything, writes report.md and results.json to target/bench, and updates the tables
/// of docs/benchmarks.md. A run that leaves docs as they are writes to target/bench/partial or target/bench/quick.
/// `make bench` builds and finds the programs that it needs.
#[derive(Clone, Debug, Parser)]
#[command(name = "compare", bin_name = "make bench", override_usage = "make bench [ARGS='OPTIONS']")]
#[command(after_help = "BELLWETHER_ELECTOR=PATH: measures the cost of nais/elector as well, built from its source")]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    /// A command that only this program itself uses.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Measures only this part, may be repeated; prints it and leaves docs as they are
    #[arg(long, value_enum)]
    pub only: Vec<Part>,
    /// Measures little of everything, to check that it works; prints it and leaves docs as they are
    #[arg(long, conflicts_with = "trials")]
    pub quick: bool,
    /// Clean stops and crashes of each elector [default: 50]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=10_000))]
    pub trials: Option<u16>,
    /// In the failovers, measures only Bellwether and the floor, to see the effect of a change; leaves docs as they are
    #[arg(long)]
    pub alone: bool,
    /// In the growth, measures only one election with this many candidates, may be repeated; leaves docs as they are
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(2..=3000))]
    pub candidates: Vec<u16>,
    /// In the shards, measures only this store, may be repeated; leaves docs as they are
    #[arg(long, value_enum, requires = "only")]
    pub store: Vec<shards::Kind>,
    /// Measures nothing: writes the report and docs again from the results of a whole run, target/bench/results.json
    #[arg(long, value_name = "FILE", conflicts_with_all = ["only", "quick", "trials", "alone", "candidates"])]
    pub report_from: Option<PathBuf>,
    /// Measures this part again, puts it into the results of a whole run, target/bench/results.json, and writes the
    /// report and docs again
    #[arg(long, value_enum, value_name = "PART")]
    #[arg(conflicts_with_all = ["only", "quick", "alone", "candidates", "report_from"])]
    pub again: Option<Part>,
}

/// The parts of the measurements, in the order of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Part {
    /// What polls of /leader cost
    Poll,
    /// What idle sidecars cost
    Cost,
    /// SIGTERM: how long there is no leader
    Stops,
    /// kill -9: how long there is no leader, after the lock has expired and in total
    Crashes,
    /// Many candidates
    Growth,
    /// Requests of elections on a Lease to the API server
    ApiServer,
    /// etcd, a Lease, a file and PostgreSQL side by side
    Locks,
    /// The leader port and HAProxy
    Port,
    /// Named locks and their peers
    Names,
    /// How fast shards move, and what they cost
    Shards,
    /// Failovers and outages with a deputy, and what it costs
    Deputy,
    /// A deputy on a busy machine, for half an hour; not part of a whole run, and needs root
    Busy,
}

/// The commands that only this program itself uses.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Sends requests to a server at a fixed rate, and prints the latencies: a separate process, which can have its own
    /// core
    #[command(hide = true)]
    Load(Load),
}

impl Args {
    /// Whether this part is to be measured.
    pub fn includes(&self, part: Part) -> bool {
        match self.again {
            Some(again) => again == part,
            None => (self.only.is_empty() && part != Part::Busy) || self.only.contains(&part),
        }
    }

    /// Two parts have no peer, so they also run on a machine without them.
    pub fn needs_peers(&self) -> bool {
        Part::value_variants().iter().any(|part| !matches!(part, Part::Shards | Part::Busy) && self.includes(*part))
    }

    /// Whether the results belong in docs.
    pub const fn is_for_docs(&self) -> bool {
        self.only.is_empty() && !self.quick && !self.alone && self.candidates.is_empty()
    }

    /// The file for the results. The report goes beside it. Quick and partial runs do not overwrite a whole run.
    pub fn results_file(&self) -> &Path {
        let file = match (self.quick, self.is_for_docs()) {
            (true, _) => "target/bench/quick/results.json",
            (false, false) => "target/bench/partial/results.json",
            (false, true) => "target/bench/results.json",
        };
        self.report_from.as_deref().unwrap_or_else(|| Path::new(file))
    }

    /// The amount for this run.
    pub fn choose<T>(&self, amounts: Amounts<T>) -> T {
        if self.quick { amounts.quick } else { amounts.whole }
    }

    pub fn failovers(&self) -> failover::Amount {
        failover::Amount { trials: self.trials.unwrap_or(self.choose(TRIALS)).into(), alone: self.alone }
    }

    pub fn stores(&self) -> &[shards::Kind] {
        if self.store.is_empty() { shards::Kind::value_variants() } else { &self.store }
    }

    pub fn sizes(&self) -> Vec<Size> {
        let given: Vec<_> = self.candidates.iter().map(|&candidates| (1, candidates.into())).collect();
        let sizes = if given.is_empty() { self.choose(growth::AMOUNTS).sizes } else { &given };
        sizes.iter().map(|&(elections, candidates)| Size { elections, candidates }).collect()
    }
}
