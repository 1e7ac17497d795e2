//! The leader resigns while the applications poll every 100 ms. The release waits as long as their answers are valid.
//! `bounds/resignation.rs` compares the times with bounds.

use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::sidecar::LockStore;
use support::{Moment, PollOutcome, PollerOptions, Sample};

use crate::group::{NEVER_EXPIRES, PATIENCE, SidecarGroup};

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

/// The leader resigns `count` times while an application requests `target` of each sidecar. Fails if a sidecar leads
/// while an answer of another is valid.
pub fn resign(store: &LockStore, flags: &[&str], target: &'static str, count: u32) -> Result<Vec<Resignation>> {
    // The group's pollers only measure, so no release may wait for them.
    let mut group =
        SidecarGroup::new(Vec::new(), &[&store.arguments(), &NEVER_EXPIRES, flags]).polled_at("/leader?valid_for=0s");
    let polling = PollerOptions { target, interval: INTERVAL, timeout: PATIENCE, ..PollerOptions::default() };
    let mut applications = Vec::new();
    for name in ["a", "b"] {
        group.join_as(name, &group.options(name))?;
        applications.push((name, group.sidecar(name)?.poll(polling)?));
    }
    let mut lead = group.wait_for_lead_since(Moment::now())?;
    let mut resignations = Vec::new();
    for trial in 0..count {
        // The leader's application is the last, so that its answer is new.
        applications.sort_by_key(|(name, _)| *name == lead.name);
        for (name, application) in &applications {
            let is_told =
                |sample: &Sample| matches!(sample.outcome, PollOutcome::Answered(it) if it.term == lead.term.1);
            let told = application.wait_for(Moment::now(), Moment::now().after(PATIENCE), is_told);
            told.with_context(|| format!("the application of {name} does not learn of {lead:?}"))?;
        }
        // The wait depends on the age of the last answer. So the trials resign at different times of the interval.
        thread::sleep(INTERVAL * trial / count);
        let (asked, api) = (Moment::now(), group.sidecar(&lead.name)?.http().to_string());
        let arguments = ["resign", "--timeout", "90s", "--cooldown", "100ms", "--api", &api];
        let resigned = Command::new(env!("CARGO_BIN_EXE_bellwether")).args(arguments).output()?;
        ensure!(resigned.status.success(), "{resigned:?}");
        let next = group.wait_for_next_term(&lead)?;
        let is_of_old_term = |sample: &&Sample| sample.leading().is_some_and(|it| it.term == lead.term.1);
        let answers = applications[1].1.samples();
        let last = answers.iter().rfind(is_of_old_term).context("the leader's application has got no 200")?;
        resignations.push(Resignation {
            without_leader: next.sample.received.since(group.last_of_reign(&lead)?.received),
            since_last_answer: next.sample.received.since(last.sent),
            circumstances: group.circumstances(asked, &[&lead, &next])?,
        });
        lead = next;
    }
    for (name, application) in applications {
        group.add_samples(name, application.stop());
    }
    group.end()?;
    Ok(resignations)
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
