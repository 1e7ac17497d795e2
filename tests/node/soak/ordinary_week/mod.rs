//! What happens to one release in an ordinary week, with the README's values and nothing else.
//!
//! In each step, two pods never work, nobody repairs anything, and the work resumes soon after a pod and the store are up.
//! `make soak ONLY=ordinary_week` prints how long no work was done.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::Wait;
use support::cluster::RunningProcess;

use self::route::Route;
use self::store::Store;
use self::week::{Up, Week};
use crate::journal::Journal;
use crate::nodes::{Unplugged, wait_for_usable_nodes, with_node_drained};
use crate::rollouts::HANDOVERS_MAX;
use crate::scenario::NODE_PATIENCE;

mod route;
mod store;
mod week;

const LEASE_TTL: Duration = Duration::from_secs(15);
/// Longer than the lease, so that the leader cannot survive it.
const OUTAGE: Duration = Duration::from_secs(30);
/// Seconds: the failover time, and one more for the release and the acquisition.
const FAILOVER_MAX: f64 = 5.0;
/// Seconds: clearly less than the failover time, so the leader must have released the lock itself.
const SWITCHOVER_MAX: f64 = 2.0;
/// After an outage of the API server, Kubernetes' controllers can need this long to watch again, which would delay the next step.
const CONTROLLER_BACKOFF: Duration = Duration::from_secs(60);
/// Kubernetes leaves the pods on an unreachable node for this long before it replaces them.
const DEFAULT_TOLERATION: Duration = Duration::from_secs(300);
const SAME_VALUES: &str = "--reset-then-reuse-values";

#[test]
fn on_etcd() -> Result<()> {
    play(Week::begin("an ordinary week on etcd", Route::Chart, Store::etcd)?)
}

#[test]
fn on_a_lease() -> Result<()> {
    play(Week::begin("an ordinary week on a Lease", Route::Chart, |_| Ok(Store::Lease))?)
}

#[test]
fn through_the_library_chart() -> Result<()> {
    play(Week::begin("an ordinary week with the library, on etcd", Route::library()?, Store::etcd)?)
}

#[test]
fn control_with_a_long_lease_the_work_does_not_resume_in_time() -> Result<()> {
    let mut week = Week::begin("control: a Lease of 1 min", Route::Chart, |_| Ok(Store::Lease))?;
    week.step("install", |week| week.install(&["--set=timings.leaseTtl=1m,timings.failoverTime=4s"]))?;
    let error = week.step("all replicas crash", crash_all).err().context("the work has resumed in time")?;
    ensure!(error.root_cause().to_string().contains("nobody worked"), error);
    Ok(())
}

fn play(mut week: Week) -> Result<()> {
    week.step("install", |week| week.install(&[]))?;
    week.step("rollout", roll_out)?.is_within(SWITCHOVER_MAX, 1..=HANDOVERS_MAX)?;
    week.step("wrong upgrade and rollback", upgrade_wrongly_and_roll_back)?.is_within(SWITCHOVER_MAX, 0..=0)?;
    let failover = week.step("the leader's node dies", |week| lose_the_leaders_node(week, Up::Throughout))?;
    failover.is_within(FAILOVER_MAX, 1..=1)?;
    week.step("the leader's node is drained", drain)?.is_within(SWITCHOVER_MAX, 1..=HANDOVERS_MAX)?;
    week.step("the store restarts", restart_the_store)?.is_within(FAILOVER_MAX, 0..=0)?;
    week.step("the store is down for 30 s", stop_the_store)?;
    // The drain has moved all pods to one node, and Kubernetes does not move them back.
    week.step("a node dies with all replicas", |week| lose_the_leaders_node(week, Up::WithTheFirstNewPod))?;
    week.step("all pods are deleted", |week| delete_all(week, "--wait"))?;
    week.step("all replicas crash", crash_all)?;
    week.step("uninstall and install", reinstall)?;
    // This comes last, because Helm then no longer owns all fields.
    week.step("rollout as by Argo CD", roll_out_rendered)?.is_within(SWITCHOVER_MAX, 1..=HANDOVERS_MAX)
}

fn roll_out(week: &mut Week) -> Result<Up> {
    week.scenario.upgrade(&[SAME_VALUES, "--set=podAnnotations.version=next"])?;
    week.scenario.helm_test()?;
    Ok(Up::Throughout)
}

fn roll_out_rendered(week: &mut Week) -> Result<Up> {
    week.apply_rendered("--set=podAnnotations.version=rendered")?;
    Ok(Up::Throughout)
}

fn upgrade_wrongly_and_roll_back(week: &mut Week) -> Result<Up> {
    let (mistake, cause) = week.store.mistake();
    week.scenario.upgrade_times_out(&[SAME_VALUES, &week.route.set(mistake)])?;
    week.scenario.wait_for_event(cause)?;
    week.scenario.helm(&["rollback", "demo", "--wait"])?;
    Ok(Up::Throughout)
}

/// The others cannot tell this from a power loss, but here the old leader's application could go on working. The node
/// returns only after the work has resumed elsewhere.
fn lose_the_leaders_node(week: &mut Week, up: Up) -> Result<Up> {
    let leader = week.settle()?;
    let is_elsewhere = |pod: &Value| pod["spec"]["nodeName"] != leader["spec"]["nodeName"];
    let survivors = week.scenario.replicas()?.into_iter().filter(is_elsewhere).count();
    ensure!((survivors > 0) == matches!(up, Up::Throughout), "the other node has {survivors} replicas");
    let unplugged = Unplugged::node_of(&leader)?;
    week.node_died_at = Some(Journal::now()?);
    let wait = Wait::SELDOM.within(DEFAULT_TOLERATION + NODE_PATIENCE);
    wait.until("a pod on the other node", || Ok(week.scenario.replicas()?.iter().any(is_elsewhere)))?;
    week.scenario.wait_for_leader(is_elsewhere)?;
    week.wait_for_work()?;
    drop(unplugged);
    wait_for_usable_nodes(&week.scenario)?;
    Ok(up)
}

fn drain(week: &mut Week) -> Result<Up> {
    let leader = week.settle()?;
    let node = leader["spec"]["nodeName"].as_str().context("the pod has no node")?;
    with_node_drained(&week.scenario, node, || week.settle().map(drop))?;
    Ok(Up::Throughout)
}

fn restart_the_store(week: &mut Week) -> Result<Up> {
    week.store.restart()?;
    // etcd keeps its quorum.
    let up = if matches!(week.store, Store::Lease) { Up::At(Journal::now()?) } else { Up::Throughout };
    // After this time, nobody leads because of a renewal from before the restart.
    thread::sleep(LEASE_TTL);
    Ok(up)
}

fn stop_the_store(week: &mut Week) -> Result<Up> {
    week.store.stop_for(OUTAGE)?;
    let up = Up::At(Journal::now()?);
    if matches!(week.store, Store::Lease) {
        thread::sleep(CONTROLLER_BACKOFF);
    }
    Ok(up)
}

fn delete_all(week: &Week, how: &str) -> Result<Up> {
    week.scenario.kubectl(&["delete", "pods", "--all", how])?;
    Ok(Up::WithTheFirstNewPod)
}

/// No sidecar releases the lock, and new pods replace all of them. A killed sidecar would be restarted in its pod.
fn crash_all(week: &mut Week) -> Result<Up> {
    for pod in &week.scenario.replicas()? {
        RunningProcess::of_container(pod, "bellwether")?.signal(Signal::SIGSTOP)?;
    }
    delete_all(week, "--now")
}

/// Unlike the manual, this does not stop the pods first. So a Lease's leader may lose the permission to release it.
fn reinstall(week: &mut Week) -> Result<Up> {
    week.scenario.helm(&["uninstall", "demo"])?;
    week.scenario.wait_for("the end of the pods", || Ok(week.scenario.pods()?.is_empty().then_some(())))?;
    week.install(&[])
}
