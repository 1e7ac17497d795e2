//! Changes one value of a release without Helm's checks, and rolls it back.
//!
//! No test needs to know what a value does. Two replicas must never respond with 200, and afterwards a leader must work:
//! a new one, or an old one beside a warning about the stopped rollout. `make soak ONLY=one_change` tries all of
//! changes.yaml, and prints each outcome.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use support::{released, skip};

use self::release::{Outcome, Release};
use crate::journal::Journal;

mod old_leader;
mod release;
mod soak;
mod stores;

/// The values that changes.yaml lacks. All but the last leave the replicas as they are. Observers are not meant to lead.
const NOT_CHANGED: [&str; 8] = [
    "metrics",
    "service",
    "podDisruptionBudget",
    "test",
    "timings.versionGuard",
    "rbac.eventsApiGroup",
    "etcd.trial",
    "election.neverLead",
];

#[derive(Deserialize)]
struct Entry {
    begins: Value,
    changes: BTreeMap<String, Vec<Value>>,
}

fn entries() -> Result<Vec<Entry>> {
    Ok(serde_norway::from_str(include_str!("changes.yaml"))?)
}

/// Returns the outcomes of the change and of its rollback.
fn change_and_roll_back(release: &Release, name: &str, value: &Value) -> Result<[Outcome; 2]> {
    let outcome = release.roll_out_safely(&[(name, value.clone())])?;
    Ok([outcome, release.roll_out_safely(&[]).context("in the rollback")?])
}

fn stops_with(outcome: &Outcome, words: &str) -> Result<()> {
    ensure!(matches!(outcome, Outcome::Stopped(notes) if notes.contains(words)), "{outcome:?}");
    Ok(())
}

#[test]
fn the_list_of_changes_has_every_value_of_the_library() -> Result<()> {
    fn leaves(path: &str, value: &Value) -> Vec<String> {
        let Some(map) = value.as_object().filter(|map| !map.is_empty()) else { return vec![path.to_owned()] };
        map.iter().flat_map(|(key, value)| leaves(&format!("{path}{key}."), value)).collect()
    }
    let values = serde_norway::from_str(include_str!("../../../charts/bellwether-lib/values.yaml"))?;
    let changed = entries()?.into_iter().flat_map(|entry| entry.changes.into_keys());
    let known: Vec<_> = changed.chain(NOT_CHANGED.map(str::to_owned)).map(|name| name + ".").collect();
    let mut missing = leaves("", &values);
    missing.retain(|leaf| !known.iter().any(|name| leaf.starts_with(name)));
    ensure!(missing.is_empty(), "add these values to changes.yaml: {missing:?}");
    Ok(())
}

#[test]
fn another_election_leads_after_the_old_one_and_a_lower_epoch_stops_the_rollout() -> Result<()> {
    let release = Release::install("one change: the election, the epoch", &json!({"election": {"epoch": 1}}))?;
    let outcomes = change_and_roll_back(&release, "election.name", &json!("renamed"))?;
    ensure!(outcomes == [Outcome::Completed, Outcome::Completed], "{outcomes:?}");
    let [outcome, rollback] = change_and_roll_back(&release, "election.epoch", &json!(0))?;
    ensure!(rollback == Outcome::Completed, "{rollback:?}");
    stops_with(&outcome, "--epoch 1")
}

/// The pods before a change.
#[derive(Clone, Copy)]
enum Old {
    Today,
    Released,
}

/// Installs a workload of this kind, and leaves the release with today's chart. `None` if the release cannot be had.
fn install(
    old: Old,
    kind: &str,
    mut begins: Value,
    prepare: impl FnOnce(&Release) -> Result<()>,
) -> Result<Option<Release>> {
    begins["workload"] = json!({"kind": kind});
    let mut release = Release::prepare("one change", &begins)?;
    prepare(&release)?;
    match (old, released::folder()) {
        (Old::Today, _) => release.completes(&[])?,
        (Old::Released, None) => return skip(released::MISSING).map(|()| None),
        (Old::Released, Some(folder)) => {
            let today = std::mem::replace(&mut release.chart, folder.join("charts/bellwether"));
            release.completes(&[("image.tag", json!("released"))])?;
            release.chart = today;
        }
    }
    Ok(Some(release))
}

fn a_wrong_probe_and_a_falling_token_stop_the_rollout(old: Old, kind: &str) -> Result<()> {
    let Some(release) = install(old, kind, json!({}), |_| Ok(()))? else { return Ok(()) };
    stops_with(&release.roll_out_safely(&[("appHealth.target", json!("http://127.0.0.1:8080/missing"))])?, "404")?;
    // Only pods of this version show their store.
    release.completes(&[])?;
    let other_store = ("etcd.endpoints", json!(["$OTHER_ETCD"]));
    stops_with(&release.roll_out_safely(std::slice::from_ref(&other_store))?, "--epoch 1")?;
    let outcome = release.roll_out_safely(&[other_store, ("election.epoch", json!(1))])?;
    ensure!(outcome == Outcome::Completed, "{outcome:?}");
    Ok(())
}

fn a_wrapped_program_starts_after_the_last_unwrapped_one(old: Old, kind: &str) -> Result<()> {
    let (begins, mut journal) = (serde_norway::from_str(include_str!("../exec-values.yaml"))?, None);
    let create_journal = |release: &Release| Journal::create(&release.scenario).map(|created| journal = Some(created));
    let Some((release, journal)) = install(old, kind, begins, create_journal)?.zip(journal) else { return Ok(()) };
    let outcome = release.roll_out_safely(&[("exec.container", json!("app"))])?;
    ensure!(outcome == Outcome::Completed, "{outcome:?}");
    let have_terms = release.scenario.wait_for("the wrapped program's work", || {
        let have_terms: Vec<_> = journal.runs()?.iter().map(|run| !run.pod_and_term.ends_with('/')).collect();
        Ok(have_terms.contains(&true).then_some(have_terms))
    })?;
    ensure!(have_terms.is_sorted(), "an unwrapped program has worked beside a wrapped one");
    Ok(())
}

#[test]
fn the_probe_and_the_store_of_a_released_deployment_change() -> Result<()> {
    a_wrong_probe_and_a_falling_token_stop_the_rollout(Old::Released, "Deployment")
}

#[test]
fn the_program_of_a_stateful_set_is_wrapped() -> Result<()> {
    a_wrapped_program_starts_after_the_last_unwrapped_one(Old::Today, "StatefulSet")
}
