//! Every change, and every kind of workload.

use anyhow::{Result, ensure};

use super::release::{Outcome, Release};
use super::{
    Old, a_wrapped_program_starts_after_the_last_unwrapped_one, a_wrong_probe_and_a_falling_token_stop_the_rollout,
    change_and_roll_back, entries,
};

mod costs;
mod false_alarms;

/// Each part is a test, so that they run at once, and each ends within its time limit.
const PARTS: usize = 6;

macro_rules! parts {
    ($($name:ident = $part:literal),*) => {$(
        #[test]
        fn $name() -> Result<()> {
            every_change($part)
        }
    )*};
}

parts!(
    every_change_0 = 0,
    every_change_1 = 1,
    every_change_2 = 2,
    every_change_3 = 3,
    every_change_4 = 4,
    every_change_5 = 5
);

/// `BELLWETHER_CHANGES=etcd.tls,log` chooses the values whose names begin like that.
fn every_change(part: usize) -> Result<()> {
    let chosen = std::env::var("BELLWETHER_CHANGES").unwrap_or_default();
    let (mut number, mut failures) = (0, Vec::new());
    for entry in entries()? {
        let mut unchanged = None;
        let changes = entry.changes.iter().filter(|(name, _)| chosen.split(',').any(|start| name.starts_with(start)));
        for (name, value) in changes.flat_map(|(name, values)| values.iter().map(move |value| (name, value))) {
            number += 1;
            if number % PARTS != part {
                continue;
            }
            let release = unchanged.take().map_or_else(|| Release::install("one change", &entry.begins), Ok)?;
            match change_and_roll_back(&release, name, value) {
                Ok([outcome, rollback]) => {
                    release.scenario.write_down(&format!("{name}={value}: {outcome:?}; rollback: {rollback:?}"))?;
                    unchanged = (rollback == Outcome::Completed).then_some(release);
                }
                Err(error) => {
                    release.scenario.write_down(&format!("{name}={value}: FAILED: {error:#}"))?;
                    failures.push(format!("{name}={value} after {}", entry.begins));
                }
            }
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

const WORKLOADS: [(Old, &str); 4] = [
    (Old::Today, "Deployment"),
    (Old::Today, "StatefulSet"),
    (Old::Released, "Deployment"),
    (Old::Released, "StatefulSet"),
];

#[test]
fn the_probe_and_the_store_of_each_workload_change() -> Result<()> {
    WORKLOADS.into_iter().try_for_each(|(old, kind)| a_wrong_probe_and_a_falling_token_stop_the_rollout(old, kind))
}

#[test]
fn the_program_of_each_workload_is_wrapped() -> Result<()> {
    WORKLOADS.into_iter().try_for_each(|(old, kind)| a_wrapped_program_starts_after_the_last_unwrapped_one(old, kind))
}
