//! Harmless changes under each strategy, while the old leader is in trouble. Each rollout must complete, no guard may hold a
//! pod back, and the gap must not be longer than with the guards turned off.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::cluster::RunningProcess;

use crate::nodes::{Unplugged, wait_for_usable_nodes};
use crate::one_change::old_leader::{let_drain, make_unready, prepare, without_surge};
use crate::one_change::release::Release;
use crate::scenario::POLL_INTERVAL;
use crate::watching::ONLY_LOOKS;

/// A gap can include the return of a node and the start of a pod, which differ by five seconds between two runs. A wait for
/// an old pod or for its lease takes longer than this.
const NOISE: Duration = Duration::from_secs(8);
/// Much longer than `NOISE`, so that a wait for the old pod shows.
const DRAIN_SECONDS: u32 = 20;
const NODE_OUTAGE: Duration = Duration::from_secs(25);

/// Takes the release, the changes to apply, and the leader's pod.
type Trouble = (&'static str, fn(&Release, &[(&str, Value)], &Value) -> Result<()>);

const IN_THE_POD: [Trouble; 3] = [
    ("drains", |release, changes, leader| let_drain(release, leader, DRAIN_SECONDS).and(release.apply(changes))),
    ("is unready", |release, changes, leader| make_unready(release, leader).and(release.apply(changes))),
    ("has crashed", crash),
];

/// The sidecar is frozen first, or the kubelet would restart it before the rollout, and it would resume its term.
fn crash(release: &Release, changes: &[(&str, Value)], leader: &Value) -> Result<()> {
    let sidecar = RunningProcess::of_container(leader, "bellwether")?;
    sidecar.signal(Signal::SIGSTOP)?;
    release.apply(changes)?;
    sidecar.signal(Signal::SIGKILL)
}

/// The node returns, because some strategies wait for its pod.
fn lose_node(release: &Release, changes: &[(&str, Value)], leader: &Value) -> Result<()> {
    let (scenario, node) = (&release.scenario, leader["spec"]["nodeName"].as_str().context("the pod has no node")?);
    scenario.kubectl(&["cordon", node])?;
    let outage = Unplugged::node_of(leader).and_then(|_unplugged| {
        release.apply(changes)?;
        thread::sleep(NODE_OUTAGE);
        Ok(())
    });
    scenario.kubectl(&["uncordon", node])?;
    outage.and_then(|()| wait_for_usable_nodes(scenario))
}

/// What a sidecar logs when a guard makes it wait, or keeps its pod unready.
const ALARMS: [&str; 2] = ["this sidecar does not lead: the pod", "this pod stays unready"];

/// The longest time without a leader in each trouble, with the new pods' logs. Each rollout changes an annotation, and adds
/// or removes a member.
fn gaps(release: &Release, troubles: &[Trouble], has_guards: bool) -> Result<Vec<(Duration, String)>> {
    let changes = |number: usize| {
        let members = &["$ETCD", "$ETCD_2", "$ETCD_3", "$ETCD_4"][..3 + number % 2];
        [
            ("label.enabled", json!(has_guards)),
            ("podAnnotations.revision", json!(number.to_string())),
            ("etcd.endpoints", json!(members)),
            // The gap after a crash depends on the age of the last renewal.
            ("timings.keepaliveInterval", json!("1s")),
        ]
    };
    release.completes(&changes(0))?;
    let mut gaps = Vec::new();
    for ((name, trouble), number) in troubles.iter().zip(1..) {
        let leader = release.scenario.wait_for_leader(|_| true)?;
        let watching = release.scenario.watch_with(POLL_INTERVAL, ONLY_LOOKS)?;
        trouble(release, &changes(number), &leader)?;
        release.completes(&changes(number)).context(*name)?;
        let gap = release.scenario.audit(watching)?.longest_without_leader;
        let logs =
            ["logs", "--selector=app.kubernetes.io/instance=demo", "--container=bellwether", "--prefix", "--tail=-1"];
        let logs = release.scenario.kubectl(&logs)?;
        ensure!(!ALARMS.iter().any(|alarm| logs.contains(alarm)), "a false alarm while the leader {name}:\n{logs}");
        gaps.push((gap, logs));
    }
    Ok(gaps)
}

fn no_false_alarm(strategy: &str, troubles: &[Trouble]) -> Result<()> {
    let workload = match strategy {
        "no surge" => without_surge(),
        "Recreate" => json!({"strategy": {"type": "Recreate"}}),
        kind => json!({"kind": kind}),
    };
    let mut slower = Vec::new();
    for replicas in [1, 3] {
        let release = prepare("false alarms", &workload, replicas)?;
        let (with, without) = (gaps(&release, troubles, true)?, gaps(&release, troubles, false)?);
        for (((trouble, _), (with, logs)), (without, _)) in troubles.iter().zip(with).zip(without) {
            let line =
                format!("{strategy}, {replicas}, the leader {trouble}: {with:.1?}, without guards {without:.1?}");
            release.scenario.write_down(&line)?;
            slower.extend((with > without + NOISE).then(|| format!("{line}\n{logs}")));
        }
    }
    ensure!(slower.is_empty(), "{}", slower.join("\n"));
    Ok(())
}

macro_rules! strategies {
    ($($name:ident, $lost:ident = $strategy:literal;)*) => {$(
        #[test]
        fn $name() -> Result<()> {
            no_false_alarm($strategy, &IN_THE_POD)
        }

        #[test]
        fn $lost() -> Result<()> {
            no_false_alarm($strategy, &[("has lost its node", lose_node)])
        }
    )*};
}

strategies! {
    with_a_surge, with_a_surge_and_a_lost_node = "Deployment";
    with_no_surge, with_no_surge_and_a_lost_node = "no surge";
    with_recreate, with_recreate_and_a_lost_node = "Recreate";
    with_a_stateful_set, with_a_stateful_set_and_a_lost_node = "StatefulSet";
}
