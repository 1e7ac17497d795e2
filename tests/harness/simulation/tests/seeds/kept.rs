//! The kept seeds. A change of the core or of a plan can give a seed another run, so each seed must prove that it still
//! reaches its situation.

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::ValueEnum as _;
use simulation::runner::{Batch, TRIALS, parse_left_out};
use simulation::{FaultProfile, Lock, Scenario, Simulated, run};

/// The top of `kept.txt` has the form of a line.
fn check(line: &str) -> Result<()> {
    let words: Vec<&str> = line.split_whitespace().take_while(|word| *word != "#").collect();
    let [what, lock, profile, seed, left_out @ .., proof] = &words[..] else { bail!("the line is too short") };
    let invalid = |why: String| anyhow!(why);
    let (lock, profile) = (Lock::from_str(lock, false), FaultProfile::from_str(profile, false));
    let scenario = Scenario {
        what: Simulated::from_str(what, false).map_err(invalid)?,
        left_out: left_out
            .iter()
            .map(|list| parse_left_out(list).map_err(invalid))
            .collect::<Result<Vec<_>>>()?
            .concat(),
        ..Scenario::of_seed(lock.map_err(invalid)?, seed.parse()?, profile.map_err(invalid)?)
    };
    let outcome = run(&scenario);
    outcome.verdict.map_err(|violation| anyhow!("{violation}\nTo repeat: {}", scenario.command()))?;
    let is_reached = match proof.split_once('=') {
        Some(("excuse", name)) => outcome.tally.excuses.keys().any(|excuse| excuse.name() == name),
        Some(("control", name)) => {
            let trial = TRIALS.iter().find(|trial| trial.control.name() == name).context("there is no such control")?;
            let seeds = scenario.seed..scenario.seed + 1;
            let batch = Batch::of(Scenario { control: Some(trial.control), ..scenario }, seeds);
            batch.play(&run).failure.is_some_and(|failure| failure.is_proof())
        }
        _ => bail!("the line must end with control=NAME or excuse=NAME"),
    };
    ensure!(is_reached, "the seed no longer reaches its situation: replace it with a seed that does, or remove it");
    Ok(())
}

#[test]
fn each_kept_seed_holds_and_still_reaches_its_situation() {
    let lines = include_str!("../../seeds/kept.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let failures: Vec<String> = lines.filter_map(|line| Some(format!("{line}\n{}", check(line).err()?))).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
