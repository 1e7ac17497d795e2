//! `resign --to`, `--priority` and `--prefer-after`, with each lock.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use support::Moment;
use support::etcd::EtcdOptions;
use support::group::{LeadingAnswer, NEVER_EXPIRES, SidecarGroup};
use support::sidecar::{Lock, LockStore};

/// The time that the other candidates leave to the successor.
const SECOND: Duration = Duration::from_secs(1);
/// A successor on a busy machine may miss its second. It does not miss it this many times.
const ATTEMPTS_MAX: usize = 5;

/// `a` leads. `b` and `c` have joined in this order. The pollers delay no release.
fn group(store: &LockStore, election: &str, flags: &[&str]) -> Result<(SidecarGroup, LeadingAnswer)> {
    let mut group =
        SidecarGroup::new(&[], &[&store.arguments(), flags]).in_election(election).polled_at("/leader?valid_for=0s");
    group.join("a")?;
    let lead = group.wait_for_lead_since(Moment::now())?;
    group.join("b")?;
    group.join("c")?;
    Ok((group, lead))
}

/// The exit code and the output of `bellwether resign --to`.
fn resign(group: &mut SidecarGroup, leader: &str, to: &str) -> Result<(Option<i32>, String)> {
    let api = group.sidecar(leader)?.http().to_string();
    let arguments = ["resign", "--timeout", "90s", "--api", &api, "--to", to];
    let output = Command::new(support::program()).args(arguments).output()?;
    Ok((output.status.code(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

/// Asks until the leader agrees: on a busy machine the check may time out.
fn hand_over(group: &mut SidecarGroup, leader: &str, to: &str) -> Result<()> {
    support::wait_for(&format!("{leader} hands over to {to}"), || Ok(resign(group, leader, to)?.0 == Some(0)))
}

fn assert_refused(group: &mut SidecarGroup, lead: &LeadingAnswer, to: &str, why: &str) -> Result<()> {
    let (code, output) = resign(group, &lead.name, to)?;
    ensure!(code == Some(2) && (output.contains(why) || output.contains("503")), "{code:?}: {output}");
    group.has_led_since(lead)
}

/// Makes `to` the leader. Another candidate may come first only if it has waited for its second.
fn switch(group: &mut SidecarGroup, mut lead: LeadingAnswer, to: &str) -> Result<LeadingAnswer> {
    for _ in 0..ATTEMPTS_MAX {
        let asked = Moment::now();
        hand_over(group, &lead.name, to)?;
        lead = group.wait_for_next_term(&lead)?;
        if lead.name == to {
            return Ok(lead);
        }
        ensure!(lead.sample.received.since(asked) >= SECOND, "{lead:?} has not left the lock to {to}");
    }
    bail!("{to} does not take over")
}

fn a_named_candidate_leads_next(store: &LockStore) -> Result<()> {
    let (mut group, lead) = group(store, "named", &[&NEVER_EXPIRES[..], &["--answer-validity", "5s"]].concat())?;
    group.join_as("observer", &group.options("observer").with(&["--never-lead"]))?;
    assert_refused(&mut group, &lead, "observer", "no sidecar has that name, or it cannot lead")?;
    let lead = switch(&mut group, lead, "c")?;
    // `a` is still in its cool-down.
    let lead = switch(&mut group, lead, "a")?;

    // A candidate that has died is still listed in the store, but it does not accept.
    group.join("dead")?;
    group.sidecar("dead")?.kill9()?;
    assert_refused(&mut group, &lead, "dead", "dead has not accepted")?;

    // This answer delays the release, so the successor dies before it.
    let asked = Moment::now();
    ensure!(group.sidecar("a")?.leader()?.0 == 200);
    hand_over(&mut group, "a", "c")?;
    group.sidecar("c")?.kill9()?;
    if !asked.after(5 * SECOND).passed() {
        let next = group.wait_for_next_term(&lead)?;
        ensure!(next.sample.received.since(asked) >= 6 * SECOND, "{next:?} has not waited for the successor");
    }
    group.end().map(drop)
}

/// `high` would be the last to claim without its priority. It does not lead before it has been ready for two seconds.
fn the_highest_priority_leads_in_the_end(store: &LockStore) -> Result<()> {
    let (mut group, first) = group(store, "highest", &[&NEVER_EXPIRES[..], &["--prefer-after", "2s"]].concat())?;
    let started = Moment::now();
    group.join_as("high", &group.options("high").with(&["--priority", "5"]))?;
    let lead = group.wait_for_lead_of("high", started)?;
    ensure!(group.wait_for_next_term(&first)?.sample.received.since(started) >= 2 * SECOND);
    group.wait_for_log("a", "a candidate with a higher --priority has been ready")?;

    // After a resignation the priority counts again only when the cool-down is over.
    let resigned = Moment::now();
    ensure!(group.sidecar("high")?.resign("2s")? == 202);
    let between = group.wait_for_next_term(&lead)?;
    if between.name != "high" {
        let back = group.wait_for_lead_of("high", between.sample.received)?;
        ensure!(back.sample.received.since(resigned) >= 4 * SECOND, "{back:?}");
    }
    group.end().map(drop)
}

macro_rules! with_each_lock {
    ($($name:ident: $lock:expr),*) => {$(
        #[tokio::test]
        async fn $name() -> Result<()> {
            let store = LockStore::start_with($lock, EtcdOptions::fast()).await?;
            a_named_candidate_leads_next(&store)?;
            the_highest_priority_leads_in_the_end(&store)
        }
    )*};
}

with_each_lock!(in_etcd: Lock::Etcd, on_a_lease: Lock::Lease, in_a_file: Lock::File, in_postgres: Lock::Postgres);

/// A successor that dies keeps its key, and so the lock, until its lease ends.
#[tokio::test]
async fn in_a_queue_only_the_next_in_line_can_be_named() -> Result<()> {
    let store = LockStore::start(Lock::Queue).await?;
    let (mut group, lead) = group(&store, "queue", &[])?;
    assert_refused(&mut group, &lead, "c", "only the next in line can take over, and that is b")?;
    group.sidecar("b")?.kill9()?;
    hand_over(&mut group, "a", "b")?;
    group.wait_for_next_term(&lead)?;
    group.end().map(drop)
}
