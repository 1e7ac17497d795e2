//! The tables of the deputy.

use super::{Contestant, Deputies, Disturbance, Idle, Loss};
use crate::markdown::{Row, percentile, table};
use crate::stats::{mebibytes, three_digits, whole, written};

/// Each with the name of its marker.
pub fn all(it: &Deputies) -> [(&'static str, String); 5] {
    [
        ("defaults", failovers(it, Contestant::has_default_timings)),
        ("deputy, other timings", failovers(it, |who| !who.has_default_timings())),
        ("deputy, outages", outages(it)),
        ("deputy, changes", changes(it)),
        ("deputy, idle", idle(it)),
    ]
}

const fn title(loss: Loss) -> &'static str {
    match loss {
        Loss::Killed => "Killed",
        Loss::Frozen => "Frozen",
        Loss::CutOff => "Partitioned",
    }
}

fn failovers(deputies: &Deputies, is_shown: fn(Contestant) -> bool) -> String {
    table(deputies.failovers.iter().filter(|(who, _)| is_shown(*who)), |(who, losses)| {
        let trials = losses.first().map_or(0, |(_, times)| times.len());
        let mut row = vec![("", who.to_string()), ("Trials", trials.to_string())];
        row.extend(losses.iter().map(|(loss, times)| (title(*loss), percentile(times, 50.0))));
        let longest = losses.iter().filter_map(|(_, times)| times.percentile(100.0)).max();
        row.push(("Longest", longest.map_or_default(written)));
        row.push(("All replicas killed", deputies.total_loss(*who).map_or_default(written)));
        row
    })
}

fn outages(deputies: &Deputies) -> String {
    table(deputies.failovers.iter().map(|(who, _)| *who), |who| {
        let outages = || deputies.outages.iter().filter(|(of, ..)| *of == who);
        let mut row = vec![("", who.to_string())];
        row.extend(outages().map(|(_, loss, (_, it))| (title(*loss), written(it.gap))));
        row.extend(interruptions(outages().map(|(.., (_, it))| *it)));
        row
    })
}

fn interruptions(all: impl Iterator<Item = Disturbance> + Clone) -> Row {
    let terms: Option<usize> = all.clone().map(|it| it.new_terms).sum();
    let pauses: Option<u64> = all.map(|it| it.pauses).sum();
    vec![("New terms", terms.map_or_default(whole)), ("Leader stopped", pauses.map_or_default(whole))]
}

fn disturbance(first: Row, it: Disturbance) -> Row {
    [first, vec![("longest gap", written(it.gap))], interruptions([it].into_iter())].concat()
}

fn changes(deputies: &Deputies) -> String {
    table(&deputies.changes, |(who, change, (took, it))| {
        disturbance(
            vec![("", who.to_string()), ("event", change.to_string()), ("new deputy after", written(*took))],
            *it,
        )
    })
}

pub fn busy(results: &[(Contestant, Disturbance)]) -> String {
    table(results, |(who, it)| disturbance(vec![("", who.to_string())], *it))
}

fn idle(deputies: &Deputies) -> String {
    table(&deputies.idle, |(who, size, both)| {
        let pair = |of: &dyn Fn(&Idle) -> f64| both.each_ref().map(|it| three_digits(of(it))).join(" / ");
        vec![
            ("Without / with a deputy", who.to_string()),
            ("Replicas", whole(size)),
            ("Leader's CPU, % of a core", pair(&|it| it.leader_cpu_percent)),
            ("Standby's / deputy's CPU, %", pair(&|it| it.standby_cpu_percent)),
            ("Leader's private memory, MiB", pair(&|it| mebibytes(it.leader_memory))),
            ("Store requests per minute", pair(&|it| it.requests)),
        ]
    })
}
