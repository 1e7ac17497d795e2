//! The short tables of docs/benchmarks.md.
//!
//! A figure stands there once. etcd and a Lease are measured with the peers, and again with the other stores. The page
//! shows the first, which has more trials.

use crate::cost::{Costs, Role};
use crate::elector::Elector::{
    self, Bellwether, BellwetherAtOnce, BellwetherFile, BellwetherLease, BellwetherLeaseAtOnce, BellwetherPostgres,
    BellwetherQueue, ClientGo, ClientGoFast, EtcdElection, Javascript, ShedLock,
};
use crate::failover::{Origin, Trials};
use crate::growth::GrowthResult;
use crate::locks::{LockResult, Locks};
use crate::markdown::{Row, percentile, table};
use crate::poll::Polls;
use crate::results::Results;
use crate::stats::{Times, mebibytes, megabytes, three_digits, whole, written};
use crate::{deputy, lock_tables, names, port, shards, tables};

/// The electors of the page, in the order of its rows.
const ELECTORS: [Elector; 10] = [
    BellwetherFile,
    BellwetherPostgres,
    BellwetherLease,
    Bellwether,
    BellwetherQueue,
    ShedLock,
    ClientGo,
    ClientGoFast,
    EtcdElection,
    Javascript,
];

/// Each table with the name of its marker. `None` if a part of the run is missing.
pub fn all(results: &Results) -> Option<Vec<(&'static str, String)>> {
    let locks = results.locks.as_ref()?;
    // The smallest size, and those with a thousand replicas or more.
    let sizes = results.growth.iter().filter(|it| !(4..1000).contains(&it.size.processes()));
    let mut all = vec![
        ("machine", machine(results, locks)),
        ("time without a leader", table(gaps(results)?, failovers)),
        ("answers", answers(results.polls.as_ref()?)),
        ("idle sidecar", idle(results.costs.as_ref()?, locks)),
        ("load on etcd", table(sizes, load_on_etcd)),
        ("load on the API server", tables::api_load(results)),
        ("load on PostgreSQL", lock_tables::load(&locks.results)),
        ("leader port", port::rates(&results.port, |load| !load.starts_with("POST") && !load.starts_with("downloads"))),
    ];
    all.extend(names::tables::all(results.names.as_ref()?).into_iter().filter(|(name, _)| *name != "held names"));
    all.extend(shards::tables::all(&results.shards).into_iter().filter(|(name, _)| *name == "shards that move"));
    all.extend(deputy::tables::all(&results.deputies).into_iter().filter(|(name, _)| *name != "deputy, changes"));
    all.iter().all(|(_, text)| !text.is_empty()).then_some(all)
}

fn name(who: Elector) -> String {
    if who == BellwetherQueue { "Bellwether on etcd, queue".to_owned() } else { lock_tables::name(who) }
}

/// The results of an elector that is measured only in the comparison of the stores.
fn only_in(locks: &Locks, who: Elector) -> Option<&LockResult> {
    locks.results.iter().find(|it| it.elector == who && !Elector::ALL.contains(&who))
}

fn machine(results: &Results, locks: &Locks) -> String {
    let it = &results.machine;
    let (memory, append) = (three_digits(mebibytes(it.memory) / 1024.0), written(it.append));
    let versions = results.versions.iter().map(|(name, version)| format!("{name} {version}"));
    let versions: Vec<_> = versions.chain([format!("PostgreSQL {}", locks.postgres_version)]).collect();
    let is_of_this_run = |version: &String| results.versions.iter().any(|(_, ours)| ours == version);
    let again = results.again.iter().filter(|it| it.date != results.date || !is_of_this_run(&it.version));
    let again = again.map(|it| (format!("part `{}`", it.part), format!("{}, {}", it.date, it.version)));
    let facts = [
        ("Date", results.date.clone()),
        ("Machine", format!("{}, {} cores, {memory} GiB", it.processor, it.cores)),
        ("Disk", format!("{}, {append} to append and flush 4 KiB", it.file_system)),
        ("Versions", versions.join("; ")),
    ];
    let facts = facts.into_iter().map(|(what, fact)| (what.to_owned(), fact)).chain(again);
    table(facts, |(what, fact)| vec![("", what), ("Run", fact)])
}

/// How long one elector's replicas have no leader.
pub struct Gaps {
    pub name: String,
    pub is_bellwether: bool,
    pub stops: Times,
    stops_at_once: Times,
    pub crashes: Times,
}

/// `None` if a part of the run is missing.
pub fn gaps(results: &Results) -> Option<Vec<Gaps>> {
    let (locks, stops, crashes) =
        (results.locks.as_ref()?, &results.failover.on_disk()?.trials, &results.failover.crash);
    let times = |all: &[(Elector, Trials)], who| {
        all.iter().find(|(it, _)| *it == who).map_or_default(|(_, trials)| trials.times(Origin::Signal))
    };
    let all = ELECTORS.map(|who| {
        let other = only_in(locks, who);
        let (stops, stops_at_once) = match (who, other) {
            (ShedLock, Some(it)) => (it.stops.clone(), Times::default()),
            (_, Some(it)) => (it.stops.clone(), it.stops_at_once.clone()),
            (Bellwether, _) => (times(stops, who), times(stops, BellwetherAtOnce)),
            (BellwetherLease, _) => (times(stops, who), times(stops, BellwetherLeaseAtOnce)),
            (BellwetherQueue, _) => (Times::default(), times(stops, who)),
            _ => (times(stops, who), Times::default()),
        };
        let crashes = other.map_or_else(|| times(crashes, who), |it| it.crashes.clone());
        let is_bellwether =
            matches!(who, BellwetherFile | BellwetherPostgres | BellwetherLease | Bellwether | BellwetherQueue);
        Gaps { name: name(who), is_bellwether, stops, stops_at_once, crashes }
    });
    (!crashes.is_empty()).then(|| all.into())
}

fn failovers(it: Gaps) -> Row {
    vec![
        ("", it.name),
        ("Trials", it.crashes.len().to_string()),
        ("SIGTERM just after a 200", percentile(&it.stops, 50.0)),
        ("SIGTERM, no valid 200", percentile(&it.stops_at_once, 50.0)),
        ("`kill -9`", percentile(&it.crashes, 50.0)),
        ("Longest after `kill -9`", percentile(&it.crashes, 100.0)),
    ]
}

fn answers(polls: &Polls) -> String {
    table(&polls.most, |it| {
        let half = polls.at_half_load(it.server, it.connections);
        let latency = |percent| tables::latency(half.and_then(|half| half.latency(percent)));
        vec![
            ("", it.server.name().to_owned()),
            ("Connections", it.connections.name().to_owned()),
            ("Requests per second", whole(it.per_second)),
            ("Median latency", latency(50.0)),
            ("p99 latency", latency(99.0)),
        ]
    })
}

fn idle(costs: &Costs, locks: &Locks) -> String {
    let rows = ELECTORS.into_iter().filter(|who| *who != ClientGoFast).filter_map(|who| {
        let leader = costs.idle.iter().find(|it| (it.elector, it.role) == (who, Role::Leader));
        let resident = leader.map(|it| it.held.resident).or_else(|| Some(only_in(locks, who)?.resident))?;
        Some((who, resident, leader.map(|it| it.cpu_percent)))
    });
    let table = table(rows, |(who, resident, cpu)| {
        vec![
            ("", name(who)),
            ("Resident memory, MiB", three_digits(mebibytes(resident))),
            ("CPU, % of a core", cpu.map_or_default(three_digits)),
        ]
    });
    let image = costs.image_bytes.map(|bytes| format!("Image size: {} MB.", three_digits(megabytes(bytes))));
    tables::with_notes(table, image)
}

fn load_on_etcd(it: &GrowthResult) -> Row {
    vec![
        ("Elections × replicas", it.size.to_string()),
        ("Keep-alives per s", three_digits(it.keep_alives)),
        ("Transactions per s", three_digits(it.idle_transactions)),
        ("etcd's CPU, % of a core", three_digits(it.etcd_cpu_percent)),
        ("etcd's memory, MiB", three_digits(mebibytes(it.etcd.resident))),
        ("Time without a leader", percentile(&it.trials.times(Origin::Signal), 50.0)),
    ]
}

#[test]
fn each_row_of_the_failovers_comes_from_the_part_with_more_trials() {
    let text = crate::markdown::unpadded(&all(&crate::fake::results()).unwrap()[1].1);
    for row in [
        "| Bellwether on etcd | 3 | 1.01 s | 5.00 ms | 15.0 s | 30.0 s |",
        "| Bellwether on PostgreSQL | 3 | 1.02 s | 20.0 ms | 12.0 s | 24.0 s |",
        "| client-go 15/10/2 s | 3 | 1.20 s | | 15.2 s | 30.4 s |",
    ] {
        assert!(text.contains(row), "{row} is not in\n{text}");
    }
}
