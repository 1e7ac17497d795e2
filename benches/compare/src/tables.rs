//! The tables of the report.

use std::time::Duration;

use crate::cost::Costs;
use crate::elector::Elector;
use crate::failover::{Origin, Trials};
use crate::floor::Floor;
use crate::growth::GrowthResult;
use crate::machine::Machine;
use crate::markdown::{Row, percentile, table};
use crate::poll::Polls;
use crate::requirements::{self, Requirement};
use crate::results::Results;
use crate::stats::{Times, mebibytes, megabytes, three_digits, whole, written};
use crate::{deputy, lock_tables, names, port, shards};

/// Each table that has figures, with the name of its marker in benches/compare/methods.md.
pub fn all(results: &Results) -> Vec<(String, String)> {
    let postgres = results.locks.as_ref().map(|locks| ("PostgreSQL".to_owned(), locks.postgres_version.clone()));
    let machine = machine(&results.machine, results.versions.iter().cloned().chain(postgres));
    let mut all = vec![("run".to_owned(), run(results)), ("machine".to_owned(), machine)];
    all.extend(results.locks.iter().flat_map(lock_tables::all));
    let mut add = |name: &str, text: String| all.push((name.to_owned(), text));
    for clean in &results.failover.clean {
        for origin in [Origin::Signal, Origin::Release] {
            let name = format!("SIGTERM, etcd {}, from {}", clean.storage.name(), origin.name());
            add(&name, failovers(&clean.trials, origin, Some(&clean.floor)));
        }
    }
    let (crash, floor) = (&results.failover.crash, results.failover.on_disk().map(|clean| &clean.floor));
    if !crash.is_empty() {
        add("kill -9, from the signal", failovers(crash, Origin::Signal, None));
        add("kill -9, from the lock's deletion", failovers(crash, Origin::Release, floor));
    }
    add("dead heir", table(&results.dead_heir, |(who, times)| percentiles("", who.name(), times)));
    let deletion = [
        ("until a watcher saw the deletion", &results.deletion.to_event),
        ("until the old leader answered 503", &results.deletion.to_503),
    ];
    let deletion = deletion.into_iter().filter(|(_, times)| !times.is_empty());
    add("deleted key", table(deletion, |(until, times)| percentiles("from sending the delete request", until, times)));
    if let Some(polls) = &results.polls {
        add("polls, highest rate", highest_rates(polls));
        add("polls, latency", latencies(polls));
    }
    if let Some(costs) = &results.costs {
        add("idle sidecars", idle(costs));
        add("size and start", programs(costs));
    }
    add("many candidates, failovers", table(&results.growth, growth_failovers));
    let left_out = results.left_out.iter().map(|why| format!("left out: {why}"));
    add("many candidates, idle", with_notes(table(&results.growth, growth_idle), left_out));
    add("requests to the API server", api_load(results));
    add("leader port, rates", port::rates(&results.port, |_| true));
    add("leader port, new connections", port::newcomers(&results.port));
    for (name, text) in results.names.iter().flat_map(names::tables::all).chain(shards::tables::all(&results.shards)) {
        add(name, text);
    }
    for (name, text) in deputy::tables::all(&results.deputies) {
        add(name, text);
    }
    add("deputy, busy machine", deputy::tables::busy(&results.busy));
    add("requirements", verdict(&requirements::of(results)));
    all.retain(|(_, text)| !text.is_empty());
    all
}

/// Adds each note as a paragraph.
pub fn with_notes(text: String, notes: impl IntoIterator<Item = String>) -> String {
    notes.into_iter().fold(text, |text, note| format!("{text}\n{note}\n"))
}

fn run(results: &Results) -> String {
    let (date, minutes, command) = (&results.date, results.took.as_secs().div_ceil(60), &results.command);
    let again = results
        .again
        .iter()
        .map(|it| format!("The part `{}` was measured again on {}, with Bellwether {}.", it.part, it.date, it.version));
    let quick = results.quick.then(|| "It was a quick run, so its figures mean nothing.".to_owned());
    let text = format!("This run began on {date}, and took {minutes} min:\n\n```sh\n{command}\n```\n");
    with_notes(text, again.chain(quick))
}

fn machine(machine: &Machine, versions: impl Iterator<Item = (String, String)>) -> String {
    let facts = [
        ("processor", machine.processor.clone()),
        ("cores", machine.cores.to_string()),
        ("memory", format!("{} GiB", three_digits(mebibytes(machine.memory) / 1024.0))),
        ("Linux", machine.kernel.clone()),
        ("file system of \"on disk\"", machine.file_system.clone()),
        ("append of 4 KiB and fdatasync there, median", written(machine.append)),
    ];
    let facts = table(facts, |(name, value)| vec![("machine", name.to_owned()), ("", value)]);
    facts + "\n" + &table(versions, |(name, version)| vec![("program or library", name), ("version", version)])
}

fn verdict(all: &[Requirement]) -> String {
    let table = table(all, |it| {
        vec![
            ("requirement", it.what.clone()),
            ("bound", it.formatted_bound()),
            ("measured", it.formatted_measurement()),
            ("holds", if it.holds() { "yes" } else { "**NO**" }.to_owned()),
        ]
    });
    format!("{} of {} requirements hold.\n\n{table}", all.iter().filter(|it| it.holds()).count(), all.len())
}

fn percentiles(title: &'static str, name: &str, times: &Times) -> Row {
    vec![
        (title, name.to_owned()),
        ("trials", times.len().to_string()),
        ("median", percentile(times, 50.0)),
        ("p95", percentile(times, 95.0)),
        ("p99", percentile(times, 99.0)),
        ("longest", percentile(times, 100.0)),
    ]
}

/// One row for each elector that has such times, after the rows of the floor.
fn failovers(trials: &[(Elector, Trials)], origin: Origin, floor: Option<&Floor>) -> String {
    let floors =
        floor.map(|it| [("floor", it.settled.clone()), ("floor, right after other requests", it.busy.clone())]);
    let electors = trials.iter().map(|(who, trials)| (who.name(), trials.times(origin)));
    let rows = floors.into_iter().flatten().chain(electors).filter(|(_, times)| !times.is_empty());
    table(rows, |(name, times)| {
        let mut row = percentiles("", name, &times);
        if let Some((median, floor)) = times.median().zip(floor.and_then(|floor| floor.settled.median())) {
            row.push(("median ÷ floor's", three_digits(median.div_duration_f64(floor))));
        }
        row
    })
}

fn highest_rates(polls: &Polls) -> String {
    let table = table(&polls.most, |it| {
        vec![
            ("", it.server.name().to_owned()),
            ("connections", it.connections.name().to_owned()),
            ("answers per second", whole(it.per_second)),
            ("answers per CPU second", whole(it.per_cpu_second)),
        ]
    });
    let bytes: Vec<String> = polls.answer_bytes.iter().map(|(it, bytes)| format!("{} {bytes}", it.name())).collect();
    with_notes(table, [format!("Bytes of an answer, headers included: {}.", bytes.join(", "))])
}

/// In microseconds below a millisecond.
pub fn latency(time: Option<Duration>) -> String {
    match time {
        Some(time) if time.as_millis() == 0 => format!("{} µs", three_digits(time.as_secs_f64() * 1e6)),
        time => time.map_or_else(String::new, written),
    }
}

fn latencies(polls: &Polls) -> String {
    table(&polls.at_rate, |it| {
        vec![
            ("", it.server.name().to_owned()),
            ("connections", it.connections.name().to_owned()),
            ("load", format!("{} %", it.part)),
            ("requests per second", whole(it.rate)),
            ("p50", latency(it.latency(50.0))),
            ("p99", latency(it.latency(99.0))),
            ("p99.9", latency(it.latency(99.9))),
            ("longest of all", latency(it.longest())),
            ("requests", whole(it.requests())),
        ]
    })
}

fn idle(costs: &Costs) -> String {
    let table = table(&costs.idle, |it| {
        vec![
            ("", it.elector.name().to_owned()),
            ("role", it.role.name().to_owned()),
            ("resident MiB", three_digits(mebibytes(it.held.resident))),
            ("of these anonymous", three_digits(mebibytes(it.held.anonymous))),
            ("CPU, % of a core", three_digits(it.cpu_percent)),
            ("CPU s per hour", three_digits(it.cpu_percent / 100.0 * 3600.0)),
            ("context switches per s", three_digits(it.context_switches)),
            ("threads", it.held.threads.to_string()),
            ("connections", it.held.connections.to_string()),
        ]
    });
    let ended = costs.ended.iter().map(|(who, role)| {
        format!("{} is missing as {}: it ended by itself while nothing happened.", who.name(), role.name())
    });
    with_notes(format!("While nothing happened for {} s:\n\n{table}", costs.idle_time.as_secs()), ended)
}

fn programs(costs: &Costs) -> String {
    let table = table(&costs.programs, |it| {
        vec![
            ("", it.elector.name().to_owned()),
            ("program MB", three_digits(megabytes(it.bytes))),
            ("first answer, median", percentile(&it.to_first_answer, 50.0)),
            ("p95", percentile(&it.to_first_answer, 95.0)),
            ("first 200, median", percentile(&it.to_first_200, 50.0)),
            ("p95", percentile(&it.to_first_200, 95.0)),
        ]
    });
    let image = match costs.image_bytes.map(megabytes).map(three_digits) {
        Some(size) => {
            format!("Bellwether's image holds {size} MB: the program, which needs no libraries, and the licences.")
        }
        None => "Bellwether's image was not built: run `make image-binary` first.".to_owned(),
    };
    with_notes(table, [image])
}

fn growth_failovers(it: &GrowthResult) -> Row {
    let (signal, release) = (it.trials.times(Origin::Signal), it.trials.times(Origin::Release));
    vec![
        ("elections × candidates", it.size.to_string()),
        ("failovers", signal.len().to_string()),
        ("from the signal, median", percentile(&signal, 50.0)),
        ("p95", percentile(&signal, 95.0)),
        ("from the lock's deletion, median", percentile(&release, 50.0)),
        ("p95", percentile(&release, 95.0)),
        ("transactions per failover", it.distinguishable_transactions().map_or_else(|| "—".to_owned(), three_digits)),
        ("watch events per failover", three_digits(it.watch_events)),
    ]
}

fn growth_idle(it: &GrowthResult) -> Row {
    vec![
        ("elections × candidates", it.size.to_string()),
        ("keep-alives per s", three_digits(it.keep_alives)),
        ("transactions per s", three_digits(it.idle_transactions)),
        ("etcd's CPU, % of a core", three_digits(it.etcd_cpu_percent)),
        ("etcd's resident MiB", three_digits(mebibytes(it.etcd.resident))),
        ("one candidate's resident MiB", three_digits(mebibytes(it.candidate_resident))),
    ]
}

pub fn api_load(results: &Results) -> String {
    table(&results.api_load, |it| {
        vec![
            ("", it.elector.name().to_owned()),
            ("Replicas", whole(it.candidates)),
            ("Requests per hour", whole(it.per_hour)),
            ("Extra requests per switchover", three_digits(it.per_failover.max(0.0))),
        ]
    })
}

#[test]
fn the_verdict_shows_a_requirement_that_is_missed() {
    let text = verdict(&requirements::of(&crate::fake::results())).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        text.starts_with("49 of 51 requirements hold.") && text.contains("| ≤ 3.00 × | 3.50 × | **NO** |"),
        "{text}"
    );
}
