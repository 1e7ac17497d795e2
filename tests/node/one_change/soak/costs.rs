//! The time without a leader in common cases, with the latest release and with today's sidecar.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::amount::trials;
use support::cluster::RunningProcess;
use support::{Moment, released, skip};

use crate::deputy::wait_for_deputy_among;
use crate::nodes::{Unplugged, wait_for_usable_nodes};
use crate::one_change::release::Release;
use crate::scenario::POLL_INTERVAL;
use crate::watching::ONLY_LOOKS;

/// The gaps of one sidecar differ by this much between two runs.
const NOISE: Duration = Duration::from_millis(750);

/// Takes the release, the change that chooses its image, and the leader's pod.
type Case = fn(&Release, (&str, Value), &Value) -> Result<()>;

const CASES: [(&str, Case); 5] = [
    ("a rollout that changes nothing", |release, image, _| release.completes(&[image, new_revision()])),
    ("a rollout that adds an etcd member", |release, image, _| {
        release.completes(&[image, ("etcd.endpoints", json!(["$ETCD", "$ETCD_2", "$ETCD_3", "$ETCD_4"]))])
    }),
    ("a scale-up", |release, image, _| release.completes(&[image, ("replicas", json!(4))])),
    ("a rollout while the leader crashes", roll_out_while_crashing),
    ("a dead node", lose_node),
];

fn new_revision() -> (&'static str, Value) {
    ("podAnnotations.revision", json!("next"))
}

/// The kubelet would restart a sidecar that is killed, and it would resume its term.
fn roll_out_while_crashing(release: &Release, image: (&str, Value), leader: &Value) -> Result<()> {
    let changes = [image, new_revision()];
    release.apply(&changes)?;
    let sidecar = RunningProcess::of_container(leader, "bellwether")?;
    sidecar.signal(Signal::SIGSTOP)?;
    release.scenario.wait_for("another leader", || other_labelled_leader(release, leader))?;
    sidecar.signal(Signal::SIGKILL)?;
    release.completes(&changes)
}

fn lose_node(release: &Release, _: (&str, Value), leader: &Value) -> Result<()> {
    let unplugged = Unplugged::node_of(leader)?;
    release.scenario.wait_for("another leader", || other_labelled_leader(release, leader))?;
    drop(unplugged);
    wait_for_usable_nodes(&release.scenario)
}

fn other_labelled_leader(release: &Release, former: &Value) -> Result<Option<()>> {
    let leaders = release.scenario.client().pods(&release.scenario.namespace, "bellwether.dev/role=leader")?;
    Ok(leaders.iter().any(|pod| former["metadata"]["name"] != *pod.name).then_some(()))
}

/// The median of the longest gap, and that of the whole time.
fn measure(release: &Release, tag: &str, case: Case) -> Result<(Duration, Duration)> {
    let (mut gaps, mut times) = (Vec::new(), Vec::new());
    for _ in 0..trials(1, 3)? {
        let image = ("image.tag", json!(tag));
        release.completes(std::slice::from_ref(&image))?;
        let leader = wait_for_deputy_among(&release.scenario, 3)?;
        let (watching, began) = (release.scenario.watch_with(POLL_INTERVAL, ONLY_LOOKS)?, Moment::now());
        case(release, image, &leader)?;
        times.push(Moment::now().since(began));
        gaps.push(release.scenario.audit(watching)?.longest_without_leader);
    }
    gaps.sort_unstable();
    times.sort_unstable();
    Ok((gaps[gaps.len() / 2], times[times.len() / 2]))
}

#[test]
fn no_common_case_is_slower_than_in_the_latest_release() -> Result<()> {
    if released::folder().is_none() {
        return skip(released::MISSING);
    }
    let spread = json!({"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
 "matchLabelKeys": ["pod-template-hash"]});
    let release = Release::prepare("the cost of the checks", &json!({"topologySpreadConstraints": [spread]}))?;
    let mut slower = Vec::new();
    for (name, case) in CASES {
        let ((gap_before, time_before), (gap, time)) =
            (measure(&release, "released", case)?, measure(&release, "", case)?);
        release.scenario.write_down(&format!(
            "{name}: no leader for {gap_before:.2?} before and {gap:.2?} now; it takes {time_before:.1?} and {time:.1?}"
        ))?;
        slower.extend((gap > gap_before + NOISE).then_some(name));
    }
    ensure!(slower.is_empty(), "{slower:?}");
    Ok(())
}
