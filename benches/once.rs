//! `make bench-once`: three replicas request scheduled runs from their sidecars, one after another, on etcd, a file
//! and PostgreSQL. Then `ShedLock` does the same. Arguments: the path of bellwether, and the number of runs.

#![expect(clippy::print_stdout, reason = "stdout is what the figures are for")]

use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use support::etcd::EtcdServer;
use support::postgres::{Postgres, PostgresOptions, USER};
use support::{HttpClient, Moment, Sidecar, SidecarOptions};

const REPLICAS: usize = 3;
/// Not the database from which the transactions are counted.
const DATABASE: &str = "jobs";
const DAY: SignedDuration = SignedDuration::from_hours(24);
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
struct RequestTimes {
    granted: Vec<Duration>,
    refused: Vec<Duration>,
    ended: Vec<Duration>,
}

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    let binary = arguments.next().context("the first argument is the path of bellwether")?;
    let runs: u32 = arguments.next().context("the second argument is the number of runs")?.parse()?;
    ensure!(runs > 0, "the number of runs must be at least 1");
    let shedlock =
        std::env::var("BELLWETHER_SHEDLOCK").context("BELLWETHER_SHEDLOCK is not set: use make bench-once")?;
    println!("{runs} scheduled runs: three replicas request each run, and the one that gets it reports its end");
    print_row("", &["transactions", "yes, ms", "no, ms", "end, ms"]);
    let measure = |name: &str, endpoints: &[String], flags: &[&str], transactions: &dyn Fn() -> Result<Option<f64>>| {
        let before = transactions()?;
        let options = |number| SidecarOptions::new(&binary, &format!("web-{number}"), endpoints).with(flags);
        let [granted, refused, ended] = medians(options, runs)?.map(|millis| format!("{millis:.3}"));
        let each = transactions()?.zip(before).map(|(after, before)| (after - before) / f64::from(runs));
        print_row(
            name,
            &[&each.map_or_else(|| "-".to_owned(), |each| format!("{each:.1}")), &granted, &refused, &ended],
        );
        anyhow::Ok(())
    };

    let runtime = tokio::runtime::Runtime::new()?;
    let etcd = runtime.block_on(EtcdServer::start())?;
    let address = etcd.client_address(0).parse()?;
    measure("Bellwether, etcd", &etcd.endpoints(), &[], &|| etcd_transactions(address).map(Some))?;
    drop(etcd);

    let folder = tempfile::tempdir()?;
    let lock_dir = folder.path().join("locks").display().to_string();
    measure("Bellwether, file", &[], &["--lock", "file", "--lock-dir", &lock_dir], &|| Ok(None))?;

    let access = [&*format!("host all {USER} 127.0.0.1/32 trust")];
    let postgres =
        Postgres::start_with(&PostgresOptions { access: &access, settings: &["fsync = on"], ..Default::default() })?;
    postgres.sql(&format!("CREATE DATABASE {DATABASE} OWNER {USER}; CHECKPOINT"))?;
    let database = format!("{}/{DATABASE}", postgres.address());
    let flags = ["--lock", "postgres", "--postgres-url", &format!("postgres://{USER}@{database}")];
    measure("Bellwether, PostgreSQL", &[], &flags, &|| postgres_transactions(&postgres).map(Some))?;

    let mut java = Command::new("java");
    java.args(["-cp", &format!("{shedlock}/*"), "ShedLock", &format!("jdbc:postgresql://{database}?user={USER}")]);
    let output = java.arg(runs.to_string()).stderr(Stdio::inherit()).output().context("java")?;
    ensure!(output.status.success(), "ShedLock has ended with {}", output.status);
    print_row("ShedLock, PostgreSQL", &String::from_utf8(output.stdout)?.split_whitespace().collect::<Vec<_>>());
    Ok(())
}

fn print_row(name: &str, cells: &[&str]) {
    println!("{}", cells.iter().fold(format!("{name:<24}"), |row, cell| format!("{row} {cell:>12}")));
}

/// The median times of a granted request, a refused request and an end. The sidecars have ended when it returns.
fn medians(options: impl Fn(usize) -> SidecarOptions, runs: u32) -> Result<[f64; 3]> {
    let start = |number| Sidecar::start_in_line(&options(number));
    let sidecars = (0..REPLICAS).map(start).collect::<Result<Vec<_>>>()?;
    let mut clients: Vec<_> = sidecars.iter().map(|sidecar| HttpClient::new(sidecar.http(), WAIT_TIMEOUT)).collect();
    let first = Timestamp::now() - DAY * i32::try_from(runs)?;
    let mut times = RequestTimes::default();
    for run in 0..runs {
        let slot = first + DAY * i32::try_from(run)?;
        one_run(&mut clients, run, slot, &mut times)?;
    }
    ensure!(times.granted.len() == usize::try_from(runs)?, "{} of {runs} runs were granted", times.granted.len());
    Ok([times.granted, times.refused, times.ended].map(median))
}

fn one_run(clients: &mut [HttpClient], run: u32, slot: Timestamp, times: &mut RequestTimes) -> Result<()> {
    let mut winner = None;
    for replica in 0..REPLICAS {
        let (number, id) = (usize::try_from(run)? + replica, format!("0b0b6f0e-{replica:04}-4111-8111-{run:012}"));
        let client = &mut clients[number % REPLICAS];
        let asked = Moment::now();
        let answer = client.request("POST", &format!("/once/nightly?every=24h&run={id}&slot={slot}"), &[])?;
        let lasted = Moment::now().since(asked);
        match answer.status {
            200 => {
                times.granted.push(lasted);
                winner = Some((number % REPLICAS, id));
            }
            409 => times.refused.push(lasted),
            _ => anyhow::bail!("{}", answer.text()),
        }
    }
    let (winner, id) = winner.context("no replica got the run")?;
    let asked = Moment::now();
    let answer = clients[winner].request("POST", &format!("/once/nightly/end?run={id}&exit_code=0"), &[])?;
    times.ended.push(Moment::now().since(asked));
    ensure!(answer.status == 200, "{}", answer.text());
    Ok(())
}

/// The median in milliseconds.
fn median(mut times: Vec<Duration>) -> f64 {
    times.sort();
    times[times.len() / 2].as_secs_f64() * 1e3
}

/// How many transactions etcd has handled until now. Each read and each write is a transaction.
fn etcd_transactions(etcd: SocketAddr) -> Result<f64> {
    let metrics = HttpClient::new(etcd, WAIT_TIMEOUT).get("/metrics")?.text();
    let handled = metrics.lines().filter(|line| line.starts_with("grpc_server_handled_total{"));
    let of_keys = handled.filter(|line| line.contains("etcdserverpb.KV"));
    of_keys
        .map(|line| line.rsplit(' ').next().unwrap_or("").parse::<f64>().context("a counter of etcd is not a number"))
        .sum()
}

/// How many transactions the database has committed until now. A connection reports its count when it ends.
fn postgres_transactions(postgres: &Postgres) -> Result<f64> {
    let of_database = |column| format!("SELECT {column} FROM pg_stat_database WHERE datname = '{DATABASE}'");
    postgres.wait_until(&of_database("numbackends = 0"))?;
    Ok(postgres.sql(&of_database("xact_commit"))?.parse()?)
}
