//! A flood of requests for locks costs the sidecar neither the election's term nor its session.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use bellwether::api::LocalApi;
use support::sidecar::Lock;
use support::{Moment, PATIENCE, PollOutcome, PollerOptions, Sidecar, audit, figure, in_parallel};

use super::{client_of, release, start_store, take};

const LEASE: [&str; 2] = ["--lease-ttl", "5s"];
/// Four leases.
const FLOOD_TIME: Duration = Duration::from_secs(20);
/// The local API keeps so many with any limit of open files. Each sends its next request as soon as it has an answer.
const CONNECTIONS: usize = LocalApi::LIMITS.connections - 8;

/// Returns the status of each take.
fn flood(sidecar: &Sidecar, connection: usize, end: Moment) -> Result<Vec<u16>> {
    let (mut http, mut statuses) = (client_of(sidecar), Vec::new());
    while !end.passed() {
        let own = format!("{connection}/{}", statuses.len());
        let (rest, releases) = match connection % 3 {
            0 => (format!("{own}?owner=test"), true),
            1 => (format!("{own}?owner=test&valid_for=1h"), false),
            _ => (format!("contended?owner={own}&wait=100ms&valid_for=10ms"), false),
        };
        statuses.push(http.request("POST", &format!("/locks/{rest}"), &[])?.status);
        if releases {
            release(&mut http, &own)?;
        }
    }
    Ok(statuses)
}

fn the_terms_survive(lock: Lock) -> Result<()> {
    let store = start_store(lock)?;
    let start = |name| Sidecar::start(&store.sidecar(name).with(&LEASE));
    let leader = start("leader")?;
    let term = leader.wait_until_leading()?;
    let standby = start("standby")?;
    standby.wait_for(|_, body| body["state"] == "standby")?;
    let term_of_name = take(&mut client_of(&leader), "kept")?;
    let poller = leader.poll(PollerOptions { timeout: PATIENCE, ..PollerOptions::default() })?;

    let end = Moment::now().after(FLOOD_TIME);
    let mut takes = BTreeMap::<u16, usize>::new();
    for status in in_parallel(0..CONNECTIONS, |connection| flood(&leader, connection, end))?.concat() {
        *takes.entry(status).or_default() += 1;
    }
    let samples = poller.stop();
    let slowest = samples.iter().map(|it| it.received.since(it.sent)).max().unwrap_or_default();
    figure(
        &format!("a flood on {}", lock.store()),
        format_args!("takes by status: {takes:?}; {} answers of /leader, the slowest in {slowest:.0?}", samples.len()),
    );
    let refusal = samples.iter().find(|it| !matches!(it.outcome, PollOutcome::Answered(it) if it.status == 200));
    assert_eq!(refusal, None, "{}", leader.log_tail());
    let terms: Vec<_> = audit([("leader", samples.as_slice())]).terms.iter().map(|seen| seen.term.1).collect();
    assert_eq!(terms, [term]);
    let keep = format!("/locks/kept?owner=test&term={term_of_name}");
    assert_eq!(leader.request("POST", &keep, &[])?.status, 200, "{}", leader.log_tail());
    assert!(takes.contains_key(&200) && takes.keys().all(|it| [200, 403, 409, 503].contains(it)), "{takes:?}");
    Ok(())
}

soak_on!(the_terms_survive: file = File, postgres = Postgres, etcd = Etcd, lease = Lease);
