//! `make simulate-locks`: locks by name and shards on machines that fail, one run for each seed and store.

use std::collections::BTreeSet;
use std::process::ExitCode;

use bellwether_core::model::StoreKind;
use bellwether_core::protections::Protection;
use clap::Parser;
use lock_proof::simulation::{CONTROLS, Run, SHARD_CONTROLS, STORES, Tally};

/// How many of its last events a run that fails prints.
const EVENTS_SHOWN: usize = 40;

/// Plays locks by name with the shipped core. The store, the networks, the clocks, the machines and the clients fail.
///
/// Exit code 0: no promise broke. With --control it is the other way round: 0 when the missing rule was detected.
#[derive(Debug, Parser)]
#[command(name = "simulate-locks")]
struct Arguments {
    /// How many seeds for each store.
    #[arg(long, value_name = "NUMBER", default_value_t = 1000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    from: u64,
    /// Play only this seed, and print all its events.
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// Play only this store: file, postgres, lease or etcd.
    #[arg(long, value_name = "STORE", value_parser = store)]
    lock: Option<StoreKind>,
    /// Let the machines also share the shards of a group.
    #[arg(long)]
    shards: bool,
    /// Remove a rule, and check that the simulation detects it. A wrong name lists all.
    #[arg(long, value_name = "NAME", value_parser = control)]
    control: Option<(Protection, StoreKind)>,
}

fn store(name: &str) -> Result<StoreKind, String> {
    let found = STORES.into_iter().find(|(known, _)| *known == name);
    found.map(|(_, kind)| kind).ok_or_else(|| format!("choose one of {}", STORES.map(|(name, _)| name).join(", ")))
}

fn control(name: &str) -> Result<(Protection, StoreKind), String> {
    let all = || CONTROLS.into_iter().chain(SHARD_CONTROLS).map(|(protection, kind, _)| (protection, kind));
    let names = || all().map(|(protection, _)| protection.name()).collect::<BTreeSet<_>>();
    all().find(|(it, _)| it.name() == name).ok_or_else(|| format!("choose one of {:?}", names()))
}

fn main() -> ExitCode {
    let Arguments { seeds, from, seed: only, lock, shards, control } = Arguments::parse();
    let (lock, control) = (lock.or(control.map(|(_, kind)| kind)), control.map(|(protection, _)| protection));
    let seeds = only.map_or(from..from.saturating_add(seeds), |seed| seed..seed.saturating_add(1));
    for (name, kind) in STORES.into_iter().filter(|(_, kind)| lock.is_none_or(|lock| lock == *kind)) {
        let mut tally = Tally::new();
        for seed in seeds.clone() {
            let run = Run { kind, has_shards: shards, seed, control };
            let verdict = run.play(&mut tally);
            if only.is_some() || verdict.is_err() {
                let events = run.events();
                let skipped = if only.is_some() { 0 } else { events.len().saturating_sub(EVENTS_SHOWN) };
                println!("{}", events[skipped..].join("\n"));
            }
            if let Err(violation) = verdict {
                let without = control.map(|it| format!(" CONTROL={}", it.name())).unwrap_or_default();
                let arguments = if shards { " ARGS=--shards" } else { "" };
                println!("{violation}\nall events: make simulate-locks LOCK={name} SEED={seed}{without}{arguments}");
                return ExitCode::from(u8::from(control.is_none()));
            }
        }
        println!("{name}: {} runs", seeds.end - seeds.start);
        for (what, count) in tally {
            println!("{count:>10}  {what}");
        }
    }
    println!("violations: 0");
    ExitCode::from(u8::from(control.is_some()))
}
