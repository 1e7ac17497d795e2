//! The report of a run: figures in the test's output, and with a folder a page in Markdown and a picture.

use std::fs;
use std::time::Duration;

use anyhow::Result;

use super::judge::OverlapTime;
use super::lane::Lane;
use super::results::{Trial, summary};
use super::{Fault, Plan, Results, timeline};
use crate::{Moment, figure};

const WORDS: &str = "*Certain* overlap: two sidecars led at the same time, no matter when between request and answer each \
    of them decided. *Possible* overlap: the answers do not rule it out. *Theft*: the lock of a leader goes although it has \
    not released it. Two leaders may overlap only if an operator revokes its lease, or changes its key in a queue: until \
    the watch event arrives, but not after `until`.";
const TABLE_HEAD: &str = "| fault | what is done | trials | failovers | thefts | overlap: certain / possible | longest \
    without a leader / its bound |\n|---|---|---:|---:|---:|---:|---:|";

pub fn publish<S>(plan: &Plan, faults: &[Fault<S>], results: &Results) -> Result<()> {
    let counts = results.counts.iter().map(|(what, count)| (what.as_str(), count.to_string()));
    let longest = results.longest.iter().map(|(what, took)| (what.as_str(), format!("at most {took:.3?}")));
    let own = [("totals", totals(results)), ("polling", polling(&results.lanes))];
    let figures: Vec<_> = own.into_iter().chain(counts).chain(longest).collect();
    for (what, value) in &figures {
        figure(what, value);
    }
    let Some(folder) = &plan.folder else { return Ok(()) };
    let violation = |(violation, number)| format!("{number}. {violation} ([logs]({}))\n", log_of(number));
    let trial = |trial: &Trial| format!("- {:.0?}: {}\n", trial.begin.since(results.begin), summary(trial));
    let (alone, mixed): (Vec<_>, Vec<_>) = results.trials.iter().partition(|trial| trial.faults.len() == 1);
    let parts = [
        format!("# Random faults with `--lock {}`", plan.lock),
        figures.iter().map(|(what, value)| format!("- {what}: {value}")).collect::<Vec<_>>().join("\n"),
        results.violations.iter().zip(1..).map(violation).collect(),
        format!("Picture: [timeline.svg](timeline.svg). To repeat: `{}`", plan.command()),
        WORDS.to_owned(),
        format!("## Single faults\n\n{}", table(faults, &alone)),
        format!("## Two or three faults together\n\n{}", table(faults, &mixed)),
        format!("## Every trial\n\n{}", results.trials.iter().map(trial).collect::<String>()),
    ];
    fs::write(folder.join("report.md"), parts.join("\n\n"))?;
    fs::write(folder.join("timeline.svg"), timeline::svg(results))?;
    figure("report", folder.join("report.md").display());
    Ok(())
}

/// The name of the file with the logs of this violation.
pub fn log_of(number: usize) -> String {
    format!("violation-{number}.log")
}

fn totals(results: &Results) -> String {
    let (mut together, mut stolen, mut faults, mut failovers) = (results.between, OverlapTime::default(), 0, 0);
    for trial in &results.trials {
        together += trial.seen.together;
        stolen += trial.seen.stolen;
        faults += trial.faults.iter().filter(|strike| !strike.has_missed).count();
        failovers += trial.seen.failovers;
    }
    format!(
        "{} trials in {:.0?}; {faults} faults, {failovers} failovers; at most {:.2?} without a leader; overlap, certain / \
         possible: {together}, by theft {stolen}; {} violations",
        results.trials.len(),
        Moment::now().since(results.begin),
        results.trials.iter().map(|trial| trial.seen.leaderless).max().unwrap_or_default(),
        results.violations.len(),
    )
}

fn polling(lanes: &[Lane]) -> String {
    let sum = |count: fn(&Lane) -> u64| lanes.iter().map(count).sum::<u64>();
    format!(
        "{} requests to `/leader`, {} of them answered 200. Of {} requests that followed an answered one, {} were sent \
         within 5 ms of it. The longest such interval was {:.0?}.",
        sum(|lane| lane.spans.iter().map(|span| span.samples).sum()),
        sum(|lane| lane.leading().map(|span| span.samples).sum()),
        sum(|lane| lane.intervals),
        sum(|lane| lane.prompt_intervals),
        lanes.iter().map(|lane| lane.longest_interval).max().unwrap_or_default(),
    )
}

/// One row for each fault, also for those that the run was too short for.
fn table<S>(faults: &[Fault<S>], trials: &[&Trial]) -> String {
    let mut rows = vec![TABLE_HEAD.to_owned()];
    for Fault { name, means, .. } in faults {
        let was_struck = |trial: &&Trial| trial.faults.iter().any(|strike| strike.name == *name && !strike.has_missed);
        let struck: Vec<_> = trials.iter().copied().filter(was_struck).collect();
        rows.push(format!("| {name} | {means} | {} |", cells(&struck)));
    }
    rows.push(format!("| **all** | each trial once | {} |", cells(trials)));
    rows.join("\n")
}

fn cells(trials: &[&Trial]) -> String {
    let share = |(longest, bound): &(Duration, Duration)| longest.div_duration_f64(*bound);
    let times = trials.iter().filter_map(|trial| Some((trial.seen.leaderless, trial.bound?)));
    let (longest, bound) = times.max_by(|a, b| share(a).total_cmp(&share(b))).unwrap_or_default();
    let (mut overlap, mut failovers, mut thefts) = (OverlapTime::default(), 0, 0);
    for Trial { seen, .. } in trials {
        overlap += seen.together;
        overlap += seen.stolen;
        failovers += seen.failovers;
        thefts += seen.thefts;
    }
    let (longest, bound) = (longest.as_secs_f64(), bound.as_secs_f64());
    format!("{} | {failovers} | {thefts} | {overlap} | {longest:.2} / {bound:.2} s", trials.len())
}
