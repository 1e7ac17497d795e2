//! The leader resigns while the applications poll every 100 ms. The release waits as long as their answers are valid.
//! `bounds/soak/resignation.rs` compares the times with bounds.

use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::group::{NEVER_EXPIRES, SidecarGroup};
use support::sidecar::LockStore;
use support::{Moment, PATIENCE, PollerOptions, wait_for};

use crate::circumstances::circumstances;

pub const SHORT: &str = "/leader?valid_for=100ms";
pub const PLAIN: &str = "/leader";
/// The time from one request of an application to the next.
pub const INTERVAL: Duration = Duration::from_millis(100);
/// With these flags an answer without the parameter is valid for longer than any test waits.
const LONG_VALIDITY: [&str; 4] = ["--answer-validity", "5m", "--drain-timeout", "5m"];

/// The result of one `bellwether resign`.
pub struct Resignation {
    /// From the last moment when the old leader was seen to lead, to the first when the next one was.
    pub without_leader: Duration,
    /// To the same moment, from the application's last request that got a 200.
    since_last_answer: Duration,
    pub circumstances: String,
}

/// The leaders of `count` elections resign, one after another, while applications request `target` of each sidecar.
/// Fails if a sidecar leads while an answer of another is valid.
pub fn resign(store: &LockStore, flags: &[&str], target: &'static str, count: u32) -> Result<Vec<Resignation>> {
    let trial = |number| {
        // Each trial has an election of its own: a candidate that has led takes up to a lease to be in line again.
        let group = SidecarGroup::new(&[], &[&store.arguments(), &NEVER_EXPIRES, flags]);
        // The wait depends on the age of the last answer. So the trials resign at different times of the interval.
        resign_once(group.in_election(&format!("trial-{number}")), target, INTERVAL * number / count)
    };
    (0..count).map(trial).collect()
}

/// The leader is asked to resign `delay` after its application has got an answer.
fn resign_once(group: SidecarGroup, target: &'static str, delay: Duration) -> Result<Resignation> {
    // The group's pollers only measure, so no release may wait for them.
    let mut group = group.polled_at("/leader?valid_for=0s");
    let polling = PollerOptions { target, interval: INTERVAL, timeout: PATIENCE, ..PollerOptions::default() };
    group.join_as("old", &group.options("old"))?;
    let old = group.wait_for_lead_of("old", Moment::now())?;
    let old_application = group.sidecar("old")?.poll(polling)?;
    group.join("heir")?;
    let heir = group.sidecar("heir")?;
    let next_application = heir.poll(polling)?;
    wait_for("the heir is in line", || Ok(heir.status()?["candidates"].to_string().contains("heir")))?;

    old_application.catch_up(Moment::now())?;
    thread::sleep(delay);
    let (asked, api) = (Moment::now(), group.sidecar("old")?.http().to_string());
    let mut command = Command::new(support::program());
    let resigned = command.args(["resign", "--timeout", "90s", "--api", &api]).output()?;
    ensure!(resigned.status.success(), "{resigned:?}");
    let next = group.wait_for_next_term(&old)?;
    next_application.catch_up(Moment::now())?;

    let answers = old_application.stop();
    let last = answers.iter().rfind(|it| it.leading().is_some()).context("the application has got no 200")?;
    let resignation = Resignation {
        without_leader: next.sample.received.since(group.last_of_term(&old)?.received),
        since_last_answer: next.sample.received.since(last.sent),
        circumstances: circumstances(&mut group, asked, &[&old, &next])?,
    };
    group.add_samples("old", answers);
    group.add_samples("heir", next_application.stop());
    group.end()?;
    Ok(resignation)
}

#[test]
fn the_next_leader_waits_for_the_short_answers_and_not_for_the_answer_validity() -> Result<()> {
    for it in resign(&LockStore::file()?, &LONG_VALIDITY, SHORT, 3)? {
        ensure!(it.since_last_answer >= INTERVAL, "{:?}; {}", it.since_last_answer, it.circumstances);
    }
    Ok(())
}

#[test]
fn control_without_the_parameter_the_next_leader_waits_for_the_answer_validity() -> Result<()> {
    for it in resign(&LockStore::file()?, &[], PLAIN, 1)? {
        ensure!(it.since_last_answer >= Duration::from_secs(1), "{:?}; {}", it.since_last_answer, it.circumstances);
    }
    Ok(())
}
