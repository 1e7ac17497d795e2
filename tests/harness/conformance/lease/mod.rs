//! Compares the modelled store of the Lease with a real API server: both get the same requests, and must give the same
//! answers.

mod steps;
mod tested_store;

use anyhow::{Context as _, Result, ensure};
use bellwether_election::{Effect, Event, Holder, RecordEffect, RecordEvent};
use bellwether_kubernetes_client::ApiServerAccess;
use bellwether_store::{ElectionName, LockAdapter, LockReport, Store as _};
use bellwether_store_lease::ConfiguredLeases;
use bellwether_types::ids::{Identity, Nonce, Revision, WatchId};
use bellwether_types::timings::{Timings, TimingsRequest};
use simulation::Control;
use steps::{StoreHistory, StoreStep, steps};
use support::kubernetes::ApiServer;
use tested_store::{LEASE, ModelLeaseStore, RealLeaseStore, TestedLeaseStore};
use tokio::time::timeout;

use crate::SEEDS;
use crate::trace::ANSWER_TIMEOUT;

const STEPS: usize = 400;
/// Fewer changes than the model keeps for watches.
const WATCHED_STEPS: usize = 50;
/// The seed of the steps.
const SEED: u64 = 1;
const WATCH: WatchId = WatchId(1);

/// What the steps must have tried. Otherwise the comparison proves little.
const TRIED: [&str; 9] = [
    "create: written",
    "create: conflict",
    "write: written",
    "write of the same: written",
    "write to an old version: conflict",
    "write to another object: conflict",
    "write to a deleted object: conflict",
    "delete: done",
    "write something else: done",
];

fn play(store: &mut impl TestedLeaseStore, steps: &[StoreStep]) -> Result<Vec<String>> {
    let mut memory = StoreHistory::new();
    steps.iter().map(|step| memory.play(store, *step)).collect()
}

/// The answers of a real API server to the steps.
fn truth(steps: &[StoreStep]) -> Result<Vec<String>> {
    let truth = play(&mut RealLeaseStore::on(ApiServer::shared()?)?, steps)?;
    for tried in TRIED {
        ensure!(truth.iter().any(|line| line.starts_with(tried)), "never seen: {tried}\n{}", truth.join("\n"));
    }
    Ok(truth)
}

/// Describes the first step to which the answers differ.
fn difference(steps: &[StoreStep], truth: &[String], said: &[String]) -> Option<String> {
    let at = truth.iter().zip(said).position(|(truth, said)| truth != said)?;
    let (step, truth, said) = (steps[at], &truth[at], &said[at]);
    Some(format!("step {at}, {step:?}: the API server says\n  {truth}\nand the model\n  {said}"))
}

#[test]
fn the_modelled_lease_store_answers_like_an_api_server() -> Result<()> {
    let steps = steps(SEED, STEPS);
    let truth = truth(&steps)?;
    for seed in 0..SEEDS {
        let difference = difference(&steps, &truth, &play(&mut ModelLeaseStore::new(seed, None), &steps)?);
        ensure!(difference.is_none(), "with seed {seed}, {}", difference.unwrap_or_default());
    }
    Ok(())
}

#[test]
fn a_store_that_ignores_the_version_is_caught() -> Result<()> {
    let steps = steps(SEED, STEPS);
    let truth = truth(&steps)?;
    let lies = play(&mut ModelLeaseStore::new(0, Some(Control::NoVersionGuard)), &steps)?;
    let difference = difference(&steps, &truth, &lies).context("the defect was not detected")?;
    ensure!(difference.contains("write to an old version: written"), "another difference was detected: {difference}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_modelled_lease_watch_reports_what_an_api_server_reports() -> Result<()> {
    let server = ApiServer::shared()?;
    let (mut real, mut model) = (RealLeaseStore::on(server)?, ModelLeaseStore::new(SEED, None));
    let (mut seen, mut modelled) = (StoreHistory::new(), StoreHistory::new());
    // A watch reports what is later than the version that it is given.
    let from_real = change(&mut real, &mut seen, &[StoreStep::Create])?;
    let from_model = change(&mut model, &mut modelled, &[StoreStep::Create])?;
    let steps: Vec<_> = steps(SEED, WATCHED_STEPS).into_iter().chain([StoreStep::Delete, StoreStep::Create]).collect();
    let mut early = watch(server, &real, from_real);
    let last = change(&mut real, &mut seen, &steps)?;
    let mut late = watch(server, &real, from_real);
    change(&mut model, &mut modelled, &steps)?;
    let told = model.0.watch(WATCH, from_model).context("the model no longer has these changes")?;
    let told = words(&told, from_model);
    ensure!(told.iter().any(|line| line.starts_with("deleted")), "nothing was deleted: {told:#?}");
    for (when, watch) in [("before", &mut early), ("after", &mut late)] {
        let truth = words(&heard(watch, last).await?, from_real);
        ensure!(truth == told, "a watch from {when} the changes reports {truth:#?}, and that of the model {told:#?}");
    }
    Ok(())
}

/// Plays these steps, of which the last one creates the object. Returns the version of the object.
fn change(store: &mut impl TestedLeaseStore, memory: &mut StoreHistory, steps: &[StoreStep]) -> Result<Revision> {
    for step in steps {
        memory.play(store, *step)?;
    }
    Ok(memory.now.as_ref().context("the last step has not created the object")?.version)
}

/// Watches with the product's own adapter.
fn watch(server: &ApiServer, real: &RealLeaseStore, from: Revision) -> Box<dyn LockAdapter> {
    let file = bellwether_kubernetes_client::KubeconfigFile::open(&server.admin_kubeconfig(), false);
    let api_server = ApiServerAccess::Kubeconfig(file.expect("the server's own kubeconfig is valid"));
    let store = ConfiguredLeases::new(
        ElectionName { namespace: real.namespace.clone(), name: LEASE.into() },
        LEASE.into(),
        api_server,
    );
    let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    let mut leases = store.lock(&Identity::new("web"), Nonce(1), &timings).expect("a Lease needs nothing at the start");
    leases.carry_out(Effect::Record(RecordEffect::Watch { watch: WATCH, from }));
    leases
}

/// All events of the watch, up to this version.
async fn heard(watch: &mut Box<dyn LockAdapter>, last: Revision) -> Result<Vec<RecordEvent>> {
    let mut heard = Vec::new();
    while !matches!(heard.last(), Some(RecordEvent::Changed { record: object, .. }) if object.version >= last) {
        let report = timeout(ANSWER_TIMEOUT, watch.next_report())
            .await
            .with_context(|| format!("timeout after these events: {heard:#?}"))??;
        if let LockReport::Event(Event::Record(event)) = report {
            ensure!(!matches!(event, RecordEvent::WatchEnded { .. }), "{event:?} after {heard:#?}");
            heard.push(event);
        }
    }
    Ok(heard)
}

/// Each event, and whether its version is higher than that of the one before.
fn words(events: &[RecordEvent], from: Revision) -> Vec<String> {
    let mut before = from;
    let mut word = |event: &RecordEvent| {
        let (what, version) = match event {
            RecordEvent::Changed { record: object, .. } => {
                (format!("held by {}", object.spec.holder.as_ref().map_or("nobody", Holder::as_str)), object.version)
            }
            RecordEvent::Deleted { at, .. } => ("deleted".into(), *at),
            other => (format!("{other:?}"), before),
        };
        let order = if version > before { "later" } else { "not later" };
        before = version;
        format!("{what}, {order}")
    };
    events.iter().map(&mut word).collect()
}
