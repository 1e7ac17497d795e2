//! All faults together: five sidecars, three etcd members, and a seed that decides what is broken when. At the end all
//! answers are judged.
//!
//! `make faults DURATION=10m` is the long run. It writes its report to `target/faults`. `SEED=…` repeats an order of
//! faults, and `ONLY='sidecar killed,no space'` runs only these faults.

mod catalogue;
#[cfg(feature = "sabotage")]
mod control;
mod counter;
mod heal;
mod judge;
mod lane;
mod limits;
mod observers;
mod report;
mod run;
mod scene;
mod strike;
mod theft;
mod timeline;
mod trial;
mod verdict;
mod witness;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::lab::inside;

use catalogue::FaultKind;
use run::{RunPlan, run};
use support::Random;

/// For how long a round of `make soak` starts new trials.
const SOAK: Duration = Duration::from_secs(600);

/// Reads a duration such as `90s`, `10m` or `1h`.
fn duration_of(text: &str) -> Result<Duration> {
    let (number, unit) = text.split_at(text.len().saturating_sub(1));
    let number: u64 = number.parse().with_context(|| format!("{text} is not a duration such as 90s, 10m or 1h"))?;
    match unit {
        "s" => Ok(Duration::from_secs(number)),
        "m" => Ok(Duration::from_secs(60 * number)),
        "h" => Ok(Duration::from_secs(3600 * number)),
        unit => anyhow::bail!("{text}: {unit:?} is not a unit; use s, m or h"),
    }
}

fn kind_of(name: &str) -> Result<FaultKind> {
    let found = FaultKind::ALL.into_iter().find(|kind| kind.name() == name);
    let names = || FaultKind::ALL.map(FaultKind::name).join(", ");
    found.with_context(|| format!("{name:?} is not a fault; the faults are: {}", names()))
}

fn plan() -> Result<RunPlan> {
    let variable = |name: &str| std::env::var(name).ok().filter(|text| !text.is_empty());
    let duration = match variable("BELLWETHER_FAULTS_DURATION") {
        Some(text) => duration_of(&text)?,
        None => SOAK,
    };
    let seed = match variable("BELLWETHER_FAULTS_SEED") {
        Some(text) => text.parse().with_context(|| format!("BELLWETHER_FAULTS_SEED={text} is not a number"))?,
        None => Random::new_seed(),
    };
    let kinds = match variable("BELLWETHER_FAULTS_ONLY") {
        Some(text) => text.split(',').map(|name| kind_of(name.trim())).collect::<Result<_>>()?,
        None => FaultKind::ALL.to_vec(),
    };
    let folder = variable("BELLWETHER_FAULTS_FOLDER").unwrap_or_else(|| "target/faults/short".to_owned());
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    Ok(RunPlan { duration, seed, kinds, folder })
}

#[test]
fn whatever_breaks_alone_or_together_at_most_one_leads_and_somebody_leads_again() -> Result<()> {
    inside("mixed::whatever_breaks_alone_or_together_at_most_one_leads_and_somebody_leads_again", async || {
        let plan = plan()?;
        let found = run(&plan).await?;
        ensure!(found.is_empty(), "seed {}: {} violations:\n{}", plan.seed, found.len(), found.join("\n"));
        Ok(())
    })
}
