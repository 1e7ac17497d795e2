//! How many locks many owners get per second on etcd, through sidecars and with Go's `concurrency.Mutex`.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use support::etcd::EtcdCluster;
use support::{Moment, Sidecar};

use super::{Amount, Worker, new_etcd, sidecar_on};
use crate::environment::Programs;
use crate::machine::said;
use crate::stats::median;

const OWNERS: usize = 64;
const CONTENDERS: usize = 8;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Rate {
    /// The median of the rounds.
    pub per_second: f64,
    /// The fewest locks of an owner in any round, divided by the mean of that round.
    pub smallest_share: f64,
}

pub(super) fn a_name_each(programs: &Programs, amount: Amount) -> Result<[Rate; 2]> {
    let etcd = new_etcd()?;
    let sidecar = sidecar_on(&etcd, programs, 0)?;
    let owners: Vec<_> = (0..OWNERS).map(|owner| (&sidecar, format!("import-{owner}"))).collect();
    in_turns(amount, || counts(&owners, "", amount.round), go(programs, &etcd, OWNERS, amount))
}

pub(super) fn one_name(programs: &Programs, amount: Amount) -> Result<[Rate; 2]> {
    let etcd = new_etcd()?;
    let sidecars = (0..CONTENDERS).map(|number| sidecar_on(&etcd, programs, number)).collect::<Result<Vec<_>>>()?;
    let owners: Vec<_> = sidecars.iter().map(|sidecar| (sidecar, "import".to_owned())).collect();
    let mut go = go(programs, &etcd, CONTENDERS, amount);
    go.arg("-contend");
    in_turns(amount, || counts(&owners, "&wait=10s", amount.round), go)
}

fn go(programs: &Programs, etcd: &EtcdCluster, owners: usize, amount: Amount) -> Command {
    let mut command = Command::new(programs.go.join("etcd-mutex"));
    command.args([
        "-endpoint",
        &etcd.endpoint(0),
        "-owners",
        &owners.to_string(),
        "-for",
        &format!("{:?}", amount.round),
    ]);
    command
}

fn in_turns(amount: Amount, ours: impl Fn() -> Result<Vec<u32>>, mut go: Command) -> Result<[Rate; 2]> {
    let mut rounds = [Vec::new(), Vec::new()];
    for _ in 0..amount.rounds {
        rounds[0].push(ours()?);
        rounds[1].push(said(&mut go)?.lines().map(str::parse).collect::<Result<_, _>>()?);
    }
    Ok(rounds.map(|rounds| Rate::of(&rounds, amount.round)))
}

/// How many locks each owner has had.
fn counts(owners: &[(&Sidecar, String)], parameters: &str, length: Duration) -> Result<Vec<u32>> {
    let end = Moment::now().after(length);
    std::thread::scope(|scope| {
        let start = |(sidecar, name): &(&Sidecar, String)| {
            let (mut worker, name) = (Worker::of(sidecar), name.clone());
            scope.spawn(move || {
                let mut cycles =
                    std::iter::from_fn(|| (Moment::now() < end).then(|| worker.take_and_release(&name, parameters)));
                cycles.try_fold(0, |count, cycle| cycle.map(|()| count + 1))
            })
        };
        let threads: Vec<_> = owners.iter().map(start).collect();
        threads.into_iter().map(|thread| thread.join().ok().context("an owner has panicked")?).collect()
    })
}

impl Rate {
    fn of(rounds: &[Vec<u32>], length: Duration) -> Self {
        let sum = |counts: &Vec<u32>| f64::from(counts.iter().sum::<u32>());
        // What all would have had if each had got as few as the least.
        let least = |counts: &Vec<u32>| sum(&vec![counts.iter().copied().min().unwrap_or(0); counts.len()]);
        Self {
            per_second: median(rounds.iter().map(sum).collect()).unwrap_or_default() / length.as_secs_f64(),
            smallest_share: rounds.iter().map(|counts| least(counts) / sum(counts)).fold(1.0, f64::min),
        }
    }
}

#[test]
fn the_share_is_that_of_the_worst_round() {
    let rate = Rate::of(&[vec![10, 10], vec![10, 30], vec![30, 30]], Duration::from_secs(2));
    assert_eq!((rate.per_second, rate.smallest_share), (20.0, 0.5));
}
