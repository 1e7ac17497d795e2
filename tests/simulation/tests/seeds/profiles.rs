//! Each fault profile, with enough seeds to find rare errors.

use std::ops::Range;

use anyhow::{Result, bail, ensure};
use simulation::runner::{Batch, Coverage, SEEDS_FOR_ALL};
use simulation::{FaultProfile, Lock, Scenario, run};
use support::amount::{number, soak_round};

/// How many seeds `make test` has time for in each profile. A run takes about 90 ms of a core in the dev profile.
const SEEDS: u64 = 20;
/// The number of seeds in a round of `make soak`. Each round has seeds of its own.
const SOAK_SEEDS: u64 = 2 * SEEDS_FOR_ALL;

fn seeds() -> Result<Range<u64>> {
    Ok(match soak_round()? {
        Some(round) => round * SOAK_SEEDS..(round + 1) * SOAK_SEEDS,
        None => 0..number("BELLWETHER_SEEDS")?.unwrap_or(SEEDS),
    })
}

fn holds(lock: Lock, profile: FaultProfile) -> Result<()> {
    let batch = Batch::of(Scenario::of_seed(lock, 0, profile), seeds()?);
    let summary = batch.play(&run);
    if let Some(failure) = &summary.failure {
        let (trace, again) = (failure.trace.join("\n"), failure.scenario.command());
        bail!("{}\n{trace}\nTo repeat and shrink it: {again}", failure.violation);
    }
    let terms = summary.total().terms;
    ensure!(summary.runs() == batch.seeds, "{profile:?}: {} runs of {} seeds", summary.runs(), batch.seeds);
    ensure!(terms > batch.seeds, "{profile:?}: too few runs had a leader: {terms} terms");
    if let Some(Coverage { unseen, unlisted }) = Coverage::of(&summary, lock) {
        ensure!(unlisted.is_empty(), "edges that are not in the list: {unlisted:?}");
        ensure!(batch.seeds < SEEDS_FOR_ALL || unseen.is_empty(), "edges that were never taken: {unseen:?}");
    }
    println!("{profile:?}: {terms} terms, {:?}", summary.took);
    Ok(())
}

#[test]
fn no_profile_breaks_an_invariant_of_the_key_in_etcd() -> Result<()> {
    Lock::Etcd.profiles().into_iter().try_for_each(|profile| holds(Lock::Etcd, profile))
}

#[test]
fn no_storm_operator_or_handover_breaks_an_invariant_of_the_queue() -> Result<()> {
    [FaultProfile::Storm, FaultProfile::Operators, FaultProfile::Successors]
        .into_iter()
        .try_for_each(|profile| holds(Lock::Queue, profile))
}

#[test]
fn no_profile_breaks_an_invariant_of_the_lease() -> Result<()> {
    Lock::Lease.profiles().into_iter().try_for_each(|profile| holds(Lock::Lease, profile))
}

#[test]
fn no_profile_breaks_an_invariant_of_the_row_in_postgres() -> Result<()> {
    Lock::Postgres.profiles().into_iter().try_for_each(|profile| holds(Lock::Postgres, profile))
}

#[test]
fn no_profile_breaks_an_invariant_of_the_file() -> Result<()> {
    Lock::File.profiles().into_iter().try_for_each(|profile| holds(Lock::File, profile))
}

#[test]
fn the_same_seed_gives_the_same_trace_and_has_the_same_plan_without_its_faults() {
    for lock in [Lock::Etcd, Lock::Lease, Lock::Postgres, Lock::File] {
        for profile in lock.profiles() {
            let scenario = Scenario::of_seed(lock, 5, profile);
            let (first, again) = (run(&scenario), run(&scenario));
            assert!(!first.trace.is_empty() && !first.tally.faults.is_empty(), "nothing happens in {scenario:?}");
            assert_eq!((&first.trace, &first.tally), (&again.trace, &again.tally), "{scenario:?}");
            let calm = run(&Scenario { left_out: (0..first.tally.faults_planned).collect(), ..scenario });
            assert_eq!((calm.verdict, calm.tally.faults_planned), (Ok(()), first.tally.faults_planned));
            assert!(calm.tally.faults.is_empty());
        }
    }
}

#[test]
fn without_faults_the_first_leader_of_a_record_stays() {
    for (seed, lock) in (0..30).zip([Lock::Lease, Lock::Postgres, Lock::File].into_iter().cycle()) {
        let storm = Scenario::of_seed(lock, seed, FaultProfile::Storm);
        let calm = run(&Scenario { left_out: (0..100).collect(), bare: true, ..storm });
        assert_eq!((calm.verdict, calm.tally.terms), (Ok(()), 1), "{lock:?}, seed {seed}");
    }
}
