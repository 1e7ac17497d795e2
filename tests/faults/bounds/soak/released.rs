//! This version and the latest release in one run: the time of a handover, and the requests to etcd at rest.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use support::amount::trials;
use support::etcd::EtcdCluster;
use support::group::SidecarGroup;
use support::rig::shards::{Group, Owner, SharedLedger, counts_since};
use support::{HttpClient, Moment, PATIENCE, Sidecar, SidecarOptions, figure, released, skip, wait_for, wait_until};

use crate::bounds::SOAK_TRIALS;
use crate::bounds::scene::three_members;
use crate::fixture::one_member;

const VERSIONS: [&str; 2] = ["released", "new"];
const TIMINGS: [&str; 4] = ["--keepalive-interval", "1s", "--answer-validity", "0s"];
/// One keep-alive interval, and the calls of a move.
const NOTICED_AND_MOVED: Duration = Duration::from_millis(1100);
/// A former leader is back in the line by then, and the new one has done all that follows a claim.
const REST: Duration = Duration::from_millis(400);
/// How much the medians of two equal programs differ on a busy machine.
const NOISE: f64 = 1.25;
/// Four leases, and one sweep of the named locks.
const COUNTED_FOR: Duration = Duration::from_secs(60);
/// What follows a start or a move is over after one lease.
const SETTLED: Duration = Duration::from_secs(15);
/// A request that each sidecar repeats can fall just inside of the counted time, or just outside.
const EDGE: f64 = 1.05;
const GROUP: Group =
    Group { name: "tenants", of: 120, validities: &["5s"], wait: Duration::from_secs(2), stop_within: None };

fn programs(released: PathBuf) -> [PathBuf; 2] {
    [released, support::program().into()]
}

/// Two sidecars that hand over to each other. The pollers are slow, because they only serve the judgement.
fn pair(etcd: &EtcdCluster, election: &str, program: &Path) -> Result<SidecarGroup> {
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&TIMINGS])
        .in_election(election)
        .polled_every(Duration::from_millis(100));
    for name in ["a", "b"] {
        group.join_as(name, &SidecarOptions { binary: program.to_owned(), ..group.options(name) })?;
        group.sidecar(name)?.wait_until_in_line()?;
    }
    Ok(group)
}

/// From the request to resign until the other sidecar answers its long poll with 200.
fn handover(group: &mut SidecarGroup) -> Result<Duration> {
    let leader = group.wait_for_lead_since(Moment::now())?.name;
    let heir = if leader == "a" { "b" } else { "a" };
    let mut body = group.wait_for(heir, |_, body| body["state"] == "standby" && body["name"] == *leader)?;
    let mut http = HttpClient::new(group.sidecar(heir)?.http(), PATIENCE);
    http.connect()?;
    let (leader, asked) = (&*group.sidecar(&leader)?, Moment::now());
    thread::scope(|scope| {
        let resignation = scope.spawn(|| leader.resign("200ms"));
        loop {
            let seen = body["version"].as_str().context("the answer has no version")?;
            let answer = http.get(&format!("/leader?wait=10s&seen={seen}"))?;
            if answer.status == 200 {
                ensure!(resignation.join().map_err(|_panic| anyhow!("the thread panicked"))?? == 202);
                return Ok(answer.received.since(asked));
            }
            ensure!(!asked.after(PATIENCE).passed(), "{heir} does not take over: {}", answer.text());
            body = answer.json();
        }
    })
}

#[tokio::test]
async fn a_handover_is_as_fast_as_in_the_latest_release_also_after_an_election_in_etcd() -> Result<()> {
    let Some(released) = released::program() else { return skip(released::MISSING) };
    let (etcd, [old, new]) = (EtcdCluster::start(three_members()).await?, programs(released));
    let mut groups = [pair(&etcd, VERSIONS[0], &old)?, pair(&etcd, VERSIONS[1], &new)?];
    let mut ratios = Vec::new();
    for (when, holds_election) in [("at rest", false), ("one keep-alive interval after an election in etcd", true)] {
        let mut times = [Vec::new(), Vec::new()];
        for version in (0..2 * trials(4, 2 * SOAK_TRIALS)?).map(|trial| trial % 2) {
            wait_until(Moment::now().after(REST));
            if holds_election {
                etcd.move_leader_on().await?;
                wait_until(Moment::now().after(NOTICED_AND_MOVED));
            }
            times[version].push(handover(&mut groups[version])?);
        }
        let mut medians = Vec::new();
        for (mut times, version) in times.into_iter().zip(VERSIONS) {
            times.sort_unstable();
            let [first, median, ninth] = [1, 5, 9].map(|tenths| times[(times.len() - 1) * tenths / 10]);
            figure(
                &format!("handover {when}, {version}"),
                format_args!("{} trials, 10 % {first:.1?}, median {median:.1?}, 90 % {ninth:.1?}", times.len()),
            );
            medians.push(median);
        }
        ratios.push(medians[1].div_duration_f64(medians[0]));
    }
    groups.into_iter().try_for_each(|group| group.end().map(drop))?;
    ensure!(ratios.iter().all(|ratio| *ratio <= NOISE), "the medians are {ratios:.2?} times those of the release");
    Ok(())
}

/// The messages that this etcd has received, by method. Each keep-alive on a stream counts.
fn requests(etcd: &EtcdCluster) -> Result<BTreeMap<String, u32>> {
    let text = HttpClient::new(etcd.client_address(0).parse()?, PATIENCE).get("/metrics")?.text();
    let count = |line: &str| {
        let method = line.strip_prefix("grpc_server_msg_received_total{grpc_method=\"")?.split('"').next()?;
        Some((method.to_owned(), line.rsplit(' ').next()?.parse().ok()?))
    };
    Ok(text.lines().filter_map(count).collect())
}

/// Three sidecars with the default timings. Each has an owner of shards and a named lock.
fn busy_sidecars(etcd: &EtcdCluster, program: &Path, lock: &str) -> Result<(Vec<Sidecar>, Vec<Owner>)> {
    let (mut sidecars, mut owners, ledger) = (Vec::new(), Vec::new(), SharedLedger::default());
    for name in ["a", "b", "c"] {
        let sidecar = Sidecar::start(&SidecarOptions::of(program, name, &etcd.endpoints()).with(&["--lock", lock]))?;
        let taken = sidecar.request("POST", &format!("/locks/{name}?owner=test&valid_for=1h&wait=10s"), &[])?;
        ensure!(taken.status == 200, "{}", taken.text());
        owners.push(Owner::start(sidecar.http(), name, GROUP, &ledger)?);
        sidecars.push(sidecar);
    }
    let since = Moment::now();
    wait_for("the shards are balanced", || Ok(GROUP.is_balanced(&counts_since(&owners, since))))?;
    Ok((sidecars, owners))
}

/// Each version has an etcd of its own. Both are counted in the same time.
async fn requests_at_rest(lock: &str) -> Result<()> {
    let Some(released) = released::program() else { return skip(released::MISSING) };
    let (mut etcds, [old, new]) = ([one_member().await?, one_member().await?], programs(released));
    let _running = [busy_sidecars(&etcds[0], &old, lock)?, busy_sidecars(&etcds[1], &new, lock)?];
    for (when, holds_election) in [("at rest", false), ("at rest after an election in etcd", true)] {
        for etcd in etcds.iter_mut().filter(|_| holds_election) {
            etcd.hold_election().await?;
        }
        wait_until(Moment::now().after(SETTLED));
        let before = [requests(&etcds[0])?, requests(&etcds[1])?];
        wait_until(Moment::now().after(COUNTED_FOR));
        let mut totals = Vec::new();
        for ((etcd, before), version) in etcds.iter().zip(before).zip(VERSIONS) {
            let mut counts = requests(etcd)?;
            counts.retain(|method, count| {
                *count -= before.get(method).copied().unwrap_or(0);
                *count > 0
            });
            let total: u32 = counts.values().sum();
            figure(
                &format!("requests in {COUNTED_FOR:?} {when}, --lock {lock}, {version}"),
                format_args!("{total}: {counts:?}"),
            );
            totals.push(f64::from(total));
        }
        ensure!(totals[0] > 0.0 && totals[1] <= totals[0] * EDGE, "{when}: {totals:?}");
    }
    Ok(())
}

#[tokio::test]
async fn at_rest_etcd_gets_no_more_requests_than_from_the_latest_release() -> Result<()> {
    requests_at_rest("etcd").await
}

#[tokio::test]
async fn at_rest_a_queue_gets_no_more_requests_than_from_the_latest_release() -> Result<()> {
    requests_at_rest("queue").await
}
