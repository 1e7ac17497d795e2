//! `make bench`: Bellwether and its peers, measured side by side in one run.
//!
//! benches/compare/methods.md and, in short, docs/benchmarks.md and benches/README.md describe each method by hand,
//! with its intervals and amounts. Change them together with the code.

mod amounts;
mod api_load;
mod args;
mod cost;
mod dead_heir;
mod deletion;
mod deputy;
mod elector;
mod environment;
mod etcd_metrics;
mod failover;
#[cfg(test)]
mod fake;
mod floor;
mod group;
mod growth;
mod load;
mod lock_tables;
mod locks;
mod machine;
mod markdown;
mod names;
mod page;
mod page_plots;
mod page_tables;
mod plot;
mod poll;
mod port;
mod postgres;
mod process_cost;
mod report;
mod requirements;
mod results;
mod shards;
mod stats;
mod tables;
mod watcher;

use std::path::Path;

use anyhow::{Context as _, Result};
use clap::{Parser as _, ValueEnum as _};
use support::Moment;

use crate::args::{Args, Command, Part};
use crate::environment::Programs;
use crate::growth::SizeOutcome;
use crate::machine::Machine;
use crate::results::{RemeasuredPart, Results};

fn main() -> Result<()> {
    let args = Args::parse();
    #[expect(deprecated, reason = "the same provider as in crates/net/src/crypto.rs")]
    rustls::crypto::ring::default_provider().install_default().expect("nothing has installed another yet");
    if let Some(Command::Load(load)) = &args.command {
        println!("{}", serde_json::to_string(&load::run(load)?)?);
        return Ok(());
    }
    let results = if args.report_from.is_some() { Results::load(args.results_file())? } else { measure(&args)? };
    for (name, table) in tables::all(&results) {
        println!("## {name}\n\n{table}");
    }
    let folder = args.results_file().parent().context("the results are in no folder")?;
    eprintln!("The report is in {}", report::write(folder, &results)?.display());
    if args.is_for_docs() {
        page::write(Path::new("."), &results)?;
    }
    Ok(())
}

/// Saves the results after each part, because a run takes long.
fn measure(args: &Args) -> Result<Results> {
    let programs = Programs::find(args.needs_peers())?;
    let (file, begun) = (args.results_file(), Moment::now());
    let mut results = earlier_or_empty_results(args, &programs)?;
    let amount = args.failovers();
    for part in Part::value_variants().iter().filter(|it| args.includes(**it)) {
        match part {
            Part::Poll => results.polls = Some(poll::measure(&programs, args.choose(poll::AMOUNTS))?),
            Part::Cost => results.costs = Some(cost::measure(&programs, args.choose(cost::AMOUNTS))?),
            Part::Stops => {
                results.failover.clean = failover::stops(&programs, amount)?;
                results.deletion = deletion::measure(&programs, amount.trials)?;
                if !amount.alone {
                    results.dead_heir = dead_heir::measure(&programs, amount.reduced_stops())?;
                }
            }
            Part::Crashes => results.failover.crash = failover::crashes(&programs, amount)?,
            Part::Growth => grow(args, &programs, &mut results)?,
            Part::ApiServer => results.api_load = api_load::measure(&programs, args.choose(api_load::AMOUNTS))?,
            Part::Port => results.port = port::measure(&programs, args.choose(port::AMOUNTS))?,
            Part::Names => results.names = Some(names::measure(&programs, args.choose(names::AMOUNTS))?),
            Part::Shards => results.shards = shards::measure(&programs, args.stores(), args.choose(shards::AMOUNTS))?,
            Part::Deputy => results.deputies = deputy::measure(&programs, args.choose(deputy::AMOUNTS))?,
            Part::Busy => results.busy = deputy::measure_busy(&programs, args.choose(deputy::BUSY_TIMES))?,
            Part::Locks => results.locks = Some(locks::measure(&programs, args.choose(locks::AMOUNTS))?),
        }
        // A part that is measured again does not change how long the whole run took.
        if args.again.is_none() {
            results.took = Moment::now().since(begun);
        }
        results.save(file)?;
        eprintln!("{part:?}: in {}", file.display());
    }
    Ok(results)
}

/// The command that the user has typed.
fn command() -> String {
    let typed = std::env::args().skip(1).collect::<Vec<_>>().join(" ");
    if typed.is_empty() { "make bench".to_owned() } else { format!("make bench ARGS='{typed}'") }
}

/// A part that is measured again goes into the results of the last whole run.
fn earlier_or_empty_results(args: &Args, programs: &Programs) -> Result<Results> {
    let date = machine::today();
    let Some(part) = args.again else {
        let (command, machine, versions) =
            (command(), Machine::this()?, machine::versions(programs, args.needs_peers())?);
        return Ok(Results { date, command, quick: args.quick, machine, versions, ..Results::default() });
    };
    let mut results = Results::load(args.results_file())?;
    let part = part.to_possible_value().context("the part has no name")?.get_name().to_owned();
    results.again.retain(|it| it.part != part);
    results.again.push(RemeasuredPart { part, date, version: machine::our_version(programs)? });
    Ok(results)
}

/// Saves the results after each size, because a large size takes long and may fail.
fn grow(args: &Args, programs: &Programs, results: &mut Results) -> Result<()> {
    (results.growth, results.left_out) = (Vec::new(), Vec::new());
    for size in args.sizes() {
        eprintln!("growth, {size}");
        match growth::try_size(programs, size, args.choose(growth::AMOUNTS))? {
            SizeOutcome::Measured(one) => results.growth.push(one),
            SizeOutcome::LeftOut(why) => results.left_out.push(why),
        }
        results.save(args.results_file())?;
    }
    Ok(())
}
