//! Each fault profile of each world, with enough seeds to find rare errors.

use std::ops::Range;

use anyhow::{Context as _, Result, bail, ensure};
use simulation::runner::{Batch, Summary};
use simulation::{Excuse, FaultProfile, Lock, RunTally, Scenario, Simulated, run};

/// `None`: the variable is not set, or empty.
fn number(variable: &str) -> Result<Option<u64>> {
    let value = std::env::var(variable).ok().filter(|text| !text.is_empty());
    value.map(|text| text.parse().with_context(|| format!("{variable}={text} is not a number"))).transpose()
}

/// The seeds of `make test-slow`, or those of this round of `make soak`. Each round has seeds of its own.
fn seeds(in_test: u64, in_soak: u64) -> Result<Range<u64>> {
    Ok(number("BELLWETHER_SOAK")?.map_or(0..in_test, |round| round * in_soak..(round + 1) * in_soak))
}

fn holds(batch: &Batch) -> Result<Summary> {
    let summary = batch.play(&run);
    if let Some(failure) = &summary.failure {
        let (trace, again) = (failure.trace.join("\n"), failure.scenario.command());
        bail!("{}\n{trace}\nTo repeat and shrink it: {again}", failure.violation);
    }
    ensure!(summary.runs() == batch.seeds, "{} runs of {batch:?}", summary.runs());
    Ok(summary)
}

fn play(what: Simulated, lock: Lock, profile: FaultProfile, seeds: Range<u64>) -> Result<RunTally> {
    Ok(holds(&Batch::of(Scenario { what, ..Scenario::of_seed(lock, 0, profile) }, seeds))?.total())
}

mod quick {
    use simulation::runner::{Coverage, SEEDS_FOR_ALL};

    use super::*;

    /// How many seeds `make test-slow` has time for in each profile. A run takes about 90 ms of a core in the dev profile.
    const SEEDS: u64 = 20;

    fn elects(lock: Lock, profile: FaultProfile) -> Result<()> {
        let seeds = seeds(number("BELLWETHER_SEEDS")?.unwrap_or(SEEDS), 2 * SEEDS_FOR_ALL)?;
        let batch = Batch::of(Scenario::of_seed(lock, 0, profile), seeds);
        let summary = holds(&batch)?;
        let terms = summary.total().terms;
        ensure!(terms > batch.seeds, "{profile:?}: too few runs had a leader: {terms} terms");
        if let Some(Coverage { unseen, unlisted }) = Coverage::of(&summary, &batch.first) {
            ensure!(unlisted.is_empty(), "edges that are not in the list: {unlisted:?}");
            ensure!(batch.seeds < SEEDS_FOR_ALL || unseen.is_empty(), "edges that were never taken: {unseen:?}");
        }
        let missing = summary.missing_checks(lock);
        ensure!(missing.is_empty(), "checks that every run has skipped: {missing:?}");
        println!("{profile:?}: {terms} terms, {:?}", summary.took);
        Ok(())
    }

    #[test]
    fn no_profile_breaks_an_invariant_of_the_key_in_etcd() -> Result<()> {
        Lock::Etcd.profiles().into_iter().try_for_each(|profile| elects(Lock::Etcd, profile))
    }

    #[test]
    fn no_storm_operator_or_handover_breaks_an_invariant_of_the_queue() -> Result<()> {
        [FaultProfile::Storm, FaultProfile::Operators, FaultProfile::Successors]
            .into_iter()
            .try_for_each(|profile| elects(Lock::Queue, profile))
    }

    #[test]
    fn no_profile_breaks_an_invariant_of_the_lease() -> Result<()> {
        Lock::Lease.profiles().into_iter().try_for_each(|profile| elects(Lock::Lease, profile))
    }

    #[test]
    fn no_profile_breaks_an_invariant_of_the_row_in_postgres() -> Result<()> {
        Lock::Postgres.profiles().into_iter().try_for_each(|profile| elects(Lock::Postgres, profile))
    }

    #[test]
    fn no_profile_breaks_an_invariant_of_the_file() -> Result<()> {
        Lock::File.profiles().into_iter().try_for_each(|profile| elects(Lock::File, profile))
    }
}

fn count(tally: &RunTally, what: &str) -> u64 {
    tally.counts.get(what).or(tally.faults.get(what)).copied().unwrap_or(0)
}

fn play_jobs(profile: FaultProfile, seeds: Range<u64>) -> Result<RunTally> {
    let total = play(Simulated::Once, Lock::Postgres, profile, seeds)?;
    let [succeeded, told, taken_over, repeated] =
        ["times that ended well", "times that did not, with a message", "takeovers", "runs repeated with --again"]
            .map(|what| count(&total, what));
    ensure!(succeeded > told && told > 0 && taken_over > 0 && repeated > 0, "{total:?}");
    ensure!(count(&total, "failed runs that were retried") > 0, "{total:?}");
    Ok(total)
}

/// The seeds of `make test-slow` include those of the controls, here and in the next test.
#[test]
fn with_any_faults_a_scheduled_time_is_taken_once() -> Result<()> {
    play_jobs(FaultProfile::Storm, seeds(800, 10_000)?).map(drop)
}

#[test]
fn a_failover_repeats_only_a_run_that_the_store_has_forgotten() -> Result<()> {
    let total = play_jobs(FaultProfile::Failovers, seeds(200, 10_000)?)?;
    let excused = total.excuses.get(&Excuse::ForgottenStart).copied().unwrap_or(0);
    ensure!(count(&total, "writes that went on from a lost one") > excused && excused > 0, "{total:?}");
    Ok(())
}

#[test]
fn in_a_year_each_scheduled_time_has_one_run_or_a_message() -> Result<()> {
    play_jobs(FaultProfile::Year, seeds(6, 300)?).map(drop)
}

/// Plays each store. A storm has many more kinds of faults than operators cause, so it gets more seeds.
fn keeps_its_promises(what: Simulated, (in_test, in_soak): (u64, u64), must_happen: &[&str]) -> Result<()> {
    let mut tallies = Vec::new();
    for &lock in what.locks() {
        tallies.push(play(what, lock, FaultProfile::Storm, seeds(4 * in_test, 4 * in_soak)?)?);
        tallies.push(play(what, lock, FaultProfile::Operators, seeds(in_test, in_soak)?)?);
    }
    let missing: Vec<_> = must_happen.iter().filter(|what| tallies.iter().all(|it| count(it, what) == 0)).collect();
    ensure!(missing.is_empty(), "the runs have no {missing:?}");
    Ok(())
}

#[test]
fn no_run_of_locks_by_name_breaks_a_promise() -> Result<()> {
    let must_happen = [
        "all records deleted",
        "claims that landed late",
        "claims written again",
        "claims moved",
        "deleted claims noticed",
        "elections during a move",
        "guest stopped with its clock",
        "keep-alives answered in a former raft term",
        "leases revoked by a former leader",
        "locks of silent owners released",
        "moves held up",
        "sessions ended by others",
        "sessions with a limited lease",
        "wall clock set back",
        "wall clock set forward",
    ];
    keeps_its_promises(Simulated::Locks, (5, 100), &must_happen)
}

#[test]
fn no_run_with_shards_breaks_a_promise() -> Result<()> {
    let must_happen = ["frozen workers", "members delayed", "other values of `of` refused", "silent members ended"];
    keeps_its_promises(Simulated::Shards, (2, 40), &must_happen)
}
