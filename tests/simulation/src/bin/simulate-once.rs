//! `make simulate-once`: scheduled jobs on machines that fail, one run for each seed.

use std::process::ExitCode;

use bellwether_core::protections::Protection;
use clap::Parser;
use simulation::once::{DrawJobPlan, JobPlan, JobTally, ONCE_TRIALS, play};
use simulation::turn_off;

/// Plays simulated crontabs with the shipped rules and the shipped runner of `bellwether once`. The store, the
/// networks, the clocks and the machines fail.
///
/// Exit code 0: no invariant broke. With --control it is the other way round: 0 when the missing rule was detected.
#[derive(Debug, Parser)]
#[command(name = "simulate-once")]
struct SimulateOnceArguments {
    /// How many seeds. Each plays twelve scheduled times, without and with failovers, and every tenth also plays a year.
    #[arg(long, value_name = "NUMBER", default_value_t = 10_000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    from: u64,
    /// Remove a rule, and check that the simulation detects it: no-run-compare, no-run-wait, no-run-report,
    /// no-schedule, no-lost-writes or no-failover-wait.
    #[arg(long, value_name = "NAME", value_parser = control)]
    control: Option<Protection>,
}

fn control(name: &str) -> Result<Protection, String> {
    let controls = ONCE_TRIALS.map(|(protection, ..)| protection);
    let found = controls.into_iter().find(|protection| protection.name() == name);
    found.ok_or_else(|| format!("choose one of {}", controls.map(Protection::name).join(", ")))
}

fn main() -> ExitCode {
    let SimulateOnceArguments { seeds, from, control } = SimulateOnceArguments::parse();
    turn_off(control);
    let seeds = from..from.saturating_add(seeds);
    let years = seeds.start.div_ceil(10)..seeds.end.div_ceil(10);
    for (name, plan, seeds) in [
        ("short runs", JobPlan::short as DrawJobPlan, seeds.clone()),
        ("runs with failovers", JobPlan::failovers, seeds),
        ("years", JobPlan::year, years),
    ] {
        let mut total = JobTally::default();
        for seed in seeds.clone() {
            match play(plan(seed)) {
                Ok(figures) => total += figures,
                Err(broken) => {
                    println!("{name}: number {seed} broke {}: {}", broken.invariant, broken.what);
                    return ExitCode::from(u8::from(control.is_none()));
                }
            }
        }
        let JobTally { succeeded, told, report_lost, not_judged, taken_over, repeated, .. } = total;
        println!("{} {name}, {} scheduled times", seeds.count(), succeeded + told + report_lost + not_judged);
        println!("{succeeded:>10}  ended well");
        println!("{told:>10}  did not, with a message");
        println!("{report_lost:>10}  did not, and the start with the report died or lost the store");
        println!("{not_judged:>10}  did not, and no start could know: --every, no run before, or none after");
        println!("{taken_over:>10}  takeovers");
        println!("{repeated:>10}  runs repeated with --again");
        let JobTally { failovers, restored, excused_starts, excused_overlaps, .. } = total;
        if failovers > 0 {
            println!("{failovers:>10}  failovers");
            println!("{restored:>10}  writes that went on from a lost one");
            println!(
                "{excused_starts:>10}  starts too many, after a lost start that the next writer had not seen or could not use"
            );
            println!("{excused_overlaps:>10}  commands beside another one, after such a start or renewal");
        }
    }
    println!("violations: 0");
    ExitCode::from(u8::from(control.is_some()))
}
