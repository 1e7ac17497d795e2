//! Shards in rollouts, in scaling and when a node is lost, and the alert for shards without an owner.

use std::mem;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::cluster::{Cluster, RunningProcess};
use support::rig::shards::Conduct;
use support::{Moment, skip, tools};

use self::owners::{OF, Owners};
use self::scrapes::Scrapes;
use super::DEPLOYMENT;
use crate::scenario::Scenario;

mod owners;
mod scrapes;

const VALUES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/shards-values.yaml");
/// What docs/shards.md advises.
const SHARDS: usize = 256;
const LOST_NODE: &str = "node-2";
const ALERT: &str = r#"ALERTS{alertname="BellwetherShardsUnowned"}"#;
const FIRING_ALERT: &str = r#"ALERTS{alertname="BellwetherShardsUnowned",alertstate="firing"}"#;
/// The alert's `for`.
const ALERT_SECONDS: usize = 120;

#[test]
fn on_leases_no_shard_has_two_owners_in_rollouts_in_scaling_and_when_a_node_is_lost() -> Result<()> {
    change_the_replicas(&Scenario::begin("shards on Leases")?.with_a_lease())
}

#[test]
fn in_etcd_no_shard_has_two_owners_in_rollouts_in_scaling_and_when_a_node_is_lost() -> Result<()> {
    change_the_replicas(&Scenario::begin("shards in etcd")?)
}

fn change_the_replicas(scenario: &Scenario) -> Result<()> {
    let mut release = Release::install(scenario)?;
    release.measure("1. rollout", |it| it.roll_out(Some(SHARDS)))?;
    release.measure("2. from 3 to 6 replicas", |it| it.scale(6))?;
    release.measure("3. from 6 to 2 replicas", |it| it.scale(2))?;
    release.measure("4. from 2 to 3 replicas", |it| it.scale(3))?;

    // Its owners and sidecars run on. That is the harder case for safety, and the easier one for time.
    release.lose_a_node("5. a node is cut off", |_, _| Ok(()))?;
    release.lose_a_node("6. a node is dead", |it, pods| {
        it.owners.behave(pods, Conduct::Frozen);
        // The kubelet starts them again, but they reach nobody.
        pods.iter().try_for_each(|pod| RunningProcess::of_container(pod, "bellwether")?.signal(Signal::SIGKILL))
    })?;

    release.measure("7. rollout with another `of`", |it| {
        it.roll_out(Some(SHARDS / 2))?;
        // Only in this step is 409 a right answer.
        let mut ledger = it.owners.ledger.lock();
        ensure!(
            ledger.counts.contains_key("shards: requests with 409"),
            "the two values never met: {:?}",
            ledger.counts
        );
        ledger.violations.retain(|violation| !violation.contains(": 409 "));
        Ok(())
    })
}

#[test]
fn the_alert_is_silent_in_a_rollout_and_fires_without_owners_also_after_a_restart() -> Result<()> {
    let Ok(promtool) = tools::program("promtool") else {
        return skip("not installed: promtool");
    };
    let scenario = Scenario::begin("the alert for shards")?.with_a_lease();
    let mut release = Release::install(&scenario)?;
    release.scrapes = Some(Scrapes::begin());
    release.roll_out(Some(SHARDS))?;
    let rolled_out = release.wait_for_count(0)?;
    release.owners.dismiss()?;
    let gone = release.wait_for_count(SHARDS)?;
    release.roll_out(None)?;
    // In two parts, because each wait has a limit.
    for seconds in [ALERT_SECONDS / 2, ALERT_SECONDS] {
        release.wait_for("the alert's time", |it, _| it.scrapes().now() > gone + seconds)?;
    }

    let scrapes = release.scrapes();
    let query = |expression: &str, second| scrapes.query(&promtool, expression, second);
    let held = query(&format!("sum(count_over_time({ALERT}[1h]))"), rolled_out)?;
    scenario.write_down(&format!("its condition held in {held} of {rolled_out} s of a rollout"))?;
    scenario.write_down(&format!("all sidecars saw within {} s that the owners had left", gone - rolled_out))?;
    ensure!(query(&format!("count_over_time({FIRING_ALERT}[1h])"), rolled_out)? == 0, "it fired in a rollout");
    ensure!(query(ALERT, rolled_out)? == 0, "its condition holds after a rollout");
    ensure!(query(ALERT, gone)? == 1, "its condition does not hold without owners");
    ensure!(scrapes.last("bellwether_shards").is_empty(), "a sidecar still knows the group");
    ensure!(query(FIRING_ALERT, scrapes.now())? == 1, "it does not fire after the restart");
    Ok(())
}

/// The chart with an owner in each pod. Owners start and leave only while it waits.
struct Release<'a> {
    scenario: &'a Scenario,
    owners: Owners,
    scrapes: Option<Scrapes>,
}

impl<'a> Release<'a> {
    fn install(scenario: &'a Scenario) -> Result<Self> {
        let of = format!("podAnnotations.{OF}={SHARDS}");
        scenario.install(&["--values", VALUES, "--set", "rbac.locks=true", "--set-string", &of])?;
        let mut release = Self { scenario, owners: Owners::default(), scrapes: None };
        release.wait_for_balance(3)?;
        Ok(release)
    }

    /// Plays a step, writes its figures down, and checks the ledger: never two owners, and terms only grow.
    fn measure(&mut self, what: &str, step: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let shared = self.owners.ledger.clone();
        let take_figures = || {
            let mut ledger = shared.lock();
            (mem::take(&mut ledger.moves), mem::take(&mut ledger.longest_gap).as_secs_f64())
        };
        take_figures();
        let began = Moment::now();
        let played = step(self);
        let ((moves, gap), took) = (take_figures(), Moment::now().since(began).as_secs_f64());
        let violations = mem::take(&mut shared.lock().violations);
        ensure!(
            violations.is_empty(),
            "{what}: {} violations, first {:?}; {played:?}",
            violations.len(),
            violations[0]
        );
        played?;
        self.scenario.write_down(&format!("{what}: {moves} moves in {took:.1} s, at most {gap:.2} s without an owner"))
    }

    /// Unplugs a node, does this to its pods, and plugs it in when the other node has all shards.
    fn lose_a_node(&mut self, what: &str, also: impl FnOnce(&Self, &[Value]) -> Result<()>) -> Result<()> {
        let node = Cluster::node(LOST_NODE)?;
        let (lost, others): (Vec<_>, Vec<_>) =
            self.scenario.pods()?.into_iter().partition(|pod| pod["spec"]["nodeName"] == LOST_NODE);
        ensure!(!lost.is_empty() && !others.is_empty(), "one node has all pods");
        let measured = self.measure(what, |it| {
            node.unplug()?;
            also(it, &lost)?;
            let since = Moment::now();
            it.wait_for("all shards on the other node", |it, _| it.owners.are_balanced(&others, since))
        });
        node.plug_in()?;
        measured?;
        self.owners.behave(&lost, Conduct::PROMPT);
        self.measure(&format!("{what}, and returns"), |it| it.wait_for_balance(3))
    }

    fn scale(&mut self, replicas: usize) -> Result<()> {
        self.scenario.kubectl(&["scale", DEPLOYMENT, &format!("--replicas={replicas}")])?;
        self.wait_for_balance(replicas)
    }

    /// Replaces all three pods with ones that ask for so many shards, or do not ask.
    fn roll_out(&mut self, of: Option<usize>) -> Result<()> {
        let round = Moment::now().nanos().to_string();
        let annotations = json!({OF: of.map(|of| of.to_string()), "round": round});
        let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
        self.scenario.kubectl(&["patch", DEPLOYMENT, "--patch", &patch.to_string()])?;
        let is_new = |pod: &Value| pod["metadata"]["annotations"]["round"] == round;
        self.wait_for("the end of the old pods", |_, pods| pods.iter().all(is_new))?;
        if of.is_some() { self.wait_for_balance(3) } else { Ok(()) }
    }

    fn wait_for_balance(&mut self, replicas: usize) -> Result<()> {
        let since = Moment::now();
        self.wait_for("balance", |it, pods| pods.len() == replicas && it.owners.are_balanced(pods, since))
    }

    /// Waits until all three sidecars count so many shards without an owner. Returns the second of that scrape.
    fn wait_for_count(&mut self, unowned: usize) -> Result<usize> {
        let count = unowned.to_string();
        self.wait_for("the metric", |it, _| it.scrapes().last("bellwether_shards_unowned") == [count.as_str(); 3])?;
        Ok(self.scrapes().now())
    }

    const fn scrapes(&self) -> &Scrapes {
        self.scrapes.as_ref().expect("only the test of the alert asks, and it scrapes")
    }

    fn wait_for(&mut self, what: &str, is_so: impl Fn(&Self, &[Value]) -> bool) -> Result<()> {
        let scenario = self.scenario;
        scenario.wait_for(what, || {
            let pods = scenario.pods()?;
            self.owners.follow(&pods)?;
            self.scrapes.iter_mut().try_for_each(|scrapes| scrapes.follow(&pods))?;
            Ok(is_so(self, &pods).then_some(()))
        })
    }
}
