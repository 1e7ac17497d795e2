//! `make simulate`.

use std::num::NonZeroUsize;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::{ArgGroup, CommandFactory as _, Parser, ValueEnum as _, error::ErrorKind};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::numbers::{grouped, parse_seeds};
use super::report::{self, Progress, say};
use super::{Batch, ControlTrial, Summary, TRIALS, parse_left_out, shrink};
use crate::scenario::name_of;
use crate::{FaultProfile, Lock, Scenario, Simulated, run};

/// The exit code that a shell reports for a program ended by Ctrl-C.
const EXIT_INTERRUPTED: u8 = 130;

/// Plays the shipped state machines with a modelled store, and with networks, clocks, machines and operators that fail.
/// One number, the seed, decides each run. Every invariant is checked at every instant of every run.
///
/// Exit code 0: no invariant broke. 1: one did, or a check or an edge of the state machine was never reached.
/// With --control it is the other way round: 0 when the missing protection was detected.
#[derive(Debug, Parser)]
#[command(name = "simulate", group = ArgGroup::new("which").required(true).args(["seeds", "seed"]))]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
struct SimulateArguments {
    /// What to play.
    #[arg(default_value = "election")]
    what: Simulated,
    /// How many seeds, from 0 on (10000), or which ones (100..200). Each is played once in each fault profile.
    #[arg(long, value_name = "NUMBER|FROM..TO", value_parser = parse_seeds)]
    seeds: Option<Range<u64>>,
    /// Play one seed and print its trace.
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,
    /// The lock, and with it the store. Default: etcd for an election. For locks and shards each store, or that of the control.
    #[arg(long, value_name = "KIND")]
    lock: Option<Lock>,
    /// The fault profile. Default: all profiles of the lock, or that of the control.
    #[arg(long, value_name = "NAME")]
    profile: Option<FaultProfile>,
    /// Numbers of the faults to leave out of the seed's plan: 3,7-9. Shrinking prints such lists.
    #[arg(long, value_name = "NUMBERS", requires = "seed", requires = "profile")]
    leave_out: Option<String>,
    /// Candidates have nothing besides their election.
    #[arg(long)]
    bare: bool,
    /// Remove a protection, and check that the simulation detects it. A wrong name prints the list.
    #[arg(long, value_name = "NAME")]
    control: Option<String>,
    /// Show the whole trace of a run, not only its end. Except for `once`, it then has each turn of each process.
    #[arg(long, alias = "whole-story")]
    whole_trace: bool,
    /// Do not search for the fewest faults that break the same invariant.
    #[arg(long)]
    no_shrink: bool,
    /// Print only the digest of each run, for all worlds, locks and fault profiles. `make same-behaviour` compares two
    /// such lists.
    #[arg(long, conflicts_with_all = ["what", "seed", "lock", "profile", "bare", "control", "whole_trace", "jobs"])]
    digests: bool,
    /// How many runs to play at the same time. Default: the number of cores.
    #[arg(long, value_name = "NUMBER")]
    jobs: Option<NonZeroUsize>,
}

impl SimulateArguments {
    /// One for each lock.
    fn batches(&self) -> Result<Vec<Batch>, String> {
        let (what, all) = (self.what, self.what.locks());
        if let Some(lock) = self.lock.filter(|lock| !all.contains(lock)) {
            let names: Vec<String> = all.iter().map(name_of).collect();
            return Err(format!(
                "{} has no --lock {}: choose one of {}",
                name_of(&what),
                name_of(&lock),
                names.join(", ")
            ));
        }
        if self.bare && what != Simulated::Election {
            return Err(format!("only an election can be --bare: leave it out for {}", name_of(&what)));
        }
        let asked = self.lock.or((what == Simulated::Election).then_some(Lock::Etcd));
        let trial = self.control.as_deref().map(|name| trial_named(name, what, asked)).transpose()?;
        let of_trial = trial.as_ref().map(|trial| trial.lock);
        let lock = of_trial.filter(|lock| *lock == Lock::Queue).or(asked).or(of_trial);
        all.iter().filter(|it| lock.is_none_or(|lock| lock == **it)).map(|it| self.batch(*it, trial.as_ref())).collect()
    }

    fn batch(&self, lock: Lock, trial: Option<&ControlTrial>) -> Result<Batch, String> {
        let (what, all) = (self.what, self.what.profiles(lock));
        let profiles = match self.profile.or(trial.map(|trial| trial.profile)) {
            Some(profile) if all.contains(&profile) => vec![profile],
            Some(profile) => {
                let who =
                    if what == Simulated::Election { format!("--lock {}", name_of(&lock)) } else { name_of(&what) };
                let names: Vec<String> = all.iter().map(name_of).collect();
                return Err(format!(
                    "{who} has no fault profile '{}': choose one of {}",
                    name_of(&profile),
                    names.join(", ")
                ));
            }
            None => all,
        };
        let one = |seed: u64| Some(seed..seed.checked_add(1)?);
        let seeds = self.seeds.clone().or(self.seed.and_then(one)).ok_or("--seed is too large")?;
        let scenario = Scenario {
            what,
            left_out: self.leave_out.as_deref().map(parse_left_out).transpose()?.unwrap_or_default(),
            bare: self.bare,
            control: trial.map(|trial| trial.control),
            traces_turns: self.whole_trace,
            ..Scenario::of_seed(lock, 0, profiles[0])
        };
        let batch = Batch::of(scenario, seeds);
        Ok(Batch { profiles, jobs: self.jobs.unwrap_or(batch.jobs), ..batch })
    }

    /// Plays a batch and prints its results. Returns whether it has passed.
    fn judge(&self, batch: &Batch, stop: &AtomicBool) -> bool {
        let summary = if self.seed.is_some() { replay(batch, self.whole_trace) } else { play(batch, stop) };
        if let Some(failure) = &summary.failure {
            report::failure(failure, self.whole_trace);
            if !self.no_shrink {
                report::shrunk(&shrink(&run, failure, stop), self.whole_trace);
            }
        }
        if let Some(control) = batch.first.control {
            return report::detection(control, &summary);
        }
        report::excuses(&summary);
        let is_checked = report::checks(batch.first.lock, &summary);
        let is_covered = self.seed.is_some() || report::coverage(batch, &summary);
        say(format!("\nviolations: {} in {} runs", u8::from(summary.failure.is_some()), grouped(summary.runs())));
        is_checked && is_covered && summary.failure.is_none()
    }
}

/// The two locks in etcd share their controls. Named locks can try each of theirs on each store.
fn trial_named(name: &str, what: Simulated, lock: Option<Lock>) -> Result<ControlTrial, String> {
    let is_of_store = |trial: &ControlTrial| {
        lock.is_some_and(|lock| trial.lock == lock || (trial.lock.is_in_etcd() && lock.is_in_etcd()))
    };
    let trials =
        || TRIALS.iter().filter(|trial| trial.what == what && (what != Simulated::Election || is_of_store(trial)));
    match trials().filter(|trial| trial.control.name() == name).min_by_key(|trial| !is_of_store(trial)) {
        Some(trial) if trial.control.is_possible() => Ok(trial.clone()),
        Some(_) => Err("this build cannot turn it off: use `make simulate CONTROL=…` (feature sabotage)".into()),
        None => {
            let mut names: Vec<&str> = trials().map(|trial| trial.control.name()).collect();
            names.dedup();
            Err(format!("'{name}' is not a control: choose one of {}", names.join(", ")))
        }
    }
}

/// The program: parses the command line, plays the runs and prints the results. The exit code says whether all
/// invariants held.
pub fn command() -> ExitCode {
    let arguments = SimulateArguments::parse();
    if let Some(seeds) = arguments.seeds.clone().filter(|_| arguments.digests) {
        list_digests(&seeds);
        return ExitCode::SUCCESS;
    }
    let refuse = |why: String| SimulateArguments::command().error(ErrorKind::ValueValidation, why).exit();
    let batches = arguments.batches().unwrap_or_else(refuse);
    let stop = stopped_by_signals();
    for (place, batch) in batches.iter().enumerate() {
        if batches.len() > 1 {
            say(format!("{}LOCK={}", if place == 0 { "" } else { "\n" }, name_of(&batch.first.lock)));
        }
        if !arguments.judge(batch, &stop) {
            return ExitCode::FAILURE;
        }
        if stop.load(Ordering::Relaxed) {
            return ExitCode::from(EXIT_INTERRUPTED);
        }
    }
    ExitCode::SUCCESS
}

/// Each line has the command that plays a run, and the run's digest. A violation does not end the list.
fn list_digests(seeds: &Range<u64>) {
    for &what in Simulated::value_variants() {
        for &lock in what.locks() {
            for profile in what.profiles(lock) {
                for seed in seeds.clone() {
                    let scenario = Scenario { what, ..Scenario::of_seed(lock, seed, profile) };
                    say(format!("{}  # {}", scenario.command(), run(&scenario).tally.digest));
                }
            }
        }
    }
}

/// The first signal ends the batch and prints the figures so far. A second one ends the program at once.
fn stopped_by_signals() -> Arc<AtomicBool> {
    let stop = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_shutdown(signal, i32::from(EXIT_INTERRUPTED), Arc::clone(&stop))
            .and_then(|_| flag::register(signal, Arc::clone(&stop)))
            .expect("these two signals can be handled");
    }
    stop
}

fn play(batch: &Batch, stop: &AtomicBool) -> Summary {
    let mut progress = Progress::new();
    let summary = batch.play_until(&run, stop, &mut |so_far, oldest| progress.show(batch, so_far, oldest));
    progress.end();
    report::figures(batch, &summary);
    summary
}

/// Plays one seed. Its trace is printed even if all invariants held.
fn replay(batch: &Batch, whole_trace: bool) -> Summary {
    let mut summary = Summary::default();
    for place in 0..batch.runs() {
        let scenario = batch.scenario(place);
        let outcome = run(&scenario);
        let (heading, trace) =
            (format!("Seed {} in {}:", scenario.seed, name_of(&scenario.profile)), outcome.trace.clone());
        summary.add_run(place, scenario, outcome);
        if summary.failure.as_ref().is_none_or(|failure| failure.place != place) {
            say(heading);
            report::trace(&trace, whole_trace);
        }
    }
    say(format!("digest: {}", summary.total().digest));
    summary
}
